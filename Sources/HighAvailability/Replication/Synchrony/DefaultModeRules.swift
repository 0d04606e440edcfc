import ClusterModel

/// When the leader writes a `synchronous_mode` into a configuration that has none.
enum DefaultModeRules {
    /// The configuration to write now, and why; nil if it stays as it is.
    static func change(_ world: World, _ view: ClusterView) -> (JSONObject, Verdict)? {
        guard var configuration = view.configuration, !DefaultMode.isNamed(in: configuration),
            world.rollback.loss == nil
        else { return nil }
        // That is how Patroni's users turn the mode off.
        if view.status?.hasNamedMode == true {
            configuration[DefaultMode.key] = false
            let text =
                "synchronous_mode was removed from the configuration: setting it to false. A failover can lose commits"
            return (configuration, Verdict("sync.modeRemoved", .warning, text))
        }
        guard let due = world.defaultModeWait.dueAt, view.requestedAt >= due, let mode = world.defaultMode,
            mode.obstacle == nil
        else { return nil }
        configuration[DefaultMode.key] = "quorum"
        for name in mode.dormant { configuration[name] = nil }
        let text = (["setting synchronous_mode to quorum, because it was not set"] + mode.effects).joined(
            separator: ". ")
        return (configuration, Verdict("sync.modeSet", .warning, text.printable))
    }
}

/// The time before a ``DefaultMode`` takes effect.
struct DefaultModeWait: Hashable, Sendable {
    /// When this leader changes the mode, unless something holds that up again.
    fileprivate(set) var dueAt: Instant?
    fileprivate var isAnnounced = false
}

extension World {
    fileprivate var defaultMode: DefaultMode? {
        guard let view, !DefaultMode.isNamed(in: view.configuration) else { return nil }
        return DefaultMode(view, operations: operations)
    }

    /// What this member's server has that the mode would overwrite, or that would make commits wait for long.
    var ownDefaultModeObstacle: String? {
        guard let sample, !DefaultMode.isNamed(in: configurationInForce) else { return nil }
        if settings.hasOwnStandbyNames || !sample.synchronousNames.isEmpty {
            return "has its own synchronous_standby_names"
        }
        if sample.hasApplyDelay, !settings.tags.isNoSync { return "is delayed and lacks the tag nosync" }
        let waitsForReplay =
            sample.synchronousCommit == SynchronousCommit.remoteApply.rawValue
            || sample.otherSynchronousCommits.contains(.remoteApply)
        return waitsForReplay ? "has synchronous_commit = remote_apply for the server, a role or a database" : nil
    }

    /// The dynamic configuration of a cluster that this member has created. A list of standbys that the site keeps itself is
    /// not overwritten.
    var configurationOfNewCluster: JSONObject {
        var configuration = settings.bootstrapConfiguration ?? JSONObject()
        if !DefaultMode.isNamed(in: configuration), !settings.hasOwnStandbyNames {
            configuration[DefaultMode.key] = "quorum"
        }
        return configuration
    }
}

extension HAMachine {
    /// Every member announces the change once, and the leader again whenever the time begins to run.
    mutating func keepDefaultMode() {
        guard let mode = world.defaultMode else { return world.defaultModeWait = DefaultModeWait() }
        let before = world.defaultModeWait
        let isRunning = world.term != nil && mode.obstacle == nil
        let dueAt = isRunning ? before.dueAt ?? world.now + DefaultMode.delay : nil
        world.defaultModeWait = DefaultModeWait(dueAt: dueAt, isAnnounced: true)
        if !before.isAnnounced || isRunning && before.dueAt == nil {
            record("sync.modeAhead", .warning, "\(mode.announcement); \(DefaultMode.remedy)")
        }
        // The store does not notify about the members' keys.
        guard world.term != nil, world.store.reads.membersAt == nil else { return }
        let readAt = world.store.reads.sentAt
        let next = readAt + DefaultMode.readInterval
        world.store.reads.wantMembers(at: dueAt.flatMap { $0 > readAt ? min($0, next) : nil } ?? next)
    }
}
