import Glibc
import SystemServices

/// The processes that a postmaster has started, as /proc shows them. Nothing here touches the data directory.
package struct ServerChildren: Sendable {
    /// What a process does, by its title.
    enum Role: Hashable {
        case sender
        /// It writes the server's log, and exits last.
        case logger
        /// It goes on until the shutdown checkpoint is written, or longer.
        case service, archiver
        case other

        init(title: String) {
            let title = ProcessTitle(title)
            if title.isSender {
                self = .sender
            } else if title.isProcess("archiver") {
                self = .archiver
            } else if title.isProcess("checkpointer", "stats collector", "io worker") {
                self = .service
            } else {
                // The second title is that of PostgreSQL 19.
                self = title.isProcess("logger", "syslogger") ? .logger : .other
            }
        }
    }

    private let postmaster: Int32
    /// Those that ran when this value was made. Later ones only refuse a connection.
    private let known: Set<Int32>

    /// Blocks.
    package init(of postmaster: Int32) {
        self.postmaster = postmaster
        known = Set(ProcessFacts.children(of: postmaster))
    }

    /// The WAL senders, if a shutdown has ended all sessions and workers and is not writing its checkpoint; otherwise nil.
    /// Blocks.
    package func lastSenders() -> [Int32]? {
        var senders: [Int32] = []
        for pid in ProcessFacts.children(of: postmaster).reversed() where known.contains(pid) {
            // A process that is exiting has no title.
            guard let title = try? Files.readText("/proc/\(pid)/cmdline"), !title.isEmpty else { return nil }
            switch Role(title: title) {
            case .sender: senders.append(pid)
            case .service: if title.contains("performing shutdown") { return nil }
            case .logger, .archiver: break
            case .other: return nil
            }
        }
        return senders
    }

    /// A session or a background worker, at one moment.
    package struct Worker: Hashable, Sendable {
        package var pid: Int32
        package var title: String
        /// Whether it waits for something other than a processor, a disk or a program of its own.
        var isAsleep: Bool
        var ticks: UInt64
        var bytes: UInt64

        /// Whether it has done nothing since an earlier look, apart from waking up to check a condition.
        package func hasRested(since earlier: Worker) -> Bool {
            isAsleep && earlier.isAsleep && ticks <= earlier.ticks &+ 1 && bytes <= earlier.bytes &+ 1024
        }
    }

    /// The processes that a shutdown has to end before anything else, and that are still there. Blocks.
    package func workers() -> [Worker] {
        ProcessFacts.children(of: postmaster).filter(known.contains).compactMap { pid in
            guard let title = try? Files.readText("/proc/\(pid)/cmdline"), !title.isEmpty, Role(title: title) == .other,
                let facts = ProcessFacts.read(pid)
            else { return nil }
            return Worker(
                pid: pid, title: String(title.prefix { $0 != "\0" }.prefix(200).trimmed),
                isAsleep: "ST".contains(facts.state) && !ProcessFacts.hasChildren(pid), ticks: facts.ticks,
                bytes: ProcessFacts.sum(["rchar", "wchar"], in: "/proc/\(pid)/io"))
        }
    }

    /// Sends a signal, unless the process has exited and its ID has been reused.
    package static func signal(_ number: Int32, to pid: Int32, childOf postmaster: Int32) {
        if pid > 1, ProcessFacts.read(pid)?.parent == postmaster { kill(pid, number) }
    }
}
