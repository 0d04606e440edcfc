package import ClusterModel

/// Why a host is no good place for the primary now, although its data is good.
package enum Obstacle: Hashable, Sendable {
    /// `watchdog.mode` is `required`, and the device cannot be used.
    case watchdog(String)
    /// There is less free space than `minimum_free_space`.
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

/// What of a host, its watchdog or its disk, keeps a member from leading, and moves the leadership away from it.
enum HostRules {
    /// How long a leader waits before it looks for a better member again.
    static let nextMove: Duration = .seconds(20)
    /// How long a disk is short of space before the leadership moves. Temporary files may be gone by then.
    static let shortageLimit: Duration = .seconds(10)
    /// Not again so soon after a change of leader: what fills the disk may have moved along.
    static let moveInterval: Duration = .seconds(1800)

    /// Replaces a verdict that would take the leader key with the reason not to.
    static func gate(_ verdict: Verdict?, _ world: World) -> Verdict? {
        guard case .acquire? = verdict?.intention else { return verdict }
        return refusal(world) ?? verdict
    }

    /// Why this member does not take the leader key; nil if nothing prevents it.
    static func refusal(_ world: World) -> Verdict? {
        world.strictObstacle.map {
            Verdict("race.obstacle", .warning, "not taking the leader key: \($0.text)")
        }
    }

    /// The same for a bootstrap.
    static func bootstrapRefusal(_ world: World) -> Verdict? {
        world.strictObstacle.map {
            Verdict("bootstrap.obstacle", .warning, "not bootstrapping a new cluster: \($0.text)")
        }
    }

    /// The leader key is ours, but PostgreSQL is not the primary yet, and is not promoted.
    static func promotionRefusal(_ world: World, _ term: Term) -> Verdict? {
        world.strictObstacle.map {
            Verdict(
                "promote.obstacle", .warning, "releasing the leader key instead of promoting: \($0.text)",
                [Fact("fence", term.fence)], .release)
        }
    }

    /// Why another member should not take over, in a few words; nil if nothing speaks against it.
    static func reason(_ member: Member?) -> String? {
        guard let member, !member.keptFromLeadingBy.isEmpty else { return nil }
        return member.keptFromLeadingBy.joined(separator: ", ")
    }

    /// A primary on a bad host switches over, if another member can take over and has no such trouble.
    static func move(_ world: World, _ term: Term) -> Verdict? {
        guard let obstacle = world.obstacles.first, world.now >= world.upkeep.nextMoveAt,
            world.view?.failover == nil, let successor = betterSuccessor(world)
        else { return nil }
        if !obstacle.isStrict {
            let last = world.view?.history?.rows.last?.timestamp.flatMap { WallTime.parse($0)?.time }
            if world.now - world.disks.shortSince < shortageLimit { return nil }
            if let last, world.wall - last < moveInterval { return nil }
        }
        return Verdict(
            "leader.move", .warning, "\(obstacle.text): switching over to another member",
            [Fact("fence", term.fence), Fact("successor", successor)], .switchOver)
    }

    /// PostgreSQL cannot work without disk space, so it makes no sense to wait for it.
    static func diskFull(_ world: World, _ term: Term) -> Verdict? {
        guard world.settings.minimumFreeSpace > 0, let space = world.disks.full, world.sample == nil,
            // The start removes temporary files, which may be enough.
            world.server.crashedSince != nil, world.jobs.failures > 0, let successor = betterSuccessor(world)
        else { return nil }
        return Verdict(
            "primary.diskFull", .warning,
            "PostgreSQL does not start, and the disk of \(space.path) is full: giving way to \(successor)",
            [Fact("fence", term.fence), Fact("free_bytes", .integer(Int64(clamping: space.bytes)))],
            .endTerm(.immediate, reason: "the disk is full"))
    }

    private static func betterSuccessor(_ world: World) -> String? {
        RaceRules.successors(world).filter { reason(world.view?.member($0)) == nil }.min()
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
    /// What speaks against this member as the leader now.
    var obstacles: [Obstacle] {
        var found: [Obstacle] = []
        if settings.requiresWatchdog, let why = guardian.watchdogFailure { found.append(.watchdog(why)) }
        if let why = stateDiskTrouble { found.append(.stateDirectory(why)) }
        if let stall = stallOfStandby { found.append(.stall(stall.reason, isLasting: stall.isDisabling)) }
        if let space = disks.short { found.append(.disk(space)) }
        return found
    }

    /// A leader's stall is a matter for ``StallRules``.
    private var stallOfStandby: HealthStatus.Stall? {
        term == nil && !server.mayAcknowledge && stallLimit > .zero ? health.status.stall : nil
    }

    /// The one with which it does not become the leader at all.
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
    /// waits for this one in a race, names it as a successor, or prefers it as a synchronous standby.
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
