package import ClusterModel
package import HighAvailability

/// One row of `matriarch list --all`. What the report does not show is nil.
package struct ClusterSummary: Sendable {
    /// What would follow the loss of the leader now.
    package enum Failover: String, Sendable {
        case impossible
        case lossless
        case mayLose = "may lose"
    }

    package let name: String
    /// What needs attention, the worst first.
    package let findings: [ClusterFinding]
    package private(set) var leader: String?
    package private(set) var timeline: Timeline?
    /// The number of members that have a key.
    package private(set) var members: Int?
    /// The largest replay lag of a standby, in bytes.
    package private(set) var lag: Int64?
    /// The different releases that the members run.
    package private(set) var agents: [String] = []
    package private(set) var servers: [Int64] = []
    package private(set) var failover: Failover?
    package private(set) var survivesStoreOutage: Bool?
    package private(set) var archivedUntil: WallTime?
    package private(set) var lastBackup: WallTime?
    package private(set) var lastRehearsal: WallTime?

    package var status: ClusterFinding.Severity { findings.first?.severity ?? .ok }

    package init(name: String, unreadable reason: String) {
        self.name = name
        findings = [ClusterFinding(.store, .unknown, reason)]
    }

    /// - Parameter maximumLag: in MB; a larger replication lag is a problem.
    package init(name: String, _ report: ClusterReport, maximumLag: UInt32, mention: @autoclosure () -> ClusterMention)
    {
        let found = report.findings(maximumLag: maximumLag)
        self.name = name
        findings = found.filter { $0.severity > .ok }.map { $0.naming(mention()) }
        leader = report.leader?.name ?? report.view?.leader?.name
        timeline = report.leader?.key.timeline
        members = report.members.count
        guard report.migration != .moved else { return }
        if report.view.map({ $0.status?.optime != nil }) ?? true {
            lag = report.members.filter(report.knowsLag).compactMap { $0.replayed.lag ?? $0.position.lag }.max()
        }
        let statuses = report.members.compactMap(\.status)
        agents = Set(statuses.map { $0.release ?? "Patroni \($0.patroniVersion ?? "?")" }).sorted()
        servers = Set(statuses.compactMap(\.serverVersion)).sorted()
        // The agents may all be down, or only out of this host's reach.
        failover = report.isOutOfReach ? nil : report.failover(with: found)
        survivesStoreOutage = report.isOutOfReach ? nil : report.survivesStoreOutage
        let details = statuses.compactMap(\.details)
        let runs = details.flatMap(\.backupRuns) + (report.view?.status?.backups ?? [])
        let backups = runs.filter { !$0.isRehearsal }.map(\.succeededAt) + details.map(\.lastBackup)
        archivedUntil = report.leader?.status?.details?.archivedUntil
        lastBackup = backups.compactMap(\.self).max()
        lastRehearsal = runs.filter(\.isRehearsal).compactMap(\.succeededAt).max()
    }

    /// The order of the rows: the worst first, then by name.
    package static func precedes(_ one: Self, _ other: Self) -> Bool {
        one.status == other.status ? one.name < other.name : one.status > other.status
    }
}

extension ClusterReport {
    fileprivate func failover(with findings: [ClusterFinding]) -> ClusterSummary.Failover? {
        let obstacles: [ClusterFinding.Code] = [.noStandby, .noCandidate, .noSynchronousStandby, .synchronyPending]
        if isPaused || lacksStore || findings.contains(where: { obstacles.contains($0.code) }) { return .impossible }
        guard let leader, let configuration else { return nil }
        let isSynchronous = ClusterMode(configuration: configuration).isSynchronous && leader.role == .leader
        let heirs = members.filter { !$0.isLeader && !$0.key.tags.isNoFailover && (!isSynchronous || $0.isSynchronous) }
        let isUp = heirs.contains { $0.condition.works || $0.condition == .notStreaming }
        guard isUp else { return .impossible }
        return isSynchronous && !leader.commitsLocally ? .lossless : .mayLose
    }

    fileprivate var survivesStoreOutage: Bool? {
        if isPaused || isFailsafeActive { return true }
        guard leader != nil, let configuration else { return nil }
        guard ClusterMode(configuration: configuration).isFailsafe else { return false }
        if !members.contains(where: { $0.condition == .unreachable }) { return true }
        // Only the leader knows whether the members that respond are enough.
        return configuration["failsafe_majority"]?.flag == true ? nil : false
    }
}
