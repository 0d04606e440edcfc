import ClusterModel
import HighAvailability

/// The writes that clients were told are safe: the highest acknowledged position on each branch.
struct AcknowledgedWrites {
    /// The highest position acknowledged on each branch, when, and whether synchronous standbys had it by then.
    var highest: [Int: (lsn: LSN, at: Instant, isSynchronous: Bool)] = [:]
    var count = 0
    var lostBytes: UInt64 = 0
}

/// The promises that must hold at every step.
extension SimulatedCluster {
    /// Invariants 2 and 3 of the safety rules: there is one writer, and it holds the lease.
    func check() {
        var writers = 0
        var excused = 0
        var operators = 0
        var first: SimulatedMember?
        for member in all where member.canAcknowledge {
            // It is judged by what it completes: see `clientsWrite`.
            if isTakenOver(member) { continue }
            if isOperators(member) {
                operators += 1
                continue
            }
            // During a pause an operator's promotion stands.
            if remote?.isSupervised == true, member.byHand == nil || !member.isUnfenced {
                complain("\(member.name) can acknowledge in a standby cluster")
            }
            if member.isExcused {
                excused += 1
                continue
            }
            if member.isUnfenced { continue }
            writers += 1
            if first == nil { first = member }
            if writers > 1 {
                complain("\(first?.name ?? "") and \(member.name) can both acknowledge")
            } else if !isStoreStopped, !stoppedStores.contains(ruling), !store.wasLeaderDeleted,
                !holdsLeaderKey(member), now >= member.backedUntil
            {
                complain(
                    "\(member.name) can acknowledge, but \(store.leader?.value.name ?? "no member") holds the lease")
            }
        }
        if writers > 0, excused > 0 { residualDoubles += 1 }
        if writers > 0, operators > 0 { doublesByHand += 1 }
        for member in all where member.settings.hasPostBootstrap && !member.postgres.isPrepared {
            if let identifier = member.postgres.identifier, store.initialize?.value == identifier {
                complain("\(member.name): the cluster is registered before post_bootstrap has succeeded")
            }
        }
    }

    /// Whether the standbys have ended this member's term, and its PostgreSQL has not stopped since.
    private func isTakenOver(_ member: SimulatedMember) -> Bool {
        guard member.takenOver != nil, !holdsLeaderKey(member) else { return false }
        if member.takenOver == member.postgres.run?.started { return true }
        switch member.machine?.world.lease.phase {
        case .held(let term)?, .ending(let term, _)?: return term.fence == member.endedTerm
        // The agent has died since, and its guard still enforces that term.
        default:
            return member.endedTerm != nil && member.guardian.deadlines != nil
                && member.guardian.term == member.endedTerm
        }
    }

    /// What an old leader completes after the end of its term is on each later leader.
    private func judgeTakenOver(_ member: SimulatedMember) {
        let branch = member.postgres.branch
        for other in all where other !== member && other.postgres.run?.isPrimary == true {
            let end = other.postgres.past.last(where: { $0.branch == branch })?.end
            guard end.map({ $0 < member.postgres.lsn }) ?? holdsLeaderKey(other) else { continue }
            complain("\(member.name) completes a commit after its term, and \(other.name) lacks it")
        }
    }

    /// Section 3: when a lease expires, its holder has stopped, and no later deadline allows it to write.
    func judgeExpiry(_ name: String, _ fence: Fence) {
        guard let member = member(name), !member.isExcused, !member.isUnfenced else { return }
        if let deadlines = member.guardian.deadlines, member.guardian.term == fence,
            member.global(deadlines.end) > max(now, member.backedUntil), member.guardian.posture != .paused
        {
            complain(
                "\(name): the deadline of \(fence) outlives the store's expiry by "
                    + "\((member.global(deadlines.end) - now).milliseconds) ms")
        }
    }

    /// A deadline must not be later than the store has promised, however it was computed.
    func judgeDeadline(_ member: SimulatedMember, _ fence: Fence, _ deadlines: LeaseDeadlines) {
        let end = member.global(deadlines.end)
        if judgeGrants(member, deadlines) { return }
        // While a leader changes its session, either may have the leader key.
        guard let id = store.leader?.value.session, let session = store.sessions[id],
            [ruling, ~ruling].contains(where: { member.sessions[$0] == id })
        else { return }
        if end > session.promised, end > member.backedUntil {
            complain(
                "\(member.name): the deadline of \(fence) outlives the store's promise by "
                    + "\((end - session.promised).milliseconds) ms")
        }
    }

