package import ClusterModel

/// A planned change of leader, on the member that gives way.
package struct Handover: Hashable, Sendable {
    package enum Phase: HighAvailability.Phase {
        /// The candidates are asked whether they can take over.
        case choosing(since: Instant)
        /// A checkpoint first keeps the stop short.
        case checkpointing(EffectID, since: Instant)
        /// The hooks run.
        case asking(EffectID, since: Instant)
        /// The candidate gets ready, while PostgreSQL still accepts writes.
        case preparing(since: Instant)
        case stopping(since: Instant)
        /// PostgreSQL has written its shutdown checkpoint. The candidate must receive it.
        case confirming(final: LSN, since: Instant, askedAt: Instant)
        case releasing

        package enum Name: String, CaseIterable, Sendable {
            case choosing, checkpointing, asking, preparing, stopping, confirming, releasing
        }

        static let subject = "the handover"
        static let transitions: [Name: [Name]] = [
            .choosing: [.checkpointing, .stopping, .releasing],
            .checkpointing: [.asking, .preparing, .stopping, .releasing],
            .preparing: [.checkpointing, .asking],
            .asking: [.choosing],
            .stopping: [.confirming, .releasing],
            .confirming: [.stopping, .releasing],
        ]

        package var name: Name {
            switch self {
            case .choosing: .choosing
            case .checkpointing: .checkpointing
            case .asking: .asking
            case .preparing: .preparing
            case .stopping: .stopping
            case .confirming: .confirming
            case .releasing: .releasing
            }
        }
    }

    /// Candidates are chosen, and checkpoints run, more than once.
    package enum Lap: Hashable, Sendable {
        /// The candidate prepares during the first checkpoint.
        case first
        /// It is ready. Further checkpoints write what has changed since, and have taken so long.
        case prepared(checkpoints: [Duration])
        /// The hooks have run, so clients may be waiting already. One checkpoint is left.
        case afterHooks
    }

    package var phase: Phase
    package var lap = Lap.first
    /// The candidate that was named.
    package var candidate: String?
    /// The candidates that passed the check. If none was named, the first one that is ready takes over.
    package var candidates: [String]
    /// Whether the agent exits afterwards.
    package var isLeaving: Bool
    package var request: FailoverRequest?
    /// When the candidates were chosen.
    package var chosenAt: Instant = .distantPast
    /// Whether the request goes together with the leader key, because its candidate lacks WAL.
    package var dropsRequest = false
    /// When candidates that were too far behind were last asked.
    package var askedAgainAt: Instant?

    /// What this primary had written when the candidates were first chosen.
    var position: LSN?
    /// Whether the candidate has stopped receiving WAL during the shutdown.
    var isCandidateStuck = false
    /// How far the candidate has come with what the present phase waits for.
    var advance: Advance?

    struct Advance: Hashable, Sendable {
        /// The least number of bytes that were left to replay or to receive.
        var left: UInt64
        var at: Instant
    }

    /// When the timeout starts for a phase that began at `since`. Each progress of the candidate restarts it.
    func lastAdvance(since: Instant) -> Instant { max(since, advance?.at ?? since) }

    /// Whether PostgreSQL is being stopped for it, or has been.
    package var isStoppingWrites: Bool {
        switch phase {
        case .stopping, .confirming, .releasing: true
        case .choosing, .checkpointing, .asking, .preparing: false
        }
    }
}
