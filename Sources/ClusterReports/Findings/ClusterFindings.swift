import ClusterModel
import HighAvailability
import PeerClient

/// The findings about the cluster as a whole.
extension ClusterReport {
    /// Whether the members were asked, and none responded. The cause may well be on the operator's side.
    var isOutOfReach: Bool { !members.isEmpty && members.allSatisfy { $0.wasAsked && $0.status == nil } }

    private var outOfReach: ClusterFinding {
        let causes = members.compactMap { member in
            member.failure.map { "\(member.name) at \(member.base ?? "an unknown address"): \($0)".printable }
        }
        let isTLS = members.allSatisfy { $0.failure.map(PeerError.isAboutTLS) ?? false }
        let fact = "No member \(isTLS ? "can be asked" : "responds"): the table shows the data in the store"
        return ClusterFinding(
            .unreachable, .warning, ([fact] + causes).joined(separator: ".\n  "),
            remedy: isTLS ? nil : "check the agents, and that this host can reach their REST API")
    }

    /// The members that have not reached the store for longer than a reconnection takes.
    private var cutFromStore: [(member: Member, silence: Duration)] {
        members.compactMap { member in
            guard let silence = member.status?.details?.storeSilence, silence >= .seconds(2),
                member.status?.details?.storeRefusal == nil
            else { return nil }
            return (member, silence)
        }
    }

    /// The store's own words have the key and the remedy.
    private var refusalFindings: [ClusterFinding] {
        var refusals = members.compactMap { member in
            member.status?.details?.storeRefusal.map { (member: member.name, text: $0) }
        }
        if let refusalAtSource, !refusals.contains(where: { $0.member == refusalAtSource.member }) {
            refusals.append(refusalAtSource)
        }
        return refusals.map { name, text in
            ClusterFinding(
                .storeRefuses, of: name, isOutdated ? .critical : .warning,
                "The store refuses a request of \(name.printable)\(isOutdated ? ", and the table may be out of date" : "")\n  \(text.printable)"
            )
        }
    }

    /// Whether no member that responds reaches the store.
    var lacksStore: Bool {
        isOutdated || isFailsafeActive
            || !cutFromStore.isEmpty && cutFromStore.count == members.count { $0.status != nil }
    }

    var storeFindings: [ClusterFinding] {
        func quote(_ member: Member?) -> String {
            member?.activity?.storeTrouble.map { "\n  The last error: \($0)" } ?? ""
        }
        var found = (view?.problems ?? []).map {
            ClusterFinding(.invalidKey, .unknown, "Invalid key in the store: \($0)", brief: "invalid key \($0)")
        }
        if isOutOfReach { found.append(outOfReach) }
        let refusals = refusalFindings
        found += refusals
        let repair = "start the store's servers until a majority of them is up, or repair the network to them"
        if isFailsafeActive {
            let cause = refusals.isEmpty ? "is unreachable" : "refuses requests"
            let text =
                "Failsafe mode: active (the store \(cause); the table may be out of date). No failover is possible"
            return found + [ClusterFinding(.failsafe, .warning, text, remedy: refusals.isEmpty ? repair : nil)]
        }
        guard lacksStore, refusals.isEmpty else {
            return found
                + cutFromStore.map { member, silence in
                    ClusterFinding(
                        .store, of: member.name, .warning,
                        "\(member.name) has not reached the store for at least \(silence.ageText)" + quote(member),
                        remedy: "check the network between its host and the store")
                }
        }
        let latest = cutFromStore.min { $0.silence < $1.silence }
        let age = latest.map { "has been unreachable for at least \($0.silence.ageText)" }
        let effect =
            isPaused
            ? "The cluster is paused, so PostgreSQL is left alone"
            : leader == nil
                ? "No leader is known, and none can be elected without the store"
                : "The leader stops accepting writes before its lease expires"
        let text =
            "The store \(age ?? "is unreachable"), and the table may be out of date. \(effect)" + quote(latest?.member)
        return found + [
            ClusterFinding(.store, .critical, text, remedy: isPaused ? repair : "\(repair). \(Self.withoutStore)")
        ]
    }

