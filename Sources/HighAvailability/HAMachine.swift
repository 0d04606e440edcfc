import ClusterModel

/// The decisions of one member: events in, effects and their reasons out.
///
/// Synchronous and pure: it reads no clock, does no I/O and draws no random numbers, so the same inputs give the same
/// reactions. In production its caller is the runtime, in tests the simulator.
public struct HAMachine: Sendable {
    package internal(set) var world: World
    var reaction = Reaction()
    var lastEffect: UInt64 = 0
    private var decisionCount: UInt64 = 0
    /// The last answer of the rules. Only another answer is a new decision.
    package private(set) var lastVerdict: Verdict?
    /// Why the last verdict was reached, in words.
    private(set) var reason: String?
    private(set) var recent: [Decision] = []
    /// Whether the event that is being handled is the wake-up that the machine has asked for.
    private(set) var isWakeUp = false
    /// The last contradiction in the log.
    var toldContradiction: (why: String, at: Instant)?
    /// What operators' changes of the dynamic configuration must pass.
    public var configurationCheck = ConfigurationCheck.none

    /// How many decisions are kept.
    public static let rememberedDecisions = 300

    /// How often the rules are asked for one event. Rules that still act then undo each other's work.
    private static let mostRounds = 8

    public init(identity: MemberIdentity, settings: MachineSettings, at moment: Moment) {
        self.world = World(identity: identity, settings: settings, at: moment)
    }

    /// The rules answer the question: what should this member do next? The first answer counts.
    static let rules: [Rule] = [
        // A member with another one's name, or with data that it cannot use, must do nothing else.
        Rule(ask: IdentityRules.duplicate),
        Rule(ask: IdentityRules.unusableData),

        // What has begun with the leader key is completed first, even by an agent that was asked to stop: until then no
        // other member can lead. A leader whose PostgreSQL does not work gives way before that stop, and before any job.
        Rule(ask: DemotionRules.ending),
        Rule(ask: LeaseRules.keyWithoutTerm),
        Rule(ask: BootstrapRules.undo),
        Rule(ask: FailsafeRules.retake),
        Rule(ask: MigrationRules.cutting),
        Rule(ask: OrderRules.obey),
        Rule(ask: StallRules.giveWay),

        // An agent that exits, or whose cluster has left this store, begins nothing new.
        Rule(ask: StoppingRules.stopping),
        Rule(ask: MigrationRules.movedAway),

        // PostgreSQL must not run as it does, or the leader has taken too long. These rules interrupt a job, so they precede
        // the rule that waits for it.
        Rule(ask: DemotionRules.killed),
        Rule(ask: IdentityRules.otherCluster),
        Rule(ask: IdentityRules.standbyBeforePrimary),
        Rule(ask: DemotionRules.startedOnUnfinishedData),
        Rule(ask: LeaseRules.formerName),
        Rule(ask: StandbyClusterRules.promotedByHand),
        Rule(ask: DemotionRules.writableWithoutLease),
        Rule(ask: Isolation.stopPrimary),
        Rule(ask: MissingPrimary.giveWay),

        // One job at a time. The rules below may start one, because they are not asked while one runs.
        Rule(ask: JobRules.running),
        Rule(ask: JobRules.rereading),

        // A site that was replaced stops, whatever else its leader has begun.
        Rule(ask: PartnerRules.stop),

        // An in-place restore decides which data may run. It precedes every rule that would start the other data.
        Rule(ask: RestoreRules.install),
        Rule(ask: RestoreRules.leaveOldHistory),
        Rule(ask: CutOverRules.steps),

        // These need no store, so they precede the rules that wait for it.
        Rule(ask: Lineage.saving),
        Rule(ask: UnverifiedTimeline.upstream),
        Rule(ask: RecoveryRules.standstill),
        Rule(ask: ReloadRules.reload),
        Rule(ask: FailsafeRules.startWithoutStore),

        // The rules below decide from a view of the store, and under a name that no other member has.
        Rule(ask: StoreRules.noView),
        Rule(ask: StoreRules.readOnly),
        Rule(ask: IdentityRules.checkingName),

        // A change of leader that is under way ends before PostgreSQL is restarted, and before another one begins.
        Rule(ask: HandoverRules.steps),
        Rule(ask: LeaseRules.settling),
        Rule(ask: RestartRules.restart),

        // The store may not show the real leader. Then this member neither bootstraps, nor competes, nor follows what it shows.
        Rule(ask: FailsafeRules.granted),
        Rule(ask: FailsafeRules.grantedElsewhere),
        Rule(ask: FailsafeRules.returned),
        Rule(ask: FailsafeRules.oldLeader),
        Rule(ask: MigrationRules.notHereYet),

        // The rules below need data, in a cluster that is registered.
        Rule(ask: BootstrapRules.finish),
        Rule(ask: BootstrapRules.noData),

        // This member leads. In failsafe mode it begins nothing that needs the store.
        Rule(ask: FailsafeRules.leading),
        Rule(ask: LeaderRules.lead),

        // The election. It precedes following, because the leader that the view still shows may be gone.
        Rule(ask: ElectionRules.elect),

        // Another member leads: PostgreSQL is down here, or it runs.
        Rule(ask: RewindOrCopy.rejoin),
        Rule(ask: FollowRules.follow),

        // Without an answer, the log would repeat the last one.
        Rule(ask: StoreRules.outage),
    ]

