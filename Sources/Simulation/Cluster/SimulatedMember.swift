package import ClusterModel
package import HighAvailability

/// A host with an agent and its state machine, a guard, a PostgreSQL and a clock.
package final class SimulatedMember {
    /// An operator may change it.
    package var name: String
    package let index: Int
    package var settings: MachineSettings
    package var apiURL: String { didSet { hasMoved = true } }
    /// Whether its agent has got another address.
    package private(set) var hasMoved = false
    package var machine: HAMachine?
    /// Whether the agent runs. Kept here because this is checked at every event, and asking the machine copies it.
    package var hasMachine = false
    /// Counts the agent's starts, because messages for an earlier instance must not reach the next one.
    package var instance = 0
    /// Counts how often a session was opened or resumed, by store. Late requests of an earlier owner are refused.
    var connections: [Int: Int] = [:]
    package var handled = 0
    var wakeNumber = 0
    package var postgres = ModelPostgres()
    package var wal = ModelWAL()
    package var restorePlace = ModelRestorePlace()
    package var guardian = ModelGuard()
    /// Counts the guard's plans to look at the clock, because only the last one counts.
    var guardLooks = 0
    package var marker: PromotionMarker?
    /// Its session with the store that it uses.
    package var session: SessionID? {
        get { sessions[home] }
        set { sessions[home] = newValue }
    }
    /// By store, because a member also has a session with the next store while the cluster moves.
    package var sessions: [Int: SessionID] = [:]
    /// The number of its connection to the store that it uses, and its second one while it changes its session.
    var linkSession = 0
    package var second: StoreLinkID?
    /// What the machine knows of its sessions.
    package var facts: [Int: SessionFacts] = [:]
    /// The index of the store that it uses. The first is 0.
    package var home = 0
    /// The index in the record on its disk, and the one at this instance's start.
    var recordedHome = 0
    var firstHome = 0
    /// The store and the migration that it was prepared for, on its disk; and the migration that it knows to be over.
    var prepared: (number: Int, id: String)?
    /// Its configuration already names the prepared store.
    var isPreparedConfigured = false
    var movedBy: String?
    /// Stores that it cannot reach, while it reaches others.
    package var cutFrom: Set<Int> = []
    package var isStoreCut = false
    package var storeReachable: Bool { !isStoreCut && !cutFrom.contains(home) }
    /// Whether `state_dir` has the record of a fork within a timeline.
    package var isForked = false
    package var hasUnloggedTables = false
    /// What its archive answers before a direct start.
    package var archiveAfterShutdown = DirectStartFacts.Archive.hasNothingLater
    /// The members' slot names on its disk.
    package var slotNames: [String] = []
    /// The record on its disk of a timeline that is not the remote cluster's.
    package var twin: Timeline?
    package var wasRenamed = false
    /// When a fault last kept its PostgreSQL from working, or its agent from seeing that.
    var impededAt = Instant.distantPast
    /// The record on its disk that its data was replaced.
    package var isIncomplete = false
    /// It reports that its copies of logical slots are not ready, even if its machine says otherwise.
    var hasUnprovenSlots = false
    /// The value of `synchronous_standby_names` that the agent's jobs write.
    package var standbyNames: String?
    /// Its running server does not take up a new value of `standbyNames`.
    var keepsStandbyNames = false
    /// The value of `synchronized_standby_slots` that the running job writes.
    package var standbySlots: String?
    /// Those of the last job, from when it began.
    package var jobInputs: JobInputs?
    /// PostgreSQL does not start with its configured settings.
    package var hasBadSettings = false
    /// The agent starts PostgreSQL with the settings with which it last ran.
    package var startsWithLastSettings = false
    /// An operator has named it as the leader, whatever is lost by that.
    var isOrdered = false
    /// `synchronous_mode` has been on ever since it took the leader key.
    var isBoundBySync = false
    /// The record of grants on its disk.
    package var grants: GrantRecord?
    /// The host was rebooted, so it cannot know how much of a grant is left.
    var isBootedAnew = false
    /// The latest term from which it has told a candidate that it turns away.
    package var turnedAwayFrom = Fence.none
    package var stateDisk = ModelStateDisk()
    /// The session that the agent has last left to expire. If it does so as it exits, the next one can resume it.
    var abandoned: (place: Int, session: SessionID, at: Instant)?
    /// Whether `state_dir` has its current session, so that the next instance of the agent can resume it.
    var isSessionSaved = true
    /// When its data was last replaced with an older state.
    package var wentBackAt: Instant?
    /// The disk of its data has less than `minimum_free_space`.
    package var isShortOfSpace = false
    package var isWatchdogBroken = false
    /// Whether the store's notifications of changes are lost on their way to this member.
    package var missesNotifications = false
    /// Nothing is started on this host any more.
    package var staysDown = false
    package var cannotStartGuard = false
    /// After how many more events its agent is restarted.
    package var eventsUntilRestart: Int?
    /// The version of `initialize` from an unfinished bootstrap, on its disk.
    package var bootstrapVersion: EntryVersion?
    /// The dynamic configuration on its disk.
    package var cachedConfiguration: JSONObject?
    /// The highest era that its client has seen, by store.
    var knownEras: [Int: UInt32] = [:]
    /// Its latest round of failsafe requests: whom it asked, and until when each member granted, by this host's clock.
    var round: (id: EffectID, sent: Instant, peers: Set<String>, granted: [String: Instant])?
    /// It may write until this instant (by the simulation's clock) whatever the store says, because all members agreed
    /// or the lost store had promised it.
    var backedUntil = Instant.distantPast
    package var isHostDown = false
    /// The agent's process is stopped.
    package var isFrozen = false
    /// The guard's process is stopped.
    package var isGuardFrozen = false
    /// Every process of PostgreSQL is stopped.
    package var isServerFrozen = false
    package var sickness: Sickness?
    /// What waits for the disk of the data, in its order.
    var blockedByDisk: [() -> Void] = []
    /// Its agent's health checks, while they are simulated.
    var healthChecks: ModelHealthChecks?
    /// The instance of the agent that ran when the sickness began.
    package var sickenedInstance = 0
    /// The timelines that an operator has created here, or whose promotion the agent has begun without seeing it end.
    var doubtfulTimelines: Set<Int64> = []
    /// When its agent has last checked a healthy server, and how much WAL that had; nil: a moment ago.
    package var lastChecked: (at: Instant, flushed: LSN)?
    /// Jobs of this kind do nothing, and do not end when they are cancelled.
    package var hangingJobs: ((Job) -> Bool)?
    /// The whole machine is stopped, including its timers.
    package var isHostPaused = false
    /// A residual risk is being tried on this host, so its acknowledgements are counted separately.
    package var isExcused = false
    package var inbox: [Event] = []
    /// The second in which events are counted, and how many events there were before it.
    var hasteSince: Instant = .distantPast
    var hasteFrom = 0
    /// When the last of the ordered events arrives.
    var lastInOrder = Instant.distantPast
    /// Members that it has no connection to.
    package var isolated: Set<String> = []
    /// Members whose messages do not arrive here, while this member's messages arrive there.
    package var deafTo: Set<String> = []
    var watches: [PeerAddress] = []
    /// The members that its agent has asked for their status since it started or saw a new leader.
    var questioned: Set<String> = []
    /// Whether its last word on the election was that a rename leaves doubt.
    package var reportsDoubt = false
    /// Whether its agent has advised cancelling a requested copy, because there is no leader.
    package var advisesCancelling = false
    /// When its guard was told that a pause has ended.
    var resumedAt = Instant.distantPast
    var lastWord: PeerStatus?
    package var job: (id: EffectID, job: Job, instance: Int)?
    /// Its jobs do not end when they are cancelled: they wait for a dead disk.
    package var clingsToJobs = false
    package var answers: [RequestID: [OperatorAnswer]] = [:]
    /// What a copy does when it hears whether the old data may go first.
    var copyQuestions: [RequestID: (String?) -> Void] = [:]
    package var exit: (code: Int32, text: String)?
    package var counts: [String: Int] = [:]
    var ids: Set<EffectID> = []
    package var callbacks: [String] = []
    /// The same in full, never cleared.
    package var calls: [CallbackCall] = []
    /// What the next instance of the agent finds in the queue of callbacks.
    package var lastCall: CallbackCall?
    /// What `pre_switchover` was asked, and its next answers; without one it agrees.
    package var askedHooks: [String] = []
    package var refusals: [String] = []
    package var hooksTake: Duration = .milliseconds(50)
    /// It is connected to a follower of the store, so only the renewal two before the latest proves the session.
    package var isViaFollower = false
    /// How late the store's answers arrive. Requests are not delayed.
    package var answersLate: Duration = .zero
    /// When the renewals of each store's session were sent, the latest last.
    var proofs: [Int: [Instant]] = [:]
    /// How many nanoseconds this host's clock is ahead, and how much too fast it runs, in millionths.
    package var clockOffset: Int64 = 0
    package var clockDrift: Int64 = 0
    /// The position in the store when this member took the leader key. Nil if an operator chose the member.
    var boundAtAcquisition: LSN?
    /// An extra delay for everything that reaches this member, which decides the order between members.
    package var turn: Duration = .zero
    /// How far an operator has set this host's wall clock forward.
    package var wallOffset: Duration = .zero
    /// Its last term, if the standbys have ended it.
    var replaced: ReplacedTerm?
    /// Why another member was allowed to take the leader key while no guard enforced a lease here.
    var passedOver: Excuse?
    var absence = Absence()
    var scriptCalls = ScriptCalls()
    /// What the present instance of its agent was told and has asked for.
    package var witness = Witness()
    /// The run of PostgreSQL that an operator started or promoted, and until when nobody could have stopped it.
    var byHand: (started: Int, until: Instant)?
    /// The agent is restarted after it has exited, as a supervisor does.
    package var isSupervised = false

    /// No guard enforces a lease here, and all members know it, because the cluster is paused.
    package var isUnfenced: Bool { guardian.isSuspended }

    /// Whether a client that is connected here can get a commit acknowledged at this moment.
    package var canAcknowledge: Bool {
        postgres.isWritable && !isHostDown && !isServerFrozen && !isHostPaused && !isDiskBroken
    }

    /// When this standby was last on a branch from a promotion by hand while its agent could not act.
    var unattendedAt = Instant.distantPast

    /// Whether the agent is being told of such a server.
    var isBeingTold = false
    var isServerUnheard: Bool { hasUnseenServer || isBeingTold }

    /// Whether an operator has promoted PostgreSQL, and its agent has not seen that yet.
    var isPromotionUnheard: Bool { hasServerByHand && witness.hasSeenStandby }

    /// Whether its agent cannot know yet that an operator has started PostgreSQL.
    var hasUnseenServer: Bool { postgres.run.map { $0.isForeign && !$0.isAdopted } ?? false }

    init(name: String, index: Int, settings: MachineSettings) {
        self.name = name
        self.index = index
        self.settings = settings
        self.apiURL = "http://\(name):8008/patroni"
    }

    /// Whether its agent keeps a connection to the address that this member has now.
    func isWatching(_ other: SimulatedMember) -> Bool { watches.contains { $0.apiURL == other.apiURL } }

    /// The members that its agent expects at that address.
    func expectedNames(at other: SimulatedMember) -> [String] {
        watches.filter { $0.apiURL == other.apiURL }.map(\.name)
    }

    /// What its agent tells the others; nil if none runs.
    package func status(askedAt: Instant) -> PeerStatus? {
        // Called in place, because copying a machine is expensive.
        var status = machine?.peerStatus(askedAt: askedAt)
        if hasUnprovenSlots {
            status?.hasUnprovenSlots = true
            status?.readySlots = nil
        }
        return status
    }

    /// This host's clock at an instant of the simulation.
    package func local(_ instant: Instant) -> Instant {
        if clockDrift == 0, clockOffset == 0 { return instant }
        let elapsed = instant.nanoseconds - SimulatedCluster.origin.nanoseconds
        return Instant(
            nanoseconds: SimulatedCluster.origin.nanoseconds + clockOffset + elapsed + elapsed / 1_000_000 * clockDrift)
    }

    /// The instant of the simulation at which this host's clock shows `local`, rounded up.
    func global(_ local: Instant) -> Instant {
        if clockDrift == 0, clockOffset == 0 { return local }
        if local > Instant(nanoseconds: .max / 8) || local < Instant(nanoseconds: 0) { return local }
        let elapsed = local.nanoseconds - SimulatedCluster.origin.nanoseconds - clockOffset
        return Instant(
            nanoseconds: SimulatedCluster.origin.nanoseconds + elapsed
                - elapsed / (1_000_000 + clockDrift) * clockDrift + (clockDrift == 0 ? 0 : 1000))
    }
}
