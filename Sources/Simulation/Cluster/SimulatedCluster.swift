package import ClusterModel
package import HighAvailability

/// Some members, a store, and a clock that only its owner advances. The seed decides the order of all events.
///
/// The members run the real state machine. The store, PostgreSQL, the guards, the network and the clients are models
/// that behave as the machine would see them. Single-threaded: the same seed and the same calls give the same result.
package final class SimulatedCluster {
    /// What goes wrong with an effect.
    package enum Mishap {
        /// The effect happens, but its answer is lost.
        case answerLost
        /// The effect does not happen, and its outcome is unknown.
        case lost
        case notSent
        case late(Duration)
        /// The agent dies before the effect begins.
        case crashBefore
        /// The agent dies right after the effect has begun.
        case crashAfter
    }

    /// A decision, with its member and its time.
    package struct Line {
        package var at: Instant
        package var node: String
        package var decision: Decision
    }

    package static let origin = Instant(nanoseconds: 1_000_000_000_000)
    static let wallOrigin = WallTime(seconds: 1_800_000_000)

    package private(set) var now = SimulatedCluster.origin
    /// The stores, in the order in which the cluster moves to them.
    package var stores = [ModelStore()]
    /// The index of the active store.
    package internal(set) var ruling = 0
    /// The active store.
    package var store: ModelStore {
        _read { yield stores[ruling] }
        _modify { yield &stores[ruling] }
    }
    package var members: [String: SimulatedMember] = [:]
    /// In a fixed order, because the order of a dictionary differs from run to run.
    package private(set) var all: [SimulatedMember] = []
    package var names: [String] { all.map(\.name) }
    /// The primary of the remote cluster that this one follows, if it is a standby cluster.
    package internal(set) var remote: SimulatedMember?
    /// What the agent at an address of another site responds at an instant; nil if it is unreachable.
    package var otherSite: ((String, Instant) -> SiteAnswer?)?
    package private(set) var lines: [Line] = []
    /// The broken promises.
    package internal(set) var violations: [String] = []
    package var random: SplitMix
    package var ttl: Duration
    package var jitter: Duration = .zero
    /// How long the other members need to notice that a host is dead.
    package var silenceTakes: Duration = .milliseconds(1200)
    /// Decides whether an effect of a member goes wrong. Called when the effect begins.
    package var fault: ((SimulatedMember, Effect) -> Mishap?)?
    /// Carries out `runBackupJob` and `stopBackupJob`.
    package var onBackupEffect: ((SimulatedMember, Effect) -> Void)?
    /// Members that do not run Matriarch, with their answers. Nil if such a member does not answer.
    package var aliens: [String: () -> PeerStatus?] = [:]
    /// The active store answers no member, but its clock runs.
    var isStoreStopped = false
    /// When the store stopped.
    var stoppedAt = Instant.distantPast
    /// How long a client needs to notice that the servers are gone.
    static let outageNoticed: Duration = .milliseconds(300)
    /// Stores that are stopped while the others run.
    package var stoppedStores: Set<Int> = []
    /// The number of migrations that were started.
    var attempts = 0
    /// How long the store needs for an answer.
    package var storeDelay: Duration = .milliseconds(2)
    /// How many messages between members get lost, and how many arrive twice, in thousandths.
    package var wordsLost: UInt64 = 0
    package var wordsTwice: UInt64 = 0
    /// nil: segments are not modelled.
    package var walArchive: ModelArchive?
    /// nil: standbys do not recover from an archive.
    package var archivedHistory: ArchivedHistory?
    /// Whether samples show ``ModelCheckpoints``, so that the agents retain WAL for rewinds.
    package var hasCheckpoints = false
    /// From where the checks expect WAL to be archived, and whether a file may be torn.
    package var archivesFrom = LSN(.max)
    package var hasLostHost = false
    /// How long a primary waits for its standbys and its archiver after its shutdown checkpoint.
    package var lingers: Duration = .milliseconds(25)
    /// Whether all decisions are kept for the story, or only the newest.
    package var keepsStory = true
    /// The names under which servers that are no members stream from each primary. They have everything at once.
    package var strangers: [String] = []
    /// Connections that each primary still shows although their clients have left, until they are terminated.
    package var staleSenders: [PostgresSample.Sender] = []
    /// The writes that clients were told are safe.
    package var clients = AcknowledgedWrites()
    /// nil in the runs without logical replication.
    package var logicalClient: ModelLogicalClient?
    /// Operators' requests to living agents that have no answer yet.
    package var open: [RequestID: (member: String, instance: Int, at: Instant)] = [:]
    /// How often two members could acknowledge at once while a residual risk was tried on one of them.
    package var residualDoubles = 0
    /// The same while a server wrote that an operator had started or promoted.
    package internal(set) var doublesByHand = 0
    /// Counts for the report: how often things happened.
    package var tally: [String: Int] = [:]
    /// How often a check let something pass, by reason.
    package internal(set) var excuses: [Excuse: Int] = [:]
    package var costs: [Cost: Int] = [:]
    /// Sums up what the run shows from outside. Nil if it is not wanted.
    package var digest: StoryDigest?
    /// What machines did not ask to be woken for; nil if that is not checked.
    package var lateWork: Set<String>?
    /// Called for every fault, decision and promotion as it happens.
    package var onLine: ((String) -> Void)?
    /// The member that had received everything when the leader key was released to it, the branch that ended there, and
    /// its end. If no member takes the leader key, the old primary may come back and write beyond that position.
    package var confirmed: (name: String, branch: ModelPostgres.Branch, end: LSN)?
    /// How many restarts lose the record of grants, in percent.
    package var grantsLost: UInt64 = 0
    /// How long a disk may be busy with other work before it writes a marker.
    package var diskBusy: Duration = .zero
    /// How late the next cut-over of a migration arrives, and whether its agent is restarted meanwhile.
    package var cutOverTrial: (delay: Duration, restartsAgent: Bool)?
    /// Requests for a grant, or to turn away, that have no answer yet.
    package var asked:
        [RequestID: (holder: String, instance: Int, effect: EffectID, from: String, at: Instant, event: Event)] =
            [:]
    /// When the store's data was last replaced.
    var exchangedAt = Instant.distantPast
    /// Whether the store has ever come back with older keys of the cluster.
    var wasStoreSetBack = false
    /// Whether a delayed transaction still takes effect after its session was resumed on another connection.
    package var requestsOutliveConnections = false
    /// Requests sent before this instant went to servers that no longer exist.
    var requestsCountFrom = Instant.distantPast
    /// The previous list of members in the store.
    var lastListed: FailsafeList?
    /// The member whose PostgreSQL last became a primary.
    package weak var lastPrimary: SimulatedMember?
    /// Where the shutdown checkpoints of primaries have ended.
    var shutdownEnds: Set<LSN> = []
    /// No more faults happen.
    package var isHealed = false
    /// Whether an administrator has ever limited the length of sessions.
    package var hasLimitedSessions = false

    /// The branch that each timeline number belongs to. No number is used twice.
    package var makers: [Timeline: Int] = [:]
    /// The branch of the last in-place restore that was committed, unless an operator has revoked it.
    package var restoredBranch: ModelPostgres.Branch?
    /// The branches that operators have created by promoting a standby.
    var branchesByHand: Set<Int> = []

    private var queue = SimulatedEvents()
    package var lastBranch = 0
    package var lastRequest: UInt64 = 0
    package private(set) var steps = 0

    /// Far more events than the worst faults cause on one member.
    private static let mostEventsInASecond = 3000

    package var wall: WallTime { SimulatedCluster.wallOrigin + (now - SimulatedCluster.origin) }
    package var elapsed: Duration { now - SimulatedCluster.origin }

    /// Without members.
    init(ttl: Duration, seed: UInt64) {
        self.ttl = ttl
        self.random = SplitMix(seed: seed)
    }

    package convenience init(
        _ count: Int, ttl: Duration = .seconds(30), seed: UInt64 = 1,
        settings: (inout MachineSettings, String) -> Void = { _, _ in }
    ) {
        self.init(ttl: ttl, seed: seed)
        for index in 1...max(1, count) {
            var value = MachineSettings(
                ttl: ttl, bootstrapConfiguration: ["ttl": .integer(ttl.milliseconds / 1000), "synchronous_mode": false])
            settings(&value, "pg\(index)")
            add("pg\(index)", value)
        }
    }

    package func add(_ name: String, _ settings: MachineSettings) {
        let member = SimulatedMember(name: name, index: all.count, settings: settings)
        members[name] = member
        all.append(member)
    }

    package subscript(name: String) -> SimulatedMember {
        guard let member = members[name] else { preconditionFailure("no member \(name)") }
        return member
    }

    package func member(_ name: String) -> SimulatedMember? {
        members[name] ?? (name == RemoteCluster.name ? remote : nil)
    }

    // MARK: - Time

    package func after(_ delay: Duration, _ action: @escaping () -> Void) {
        queue.push(time(after: delay), action)
    }

    /// With a random addition.
    func time(after delay: Duration) -> Instant {
        now + delay + (jitter > .zero ? random.duration(upTo: jitter) : .zero)
    }

    package func at(_ instant: Instant, _ action: @escaping () -> Void) {
        queue.push(max(now, instant), action)
    }

    /// Handles the next event. Returns false if it is later than the limit.
    package func step(until limit: Instant) -> Bool {
        guard let next = queue.first, next <= limit, let action = queue.pop() else {
            now = max(now, limit)
            return false
        }
        steps += 1
        now = max(now, next)
        action()
        settleStore()
        check()
        checkLogicalClient()
        checkRestoredHistory()
        return true
    }

    /// Ends the simulation: drops all scheduled actions, which retain the cluster.
    package func end() {
        queue = SimulatedEvents()
        fault = nil
        onLine = nil
        onBackupEffect = nil
        aliens = [:]
        for node in all { node.wal.command = nil }
    }

    package func run(for duration: Duration) {
        let limit = now + duration
        while step(until: limit) {}
    }

    /// Runs until the condition holds. Returns how long that took, or nil.
    @discardableResult
    package func run(until condition: (SimulatedCluster) -> Bool, within limit: Duration = .seconds(120)) -> Duration? {
        let began = now
        let end = now + limit
        while !condition(self) {
            if !step(until: end) { return condition(self) ? now - began : nil }
        }
        return now - began
    }

    // MARK: - The store's clock

    /// Sessions expire by the store's clock, even if no member uses the store.
    private func settleStore() {
        if isStoreStopped { return }
        for number in stores.indices where !stoppedStores.contains(number) {
            if stores[number].expire(at: now) { expired(number) }
        }
    }

    func expired(_ number: Int) {
        if let holding = stores[number].expiredHolding {
            stores[number].expiredHolding = nil
            // A lease in a store that is not the active one allows nothing.
            if number == ruling { judgeExpiry(holding.name, holding.fence) }
        }
        signalAll(number)
    }

    package func signalAll() { signalAll(ruling) }

    package func signalAll(_ number: Int) {
        for member in all where member.home == number && answers(member, number) && !member.missesNotifications {
            tell(member, .changed, after: .milliseconds(1))
        }
    }

    /// Delivers an event of the store that a member uses now. It is dropped if the member has moved to another store by
    /// then.
    func tell(_ member: SimulatedMember, _ event: StoreEvent, after delay: Duration = .zero) {
        deliver(member, .store(link(member, member.home), event), after: delay)
    }

    /// Whether a store answers a member.
    package func answers(_ member: SimulatedMember, _ number: Int) -> Bool {
        !member.isStoreCut && !member.cutFrom.contains(number) && !isStoreStopped && !stoppedStores.contains(number)
    }

    // MARK: - Events in

    package func deliver(_ member: SimulatedMember, _ event: Event, after delay: Duration = .zero) {
        after(delay + member.turn, arrival(of: event, at: member))
    }

    /// Delivers the settings that hold on arrival. A real agent never applies an older configuration after a newer one.
    package func deliverSettings(to member: SimulatedMember, after delay: Duration) {
        after(delay + member.turn) { [unowned self, unowned member, instance = member.instance] in
            if member.instance == instance { arrival(of: .settings(member.settings), at: member)() }
        }
    }

    /// What happens when an event reaches the agent that runs now.
    private func arrival(of event: Event, at member: SimulatedMember) -> () -> Void {
        { [unowned self, unowned member, instance = member.instance] in
            guard member.instance == instance, member.hasMachine, !member.isHostDown else { return }
            if member.isFrozen || member.isHostPaused || !member.inbox.isEmpty {
                member.inbox.append(event)
                return
            }
            self.handle(member, event)
        }
    }

    /// Delivers an event in order: for sources that report in sequence, such as the guard, the server and jobs.
    func deliverInOrder(_ member: SimulatedMember, _ event: Event, after delay: Duration = .zero) {
        let due = max(time(after: delay + member.turn), member.lastInOrder)
        member.lastInOrder = due
        at(due, arrival(of: event, at: member))
    }

    func handle(_ member: SimulatedMember, _ event: Event) {
        replicate()
        let local = member.local(now)
        switch event {
        case .server(.found), .server(.running(_, isAdopted: true)): member.isBeingTold = false
        default: break
        }
        // Accessed in place, because copying a machine is expensive.
        let moment = Moment(now: local, wall: wall + member.wallOffset, random: random.next())
        guard let reaction = member.machine?.handle(event, at: moment) else { return }
        member.handled += 1
        judgeHaste(member)
        observe(member, event, reaction)
        judgeIdentities(member, reaction)
        judgeCosts(member, reaction)
        judgeStepDowns(member, reaction)
        judgeScripts(member, event, reaction)
        for decision in reaction.decisions {
            note(member, decision)
            judgeSoundData(member, decision)
        }
        if let why = reaction.contradiction { complain("\(member.name): \(why)") }
        if reaction.wakeAt <= local { complain("\(member.name): asks to be woken in the past") }
        findLateWork(member, at: moment, wakeAt: reaction.wakeAt)
        let instance = member.instance
        member.wakeNumber += 1
        let number = member.wakeNumber
        queue.push(max(now, member.global(reaction.wakeAt))) { [unowned self, unowned member] in
            guard member.instance == instance, member.wakeNumber == number, member.hasMachine else { return }
            if member.isFrozen || member.isHostPaused { return }
            self.handle(member, .wake)
        }
        for effect in reaction.effects {
            guard member.instance == instance else { return }
            begin(member, effect)
        }
        guard member.instance == instance else { return }
        publish(member)
        countDownToRestart(member)
    }

    /// An agent that triggers itself without end would stop the simulated clock, and use a whole processor in
    /// production.
    private func judgeHaste(_ member: SimulatedMember) {
        if now - member.hasteSince >= .seconds(1) {
            member.hasteSince = now
            member.hasteFrom = member.handled
        } else if member.handled - member.hasteFrom == Self.mostEventsInASecond {
            complain("\(member.name): \(Self.mostEventsInASecond) events within a second")
        }
    }

    private func note(_ member: SimulatedMember, _ decision: Decision) {
        lines.append(Line(at: now, node: member.name, decision: decision))
        digest?.note(now, member.name, decision.rule.description)
        if !keepsStory, lines.count > 400 { lines.removeFirst(200) }
        if decision.rule == "switchover.release", let name = decision["confirmed"]?.string, !member.isServerUnheard {
            confirmed = (name, member.postgres.branch, member.postgres.lsn)
        }
        if decision.rule == "stall.giveWay" { judgeGivingWay(member) }
        if decision.rule == "switchover.release" { tally["handovers", default: 0] += 1 }
        if decision.rule == "migration.movedAway" {
            after(.seconds(3)) { [unowned self, unowned member] in self.correctConfiguration(member) }
        }
        onLine?("\(member.name): \(decision.line)")
    }

    /// Sends this member's status to the members that watch it.
    private func publish(_ member: SimulatedMember) {
        guard all.contains(where: { $0.isWatching(member) }),
            let status = member.status(askedAt: .distantPast), status != member.lastWord
        else { return }
        member.lastWord = status
        tellWatchers(status, of: member)
    }

    private func tellWatchers(_ status: PeerStatus, of member: SimulatedMember) {
        for other in all {
            for name in other.expectedNames(at: member) { tell(other, status.answering(for: name), of: member) }
        }
    }

    private func tell(_ other: SimulatedMember, _ status: PeerStatus, of member: SimulatedMember) {
        if wordsLost > 0, random.perMille(wordsLost) { return }
        let times = wordsTwice > 0 && random.perMille(wordsTwice) ? 2 : 1
        for _ in 0..<times {
            after(.milliseconds(1)) { [unowned self, unowned other, unowned member] in
                guard self.arrives(from: member, at: other) else { return }
                var word = status
                word.askedAt = other.local(self.now)
                word.isUnasked = true
                self.deliver(other, .peer(word))
            }
        }
    }

    /// After a connection came back, both members send their status.
    func greet(_ member: SimulatedMember) {
        guard !member.isFrozen, let status = member.status(askedAt: .distantPast) else { return }
        tellWatchers(status, of: member)
    }

    package func newBranch() -> Int {
        lastBranch += 1
        return lastBranch
    }

    // MARK: - Operators

    @discardableResult
    package func ask(_ name: String, _ request: OperatorRequest) -> RequestID {
        lastRequest += 1
        let id = RequestID(lastRequest)
        open[id] = (name, self[name].instance, now)
        deliver(self[name], .asked(id, request), after: .milliseconds(1))
        return id
    }

    package func answer(_ id: RequestID) -> OperatorAnswer? {
        all.compactMap { $0.answers[id]?.first }.first
    }
}
