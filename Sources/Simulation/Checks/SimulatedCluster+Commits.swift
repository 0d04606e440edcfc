import ClusterModel
import HighAvailability

/// The writes that clients were told are safe: the highest acknowledged position on each branch.
package struct AcknowledgedWrites {
    /// The highest position acknowledged on each branch, when, and whether synchronous standbys had it by then.
    var highest: [Int: (lsn: LSN, at: Instant, isSynchronous: Bool)] = [:]
    package var count = 0
    package internal(set) var lostBytes: UInt64 = 0
    /// When an operator changed `synchronous_mode`. Nil once a primary has made commits wait since.
    var modeChangedAt: Instant?
}

/// The promises about acknowledged commits, and about the promotions that could lose them.
extension SimulatedCluster {
    /// A client writes on each member. The simulator remembers what was acknowledged.
    package func clientsWrite(_ bytes: UInt64 = 100_000) {
        for member in all where member.canAcknowledge && !member.postgres.isDiskFull {
            let postgres = member.postgres
            member.postgres.lsn = LSN(postgres.lsn.bytes + bytes)
            replicate()
            guard isAcknowledged(by: member) else { continue }
            if isReplaced(member) { judgeCommitAfterTerm(member) }
            if member.isUnfenced { judgeCommitSincePause(member) }
            if member.settings.synchronous.isZoneStrict { judgeZones(member) }
            // A pause leaves a standby with the operator's second primary, and it confirms commits that the leader never gets.
            let isSecondInPause =
                member.hasServerByHand && member.isUnfenced && leader.map { $0 != member.name } == true
            let isSynchronous = isPromised(by: member) && !isExcused(.promotedInPause, if: isSecondInPause)
            guard isSynchronous || !isExcusedFromLease(member) && !isExcused(.serverByHand, if: isOperators(member))
            else { continue }
            clients.highest[member.postgres.branch.number] = (member.postgres.lsn, now, isSynchronous)
            clients.count += 1
        }
    }

    /// What an old leader completes after the end of its term is on each later leader.
    private func judgeCommitAfterTerm(_ member: SimulatedMember) {
        let branch = member.postgres.branch
        for other in all where other !== member && other.postgres.run?.isPrimary == true {
            let end = other.postgres.past.last(where: { $0.branch == branch })?.end
            guard end.map({ $0 < member.postgres.lsn }) ?? holdsLeaderKey(other) else { continue }
            complain("\(member.name) completes a commit after its term, and \(other.name) lacks it")
        }
    }

    /// No guard stops a primary from a pause. So no other leader is elected as long as it runs.
    private func judgeCommitSincePause(_ member: SimulatedMember) {
        guard let other = leader.flatMap(self.member), other !== member, other.canAcknowledge,
            !isExcused(.promotedInPause, if: member.hasServerByHand || other.hasServerByHand)
        else { return }
        if let reason = member.passedOver { return excuse(reason) }
        complain(
            "\(member.name) completes commits without a guard since a pause, and \(other.name) was elected beside it")
    }

    /// With `synchronous_zone_strict`, each acknowledged commit is on a member in another zone.
    private func judgeZones(_ member: SimulatedMember) {
        guard let zone = member.settings.tags.zone, member.settings.synchronous.mode != .off else { return }
        let postgres = member.postgres
        // The agent has had time to act on the change, and is not about to write other names.
        if let changed = clients.modeChangedAt, now - changed > .seconds(1), postgres.isWaiting, member.hasMachine,
            member.inbox.isEmpty, member.job == nil, member.standbyNames == postgres.standbyNames.text
        {
            clients.modeChangedAt = nil
        }
        let isElsewhere = all.contains { other in
            other.settings.tags.zone.map { $0 != zone } == true && other.postgres.branch == postgres.branch
                && other.postgres.lsn >= postgres.lsn
        }
        guard !isElsewhere, !isExcused(.synchronyTurnedOn, if: clients.modeChangedAt != nil),
            !isExcused(.serverByHand, if: isOperators(member)),
            !isExcused(.promotedInPause, if: member.hasServerByHand && member.isUnfenced)
        else { return }
        complain(
            "\(member.name): acknowledges a commit that no member outside its zone has, "
                + "with synchronous_standby_names '\(postgres.standbyNames.text)'")
    }

    /// An operator who turns the mode off withdraws its promise, for earlier commits too: any member may lead then.
    func noteChange(synchronousMode mode: SynchronousSettings.Mode) {
        clients.modeChangedAt = now
        logicalClient?.gap = (.clientNotProtectedYet, now + .seconds(1))
        guard isExcused(.synchronyTurnedOff, if: mode == .off) else { return }
        clients.highest = clients.highest.mapValues { ($0.lsn, $0.at, false) }
    }

