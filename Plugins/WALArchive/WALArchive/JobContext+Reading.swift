import ChildProcesses
import PluginInterfaces
import Synchronization
import SystemServices

extension JobContext {
    /// Runs a program that reads a backup, and reports how much it has read, which the program itself does not tell.
    ///
    /// - Returns: nil if it succeeds, or else the words for its failure.
    func runReading(_ program: String, _ arguments: [String], step: String, of total: UInt64?) async -> String? {
        progress(JobProgress(step: step))
        let process = Mutex<Int32?>(nil)
        let tail = LineTail()
        let watcher = Task { @Sendable in
            while (try? await Task.sleep(for: .seconds(1))) != nil {
                guard let done = process.withLock({ $0 }).flatMap(Self.bytesRead(by:)) else { continue }
                progress(JobProgress(step: step, doneBytes: min(done, total ?? done), totalBytes: total))
            }
        }
        let script = #"echo "$$" >&2 && exec "$@""#
        let end = await run(PluginCommand("/bin/sh", ["-c", script, "sh", program] + arguments)) { line in
            process.withLock { if $0 == nil, let number = Int32(line) { $0 = number } else { tail.add(line) } }
        }
        watcher.cancel()
        await watcher.value
        return end.isSuccess ? nil : end.explanation + tail.suffix
    }

    /// The first line is `rchar: NUMBER`.
    private static func bytesRead(by process: Int32) -> UInt64? {
        let line = (SystemFiles.read("/proc/\(process)/io") ?? []).prefix { $0 != 10 }
        return UInt64(String(decoding: line.dropFirst("rchar: ".utf8.count), as: UTF8.self))
    }
}
