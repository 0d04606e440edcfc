package import ClusterModel

/// A reason why a member should not become the leader. They are ordered by what an operator should hear first.
package enum Objection: Hashable, Comparable, Sendable {
    case notMember
    case unreachable
    /// An ``Obstacle`` that makes the member ineligible.
    case obstacle(String)
    case sittingOut(until: Instant)
    case prePromoteFailed(String, until: Instant)
    case noFailover
    case noWatchdog
    case noGuard
    /// The timeline of an in-place restore that the member's data lacks.
    case beforeRestore(Timeline)
    case twin
    case needsClone
    case incomplete
    /// An ``Obstacle`` that only gives the other members precedence.
    case poorHost(String)
    /// The names of the slots, if they are known.
    case unprovenSlots(String)
    case notStandby
    case olderTimeline(Timeline, than: Timeline)
    case noPosition
    case lag(UInt64)
    case notListed
    case notSynchronous
    case notAwaited
    case lacksCommits
    case unfencedHolder(String)

    /// Whether it concerns the member itself, whatever data it has.
    var barsMember: Bool {
        switch self {
        case .notMember, .unreachable, .obstacle, .noFailover, .noWatchdog: true
        default: false
        }
    }

    /// Whether it counts only while there is a choice: against a switchover, and not in an election.
    var isPreference: Bool {
        switch self {
        case .poorHost, .unprovenSlots: true
        default: false
        }
    }

    /// Whether a switchover waits for a moment before it is refused for this reason.
    var mayPass: Bool {
        switch self {
        case .lag, .unprovenSlots: true
        default: false
        }
    }

    var concernsPosition: Bool {
        switch self {
        case .olderTimeline, .lag: true
        default: false
        }
    }

    /// Whether it also counts where the members hold no election, as in a pause.
    var holdsWithoutElection: Bool {
        switch self {
        case .obstacle, .lacksCommits, .beforeRestore: true
        default: false
        }
    }

    /// A clause about the member.
    package var text: String {
        switch self {
        case .notMember: "no such member"
        case .unreachable: "does not respond"
        case .obstacle(let why), .poorHost(let why), .prePromoteFailed(let why, _): why
        case .sittingOut: "it has just failed as the leader"
        case .noFailover: "its tags forbid a promotion"
        case .noWatchdog: "its watchdog failed"
        case .noGuard: "the guard is not ready"
        case .beforeRestore(let timeline): "its data is from before the in-place restore to timeline \(timeline)"
        case .twin: "another promotion used the number of its timeline"
        case .needsClone: "it must be reinitialized"
        case .incomplete:
            "it may lack commits, because its data was replaced or it was promoted while another member was the leader"
        case .unprovenSlots(let names):
            "its copies of logical slots are not ready yet\(names.isEmpty ? "" : " (\(names))"): make sure that their clients "
                + "are consuming changes and try again, drop the slots that are no longer needed, or run `matriarch failover` to accept the loss of these slots"
        case .notStandby: "its PostgreSQL is not a running standby"
        case .olderTimeline(let own, let current): "it is on timeline \(own), the cluster on \(current)"
        case .noPosition: "its WAL position is not known"
        case .lag(let bytes): "it is \(bytes) bytes behind"
        case .notListed: "the key 'failsafe' does not list it"
        case .notSynchronous: "it is not a synchronous standby"
        case .notAwaited: "logical replication clients do not wait for it, and may have changes that it lacks"
        case .lacksCommits: "it lacks WAL that was acknowledged"
        case .unfencedHolder(let name): "\(name) may still accept writes"
        }
    }

    /// What a member decides that has this objection to itself.
    func verdict(_ world: World) -> Verdict {
        func stays(_ rule: RuleCode, _ facts: [Fact] = [], remedy: String = "") -> Verdict {
            .wait(rule, "this member does not take part in the election: \(text)\(remedy)", facts)
        }
        switch self {
        case .obstacle, .noWatchdog, .poorHost, .unprovenSlots:
            return Verdict("race.obstacle", .warning, "not taking the leader key: \(text)")
        case .notMember, .unreachable, .notStandby, .noPosition: return stays("race.noAnswer")
        case .sittingOut(let until):
            return stays("race.sitOut", [Fact("for_ms", milliseconds: until - world.now)]).until(until)
        case .prePromoteFailed(_, let until):
            return Verdict("race.prePromote", .warning, "not taking part in the election for up to ttl: \(text)")
                .until(until)
        case .noFailover:
            return Verdict(
                "race.noFailover", .action,
                "not taking part in the election, because of the tag nofailover or failover_priority "
                    + "(following a different leader because I am not allowed to promote)")
        case .noGuard: return stays("race.noGuard")
        case .beforeRestore: return stays("restore.waitPrimary")
        case .twin: return stays("race.twin")
        case .needsClone: return stays("race.needsClone", remedy: world.remedyForRequestedCopy)
        case .incomplete:
            return stays(
                "race.incomplete", remedy: "; if no member has them, run `matriarch failover --candidate \(world.me)`")
        case .olderTimeline(let own, let current):
            return stays("race.timeline", [Fact("timeline", own), Fact("cluster_timeline", current)])
        case .lag(let bytes):
            // The number of bytes changes, which would make each look a new decision.
            return .wait(
                "race.lag",
                "this member does not take part in the election: its replication lag exceeds maximum_lag_on_failover",
                [
                    Fact("position", world.position), Fact("published", world.view?.status?.optime),
                    Fact("lag", .integer(Int64(clamping: bytes))),
                    Fact("maximum_lag_on_failover", .integer(Int64(clamping: world.settings.maximumLagOnFailover))),
                ])
        case .notListed: return world.view.flatMap { FailsafeRules.unlisted(world, $0) } ?? stays("failsafe.notListed")
        case .notSynchronous: return stays("race.notInSync", world.view?.sync.facts ?? [])
        case .notAwaited:
            let awaited = world.view?.sync.awaited
            return stays(
                "race.notAwaited",
                [Fact("leader", awaited?.leader), Fact("standbys", awaited?.standbys.sorted() ?? [])])
        case .lacksCommits: return AcknowledgedRules.refusal(world) ?? stays("race.lacksCommits")
        case .unfencedHolder(let holder):
            if let verdict = Self.doubt(about: holder, world) { return verdict }
            return Verdict(
                "race.unfencedHolder", .warning,
                world.memory.unfenced?.isOnlyUpstream == true
                    ? "this standby has received WAL from \(holder), which may still accept writes: waiting until it does not "
                        + "respond as a primary, or an operator orders a failover"
                    : "\(holder) lost the leader key during a pause and may still accept writes: waiting until it is known to be stopped "
                        + "or a standby. If you know that its PostgreSQL is down, run `matriarch failover --candidate` with the member "
                        + "that has the latest data",
                [Fact("holder", holder)])
        }
    }

    /// The wait for an operator, if the former leader may have been renamed, or cannot be asked.
    private static func doubt(about holder: String, _ world: World) -> Verdict? {
        func verdict(_ situation: String, doubt: String, until end: String) -> Verdict {
            Verdict(
                "race.unfencedHolder", .warning,
                "\(holder) lost the leader key during a pause\(situation): \(doubt). Waiting until \(end). If you know that no primary "
                    + "runs, run `matriarch failover --candidate` with the member that has the latest data",
                [Fact("holder", holder), Fact("doubt", doubt)])
        }
        if let doubt = world.doubtAfterRename {
            return verdict(
                ", and another member has its address now. It may have been renamed, or it may still accept writes",
                doubt: doubt, until: "all members respond and no primary runs")
        }
        // Its member key went before the leader key, and the agents restarted in between. A standby's
        // `primary_conninfo` may name another server, so the address is not taken from there.
        if world.memory.unfenced?.leader.connURL == nil {
            return verdict(
                ", and may still accept writes", doubt: "its address is not known", until: "its agent responds")
        }
        guard world.isUnfencedServerUnattended else { return nil }
        return verdict(
            ". It may have been renamed and moved, or its promotion may be under way",
            doubt: "a standby responds at its address, but its agent does not",
            until: "that agent responds, or that server stops")
    }
}
