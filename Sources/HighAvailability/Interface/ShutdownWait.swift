public import ClusterModel

/// The WAL senders that a fast shutdown depends on.
public struct ShutdownWait: Hashable, Sendable {
    public enum Stage: Hashable, Sendable {
        /// The signal is about to be sent. The server has WAL up to this position.
        case begins(LSN)
        /// All sessions have ended. The shutdown checkpoint begins when each logical sender's client has confirmed everything,
        /// and each physical sender has emptied its buffer.
        case beforeCheckpoint
        /// The server exits when each remaining client has confirmed the shutdown checkpoint.
        case afterCheckpoint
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
