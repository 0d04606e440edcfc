import ClusterModel

/// When `hold_clients` and `release_clients` are due.
extension World {
    /// Whether the job stops the primary for planned work. A handover holds the clients earlier, while it still renews its lease.
    var isStopPlanned: Bool {
        guard term != nil, isRunningPrimary else { return false }
        return switch job?.job {
        case .restart(.primary)?, .demote?: true
        case .stop?: restore.cutOver?.phase == .stopping
        default: false
        }
    }

    /// The primary to which held clients can return; nil while there is none, or it is about to stop.
    var primaryForClients: String? {
        guard term != nil else { return otherPrimary }
        let isSiteLeaving = sites.change?.remote != nil || sites.approval != nil
        let isServing = isRunningPrimary && job?.job.onlyWritesSettings ?? true
        return isServing && handover == nil && !isSiteLeaving ? me : nil
    }

    /// The other member that leads, once it accepts writes.
    var otherPrimary: String? {
        guard let name = view?.leader?.name, name != me, let peer = peers[name], peer.role == .primary,
            peer.isInRecovery == false, peer.state == .running
        else { return nil }
        return name
    }
}
