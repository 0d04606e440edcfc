import Logging
import PluginInterfaces
import Synchronization

/// What a method has run and said during one call.
final class Transcript: Sendable {
    struct Entry: Sendable {
        /// Where others could read the text, such as "the log".
        var place: String
        var text: String
    }

    private struct State {
        var entries: [Entry] = []
        var commands: [PluginCommand] = []
        var running: [PluginCommand] = []
    }

    private let state = Mutex(State())

    var entries: [Entry] { state.withLock { $0.entries } }
    /// The different commands in the order of their first start, without those that only clean up.
    var commands: [PluginCommand] { state.withLock { $0.commands } }
    var running: [PluginCommand] { state.withLock { $0.running } }

    func note(_ text: String, in place: String) {
        state.withLock { $0.entries.append(Entry(place: place, text: text)) }
    }

    /// Returns the command's index in ``commands``, which is the same when the method tries it again.
    func begin(_ command: PluginCommand) -> Int? {
        note(command.line, in: "a command line")
        return state.withLock { state in
            state.running.append(command)
            // A method may ignore the failure of `rm`, and may shield it from cancellation.
            if command.executable.split(separator: "/").last == "rm" { return nil }
            if !state.commands.contains(command) { state.commands.append(command) }
            return state.commands.firstIndex(of: command)
        }
    }

    func end(_ command: PluginCommand) {
        state.withLock { state in
            if let index = state.running.firstIndex(of: command) { state.running.remove(at: index) }
        }
    }

    var logger: Logger { Logger(label: "method") { _ in Handler(transcript: self) } }

    private struct Handler: LogHandler {
        let transcript: Transcript
        var logLevel = Logger.Level.trace
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            transcript.note("\(event.message) \(metadata) \(event.metadata ?? [:])", in: "the log")
        }
    }
}

extension PluginCommand {
    var line: String { ([executable] + arguments).joined(separator: " ") }
}
