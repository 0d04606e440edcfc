package import ClusterModel

/// The state of this member's session with the store.
package enum SessionPhase: Hashable, Sendable {
    /// There is none; the next attempt to open one comes at `retryAt`.
    case none(retryAt: Instant)
    case opening(EffectID, since: Instant)
    case open(SessionFacts)
}

/// What a commit of this member is for. There is at most one at a time for each purpose, except for `request`.
package enum CommitPurpose: Hashable, Sendable {
    /// Begins a bootstrap, ends it, or takes it back.
    case initialize, registerBootstrap, abandonBootstrap
    /// This member's own key, and the one that an earlier session of it left.
    case member, removeMember
    /// Announces a promotion before it happens.
    case promotionIntent
    /// Keys that the leader keeps up to date.
    case record(LeaderRecord)
    /// The position at which a leader that gives way has stopped.
    case finalStatus
    /// The record of a leader whose guard is suspended.
    case unfenced
    /// Restores `sync` after a promotion that did not happen.
    case formerSync
    /// Names the candidates that have everything, before the leader key is released to them.
    case releaseWithWrites
    /// Deletes the leader key of an unreachable leader.
    case takeover
    /// Releases the leader key after that was refused, together with a request that must not be carried out.
    case lastRelease
    /// Removes a switchover or failover request.
    case failover
    /// What an operator asked for.
    case request
    /// The key `migration` of the store that the cluster leaves: announced, changed to `moved`, taken back, or cleared.
    case announceMigration, cutOver, revokeMigration, clearMigration
    /// Gives this member's keys its new name.
    case rename
    /// The commit point of an in-place restore, or the record that it was abandoned.
    case restore
}

