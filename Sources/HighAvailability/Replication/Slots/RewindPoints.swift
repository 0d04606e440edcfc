import ClusterModel

/// The recent checkpoints of this server.
///
/// After a failover, pg_rewind reads the former primary's WAL from the last checkpoint that the two servers share, and the rewound
/// data replays the new leader's WAL from there. Both servers would recycle that WAL at their next checkpoint.
struct RewindPoints: Hashable, Sendable {
    /// Oldest first.
    private var checkpoints: [PostgresSample.Checkpoint] = []
    private static let most = 64

    mutating func note(_ checkpoint: PostgresSample.Checkpoint?) {
        guard let checkpoint, checkpoint != checkpoints.last else { return }
        // After a rewind or a restore, the later ones are of another history.
        checkpoints.removeAll { $0.location >= checkpoint.location }
        checkpoints.append(checkpoint)
        // A member that is far behind needs the oldest next.
        if checkpoints.count > Self.most { checkpoints.remove(at: Self.most / 2) }
    }

    /// From where WAL is needed if the histories of this server and of a member diverge at this position or later. Zero if the
    /// member has none of the known checkpoints; nil if none is known.
    func start(before position: LSN) -> LSN? {
        checkpoints.isEmpty ? nil : checkpoints.last { $0.location < position }?.redo ?? .zero
    }
}
