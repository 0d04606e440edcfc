import AgentConfiguration
package import ClusterModel
package import HighAvailability
package import Simulation

/// The cluster's present state, from which the simulator starts, and remarks for operators.
package struct LivePicture: Sendable {
    package var picture = ClusterPicture()
    /// The store's keys, as far as the report shows them.
    package let view: ClusterView
    /// The real `ttl`, which may be longer than in the simulation.
    package let ttl: Duration
    package var remarks: [String] = []
    package var risks: [FailoverRisk] = []
    /// By how much `primary_stall_timeout` is longer than in the simulation.
    package var skippedStall = Duration.zero
    /// Whether the key `sync` may name a quorum standby that the report does not show.
    package var mayLackVoter = false

    /// Each member is simulated, and each watches the others, so more would take minutes.
    package static let mostMembers = 20
    /// With a longer lease or limit for stalls, the simulator would only wait longer.
    private static let longestLease = Duration.seconds(300)

    package init(_ report: ClusterReport, configuration: JSONObject, history: TimelineHistory?) {
        let isUnreachable = report.members.allSatisfy { $0.status == nil }
        var names: Set<String> = []
        for member in report.members where names.insert(member.name).inserted {
            var known = ClusterPicture.Member(Self.status(of: member))
            known.keptFromLeadingBy = member.key.keptFromLeadingBy
            known.serverVersion = member.status?.serverVersion.flatMap { Int(exactly: $0) }
            known.answers = isUnreachable || member.status != nil
            known.detectsStalls = member.isMatriarch
            if let stall = member.health.stall {
                known.isStalled = !stall.isOwnCheck
                known.failsOwnCheck = stall.isOwnCheck
                remarks.append("\(member.name) is stalled, and is assumed to remain stalled")
            }
            picture.members.append(known)
            if !known.answers { remarks.append("\(member.name) does not respond, so it is assumed to be down") }
            if member.isCutOff { remarks.append("\(member.name) is not streaming, so it is assumed not to catch up") }
            if known.answers, known.status.guardCoverage == nil {
                remarks.append("\(member.name) runs Patroni: its behavior is simulated with Matriarch's rules")
            }
        }
        if isUnreachable { remarks = ["No member responds: the simulation uses their last state in the store"] }
        if report.isPaused { remarks.append("Maintenance mode is on") }
        let dynamic = DynamicSettings.admit(configuration, last: nil, source: "/config").settings
        let isMixed = picture.members.contains { $0.status.guardCoverage == nil }
        picture.settings = MachineSettings(dynamic, dynamic.timing(allPeersOurs: !isMixed).timing)
        ttl = picture.settings.ttl
        picture.settings.ttl = min(picture.settings.ttl, Self.longestLease)
        if picture.stallLimit > Self.longestLease {
            skippedStall = picture.stallLimit - Self.longestLease
            picture.settings.stallTimeout = Self.longestLease
        }
        picture.configuration = configuration
        picture.leader = report.leader?.name
        picture.systemIdentifier = report.systemIdentifier ?? "unknown"
        picture.history = history ?? TimelineHistory()
        picture.position = Self.position(report, picture)
        picture.sync = Self.sync(report, picture)
        view = report.view ?? Self.view(report, picture)
        if let awaited = picture.sync.awaited {
            let names = awaited.standbys.sorted()
            remarks.append(
                names.isEmpty
                    ? "No standby can be promoted, because logical replication clients wait for none"
                    : "Only \(names.joined(last: "or")) can be promoted, because logical replication clients wait for no other standby"
            )
        }
        // The leader's own setting is gone with its key. The members usually have the same.
        picture.commitsLocally = report.leader?.commitsLocally ?? report.members.contains(where: \.commitsLocally)
        if report.leader == nil, picture.settings.synchronous.isOn, !picture.commitsLocally {
            remarks.append("The commits on the former leader are assumed to have waited for a synchronous standby")
        }
        risks = report.failoverRisks(configuration: configuration)
        // The list of awaited standbys is the only effect of this setting on an election.
        picture.settings.slots.standbySlots = picture.sync.awaited == nil ? .off : .managed
        mayLackVoter = picture.settings.synchronous.mode == .quorum && report.sync == nil && !picture.hasWorkingLeader
        if mayLackVoter {
            remarks.append(
                "The quorum standbys are inferred from the members' roles, and missing members are assumed to be among "
                    + "them, so the real election may end differently")
        }
    }

    private static func view(_ report: ClusterReport, _ picture: ClusterPicture) -> ClusterView {
        var view = ClusterView(revision: StoreRevision(number: 0), requestedAt: .distantPast)
        view.members = report.members.map(\.key)
        view.leader = picture.leader.map {
            .init(name: $0, session: nil, version: EntryVersion(created: 0, number: 0), fence: .none)
        }
        view.configuration = picture.configuration
        view.sync = picture.sync
        view.migration = report.migration.map { MigrationMark(id: "", state: $0, member: "", era: 0) }
        return view
    }

    /// What a member says about itself, or else what the store says about it.
    private static func status(of member: ClusterReport.Member) -> PeerStatus {
        if var status = member.status?.peer {
            // A primary that does not answer its agent has not stopped.
            if member.role == .leader, status.state == .unknown, status.role == .primary {
                status.state = .running
                status.isInRecovery = false
            }
            return status
        }
        let key = member.key
        var status = PeerStatus(name: member.name, askedAt: .distantPast, state: key.state)
        status.isStreaming = key.replicationState == .streaming
        status.isInRecovery = member.role != .leader
        status.role = member.role == .leader ? .primary : .replica
        status.timeline = key.timeline
        status.position = member.endOfWAL
        status.tags = key.tags
        status.guardCoverage = key.guardCoverage
        return status
    }

    /// Where the primary is, or was when it last wrote its position to the store.
    private static func position(_ report: ClusterReport, _ picture: ClusterPicture) -> LSN {
        let leader = picture.members.first { $0.status.name == picture.leader }
        if let position = leader?.status.position { return position }
        let known = report.members.compactMap { member -> LSN? in
            guard let position = member.endOfWAL, let lag = member.position.lag, lag >= 0 else {
                return member.endOfWAL
            }
            return LSN(position.bytes + min(UInt64(lag), LSN.last.bytes))
        }
        return min(known.max() ?? .zero, .last)
    }

    /// The key `sync`. If the report lacks it, the members' roles tell most of it.
    private static func sync(_ report: ClusterReport, _ picture: ClusterPicture) -> SyncState {
        let settings = picture.settings.synchronous
        guard settings.isOn else {
            var sync = SyncState()
            sync.awaited = report.awaited
            return sync
        }
        // Without the ended term, whose number means nothing in the simulation.
        if let sync = report.sync {
            return SyncState(leader: sync.leader, quorum: sync.quorum, standbys: sync.standbys)
        }
        let names = report.members.filter(\.isSynchronous).map(\.name)
        // The roles do not show a voter whose key has expired, and only a working leader removes it.
        let voters = names.count + (picture.hasWorkingLeader ? 0 : report.missingMembers.count)
        // With enough votes, the members would have elected a leader.
        let votes = report.leader == nil ? names.count : max(0, voters - settings.count)
        return SyncState(
            leader: report.leader?.name ?? picture.history.rows.last?.newLeader ?? "",
            quorum: settings.mode == .quorum ? votes : 0, standbys: names)
    }
}

extension ClusterReport.Member {
    /// Whether it is a running standby that should stream and does not.
    package var isCutOff: Bool { status != nil && (condition == .notStreaming || condition == .delayed) }

    /// The end of its WAL according to the report; nil for a leader.
    fileprivate var endOfWAL: LSN? {
        [received, replayed, position].compactMap { $0.text.flatMap { LSN(text: $0) } }.max().map { min($0, .last) }
    }
}
