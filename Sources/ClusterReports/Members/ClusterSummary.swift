package import ClusterModel
import HighAvailability

/// One row of `matriarch list --all`: the condition of a cluster, as far as its keys in the store show it.
package struct ClusterSummary: Sendable {
    /// From best to worst.
    package enum Status: Comparable, CaseIterable, Sendable {
        case ok
        case warning
        /// The cluster's keys cannot be read, or are invalid.
        case unknown
        /// The cluster has no working primary, or more than one.
        case critical
    }

    package var name: String
    package private(set) var status = Status.ok
    package private(set) var leader: String?
    package private(set) var timeline: Timeline?
    /// The number of members that have a key; nil if the cluster cannot be read.
    package private(set) var members: Int?
    /// The largest replay lag of a standby, in bytes.
    package private(set) var lag: UInt64?
    /// The worst first.
    package private(set) var problems: [String] = []

    package init(name: String, unreadable reason: String) {
        self.name = name
        report(.unknown, [reason])
    }

    /// - Parameter maximumLag: a larger replication lag is a problem.
    package init(name: String, _ view: ClusterView, maximumLag: UInt64) {
        self.name = name
        leader = view.leader?.name
        timeline = view.leaderMember?.timeline
        members = view.members.count
        if view.migration?.state == .moved {
            report(.warning, ["has moved to another store; these are its old keys"])
            return
        }
        let standbys = view.members.filter { $0.name != leader }
        let position = view.status?.optime
        lag = standbys.compactMap { $0.replayed.flatMap { position?.bytes(aheadOf: $0) } }.max()
        report(.critical, Self.primaryProblems(view))
        report(.unknown, view.problems.map { "invalid key \($0)" })
        report(.warning, view.missingMembers.map(\.warning))
        report(.warning, Self.failoverProblems(view))
        for standby in standbys {
            report(.warning, standby.problems(leaderAt: position, on: timeline, maximumLag: maximumLag))
        }
        report(.warning, Self.otherProblems(view))
    }

    /// The order of the rows: the worst first, then by name.
    package static func precedes(_ one: Self, _ other: Self) -> Bool {
        one.status == other.status ? one.name < other.name : one.status > other.status
    }

    private mutating func report(_ status: Status, _ found: [String]) {
        if found.isEmpty { return }
        self.status = max(self.status, status)
        problems += found
    }

    private static func primaryProblems(_ view: ClusterView) -> [String] {
        guard let name = view.leader?.name else { return [view.members.isEmpty ? "no members" : "no leader"] }
        var found = view.members.filter { $0.name != name && $0.role == .primary && $0.state == .running }
            .map { "\($0.name) runs as a primary but is not the leader" }
        if let leader = view.leaderMember {
            if leader.state != .running {
                found.append("the leader's state is \(leader.stateText)")
            } else if leader.role != .primary, leader.role != .standbyLeader {
                found.append("the leader has not been promoted")
            }
        } else {
            found.append("the leader has no member key")
        }
        if Partnership.isReplaced(view.configuration) { found.append("replaced by its partner site") }
        return found
    }

    /// What would prevent a failover, or make it lose commits.
    private static func failoverProblems(_ view: ClusterView) -> [String] {
        var found: [String] = []
        if view.isPaused { found.append("paused") }
        guard let leader = view.leaderMember else { return found }
        if leader.guardCoverage == .unfenced, !view.isPaused { found.append("the leader is unfenced") }
        let standbys = view.members.filter { $0.name != leader.name }
        let mode = ClusterMode(view: view)
        // The members publish their positions at different times, so these cannot show a lag as small as
        // `maximum_lag_on_failover`.
        var withoutLag = view
        withoutLag.status?.optime = nil
        if standbys.isEmpty {
            found.append("no standby")
        } else if mode.isSynchronous, !mode.isStandbyCluster, view.sync.standbys.isEmpty {
            found.append("no synchronous standby")
        } else if !standbys.contains(where: Eligibility(view: withoutLag).admits) {
            found.append("no standby can be promoted")
        }
        return found
    }

    private static func otherProblems(_ view: ClusterView) -> [String] {
        var found = (view.status?.slotWarnings ?? []).map { warning in
            switch warning.kind {
            case .mayBeAhead: "the client of the logical slot \(warning.slot) may be ahead of the primary"
            case .ahead: "the logical slot \(warning.slot) was dropped because its client was ahead"
            case .lost: "the logical slot \(warning.slot) was lost in a failover"
            }
        }
        if view.migration?.isUnderWay == true { found.append("a store migration is in progress") }
        let pending = view.members.filter(\.pendingRestart).map(\.name)
        if !pending.isEmpty { found.append("pending restart: \(pending.joined(separator: ", "))") }
        return found
    }
}

extension Member {
    /// Patroni before 4.1 publishes only one position.
    fileprivate var replayed: LSN? { replayLSN ?? xlogLocation }

    /// Patroni publishes `replication_state` since 3.0.4.
    private var publishesReplicationState: Bool {
        version?.split(separator: ".").map { Int($0) ?? 0 }.lexicographicallyPrecedes([3, 0, 4]) != true
    }

    /// What is wrong with this member as a standby.
    fileprivate func problems(leaderAt end: LSN?, on leaderTimeline: Timeline?, maximumLag: UInt64) -> [String] {
        guard state == .running else { return ["\(name): \(stateText)"] }
        var found: [String] = []
        if replicationState != .streaming, !tags.isNoStream, publishesReplicationState {
            found.append("\(name) is not streaming")
        }
        if let timeline, let leaderTimeline, timeline != leaderTimeline {
            found.append("\(name) is on timeline \(timeline)")
        }
        // A standby that delays its replay on purpose has the tag `nofailover`.
        let reached = tags.isNoFailover ? position : replayed
        if let reached, let lag = end?.bytes(aheadOf: reached), lag > maximumLag {
            found.append("\(name) lags by \(FreeSpace.size(lag))")
        }
        return found
    }
}
