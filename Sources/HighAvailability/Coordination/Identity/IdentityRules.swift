import ClusterModel

/// Whether this member is who it says it is, and whether its data belongs to the cluster.
enum IdentityRules {
    static func duplicate(_ world: World) -> Verdict? {
        guard world.publication.nameCheck.isTaken else { return nil }
        let text = "Can't start; there is already a node named '\(world.me)' running"
        return Verdict("identity.duplicate", .warning, text, [], .exit(1, text))
    }

    static func unusableData(_ world: World) -> Verdict? {
        // An interrupted bootstrap leaves an incomplete directory. The view of the store tells whether this is one.
        guard case .unusable(let why)? = world.dataDirectory, world.bootstrap.version == nil,
            world.bootstrap.undoing == nil
        else { return nil }
        // An agent that exits leaves its leader key to expire.
        switch world.lease.phase {
        case .held:
            return Verdict(
                "identity.unusableData", .warning, "releasing the leader key: \(why)", [],
                .abandonTerm("the data is unusable"))
        case .ending: return DemotionRules.ending(world)
        case .releasing: return LeaseRules.settling(world)
        case .none, .acquiring, .unresolved, .proving: break
        }
        return Verdict(
            "identity.unusableData", .warning, "refusing to work with this data directory: \(why)", [], .exit(1, why))
    }

    static func otherCluster(_ world: World) -> Verdict? {
        guard world.hasForeignData, let theirs = world.view?.systemIdentifier, let ours = world.systemIdentifier else {
            return nil
        }
        let facts = [Fact("system_identifier", ours), Fact("cluster", theirs)]
        if world.isPaused {
            // Somebody has replaced the data. An operator can have another member lead only if the key is free.
            if world.term != nil, world.isViewFresh, world.mayReleaseKey {
                return Verdict(
                    "identity.releaseInPause", .warning,
                    "PAUSE: releasing the leader key, because the data belongs to another cluster", facts, .release)
            }
            return .wait(
                "identity.otherClusterInPause",
                "the data belongs to another cluster; the agent does nothing about it during the pause", facts)
        }
        if world.bootstrap.made != nil || world.job?.job == .bootstrap {
            // We created this data, or are creating it, in a bootstrap race that another member won. The cluster's data is
            // copied, and ours is kept aside.
            return nil
        }
        let text =
            "the data directory belongs to another cluster: its system identifier is \(ours), the cluster's is \(theirs); "
            + "nothing was touched; to join this cluster, move the directory aside and start the agent again, which then copies "
            + "the leader's data; to keep using the data, give it another scope"
        return Verdict("identity.otherCluster", .warning, text, facts, .exit(1, text))
    }

    /// Our name is in the store with another session and address. Nothing begins before that address was asked.
    static func checkingName(_ world: World) -> Verdict? {
        guard !world.publication.nameCheck.isDone, let entry = world.view?.member(world.me), let url = entry.apiURL,
            entry.session != world.store.facts?.id
        else { return nil }
        return .wait(
            "identity.checking", "checking whether another agent uses this member's name", [Fact("api_url", url)])
    }

    /// This is a running standby, and its cluster is not registered yet: the agent of the primary must be started
    /// first. If this member knows a term or a configuration from its disk, the store has lost the cluster, and the
    /// standbys may be all that is left.
    static func standbyBeforePrimary(_ world: World) -> Verdict? {
        guard let view = world.view, view.initialize == .absent, view.leader == nil, !world.isPaused,
            !world.isStandbyCluster,
            world.isRunningStandby, world.lease.isNone, !world.memory.hasSeenCluster, world.bootstrap.made == nil,
            world.memory.newestFence == .none, world.memory.configuration == nil
        else { return nil }
        let text =
            "this server is a standby and the cluster is not registered in the store yet: start the agent of the primary first"
        return Verdict("identity.standbyBeforePrimary", .warning, text, [], .exit(1, text))
    }
}