/// A store as this member knows it: the session, its renewals, and the last view.
///
/// A member lives on one store. While the cluster moves to another, its leader has a second link, to the next store;
/// with the move that one becomes the current link.
package struct StoreLink: Hashable, Sendable {
    /// Effects and events name the connection by it.
    package private(set) var id: StoreLinkID = 0
    /// The last effect before this became the current store. Answers to it and to earlier ones are out of date.
    private var begunAfter: UInt64 = 0

    package private(set) var session: SessionPhase = .none(retryAt: .distantPast)
    /// The lifetime for which the session was opened; nil if that is not known.
    private(set) var lifetime: Duration?
    /// The `retry_timeout` for which it was opened; zero if that is not known.
    private var outage = Duration.zero
    /// The lifetime that the store granted when this instance opened or resumed it.
    private(set) var grantedAtFirst: Duration?
    /// The name under which the session was opened, if an earlier instance did that.
    private(set) var formerName: String?
    /// The change to another session, while this member leads.
    package private(set) var change: SessionChange?
    private var changes = 0
    /// No other change of the session before this.
    private(set) var nextChangeAt: Instant = .distantPast
    /// Whether the store was seen to leave the keys with the former session.
    private(set) var cannotMoveKeys = false
    private var changeRetry = Backoff(first: .seconds(5), longest: .seconds(600))
    /// Whether an earlier instance left a session that can be resumed.
    private(set) var hasSavedSession = false
    /// Whether the session itself may be gone. The store is asked once this member holds nothing.
    private(set) var isSessionDoubted = false
    private var sessionRetry = Backoff(first: .seconds(1), longest: .seconds(2))

    package internal(set) var renewals = Renewals()
    package internal(set) var reads = StoreReads()
    package private(set) var view: ClusterView?
    /// The commits in flight.
    package private(set) var commits: [EffectID: CommitPurpose] = [:]

    /// Why the store cannot be used; nil if it can.
    private(set) var trouble: String?
    private var isTroubleRefusal = false
    var refusals = StoreRefusals()
    private(set) var lastSeen: WallTime?
    private(set) var lastSeenAt: Instant = .distantPast
    /// Since when the store could not notify this member of changes; nil if it can.
    private(set) var unwatchedSince: Instant?

    package init(unwatchedSince: Instant? = nil) {
        self.unwatchedSince = unwatchedSince
    }

    /// The open session.
    package var facts: SessionFacts? {
        if case .open(let facts) = session { return facts }
        return nil
    }

    /// Whether an event answers an effect that was sent before this became the current store.
    func isOutdated(_ event: StoreEvent) -> Bool {
        guard let id = event.effect, id.number <= begunAfter else { return false }
        return renewals.inFlight?.id != id
    }

    // MARK: - Session

    mutating func rememberSession(_ isSaved: Bool) {
        hasSavedSession = isSaved
    }

    mutating func open(_ id: EffectID, for settings: MachineSettings, at now: Instant) {
        session = .opening(id, since: now)
        lifetime = settings.ttl
        outage = settings.retryTimeout
    }

    /// A resumed session is too short for `retry_timeout`, and a new one may be longer.
    mutating func forgetOutage() {
        outage = .zero
    }

    mutating func opened(_ facts: SessionFacts, at now: Instant) {
        session = .open(facts)
        grantedAtFirst = facts.granted
        formerName = facts.origin?.name
        if let origin = facts.origin { lifetime = origin.lifetime }
        nextChangeAt = now + .seconds(2)
        sessionRetry.reset()
        trouble = nil
        reads.want(at: now)
        renewals.due(at: now)
    }

    /// The session has another lifetime, or must be renewed at other times.
    mutating func changed(_ facts: SessionFacts) {
        guard case .open(let old) = session, old.id == facts.id else { return }
        session = .open(facts)
    }

    mutating func failedToOpen(_ moment: Moment) {
        session = .none(retryAt: moment.now + sessionRetry.pause(moment.random))
    }

    /// Forgets the session. Answers that belong to it no longer count.
    mutating func forgetSession(retryAt: Instant, at now: Instant) {
        session = .none(retryAt: retryAt)
        hasSavedSession = false
        isSessionDoubted = false
        renewals.forget()
        reads.distrust(before: now)
    }

    mutating func doubtSession(_ isDoubted: Bool = true) {
        isSessionDoubted = isDoubted
    }

    // MARK: - Another session

    /// Why another session would be better than the open one; nil if it would not.
    func flaw(_ settings: MachineSettings, name: String) -> String? {
        let ttl = settings.ttl
        guard let facts, let grantedAtFirst else { return nil }
        guard let lifetime else { return "it is not known for which ttl the session was opened" }
        if lifetime != ttl {
            return
                "the session was opened for a ttl of \(lifetime.milliseconds) ms, and it is \(ttl.milliseconds) ms now"
        }
        if let formerName, formerName != name { return "the session was opened under the name \(formerName)" }
        if facts.granted != grantedAtFirst {
            return "the store has changed the session's lifetime from \(grantedAtFirst.milliseconds) to "
                + "\(facts.granted.milliseconds) ms"
        }
        if let offered = facts.offered, offered > facts.granted, facts.granted < ttl {
            return "the store allows sessions of \(offered.milliseconds) ms now"
        }
        return flaw(of: facts, forRetryTimeoutOf: settings)
    }

    /// Most stores grant `ttl` whatever `retry_timeout` is, so their sessions stay.
    private func flaw(of facts: SessionFacts, forRetryTimeoutOf settings: MachineSettings) -> String? {
        guard settings.retryTimeout != outage else { return nil }
        let needed = settings.shortestLease
        func text(_ what: String) -> String {
            "the lease of \((facts.granted - facts.lag).milliseconds) ms \(what) a retry_timeout of "
                + "\(settings.retryTimeout.milliseconds) ms"
        }
        if settings.retryTimeout > outage {
            // The plugin has chosen renewals with a lag only because the former value left time for it.
            return facts.granted < needed || facts.lag > .zero ? text("was not chosen for") : nil
        }
        let former = RenewalPlan.shortestLease(outlasting: outage, ttl: settings.ttl)
        let isLongerThanNeeded = facts.granted > needed && facts.granted <= former && facts.granted < settings.ttl
        return isLongerThanNeeded ? text("is longer than needed for") : nil
    }

    /// Begins the change to another session.
    mutating func beginChange(
        _ opening: EffectID, because reason: String, for settings: MachineSettings, at now: Instant
    ) {
        changes += 1
        change = SessionChange(
            link: StoreLinkID(store: id.store, session: changes), reason: reason, lifetime: settings.ttl,
            outage: settings.retryTimeout, opening: opening, at: now)
    }

    mutating func editChange(_ edit: (inout SessionChange) -> Void) {
        guard var edited = change else { return }
        change = nil
        edit(&edited)
        change = edited
    }

    /// The open session stays. `isFinal`: the store cannot move keys, so there is no other attempt.
    mutating func endChange(_ moment: Moment, isFinal: Bool = false) {
        change = nil
        cannotMoveKeys = isFinal
        nextChangeAt = moment.now + changeRetry.pause(moment.random)
    }

    /// The other session has the keys. It becomes the only one. What was sent through the former one still ends: it is the
    /// same store.
    mutating func takeOver(_ change: SessionChange, _ facts: SessionFacts, _ view: ClusterView, at now: Instant) {
        id = change.link
        session = .open(facts)
        lifetime = change.lifetime
        outage = change.outage
        grantedAtFirst = facts.granted
        formerName = nil
        hasSavedSession = false
        isSessionDoubted = false
        renewals = Renewals()
        renewals.due(at: now)
        reads.startOver(at: now)
        trouble = nil
        self.view = view
        self.change = nil
        changeRetry.reset()
        nextChangeAt = now + .seconds(2)
    }

    // MARK: - Whether it answers

    /// Notes an answer. Returns whether the store had not answered before.
    mutating func answered(_ moment: Moment) -> Bool {
        defer { trouble = nil }
        lastSeen = moment.wall
        lastSeenAt = moment.now
        if trouble != nil { reads.forgetFailures() }
        return isSilent
    }

    /// Notes that the store cannot be used. Returns whether it has just stopped answering.
    mutating func failed(_ why: String) -> Bool {
        let wasSilent = isSilent
        trouble = why
        isTroubleRefusal = refusals.contains(why)
        return isSilent && !wasSilent
    }

    private var isSilent: Bool { trouble != nil && !isTroubleRefusal }

    /// For a message about what cannot be done without the store.
    var condition: String {
        trouble != nil && isTroubleRefusal ? "the store refuses a request" : "the store does not respond"
    }

    mutating func noteWatch(at now: Instant) {
        unwatchedSince = facts != nil && trouble == nil ? nil : unwatchedSince ?? now
    }

    // MARK: - View

    package mutating func show(_ view: ClusterView?) {
        self.view = view
    }

    /// The leader key was released after the view was read.
    mutating func forgetLeader() {
        view?.leader = nil
    }

    /// The request in the view is being removed from the store.
    mutating func forgetFailover() {
        view?.failover = nil
    }

    /// Takes over a status that this member writes itself.
    mutating func expect(_ status: ClusterStatus) {
        view?.status = status
    }

    /// Takes over the records that this member has written, until the next view shows them with their versions.
    mutating func expect(_ change: ClusterChange) {
        for write in change.writes {
            switch write {
            case .putPromotions(let records): view?.promotions = records
            case .putHistory(let history): view?.history = history
            case .putStatus(let status): view?.status = status
            case .putSync(let sync): view?.sync = sync
            default: break
            }
        }
    }

    /// Removes the timelines that cannot exist.
    mutating func dropTimelines(impossibleAfter own: Timeline) {
        view?.history?.rows.removeAll { !$0.timeline.isPossible(after: own) }
        let records = view?.promotions.records.keys.filter { !$0.isPossible(after: own) } ?? []
        for timeline in records { view?.promotions.records[timeline] = nil }
        let restores = view?.promotions.restores.keys.filter { !$0.isPossible(after: own) } ?? []
        for timeline in restores { view?.promotions.restores[timeline] = nil }
    }

    // MARK: - Commits

    mutating func begin(_ id: EffectID, _ purpose: CommitPurpose) {
        commits[id] = purpose
    }

    /// Ends a commit; nil if it is not one with a purpose.
    mutating func end(_ id: EffectID) -> CommitPurpose? { commits.removeValue(forKey: id) }

    func isCommitting(_ purpose: CommitPurpose) -> Bool { commits.values.contains(purpose) }

    // MARK: - Another store

    /// Makes the next store the current one. Nothing that was sent to the old one counts any more.
    ///
    /// - Parameters:
    ///   - next: The link to that store; nil if this member has no session there yet.
    ///   - last: The last effect that was sent.
    mutating func move(to next: StoreLink?, lifetime: Duration, last: UInt64, at now: Instant) {
        id = StoreLinkID(store: id.store + 1)
        changes = 0
        change = nil
        cannotMoveKeys = false
        nextChangeAt = now + .seconds(2)
        begunAfter = last
        reads.startOver(at: now)
        commits = [:]
        refusals = StoreRefusals()
        isSessionDoubted = false
        trouble = nil
        guard let next else { return }
        session = next.session
        self.lifetime = lifetime
        grantedAtFirst = next.facts?.granted
        formerName = nil
        renewals.goOn(as: next.renewals)
        view = next.view
    }
}

