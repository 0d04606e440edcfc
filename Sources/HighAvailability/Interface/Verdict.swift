package import ClusterModel

/// What a rule wants to be done. The machine turns it into effects.
package enum Intention: Hashable, Sendable {
    /// Nothing has to be done.
    case nothing
    case exit(Int32, String)
    /// Exit without stopping PostgreSQL. The leader key stays until it expires.
    case leaveRunning
    /// Exit. PostgreSQL is down.
    case leave
    case elect(ElectionStep)
    /// Release the leader key. PostgreSQL is down.
    case release
    /// The term is over: PostgreSQL is stopped this way, then the leader key is released.
    case endTerm(StopMode, reason: String)
    /// This member cannot lead: it ends its term for this reason, and lets the others go first.
    case abandonTerm(String)
    /// This leader may have been replaced: it stops PostgreSQL, and keeps its term.
    case stopIsolated
    /// This leader gives way by choice.
    case stepDown(Resignation)
    /// This leader stays for this reason, which is logged once.
    case stay(Stay)
    /// This leader kills its PostgreSQL, and ends its term for the candidate of an operator's failover.
    case obeyOrder
    /// Asks for a switchover from this leader to this member of the preferred zone.
    case returnToZone(String)
    /// Replaces a request for a switchover to a zone with one to this member.
    case nameCandidate(String)
    /// The lease has expired during a pause: PostgreSQL goes on.
    case suspendTerm
    /// The leader key was never confirmed.
    case giveUpKey(Fence)
    case startJob(Job)
    case cancelJob
    /// The agent exits without waiting for the job.
    case abandonJob
    /// Start PostgreSQL without this command, which does not end.
    case leaveOut(RecoveryCommand)
    /// Give PostgreSQL the commands that were left out again, by this job.
    case retryCommands(Job)
    /// Refuse the restarts that operators are waiting for.
    case refuseRestart(String)
    case stopServer(StopMode)
    /// The data has diverged from the leader of this term. Stop, to rejoin.
    case stopDiverged(Fence)
    /// Claims the turn to be rewound or leaves it to another member, and asks the others for their claims.
    case seekRewindTurn(isClaimed: Bool)
    /// Stream from the leader instead of this member, which lacks the WAL that is needed.
    case avoidUpstream(String)
    /// Restart the standby. The start copies the leader's logical slots.
    case copySlots(UpstreamTarget)
    /// Stop the standby, because its data has to be copied again, and why.
    ///
    /// `isBehind`: the old data has nothing that the new copy will not have.
    case copyAgain(String, isBehind: Bool)
    /// Stop the primary, which becomes a standby of a remote cluster with data in this relation to ours.
    case demote(DataRelation)
    /// Stop the standby: this timeline is another one than the remote cluster's with the same number.
    case stopTwin(Timeline)
    /// Stop the standby: it has other WAL than its upstream on the same timeline.
    case stopForked
    /// Stops a member of a standby cluster that was promoted by hand to this timeline.
    case stopPromoted(Timeline)
    /// Tell the other members that this timeline of theirs is not the remote cluster's.
    case disown(Timeline)
    case beginInitialize
    /// `post_bootstrap` has succeeded: register the cluster.
    case registerBootstrap(ControlData)
    case undoBootstrap(BootstrapState.Undoing)
    case beginPromotion(Fence, Timeline)
    case runPrePromote(Fence)
    case promote(Fence)
    case failPromotion(String)
    /// Kills the standby, to start and promote it again in the same term.
    case repeatPromotion
    case beginHandover(candidate: String?, isLeaving: Bool, request: FailoverRequest?)
    case handOver([String])
    /// The leader of a standby cluster only releases the leader key.
    case handOverKey([String])
    case cancelHandover(String)
    /// Removes the request from the store, with the reason for its refusal; nil if it is fulfilled.
    case clearFailover(String?)
    /// The candidate is ready: the hooks run, and the last checkpoint.
    case lastSteps
    case stopForHandover
    /// Another program has started PostgreSQL after that stop.
    case stopAgain
    case confirmHandover(LSN)
    case askCandidate
    /// Waits no longer for the candidate to receive the last WAL.
    case giveUpCandidate
    /// Asks the candidates again, because they were too far behind or not ready.
    case askLagging
    case releaseToCandidate(LSN)
    /// The switchover has failed after the stop, for this reason. This member leads again.
    case takeBack(LSN, String)

    case restore(RestoreStep)

    package enum ElectionStep: Hashable, Sendable {
        /// Delete the key of this leader, which is unreachable.
        case depose(ClusterView.Leader)
        case begin
        /// Ask the other members for their positions again.
        case askPeers
        /// Find out whether this stopped primary needs a direct start, and may have one.
        case checkDirectStart(ControlData)
        /// Let a better member go first.
        case yield
        /// Turn away from the last leader, and ask these members to do so too.
        case canvass([PeerAddress])
        case acquire(Authorization)
    }
}

