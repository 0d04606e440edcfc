// Adapts the worker that searches the manual. The hook defines `workerSource`.
window.Worker = class extends Worker {
  // From file://, a browser refuses to load a worker.
  constructor(url) {
    super(location.protocol == "file:" ? URL.createObjectURL(new Blob([workerSource])) : url)
  }

  // The theme treats each word as a prefix, so "store down" would find "downgrade" first. It leaves a word alone if
  // that has a weight, such as ^1. A single word remains a prefix.
  postMessage(message) {
    const isPhrase = typeof message.data == "string" && /\S\s+\S/.test(message.data)
    super.postMessage(isPhrase ? { ...message, data: message.data.replace(/[a-z](?=\s|$)/gi, "$&^1") } : message)
  }
}
