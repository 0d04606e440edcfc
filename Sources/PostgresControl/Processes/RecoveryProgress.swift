import SystemServices

/// What a starting server's processes have done so far.
///
/// PostgreSQL reports nothing while it recovers, but its processes do not work without processor time or I/O.
package struct RecoveryProgress: Hashable, Sendable {
    /// The WAL file that is being replayed, by the startup process's title; nil before that, and during the last checkpoint.
    package private(set) var file: String?
    /// Grows as long as a process of the server does anything.
    package private(set) var work: UInt64 = 0
    /// The same for the startup process and the checkpointer alone. Sessions of a standby work regardless.
    package private(set) var replayWork: UInt64 = 0
    /// The process of `restore_command` or, at the end of the recovery, `recovery_end_command`, if one runs.
    package private(set) var restoreCommand: Int32?
    /// How many bytes that process and its descendants have written.
    package private(set) var restored: UInt64 = 0

    /// Looks at the postmaster's children. Blocks.
    package static func read(postmaster: Int32) -> RecoveryProgress {
        var result = RecoveryProgress()
        var isCheckpointing = false
        var startup: Int32?
        for pid in ProcessFacts.children(of: postmaster) {
            guard let facts = ProcessFacts.read(pid) else { continue }
            // Bytes read and written, from the disk or not.
            result.work &+= facts.ticks &+ ProcessFacts.sum(["rchar", "wchar"], in: "/proc/\(pid)/io")
            guard let title = try? Files.readText("/proc/\(pid)/cmdline") else { continue }
            if isStartup(title) { startup = pid }
            if ProcessTitle(title).isProcess("startup", "checkpointer") {
                // Only reads from the disk count, because each signal and each reload reads something too.
                result.replayWork &+= facts.ticks &+ ProcessFacts.sum(["read_bytes", "wchar"], in: "/proc/\(pid)/io")
            }
            if let file = replayed(title) { result.file = file }
            isCheckpointing = isCheckpointing || title.contains("end-of-recovery checkpoint")
        }
        if isCheckpointing { result.file = nil }
        result.restoreCommand = startup.flatMap { ProcessFacts.children(of: $0).first }
        var family = result.restoreCommand.map { [$0] } ?? []
        while let pid = family.popLast() {
            result.restored &+= ProcessFacts.sum(["wchar"], in: "/proc/\(pid)/io")
            family += ProcessFacts.children(of: pid)
        }
        return result
    }

    /// Whether a process is the one that recovers: `postgres: demo: startup waiting for 000000010000000000000003`.
    static func isStartup(_ title: String) -> Bool { ProcessTitle(title).isProcess("startup") }

    /// The file in `postgres: demo: startup recovering 000000010000000000000003`.
    static func replayed(_ title: String) -> String? {
        guard isStartup(title), let mark = title.firstRange(of: "recovering ") else { return nil }
        let file = title[mark.upperBound...].prefix { $0.isHexDigit }
        return file.utf8.count == 24 ? String(file) : nil
    }
}
