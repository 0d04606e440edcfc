import ConfigurationTree
import Dispatch
import FoundationEssentials
import Glibc
import PluginInterfaces

/// A callback handler that appends each event to a file, one JSON object per line.
///
/// ```yaml
/// postgresql:
///   callbacks:
///     journal: {file: /var/log/matriarch/events.json}
/// ```
/// It gets a section of its own, so scripts (`on_role_change: ...`) can stand beside it.
struct JournalFactory: CallbackFactory {
    let displayName = "journal"

    func makeHandler(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> (any CallbackHandler)? {
        guard let section = section?["journal"] else { return nil }
        let reader = ConfigurationReader(section, path: "postgresql.callbacks.journal")
        let file = reader.requiredString("file", "the file to write to")
        try reader.check()
        return Journal(file: file)
    }
}

struct Journal: CallbackHandler {
    struct Line: Codable {
        var time: Date
        var scope, action, role: String
    }

    let file: String
    /// A slow disk may block this queue, but never a thread that the agent needs.
    private let queue = DispatchQueue(label: "journal")

    init(file: String) {
        self.file = file
    }

    func handle(_ event: CallbackEvent, run: @escaping @Sendable (PluginCommand) async -> CommandEnd) async
        -> PluginFailure?
    {
        let line = Line(
            time: .now, scope: event.scope, action: event.action.rawValue, role: event.role.rawValue)
        return await withCheckedContinuation { continuation in
            queue.async { continuation.resume(returning: append(line)) }
        }
    }

    private func append(_ line: Line) -> PluginFailure? {
        let encoder = JSONEncoder()
        encoder.dateEncodingStrategy = .iso8601
        encoder.outputFormatting = .sortedKeys
        guard let text = try? encoder.encode(line) else { return PluginFailure("cannot encode an event") }
        let bytes = Array(text) + [UInt8(ascii: "\n")]
        let descriptor = open(file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, write(descriptor, bytes, bytes.count) == bytes.count else {
            return PluginFailure("cannot write to \(file): \(String(cString: strerror(errno)))")
        }
        return nil
    }
}