    /// The leader key belongs to another session of the same member now, whose promise must cover the guard's deadline.
    func judgeMove(_ member: SimulatedMember, _ id: SessionID) {
        tally["moves to another session", default: 0] += 1
        guard let deadlines = member.guardian.deadlines, let session = store.sessions[id], !member.isUnfenced,
            !member.isExcused, member.canAcknowledge,
            member.global(deadlines.end) > max(session.promised, member.backedUntil)
        else { return }
        complain(
            "\(member.name): the deadline outlives the new session's promise by "
                + "\((member.global(deadlines.end) - session.promised).milliseconds) ms")
    }

    /// A new branch begins. Acknowledged writes that are not on it are lost: in asynchronous mode no more than
    /// configured.
    func judgePromotion(_ member: SimulatedMember) {
        // A server that was frozen after the signal, and replaced meanwhile, is judged by what it completes.
        if isTakenOver(member) { return }
        let postgres = member.postgres
        func covered(_ branch: Int) -> LSN {
            if postgres.branch.number == branch { return postgres.lsn }
            return postgres.past.last { $0.branch.number == branch }?.end ?? .zero
        }
        for (branch, write) in clients.highest.sorted(by: { $0.key < $1.key }) {
            let end = covered(branch)
            guard write.lsn > end else { continue }
            let lost = write.lsn.bytes(aheadOf: end)
            // An operator who names a leader accepts what is lost by it.
            if write.isSynchronous, !member.isOrdered {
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

    /// A client writes on each member. The simulator remembers what was acknowledged.
    package func clientsWrite(_ bytes: UInt64 = 100_000) {
        for member in all where member.canAcknowledge && !member.postgres.isDiskFull {
            let postgres = member.postgres
            member.postgres.lsn = LSN(postgres.lsn.bytes + bytes)
            replicate()
            guard isAcknowledged(by: member) else { continue }
            if isTakenOver(member) { judgeTakenOver(member) }
            let isSynchronous = isPromised(by: member)
            guard isSynchronous || !member.isExcused && !member.isUnfenced && !isOperators(member) else { continue }
            clients.highest[member.postgres.branch.number] = (member.postgres.lsn, now, isSynchronous)
            clients.count += 1
        }
    }

    // MARK: - What must hold at the end

    package var primary: String? { all.first { $0.postgres.isWritable && !$0.isHostDown }?.name }
    package var leader: String? { store.leader?.value.name }

    /// There is a leader, and every living member streams from its timeline.
    func isHealthy(_ living: [SimulatedMember]) -> Bool {
        if remote != nil { return followsRemote(living) }
        guard let leader = store.leader?.value.name, let primary = member(leader), primary.canAcknowledge,
            primary.machine?.world.term != nil
        else { return false }
        for member in living {
            guard member.machine != nil, member.home == ruling, store.members[member.name] != nil else { return false }
            if member === primary { continue }
            guard member.postgres.isStreaming, member.postgres.branch == primary.postgres.branch else { return false }
        }
        return true
    }

    /// The leader's records in the store are up to date: its position, and no request is left over.
    func judgeRecords(_ position: LSN) {
        // In failsafe mode the leader key may belong to a session of the agent before, which Consul keeps for long.
        if let key = store.leader?.value, member(key.name)?.session != key.session { return }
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
        for member in living where member.machine != nil && member.postgres.run != nil && member.isUnfenced {
            complain("\(member.name): unfenced, but the cluster is not paused")
        }
    }

    /// The history in the store matches the primary's timelines.
    func judgeHistory() {
        // In failsafe mode it may still wait for the end of a key that came back with an older store.
        guard let primary, let member = member(primary), member.machine?.world.failsafe.isActive != true else { return }
        let wanted = member.postgres.past.map { ($0.branch.timeline, $0.end) }
        let rows = store.history?.value.rows ?? []
        let limit = member.settings.maxTimelinesHistory
        let expected = limit > 0 ? Array(wanted.suffix(limit)) : wanted
        let isSame =
            rows.count == expected.count
            && zip(rows, expected).allSatisfy { $0.timeline == $1.0 && $0.switchLSN == $1.1 }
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
}