    // MARK: - Promotions

    /// A promotion is recorded on disk and in the store before PostgreSQL is signalled.
    func judgeAnnouncement(of member: SimulatedMember, in term: Fence, to timeline: Timeline) {
        // After a handover, the transaction that took the leader key has announced it under the term before,
        // which may have got a higher number with a new session.
        let before = store.terms.last { $0.fence < term }?.fence ?? .none
        let early = member.witness.announced?.records[timeline].map(\.fence).flatMap {
            before <= $0 && $0 < term ? $0 : nil
        }
        guard let marker = member.marker, marker.timeline == timeline, marker.fence == term || marker.fence == early
        else { return complain("\(member.name): promoted without a marker") }
        let record = store.promotions?.value.records[timeline]
        if record?.fence != marker.fence || record?.leader != member.name,
            !isExcused(.lostPromotionRecord, if: now - exchangedAt <= ttl)
        {
            complain("\(member.name): promoted without a record of it in the store")
        }
    }

    /// A new branch begins. Acknowledged writes that are not on it are lost: in asynchronous mode no more than
    /// configured.
    func judgePromotion(_ member: SimulatedMember) {
        // A server that was frozen after the signal, and replaced meanwhile, is judged by what it completes.
        if isExcused(.replacedPromotion, if: isReplaced(member)) { return }
        let postgres = member.postgres
        if let missed = postgres.run?.missed {
            complain("\(member.name): is promoted with a false history, which claims timeline \(missed.chosen)")
        }
        for (branch, write) in clients.highest.sorted(by: { $0.key < $1.key }) {
            let end = postgres.end(ofBranch: branch)
            guard write.lsn > end else { continue }
            let lost = write.lsn.bytes(aheadOf: end)
            if write.isSynchronous, !isExcused(.orderedFailover, if: member.isOrdered),
                !isExcused(.unpublishedCommits, if: restoreHidesLoss(since: write.at, from: member))
            {
                complain("\(member.name): \(lost) acknowledged bytes of branch \(branch) are lost in synchronous mode")
            }
            if let confirmed, confirmed.name == member.name, confirmed.branch.number == branch, end < confirmed.end {
                complain("\(member.name): \(lost) acknowledged bytes are lost in a confirmed switchover")
            }
            clients.lostBytes += lost
            clients.highest[branch] = end == .zero ? nil : (end, write.at, write.isSynchronous)
        }
        confirmed = nil
        // Acknowledged writes are on the members in `/sync`. If another member has them too, that is luck.
        if ClusterMode(configuration: store.configuration?.value).isSynchronous, let sync = store.sync?.value,
            member.isBoundBySync, !sync.admits(member.name)
        {
            complain("\(member.name): promoted, but /sync does not name it")
        }
        if let bound = member.boundAtAcquisition, postgres.lsn < bound {
            complain(
                "\(member.name): promoted at \(postgres.lsn), \(bound.bytes(aheadOf: postgres.lsn)) bytes beyond the "
                    + "configured loss")
        }
        tally["promotions", default: 0] += 1
        digest?.note(now, member.name, "promoted", "\(postgres.branch.timeline) \(postgres.lsn)")
    }

    /// Whether no member can know that this one lacks commits: some data has gone back since they were acknowledged, and it
    /// has all WAL that the store knows of.
    func restoreHidesLoss(since acknowledgedAt: Instant, from member: SimulatedMember) -> Bool {
        all.contains { $0.wentBackAt.map { $0 >= acknowledgedAt } == true } && hasPublishedWAL(member)
    }

    /// Whether a member has the published WAL that it needs to lead, or only to vote.
    package func hasPublishedWAL(_ member: SimulatedMember, toLead: Bool = true) -> Bool {
        guard let published = store.status?.value.acknowledged else { return true }
        let needed = max(toLead ? published.position : .zero, published.confirmed[member.name] ?? .zero)
        let postgres = member.postgres
        if postgres.branch.timeline == published.timeline { return postgres.lsn >= needed }
        return postgres.past.last { $0.branch.timeline == published.timeline }?.end ?? .zero >= needed
    }
}

extension SimulatedMember {
    /// Whether an operator has started or promoted the PostgreSQL that runs now.
    var hasServerByHand: Bool { byHand != nil && byHand?.started == postgres.run?.started }
}
