public import ClusterModel

/// The checks of this member's PostgreSQL and its disks that do not succeed.
///
/// The runtime reports several times a second while there is such a check, and once more when all succeed again.
public struct HealthReport: Hashable, Sendable {
    /// A check that has not completed within this time is reported.
    public static let patience: Duration = .milliseconds(500)

    public enum Trouble: Hashable, Sendable {
        /// The postmaster does not answer a new connection.
        case noAnswer
        /// The server refuses connections, because it recovers from the crash of one of its processes.
        case recovering
        /// The server refuses connections, because it was told to shut down.
        case shuttingDown
        /// A synchronous write to the file system of this directory does not complete.
        case writeHangs(String)
        case writeFails(String, error: String)
        /// Sessions wait for WAL, and the flush position does not advance.
        case walNotFlushed
        /// New sessions end with an error of the server itself.
        case loginFails(error: String)
    }

    public struct Finding: Hashable, Sendable {
        public var trouble: Trouble
        /// When the first check began that has not succeeded.
        public var since: Instant
        /// When the latest one began.
        public var checkedAt: Instant
        /// When the part that is checked was last seen to do other work.
        public var progressedAt: Instant = .distantPast
        /// Whether it is about a file system that holds only tablespaces. Sessions that do not use them go on.
        public var isOfTablespace = false
        /// For such a file system: since when a client's session has been waiting for a disk.
        public var awaitedSince: Instant?

        public init(_ trouble: Trouble, since: Instant, checkedAt: Instant) {
            self.trouble = trouble
            self.since = since
            self.checkedAt = checkedAt
        }
    }

    public var findings: [Finding]
    /// The last flush position of a primary, and when it was last seen to advance.
    public var flushed: LSN?
    public var advancedAt: Instant
    /// When the server last stated that position, or that it is a standby. It may have committed anything since.
    public var flushedAt = Instant.distantPast

    public init(_ findings: [Finding] = [], flushed: LSN? = nil, advancedAt: Instant = .distantPast) {
        self.findings = findings
        self.flushed = flushed
        self.advancedAt = advancedAt
    }
}

extension HealthReport.Trouble {
    var text: String {
        switch self {
        case .noAnswer: "PostgreSQL does not respond to new connections"
        case .recovering: "PostgreSQL refuses connections, and its crash recovery makes no progress"
        case .shuttingDown: "PostgreSQL refuses connections, and its shutdown makes no progress"
        case .writeHangs(let path): "a write to the file system of \(path) does not complete"
        case .writeFails(let path, let error): "a write to the file system of \(path) fails: \(error)"
        case .walNotFlushed: "sessions are waiting for WAL that is not being flushed"
        case .loginFails(let error): "every login fails: \(error)"
        }
    }

    /// Whether it concerns a file system, and so holds whatever PostgreSQL does.
    var isOfDisk: Bool {
        switch self {
        case .writeHangs, .writeFails: true
        case .noAnswer, .recovering, .shuttingDown, .walNotFlushed, .loginFails: false
        }
    }

    /// Whether a shutdown or a start shows the same.
    var isRefusal: Bool { self == .recovering || self == .shuttingDown }
}
