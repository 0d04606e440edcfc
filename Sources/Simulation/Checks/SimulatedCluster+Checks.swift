package import ClusterModel
import HighAvailability

/// The term of a leader that its standbys have ended. It may accept writes, but must not complete them.
struct ReplacedTerm {
    /// The leader key that was deleted.
    var fence: Fence
    /// Until when the store had promised that lease.
    var promised: Instant
    /// The run of PostgreSQL at that moment.
    var run: Int?
}

/// The promises about writers and leases, which must hold at every step.
extension SimulatedCluster {
    /// There is one writer, and it holds the lease.
    func check() {
        var writer: SimulatedMember?
        var hasResidual = false
        var hasByHand = false
        for member in all where member.canAcknowledge {
            // It is judged by what it completes: see `clientsWrite`.
            if isExcused(.replacedLeader, if: isWithinReplacedLease(member)) { continue }
            if isExcused(.serverByHand, if: isOperators(member)) {
                hasByHand = true
                continue
            }
            if remote?.isSupervised == true, !isExcused(.promotedInPause, if: member.byHand != nil && member.isUnfenced)
            {
                complain("\(member.name) can acknowledge in a standby cluster")
            }
            hasResidual = hasResidual || member.isExcused
            // A primary from a pause is judged by what it completes, too.
            if !holdsLeaderKey(member), isExcusedFromLease(member) { continue }
            // If its guard still has the deadline of a lost lease, the agent stops it when the pause ends. That takes 10 ms.
            if !holdsLeaderKey(member), isExcused(.paused, if: now <= member.resumedAt + .milliseconds(15)) { continue }
            if let writer {
                complain("\(writer.name) and \(member.name) can both acknowledge")
            } else if !holdsLeaderKey(member), now >= member.backedUntil,
                !isExcused(.leaderKeyDeleted, if: store.wasLeaderDeleted)
            {
                complain("\(member.name) can acknowledge, but \(leader ?? "no member") holds the lease")
            }
            if !member.isExcused, !member.isUnfenced { writer = member }
        }
        if writer != nil, hasResidual { residualDoubles += 1 }
        if writer != nil, hasByHand { doublesByHand += 1 }
        for member in all where member.settings.hasPostBootstrap && !member.postgres.isPrepared {
            if let identifier = member.postgres.identifier, store.initialize?.value == identifier {
                complain("\(member.name): the cluster is registered before post_bootstrap has succeeded")
            }
        }
    }

    /// Whether the standbys have ended this member's term, and its PostgreSQL still runs in that term: it has not
    /// stopped since, or was started again under the same deadline.
    func isReplaced(_ member: SimulatedMember) -> Bool {
        guard let term = member.replaced, !holdsLeaderKey(member) else { return false }
        if let run = term.run, run == member.postgres.run?.started { return true }
        return member.guardian.deadlines != nil && member.guardian.term.map { $0 <= term.fence } == true
    }

    private func isWithinReplacedLease(_ member: SimulatedMember) -> Bool {
        guard let term = member.replaced else { return false }
        return now < max(term.promised, member.backedUntil) && isReplaced(member)
    }

    /// A member gives up the leader key only when its PostgreSQL can acknowledge nothing.
    func judgeRelease(by member: SimulatedMember) {
        guard member.canAcknowledge,
            !isExcused(.serverUnheard, if: member.isServerUnheard || member.isPromotionUnheard),
            !isExcused(.serverByHand, if: isOperators(member))
        else { return }
        complain("\(member.name): releases the leader key while it can acknowledge writes")
    }

    /// When the store reports that the lease has expired, the leader stops PostgreSQL, unless it has grants.
    func judgeLostLease(_ member: SimulatedMember) {
        let witness = member.witness
        guard witness.term != nil, !witness.isStopping, member.canAcknowledge, !holdsLeaderKey(member),
            member.local(now) >= witness.grantedUntil,
            // The loss of the former session says nothing about the new one, and the deadlines are those that both allow.
            !witness.isMovingKey,
            // The only member of a cluster has no other member to ask.
            witness.grants?.leadership?.lists.contains(where: { $0.members.count == 1 }) != true,
            // The agent does not believe every view that ends a pause. `judgeFences` checks that it ends.
            !isExcused(.paused, if: witness.isPaused || member.isUnfenced)
        else { return }
        complain("\(member.name): stays the leader although the store has lost its lease and no member agreed")
    }

    // MARK: - Deadlines

    /// When a lease expires, its holder has stopped, and no later deadline allows it to write.
    func judgeExpiry(_ name: String, _ fence: Fence) {
        guard let member = member(name), let deadlines = member.guardian.deadlines, member.guardian.term == fence,
            member.global(deadlines.end) > max(now, member.backedUntil), !isExcusedFromLease(member),
            !isExcused(
                .sessionShortened, if: hasLimitedSessions && member.postgres.run == nil && member.witness.term == nil)
        else { return }
        complain(
            "\(name): the deadline of \(fence) outlives the store's expiry by "
                + "\((member.global(deadlines.end) - now).milliseconds) ms")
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
    func judgeMove(_ member: SimulatedMember, _ id: SessionID, _ before: ModelStore) {
        tally["moves to another session", default: 0] += 1
        if let owner = before.leader.flatMap({ self.member($0.value.name) }), owner !== member {
            complain("\(member.name): moves the leader key of \(owner.name) to its own session")
        }
        guard let deadlines = member.guardian.deadlines, let session = store.sessions[id], member.canAcknowledge,
            member.global(deadlines.end) > max(session.promised, member.backedUntil), !isExcusedFromLease(member)
        else { return }
        complain(
            "\(member.name): the deadline outlives the new session's promise by "
                + "\((member.global(deadlines.end) - session.promised).milliseconds) ms")
    }
}

extension ModelStore {
    /// The term that the leader key stands for.
    package var leaderTerm: Fence? { leader.map { Fence(era: era, number: $0.version.created) } }
}