/// The renewals of one session, and of the leader key that is held through it.
package struct Renewals: Hashable, Sendable {
    package struct Renewal: Hashable, Sendable {
        package var id: EffectID
        /// The term that it is for; nil if it is for the session alone, or if the number of the term is not known yet.
        package var fence: Fence?
        /// Whether it also proves that this member holds the leader key.
        package var isHolding: Bool
    }

    package private(set) var inFlight: Renewal?
    /// Whether the store was asked to check its server because of the renewal in flight.
    private(set) var isLate = false
    private(set) var sentAt: Instant = .distantPast
    private var provenSentAt: Instant = .distantPast
    /// One bit for each of the last four that were answered, which is set if a last attempt would not have had the time.
    private var slowAnswers: UInt8 = 0
    /// One slow answer may be the end of an outage.
    var areSlow: Bool { slowAnswers.nonzeroBitCount > 1 }
    /// When the last one was sent. The plugin may have sent it later than it was asked to.
    var lastSentAt: Instant { max(sentAt, provenSentAt) }
    package private(set) var nextAt: Instant = .distantPast
    private var retry = Backoff(first: .milliseconds(20), longest: .milliseconds(200))

    package init() {}

    mutating func begin(_ renewal: Renewal, at now: Instant) {
        inFlight = renewal
        sentAt = now
        isLate = false
    }

    mutating func noteLate() {
        isLate = true
    }

    /// Ends the renewal in flight; nil if this is not the one.
    mutating func end(_ id: EffectID) -> Renewal? {
        guard let renewal = inFlight, renewal.id == id else { return nil }
        inFlight = nil
        return renewal
    }

    mutating func forget() {
        inFlight = nil
    }

    mutating func due(at instant: Instant) {
        nextAt = instant
    }

    mutating func proven(sent: Instant, at now: Instant, granted: Duration) {
        let isSlow = now - sent > RenewalPlan.timeForLastAttempt(in: granted)
        slowAnswers = (slowAnswers << 1 | (isSlow ? 1 : 0)) & 0b1111
        provenSentAt = sent
        retry.reset()
    }

    /// The pause after a renewal without an answer.
    mutating func pause(_ random: UInt64) -> Duration { retry.pause(random) }

    /// The store of these other renewals has become the current one.
    mutating func goOn(as next: Renewals) {
        inFlight = next.inFlight
        sentAt = next.sentAt
        nextAt = next.nextAt
        slowAnswers = next.slowAnswers
    }

    /// The renewal in flight proves this term, whatever was known when it was sent.
    mutating func belong(to fence: Fence) {
        inFlight?.fence = fence
        inFlight?.isHolding = true
    }
}
