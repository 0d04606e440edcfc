import ClusterModel

/// The recent checkpoints of this server.
///
/// After a failover, pg_rewind reads the former primary's WAL from the last checkpoint that the two servers share, and the rewound
/// data replays the new leader's WAL from there. Both servers would recycle that WAL at their next checkpoint.
struct RewindPoints: Hashable, Sendable {
    /// Oldest first.
    private var checkpoints: [PostgresSample.Checkpoint] = []
    private static let most = 64
    /// Nothing before this position is retained for a rewind, whatever the members do: that only saves a new base backup.
    private var horizon = LSN.zero

    /// - Parameter maxWALSize: the server's `max_wal_size`; nil stands for PostgreSQL's default.
    mutating func note(_ checkpoint: PostgresSample.Checkpoint?, maxWALSize: UInt64? = nil) {
        guard let checkpoint else { return }
        let bound = 2 * min(maxWALSize ?? 1 << 30, .max / 2)
        horizon = LSN(checkpoint.redo.bytes(aheadOf: LSN(bound)))
        guard checkpoint != checkpoints.last else { return }
        // After a rewind or a restore, the later ones are of another history.
        checkpoints.removeAll { [horizon] in $0.location >= checkpoint.location || $0.redo < horizon }
        checkpoints.append(checkpoint)
        if checkpoints.count > Self.most { thin() }
    }

    /// Forgets the checkpoint that leaves the smallest gap. A member in a gap is given the checkpoint before it.
    private mutating func thin() {
        func gap(without index: Int) -> UInt64 {
            checkpoints[index + 1].location.bytes(aheadOf: checkpoints[index - 1].location)
        }
        let closest = checkpoints.indices.dropFirst().dropLast().min { gap(without: $0) < gap(without: $1) }
        if let closest { checkpoints.remove(at: closest) }
    }

    /// From where WAL is retained in case the histories of this server and of a member diverge at this position or later; nil if no
    /// checkpoint is known.
    func start(before position: LSN) -> LSN? {
        checkpoints.isEmpty ? nil : max(horizon, checkpoints.last { $0.location < position }?.redo ?? .zero)
    }
}
