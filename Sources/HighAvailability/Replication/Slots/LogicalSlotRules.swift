import ClusterModel

/// A standby restarts to get copies of the leader's logical slots, unless those are failover slots: PostgreSQL reads them only then.
enum LogicalSlotRules {
    /// The standbys take turns, so that most of them serve reads at any time.
    static let turn: Duration = .seconds(10)

    static func copy(_ world: World) -> Verdict? {
        guard isDue(world), let upstream = world.wantedUpstream else { return world.later(turnBegins(world)) }
        if let verdict = SynchronyRules.leaving(world) { return verdict }
        return Verdict(
            "slots.copy", .action, "restarting this standby to copy the leader's logical slots",
            [Fact("slots", world.logicalSlots.copyable.sorted().joined(separator: ", "))], .copySlots(upstream))
    }

    /// Whether it is this standby's turn.
    static func isDue(_ world: World) -> Bool {
        guard let begin = turnBegins(world), world.now >= begin else { return false }
        return world.otherMembers.allSatisfy { member in world.peers[member.name].map { $0.state == .running } ?? true }
    }

    /// When its turn begins; nil if it has nothing to copy.
    private static func turnBegins(_ world: World) -> Instant? {
        let slots = world.logicalSlots
        guard !world.settings.tags.isNoFailover, !slots.copyable.isEmpty,
            let since = slots.copyableSince,
            !world.isPaused, world.job == nil, world.isRunningStandby, world.term == nil
        else { return nil }
        let standbys = (world.otherMembers.map(\.name) + [world.me]).filter { $0 != world.view?.leader?.name }.sorted()
        return max(since + turn * (standbys.firstIndex(of: world.me) ?? 0), slots.nextCopyAt)
    }
}