    /// One rule. With bare closures in the array, each call would copy the world.
    struct Rule: Sendable {
        let ask: @Sendable (World) -> Verdict?
    }

    /// Handles one event. The effects are to be started in their order.
    public mutating func handle(_ event: Event, at moment: Moment) -> Reaction {
        reaction = Reaction()
        if case .wake = event { isWakeUp = true } else { isWakeUp = false }
        world.advance(to: moment)
        take(event)
        dropFalseTimelines()
        keepLineage()
        if let version = world.bootstrap.takeRecord() { emit(.persistBootstrap(version)) }
        // What one answer brings about may allow the next one at once: a term begins, a phase ends.
        var isSettled = false
        var leadership: Instant?
        var verdict: Verdict?
        for _ in 0..<Self.mostRounds where !isSettled {
            leadership = keepLeadership()
            verdict = Self.ask(world)
            isSettled = !decide(verdict)
        }
        let routine = keepRoutine()
        refuseContradictions(isSettled: isSettled)
        // What the last answer has begun may have a deadline too: a job has a time limit, and a stop is repeated.
        let begun =
            (verdict?.intention ?? .nothing) == .nothing
            ? nil : world.earliest(Self.ask(world)?.until, world.server.nextStopAt)
        // The REST API takes a machine that misses this wake-up for a stuck one.
        let latest = world.now + world.settings.loopWait
        reaction.wakeAt = world.earliest([leadership, verdict?.until, routine, begun, latest]) ?? latest
        return reaction
    }

    /// What the rules rely on, so it is brought up to date before each round of them. Returns the next deadline.
    private mutating func keepLeadership() -> Instant? {
        // A renewal needs the session, and a candidate's renewal depends on its candidacy.
        var deadlines = [keepSession()]
        keepCandidacy()
        // A term that has expired ends before grants are requested for it.
        deadlines += [keepLease(), keepFailsafe(), keepLeaderHealth(), keepIsolation(), keepZones()]
        return world.earliest(deadlines)
    }

