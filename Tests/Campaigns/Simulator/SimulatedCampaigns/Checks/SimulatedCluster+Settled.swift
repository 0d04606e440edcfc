import ClusterModel
import HighAvailability
import Simulation

/// What must hold once the cluster has recovered.
extension SimulatedCluster {
    /// The leader's records in the store are up to date: its position, and no request is left over.
    func judgeRecords(_ position: LSN) {
        // The leader does not write for less than a kilobyte.
        if position.bytes(aheadOf: store.status?.value.optime ?? .zero) >= 1024 {
            complain("the position in the store is older than two loops")
        }
        if let request = store.failover?.value, request.scheduledAt == nil {
            complain("a request is left in the store: \(request)")
        }
    }

    /// After a pause every member's guard enforces the lease again, unless the member cannot know that the pause is
    /// over.
    func judgeFences(_ living: [SimulatedMember]) {
        guard store.configuration?.value["pause"]?.bool != true else { return }
        for member in living where member.hasMachine && member.postgres.run != nil && member.isUnfenced {
            complain("\(member.name): unfenced, but the cluster is not paused")
        }
    }

    /// The history in the store matches the primary's timelines.
    func judgeHistory() {
        guard let member = primary.flatMap(member) else { return }
        let wanted = member.postgres.past.map { ($0.branch.timeline, $0.end) }
        let rows = store.history?.value.rows ?? []
        let limit = member.settings.maxTimelinesHistory
        let expected = limit > 0 ? Array(wanted.suffix(limit)) : wanted
        let isSame = rows.elementsEqual(expected) { $0.timeline == $1.0 && $0.switchLSN == $1.1 }
        if !isSame {
            complain(
                "the history in the store differs from the primary's: \(rows.map { "\($0.timeline)@\($0.switchLSN)" }), the primary has "
                    + "\(expected.map { "\($0.0)@\($0.1)" })")
        }
        if let last = rows.last, last.newLeader == nil { complain("the history does not name the last leader") }
        if let current = member.postgres.past.isEmpty ? nil : member.postgres.branch.timeline,
            store.promotions?.value.records[current]?.isMade != true
        {
            complain("the timeline \(current) is not in the history")
        }
    }

    /// Every operator's request to a living agent has an answer.
    func judgeAnswers() {
        for (id, request) in open.sorted(by: { $0.key.number < $1.key.number }) {
            guard let member = member(request.member), member.instance == request.instance else { continue }
            let asked = (request.at - SimulatedCluster.origin).milliseconds
            complain("\(request.member): the request of \(asked) ms has no answer")
            open[id] = nil
        }
    }

    /// The time to detect a standby that is lost or stands still, and five seconds to remove it.
    private static let longestClientDelay: Duration = .seconds(2 + 5)

    /// In a healthy cluster the client is up to date, the standbys are eligible, and the configuration stays as it is.
    func judgeSettledLogicalClient(_ living: [SimulatedMember]) {
        let took = run(until: { $0.isLogicalClientSettled(living) || !$0.violations.isEmpty }, within: .seconds(60))
        guard took != nil else {
            return complain(
                "the logical client is behind or a standby is ineligible in a healthy cluster: "
                    + "synchronized_standby_slots is '\(leadingPrimary?.postgres.standbySlots?.inEffect ?? "")', "
                    + "/sync is \(store.sync?.value.storedValue().serialized() ?? "absent")")
        }
        let term = store.leaderTerm
        let before = living.map { $0.counts["startJob", default: 0] }
        run(for: .seconds(6))
        // A quorum that still grows takes a few steps for each standby.
        for (member, jobs) in zip(living, before) where member.counts["startJob", default: 0] > jobs + living.count {
            if isExcused(.leaderChangedLate, if: store.leaderTerm != term) { return }
            complain("\(member.name) keeps reloading its configuration in a healthy cluster")
        }
    }

    private func isLogicalClientSettled(_ living: [SimulatedMember]) -> Bool {
        guard let client = logicalClient, client.gap == nil, let leader = leadingPrimary, isHealthy(living),
            client.has(leader.postgres.lsn, of: leader.postgres), let admitted = admittedMembers
        else { return false }
        if leader.settings.synchronous.isOn { return admitted.count > 1 }
        return living.allSatisfy { member in
            member.settings.tags.isNoFailover || member !== leader && member.postgres.run?.upstream != leader.name
                || admitted.contains { $0 === member }
        }
    }

    /// A standby has just been lost or has stopped receiving WAL. The client must continue without it, unless commits wait too.
    func judgeLogicalClientContinues(without standby: SimulatedMember) {
        guard let leader = leadingPrimary else { return }
        let term = store.leaderTerm
        clientsWrite(100)
        let position = leader.postgres.lsn
        // If commits wait for several standbys, their number is lowered first, in a step of its own.
        let limit = Self.longestClientDelay + .seconds(leader.settings.synchronous.count > 1 ? 2 : 0)
        let took = run(
            until: { $0.logicalClient?.has(position, of: leader.postgres) == true || !$0.violations.isEmpty },
            within: limit)
        guard took == nil, !isExcused(.leaderChangedLate, if: store.leaderTerm != term) else { return }
        let mayWait =
            leader.settings.synchronous.isStrict || leader.settings.synchronous.isZoneStrict || !standby.isHostDown
        if isExcused(.clientWaitsWithCommits, if: mayWait && !isAcknowledged(by: leader)) { return }
        complain("the logical client still waits for \(standby.name) after \(limit.milliseconds) ms")
    }
}
