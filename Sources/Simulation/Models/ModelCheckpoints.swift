package import ClusterModel

/// Checkpoints at equal distances in the WAL. A standby makes a restartpoint at each one that it replays.
package enum ModelCheckpoints {
    package static let distance: UInt64 = 32 << 20
    package static let maxWALSize: UInt64 = 64 << 20
    /// `max_replication_slots`.
    static let slotCapacity = 20

    package static func latest(at position: LSN) -> PostgresSample.Checkpoint {
        let location = LSN(position.bytes / distance * distance)
        return PostgresSample.Checkpoint(location: location, redo: LSN(location.bytes(aheadOf: LSN(distance / 2))))
    }
}

extension PostgresSample {
    mutating func addCheckpoint() {
        checkpoint = ModelCheckpoints.latest(at: writeLSN ?? replayLSN ?? .zero)
        slotCapacity = ModelCheckpoints.slotCapacity
        maxWALSize = ModelCheckpoints.maxWALSize
    }
}