    package static let withoutStore =
        "If that takes too long, see \"Writes without the store\" in docs/tasks/outages.md"

    var leaderFindings: [ClusterFinding] {
        var found: [ClusterFinding] = []
        if let name = view?.leader?.name, leader == nil {
            let text = "the leader has no member key"
            found.append(ClusterFinding(.noLeader, of: name, .critical, "\(name): \(text)", brief: text))
        } else if leader == nil, !lacksStore {
            found.append(
                lostClusterFinding ?? unfencedLeaderFinding
                    ?? ClusterFinding(
                        .noLeader, .critical, "The cluster has no leader",
                        remedy: "unless an election is under way, `matriarch explain` shows why no member takes over",
                        brief: members.isEmpty ? "no members" : "no leader"))
        }
        if Partnership.isReplaced(configuration) {
            found.append(
                ClusterFinding(
                    .partner, .critical, "The partner site has replaced this one, which accepts no writes",
                    remedy: "run `matriarch demote-cluster` to follow it", brief: "replaced by its partner site"))
        }
        if let partner = leader?.status?.partner {
            found.append(ClusterFinding(.partner, partner.isHealthy ? .ok : .warning, partner.text))
        }
        return found + zones.map { ClusterFinding(.zone, $0.isHarmless ? .ok : .warning, $0.text) }
    }

    var missingFindings: [ClusterFinding] {
        missingMembers.map { entry in
            let time = entry.lastSeen.map { $0.iso8601(fractionDigits: 0, separator: " ", zone: " UTC") }
            let text = "\(entry.name.printable) is missing" + (time.map { " (last seen \($0))" } ?? "")
            let remedy =
                "start its host and its agent, check that it reaches the store, or remove it from the cluster with "
                + "`matriarch remove-member \(entry.name.shellArgument)`"
            return ClusterFinding(.missing, of: entry.name, .warning, text, remedy: remedy, brief: text)
        }
    }

    /// What would prevent a failover, or make it lose commits.
    var failoverFindings: [ClusterFinding] {
        guard let leader, !lacksStore else { return [] }
        var found: [ClusterFinding] = []
        if leader.fence == .unfenced, !isPaused {
            found.append(
                ClusterFinding(
                    .unfenced, of: leader.name, .warning,
                    "\(leader.name) is unfenced: no guard would stop its PostgreSQL",
                    remedy: "run `matriarch doctor` on its host", brief: "the leader is unfenced"))
        }
        let standbys = members.filter { !$0.isLeader }
        let mode = ClusterMode(configuration: configuration)
        let excluded = zoneRule(excludingStandbysOf: leader)
        // In strict mode, `sync` keeps the last standbys although commits no longer accept them.
        let waitsForZone = mode.isStrict && excluded != nil && leader.status?.details?.lackingStandbys ?? 0 > 0
        let lacksSynchrony =
            mode.isSynchronous && leader.role == .leader && (waitsForZone || !standbys.contains(where: \.isSynchronous))
        let isBlocked = lacksSynchrony && mode.isStrict
        // The members publish their positions at different times, so these cannot show a lag as small as
        // `maximum_lag_on_failover`.
        var withoutLag = view
        withoutLag?.status?.optime = nil
        if standbys.isEmpty, !isBlocked {
            found.append(ClusterFinding(.noStandby, .warning, "No standby could take over", brief: "no standby"))
        } else if lacksSynchrony {
            let isPending =
                excluded == nil
                && standbys.contains {
                    $0.state == "streaming" && $0.key.canBeSynchronous && !$0.key.tags.isNoFailover
                }
            found.append(
                ClusterFinding(
                    isPending ? .synchronyPending : .noSynchronousStandby, isBlocked ? .critical : .warning,
                    "No standby is synchronous, so "
                        + (isBlocked ? "all commits wait (synchronous_mode_strict)" : "no failover is possible"),
                    remedy: excluded.map {
                        "start or repair a standby in a zone that \($0) allows, or change that setting"
                    }
                        ?? (isPending ? nil : "start or repair a standby that does not have the tag nosync"),
                    brief: "no synchronous standby"))
        } else if !standbys.map(\.key).contains(
            where: withoutLag.map { Eligibility(view: $0).admits } ?? { !$0.tags.isNoFailover })
        {
            found.append(
                ClusterFinding(
                    .noCandidate, .warning, "No standby can be promoted",
                    remedy:
                        "look for the tag nofailover; `matriarch plan switchover` shows the objection to each standby",
                    brief: "no standby can be promoted"))
        }
        return found
    }

