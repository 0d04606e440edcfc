public import ClusterModel

/// The processes that a fast shutdown depends on.
public struct ShutdownWait: Hashable, Sendable {
    public enum Stage: Hashable, Sendable {
        /// The signal is about to be sent. The server has WAL up to this position.
        case begins(LSN)
        /// Sessions or background workers have not exited yet.
        case sessions([Holdout])
        /// All sessions have ended. The shutdown checkpoint begins when each logical sender's client has confirmed everything,
        /// and each physical sender has emptied its buffer.
        case beforeCheckpoint
        /// The server exits when each remaining client has confirmed the shutdown checkpoint.
        case afterCheckpoint
    }

    /// A process that PostgreSQL has told to exit, and that is still there.
    public struct Holdout: Hashable, Sendable {
        public var pid: Int32
        /// As `ps` shows it.
        public var title: String
        /// For how long it has only slept.
        public var idleFor: Duration

        public init(pid: Int32, title: String, idleFor: Duration) {
            self.pid = pid
            self.title = title
            self.idleFor = idleFor
        }
    }

    public var stage: Stage
    /// For how long the shutdown has been in this stage.
    public var lasted: Duration
    /// The senders that still run, as they were before the signal.
    public var senders: [PostgresSample.Sender]

    public init(_ stage: Stage, lasted: Duration = .zero, senders: [PostgresSample.Sender]) {
        self.stage = stage
        self.lasted = lasted
        self.senders = senders
    }
}