    /// The work that goes on beside the rules. It follows them, so it sees what they have begun. Returns the next deadline.
    private mutating func keepRoutine() -> Instant? {
        // What this member observes comes first, because the member key reports it.
        var deadlines = [keepHealth(), keepLoginProof(), keepStateDisk(), keepMissingPrimary(), keepRecovery()]
        deadlines += [keepSuccessorsAsked()]
        noteObstacles()
        noteLeadersDisk()

        // A migration or a change of session decides where the writes below go, and whether they may be sent.
        deadlines += [keepSessionChange(), keepMigration(), keepReachable(), keepExpiry()]

        // A change of sites decides which servers and agents of the other site are asked.
        deadlines += [keepSiteChange(), keepSites()]

        // The standby's stream and replay, and the positions for an election.
        deadlines += [keepLeaderHistory(), keepRewindTurn()]
        deadlines += [keepReceiver(), keepUpstreamCheck(), keepStreamStartCheck(), keepTimelineProof(), keepElection()]
        keepReplay()
        keepSegmentRemedy()

        // The member's key and the leader's record contain the result.
        deadlines += [keepBackupJobs()]

        // Writes to the store. The record of an unfenced leader precedes the other changes of the key `status`.
        deadlines += [keepUnfencedRecord(), keepFormerSync(), keepRestore(), keepMemberKey()]

        // Changes in PostgreSQL. Only one job runs at a time, and the standby names are the more urgent one.
        keepSlots()
        keepResumingClients()
        keepDefaultMode()
        deadlines += [keepLogicalSlots(), keepStandbyNames(), keepBypass(), keepArchiveDelay(), keepRecords()]

        // Operators and callback scripts hear of the result.
        deadlines += [keepRequests(), keepScheduledRestart(), keepRollingRestart()]
        keepCallbacks()

        // This depends on the job, which anything above may have begun.
        keepHiddenWAL()

        // Anything above may have asked for a renewal, a read or a sample, so these come last.
        deadlines += [keepRenewals(), keepReading(), keepSampling(), keepPeers()]
        return world.earliest(deadlines)
    }

    /// Takes the answer of the rules. Returns true if something was done that may change the next answer.
    private mutating func decide(_ verdict: Verdict?) -> Bool {
        guard let verdict, verdict.isAnswer else { return false }
        // The same answer again is no new decision: its facts may change without being news (a position, a wait), and
        // what it wants is already under way. Something that is really begun again has another answer in between.
        let isNews = lastVerdict?.rule != verdict.rule || lastVerdict?.text != verdict.text
        if isNews { record(verdict) }
        lastVerdict = verdict
        reason = verdict.text
        return perform(verdict.intention)
    }

    /// The first answer, with the deadlines of the rules before it. The world is borrowed once for all rules, because it is large.
    private static func ask(_ world: World) -> Verdict? {
        if world.stopping.isLeaving { return nil }
        var later: Verdict?
        for rule in rules {
            guard let verdict = rule.ask(world)?.until(later?.until) else { continue }
            if verdict.isAnswer { return verdict }
            later = verdict
        }
        return later
    }

    // MARK: - Tools for all parts

    mutating func emit(_ effect: Effect) {
        switch effect {
        case .arm(_, let deadlines), .succeed(_, let deadlines): world.guardian.tell(deadlines, isShorter: false)
        case .shorten(_, let deadlines): world.guardian.tell(deadlines, isShorter: true)
        case .persistMarker(let id, _):
            world.lineage.beginWrite(id)
            world.stateDisk.begin(id, at: world.now)
        case .persistGrant(let id, _): world.stateDisk.begin(id, at: world.now)
        default: break
        }
        reaction.effects.append(effect)
    }

    /// Starts an effect at the current store.
    mutating func send(_ effect: StoreEffect) {
        emit(.store(world.store.id, effect))
    }

    mutating func newID() -> EffectID {
        lastEffect += 1
        return EffectID(lastEffect)
    }

    mutating func record(_ rule: RuleCode, _ weight: Decision.Weight, _ text: String, _ facts: [Fact] = []) {
        decisionCount += 1
        let decision = Decision(
            sequence: decisionCount, at: world.wall, rule: rule, weight: weight, text: text, facts: facts)
        reaction.decisions.append(decision)
        recent.append(decision)
        if recent.count > Self.rememberedDecisions { recent.removeFirst(recent.count - Self.rememberedDecisions) }
    }

    mutating func record(_ verdict: Verdict) {
        record(verdict.rule, verdict.weight, verdict.text, verdict.facts)
    }

    /// Carries out the answer of a rule that is not asked every time.
    mutating func carryOut(_ verdict: Verdict) {
        record(verdict)
        reason = verdict.text
        _ = perform(verdict.intention)
    }
}