/// The answer of a rule: what to do, and why.
package struct Verdict: Hashable, Sendable {
    package var rule: RuleCode
    package var weight: Decision.Weight
    package var text: String
    package var facts: [Fact]
    package var intention: Intention
    /// The moment at which time alone changes this answer; nil if only an event does. It must be in the future, or it would
    /// hide a later one: `World.earliest` leaves out what has passed.
    package private(set) var until: Instant?
    /// False if this only carries the deadline of a rule that has no answer yet.
    private(set) var isAnswer = true

    package init(
        _ rule: RuleCode, _ weight: Decision.Weight = .action, _ text: String, _ facts: [Fact] = [],
        _ intention: Intention = .nothing
    ) {
        self.rule = rule
        self.weight = weight
        self.text = text
        self.facts = facts
        self.intention = intention
    }

    /// Nothing is to be done, and why.
    static func wait(_ rule: RuleCode, _ text: String, _ facts: [Fact] = [], until: Instant? = nil) -> Verdict {
        Verdict(rule, .routine, text, facts).until(until)
    }

    /// The rule has no answer now, but will have one at this moment. The machine notes the deadline and asks the next rule.
    static func later(_ instant: Instant) -> Verdict {
        var verdict = Verdict.wait("", "", until: instant)
        verdict.isAnswer = false
        return verdict
    }

    /// The same verdict, with the earliest of its own deadline and these.
    func until(_ instants: Instant?...) -> Verdict {
        var verdict = self
        for case let instant? in instants { verdict.until = min(verdict.until ?? instant, instant) }
        return verdict
    }
}

extension Verdict? {
    /// This answer or, if there is none, the next rule's. Unlike `??`, it goes on after `Verdict.later` and keeps its deadline.
    func otherwise(_ next: @autoclosure () -> Verdict?) -> Verdict? {
        self?.isAnswer == true ? self : next()?.until(self?.until) ?? self
    }
}

extension Fact {
    init(_ name: String, _ lsn: LSN?) {
        self.init(name, lsn.map { .string($0.description) } ?? .null)
    }

    init(_ name: String, _ timeline: Timeline?) {
        self.init(name, timeline.map { .integer(Int64($0.number)) } ?? .null)
    }

    init(_ name: String, milliseconds duration: Duration) {
        self.init(name, .integer(duration.milliseconds))
    }

    init(_ name: String, _ text: String?) {
        self.init(name, text.map(JSONValue.string) ?? .null)
    }

    init(_ name: String, _ names: [String]) {
        self.init(name, .array(names.map(JSONValue.string)))
    }

    init(_ name: String, number: (some BinaryInteger)?) {
        self.init(name, number.map { .integer(Int64(clamping: $0)) } ?? .null)
    }

    init(_ name: String, _ fence: Fence) {
        self.init(name, .string(fence.description))
    }
}