    /// The setting that lets none of the other running members be synchronous under this leader; nil if there is none.
    func zoneRule(excludingStandbysOf leader: Member) -> String? {
        let zones = ZoneChoice(required: configuration)
        let others = members.filter { $0.name != leader.name && $0.condition.works && !$0.key.tags.isNoSync }
        guard !others.isEmpty, !others.contains(where: { zones.admits($0.key, under: leader.key) }) else { return nil }
        return configuration?["synchronous_zone_strict"]?.flag == true
            ? "synchronous_zone_strict" : "synchronous_cross_site: \(zones.rawValue)"
    }

    /// Without a synchronous mode, the list of standbys is the operator's, and no agent adapts it to the members.
    var fixedListFindings: [ClusterFinding] {
        guard let leader, let configuration, !ClusterMode(configuration: configuration).isSynchronous,
            leader.synchronousCommit.waitsForStandbys, let lacking = leader.status?.details?.lackingStandbys,
            lacking > 0
        else { return [] }
        let text =
            "Commits wait, because \(leader.name) lacks \(counted(lacking, "standby")) that synchronous_standby_names requires"
        let remedy =
            "start the standbys that it lists, or correct it in postgresql.parameters, postgresql.base.conf or "
            + "postgresql.auto.conf, or let the leader maintain it with `matriarch edit-config -s synchronous_mode=quorum`"
        return [ClusterFinding(.noSynchronousStandby, of: leader.name, .critical, text, remedy: remedy)]
    }

    var slotFindings: [ClusterFinding] {
        let logical = slotWarnings.map { warning in
            let brief =
                switch warning.kind {
                case .mayBeAhead: "the client of the logical slot \(warning.slot) may be ahead of the primary"
                case .ahead: "the logical slot \(warning.slot) was dropped because its client was ahead"
                case .lost: "the logical slot \(warning.slot) was lost in a failover"
                }
            return ClusterFinding(.logicalSlot, .warning, warning.sentences.joined(separator: "\n  "), brief: brief)
        }
        // A member that does not use its slot has a finding of its own.
        let ours = (members.map(\.name) + missingMembers.map(\.name)).map(ReplicationSlot.name(forMember:))
        let unused = (leader?.status?.details?.unusedSlots ?? []).filter {
            !ours.contains($0) && !ReplicationSlot.ofAgent.contains($0)
        }
        return logical
            + unused.map {
                ClusterFinding(
                    .unusedSlot, .warning, "No client uses the slot \($0), which may retain WAL on the leader",
                    remedy: "start its client, or drop the slot if nobody needs it")
            }
    }

    /// What a site needs to choose `primary_stall_timeout` and `takeover_after`.
    var pastFindings: [ClusterFinding] {
        var found = members.compactMap { member in
            member.health.shortStalls.map {
                ClusterFinding(.pastStalls, of: member.name, .ok, $0.text(of: member.name))
            }
        }
        let silences = members.compactMap { member in member.health.silences.map { (name: member.name, of: $0) } }
        // The member that would have replaced a leader most often.
        if let (name, worst) = silences.max(by: { ($0.of.takeovers, $0.of.count) < ($1.of.takeovers, $1.of.count) }) {
            let text =
                "In the last 7 days \(name) lost contact with the leader \(counted(worst.count, "time")) "
                + "(\(counted(worst.falseAlarms, "false alarm")), \(worst.takeovers) long enough for a takeover), "
                + "last at \(worst.lastAt ?? "an unknown time")"
            found.append(ClusterFinding(.pastSilences, of: name, .ok, text))
        }
        return found
    }
}
