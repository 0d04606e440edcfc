/// A reason for which a check lets something pass that it would otherwise report. The raw value describes it.
///
/// Every use is counted, and a campaign of `matriarch-simulate` fails if an excuse is used far more often than recorded.
package enum Excuse: String, CaseIterable, Sendable {
    // MARK: Writers

    case residualRisk = "a residual risk was tried on the host"
    case paused = "a pause had suspended the guard"
    case serverByHand = "an operator had started or promoted the server, and it could not be stopped yet"
    case serverUnheard = "the agent had not been told yet of a server that an operator had started or promoted"
    case promotedInPause = "an operator had promoted a standby during a pause"
    case overruled = "an operator had chosen another leader beside a primary from a pause"
    case replacedLeader = "the standbys had ended the leader's term, and its lease had not expired yet"
    case replacedPromotion = "a promotion completed after the standbys had ended its term"
    case sessionShortened = "the store had shortened a session, and the guard of a stopped server had not been told"
    case leaderKeyDeleted = "an operator had deleted the leader key"

    // MARK: Commits

    case orderedFailover = "an operator had named the new leader, whatever it lacked"
    case unpublishedCommits = "a member's data went back, and the lost commits were newer than the published position"
    case lagOfSynchronousStandby = "a member that /sync names lagged behind WAL that was not acknowledged"
    case lagOfPrimary = "a running primary took the leader key below the published position"
    case synchronyTurnedOff = "an operator turned synchronous_mode off, and so withdrew its promise"
    case synchronyTurnedOn = "synchronous_mode had been turned on, and commits did not wait yet"

    // MARK: Logical replication

    case clientNotProtectedYet = "the logical client was new or the mode had changed, and /sync did not protect it yet"
    case slotCreatedAhead = "the logical client had passed a listed member whose slot was created ahead of it"
    case clientWaitsWithCommits = "the logical client waited for a standby for which commits waited too"
    case onlyAwaitedMembersAreDown =
        "a failover needs an order, because the logical client waited only for other members"

    // MARK: A store that lost data

    case outdatedLeaderKey = "the leader key came from an older state of the store"
    case outdatedSync = "/sync came from an older state of the store"
    case lostAwaitedList = "the store had lost the list of the standbys that the logical client waits for"
    case unknownTerm = "the store had lost a term of which the next leader had never been told"
    case lostPromotionRecord = "the store had lost the record of a promotion"
    case forgottenCluster =
        "the store had lost the cluster, and a member could not tell who led last, so an operator ordered a failover"

    // MARK: Recovery

    case stopDelayed = "an agent that was asked to stop waited for a job, a cut-over, a frozen process or a stall"
    case unlistedName = "a renamed member was not listed, so an operator turned failsafe mode off"
    case leaderChangedLate = "the leader key changed after the faults had ended, so the records were judged later"
    case unattendedStandby = "a standby on a timeline from a promotion by hand had no agent to disconnect it"
    case noRoomAnywhere = "no member that may lead a standby cluster had room for a copy, so an operator made room"
    case noRoomOnAwaitedStandby = "a standby for which commits wait had no room for a copy, so an operator made room"
    case possibleTwin =
        "sound data was copied again, because a member may have created another timeline with that number"
    case leaderReplacedTwin =
        "data had diverged from a standby leader, which then copied another timeline with the same number"
    case laggingStandbyLeader = "a standby was ahead of a standby leader whose stream was held up"
    case twinsByHand = "two promotions by hand had one number, and one's record was lost, so an operator ordered a copy"
    case neededMember = "the member that was to stay broken was repaired, because the others may need its data"
    case noHeir = "the primary was not killed at the end, because no other member may lead"

    // MARK: Lasting faults

    case strictWithoutStandby = "commits wait in a strict mode, because no suitable standby is left"
    case onlyHolderOfCommitsIsGone = "a failover needs an order, because only unavailable members may have all commits"
    case behindPublishedPosition = "a failover needs an order, because the members are behind the published position"
    case notInFailsafeList = "a failover needs an order, because the failsafe list lacks the remaining members"
    case stallWithoutHeir = "a stalled leader stays, because no other member could commit"
    case stallWithPossibleLoss = "a stalled leader is replaced only by an order, because commits could be lost"
    case stalledPrimaryOfPause = "a failover needs an order, because a stalled primary from a pause has no agent"
    case noMajority = "a failover needs an order, because too few members answer for failsafe_majority"
}

extension SimulatedCluster {
    /// Counts one use of an excuse.
    package func excuse(_ excuse: Excuse) { excuses[excuse, default: 0] += 1 }

    /// Returns whether the excuse applies, and counts it if so. Call it only when the check would otherwise fail.
    package func isExcused(_ excuse: Excuse, if applies: Bool) -> Bool {
        if applies { self.excuse(excuse) }
        return applies
    }

    /// Whether no guard has to enforce a deadline on this member. Counts the reason.
    func isExcusedFromLease(_ member: SimulatedMember) -> Bool {
        isExcused(.residualRisk, if: member.isExcused) || isExcused(.paused, if: member.isUnfenced)
    }
}
