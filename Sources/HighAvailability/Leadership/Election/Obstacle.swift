package import ClusterModel

/// Why a host is currently unsuitable for the primary, although its data is usable.
package enum Obstacle: Hashable, Sendable {
    /// `watchdog.mode` is `required`, and the device cannot be used.
    case watchdog(String)
    /// There is less free space than `minimum_free_space`, and not because of temporary files.
    case disk(FreeSpace)
    /// `state_dir` does not take the marker of a promotion.
    case stateDirectory(String)
    /// A health check of this standby does not succeed. `isLasting`: PostgreSQL has been unable to work for the whole limit.
    case stall(String, isLasting: Bool)

    /// Whether this member never leads with it. Otherwise it only lets a better member go first.
    var isStrict: Bool {
        switch self {
        case .watchdog, .stateDirectory: true
        case .disk: false
        case .stall(_, let isLasting): isLasting
        }
    }

    /// For the other members and `matriarch list`. It does not change with each measurement, because it is in the store.
    package var reason: String {
        switch self {
        case .watchdog: "its watchdog cannot be used"
        case .disk: "its disk is nearly full"
        case .stateDirectory: "its state_dir cannot be written"
        case .stall: "it is stalled"
        }
    }

    var text: String {
        switch self {
        case .watchdog(let why): "watchdog.mode is required, but the device cannot be used: \(why)"
        case .disk(let space): "only \(space.size) are free on the disk of \(space.path)"
        case .stateDirectory(let why): "state_dir cannot be written: \(why)"
        case .stall(let why, _): why
        }
    }
}

extension HAMachine {
    /// Reports once what speaks against this member as the leader.
    mutating func noteObstacles() {
        let obstacles = world.term != nil && world.isRunningPrimary ? world.obstacles : []
        guard world.upkeep.note(obstacles.map(\.reason)) else { return }
        for obstacle in obstacles {
            record("leader.obstacle", .warning, "this member should not be the leader: \(obstacle.text)")
        }
    }
}

extension World {
    /// The current reasons why this member should not be the leader.
    var obstacles: [Obstacle] {
        var found: [Obstacle] = []
        if settings.requiresWatchdog, let why = guardian.watchdogFailure { found.append(.watchdog(why)) }
        if let why = stateDiskTrouble { found.append(.stateDirectory(why)) }
        if let stall = stallOfStandby { found.append(.stall(stall.reason, isLasting: stall.isDisabling)) }
        if let space = disks.lastinglyShort { found.append(.disk(space)) }
        return found
    }

    /// A leader's stall is a matter for ``StallRules``.
    private var stallOfStandby: HealthStatus.Stall? {
        term == nil && !server.mayAcknowledge && stallLimit > .zero ? health.status.confirmedStall : nil
    }

    /// The first obstacle that makes this member ineligible; nil if there is none.
    var strictObstacle: Obstacle? { obstacles.first(where: \.isStrict) }

    /// For the other members. They must not pass over a primary that still accepts writes.
    private var isKeptFromLeading: Bool {
        // A primary goes on leading until another member takes over.
        strictObstacle != nil && term == nil && !server.mayAcknowledge && !isRunningPrimary
    }

    var reportsWatchdogFailure: Bool {
        settings.requiresWatchdog && guardian.watchdogFailure != nil && isKeptFromLeading
    }

    /// Our tags as they are reported to the other members. Every kind of agent understands `nofailover`: no member
    /// waits for this one in an election, names it as a successor, or prefers it as a synchronous standby.
    var publishedTags: Tags {
        var tags = settings.tags
        if isKeptFromLeading { tags.values["nofailover"] = true }
        if isLeavingSynchrony || isSynchronous && stallOfStandby?.isDisabling == true {
            tags.values["nosync"] = true
            tags.values["sync_priority"] = 0
            if stopping.isAsked { tags.values["nofailover"] = true }
        }
        return tags
    }
}
