package import ClusterModel
import HighAvailability

/// One row of `matriarch list --all`: the condition of a cluster, as far as its keys in the store show it.
package struct ClusterSummary: Sendable {
    package var name: String
    package private(set) var status = ClusterFinding.Severity.unknown
    package private(set) var leader: String?
    package private(set) var timeline: Timeline?
    /// The number of members that have a key; nil if the cluster cannot be read.
    package private(set) var members: Int?
    /// The largest replay lag of a standby, in bytes.
    package private(set) var lag: Int64?
    /// The worst first.
    package let problems: [String]

    package init(name: String, unreadable reason: String) {
        self.name = name
        problems = [reason]
    }

    /// - Parameter maximumLag: in MB; a larger replication lag is a problem.
    package init(name: String, _ view: ClusterView, maximumLag: UInt32) {
        let report = ClusterReport(view)
        let found = report.findings(maximumLag: maximumLag).filter { $0.brief != nil }
        self.name = name
        problems = found.compactMap(\.brief)
        status = found.first?.severity ?? .ok
        leader = view.leader?.name
        timeline = view.leaderMember?.timeline
        members = view.members.count
        guard view.status?.optime != nil, report.migration != .moved else { return }
        lag = report.members.compactMap { $0.replayed.lag ?? $0.position.lag }.max()
    }

    /// The order of the rows: the worst first, then by name.
    package static func precedes(_ one: Self, _ other: Self) -> Bool {
        one.status == other.status ? one.name < other.name : one.status > other.status
    }
}
