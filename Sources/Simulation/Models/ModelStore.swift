package import ClusterModel
import HighAvailability

/// A coordination store in memory: sessions that expire, compare-and-set, linearizable reads. The caller provides the
/// time.
package struct ModelStore {
    package struct Entry<Value> {
        package var value: Value
        package var version: EntryVersion
    }

    package struct Session {
        package var expiresAt: Instant
        package var lifetime: Duration
        /// The lifetime at its creation, and the one that was asked for then.
        var created: Duration
        var openedFor: Duration
        /// The lifetime for which its client asks now.
        package var asked: Duration
        /// The shortest lifetime that any server may give it.
        package var granted: Duration { min(lifetime, created) }
        /// The store never ends the session before this instant, so deadlines may rely on it. Most stores end it later.
        var promised: Instant
        /// Counts what shows that its holder is alive: proofs, and that it was resumed.
        var signs = 0
    }

    package var model = StoreModel.plain
    /// The longest lifetime that the servers grant.
    package var longest = Duration.seconds(86_400)
    /// Whether sessions last as long as ``StoreModel/lifetime(ttl:shortestLease:)`` says, and Consul's lock delay as well.
    /// Otherwise they last `ttl` on every store, so that a fault of a given length means the same on each.
    package var hasLifetimesOfPlugins = false
    /// A key stays with the session that created it, whatever a transaction says.
    package var keepsOwners = false
    /// Until this instant no member can take the leader key: Consul's lock delay.
    var lockedUntil = Instant.distantPast
    /// The leader key that the last expiry removed, until the simulator has checked it.
    var expiredHolding: (name: String, fence: Fence)?
    /// An operator deleted the leader key while its holder was alive: a residual risk.
    var wasLeaderDeleted = false

    package init() {}

    private var draw: UInt64 = 0x9E37
    /// The era in the store's key, or 0 if there is none.
    package var era: UInt32 { eraEntry?.value ?? 0 }
    package var revision: UInt64 = 100
    package var sessions: [SessionID: Session] = [:]
    private var lastSession = 0

    package var leader: Entry<(name: String, session: SessionID)>?
    package var members: [String: Entry<Member>] = [:]
    package var initialize: Entry<String>?
    package var configuration: Entry<JSONObject>?
    package var failover: Entry<FailoverRequest?>?
    package var status: Entry<ClusterStatus>?
    package var sync: Entry<SyncState>?
    package var history: Entry<TimelineHistory>?
    package var promotions: Entry<PromotionRecords>?
    package var failsafe: Entry<[String: String]>?
    /// The leader that needs only a majority of them.
    package var majorityLeader: String?
    package var failsafeList: FailsafeList? { failsafe.map { FailsafeList($0.value, majorityLeader: majorityLeader) } }
    package var eraEntry: Entry<UInt32>?
    package var migration: Entry<MigrationMark>?
    package var otherKeys: [String: [UInt8]] = [:]
    package var rollingRestart: Entry<RollingRestartRecord>?
    /// All holders of the leader key, in order.
    package var terms: [(name: String, fence: Fence)] = []

    package mutating func open(lifetime: Duration, shortestLease: Duration = .zero, at now: Instant) -> SessionID {
        lastSession += 1
        let id = SessionID("s\(lastSession)")
        let asked = hasLifetimesOfPlugins ? model.lifetime(ttl: lifetime, shortestLease: shortestLease) : lifetime
        let granted = min(asked, longest)
        sessions[id] = Session(
            expiresAt: expiry(now, granted), lifetime: granted, created: granted, openedFor: lifetime, asked: asked,
            promised: now + granted)
        return id
    }

    /// Another instance resumes a session, with the lifetime for which it was opened.
    package mutating func resume(_ id: SessionID, at now: Instant) {
        guard let session = sessions[id], case .zooKeeper = model else { return }
        sessions[id]?.asked = session.openedFor
        negotiate(id, at: now)
    }

    /// The client connects again. ZooKeeper then counts the lifetime that it grants now, even if that is shorter.
    mutating func negotiate(_ id: SessionID, at now: Instant) {
        guard case .zooKeeper = model, var session = sessions[id] else { return }
        session.lifetime = min(session.asked, longest)
        session.expiresAt = expiry(now, session.lifetime)
        session.promised = now + session.granted
        sessions[id] = session
    }

    package mutating func touch(_ id: SessionID, at now: Instant) -> Bool {
        expire(at: now)
        guard let session = sessions[id] else { return false }
        // A late renewal never shortens what an earlier one has granted.
        let until = max(session.expiresAt, expiry(now, session.lifetime))
        sessions[id]?.expiresAt = until
        sessions[id]?.promised = max(session.promised, now + session.granted)
        return true
    }

    private mutating func expiry(_ touched: Instant, _ lifetime: Duration) -> Instant {
        draw = draw &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return model.expiry(touched: touched, lifetime: lifetime, draw: draw >> 16)
    }

    /// The ensemble has a new leader: every session's lifetime begins again.
    mutating func renewAll(at now: Instant) {
        for (id, session) in sessions {
            if case .zooKeeper = model {
                // It knows only the lifetime of the session's creation.
                sessions[id]?.lifetime = session.created
                sessions[id]?.expiresAt = now + session.created
                continue
            }
            sessions[id]?.expiresAt = max(session.expiresAt, now + session.lifetime)
            sessions[id]?.promised = max(session.promised, now + session.lifetime)
        }
    }

    /// Removes expired sessions. Returns true if a key of the cluster was removed with them.
    @discardableResult
    package mutating func expire(at now: Instant) -> Bool {
        guard sessions.contains(where: { $0.value.expiresAt <= now }) else { return false }
        var changed = false
        for (id, session) in sessions.sorted(by: { $0.key.text < $1.key.text }) where session.expiresAt <= now {
            if let leader, leader.value.session == id {
                expiredHolding = (leader.value.name, Fence(era: era, number: leader.version.created))
                if case .consul(let delay) = model {
                    lockedUntil = now + (hasLifetimesOfPlugins ? session.granted : delay)
                }
            }
            changed = end(id) || changed
        }
        return changed
    }

    @discardableResult
    package mutating func end(_ id: SessionID) -> Bool {
        sessions[id] = nil
        var changed = false
        if leader?.value.session == id {
            leader = nil
            changed = true
        }
        for (name, member) in members where member.value.session == id {
            members[name] = nil
            changed = true
        }
        if changed { revision += 1 }
        return changed
    }

    /// Deletes the leader key unless its holder has shown since that it is alive.
    package mutating func expireLeader(_ leader: ClusterView.Leader, signs: Int) -> ChangeOutcome {
        guard let session = leader.session, self.leader?.version == leader.version,
            self.leader?.value.session == session, sessions[session]?.signs == signs
        else { return .refused("the lease is renewed") }
        return release(session)
    }

    package mutating func release(_ id: SessionID) -> ChangeOutcome {
        guard leader?.value.session == id else { return .refused("the leader key is not held by this session") }
        revision += 1
        leader = nil
        return .committed(StoreRevision(era: era, number: revision))
    }

    /// `known` is the highest era that the reader has seen.
    package func view(at requested: Instant, known: UInt32 = 0) -> ClusterView {
        var view = ClusterView(
            revision: StoreRevision(era: max(era, known), number: revision), requestedAt: requested)
        view.era = eraEntry?.value
        view.eraVersion = eraEntry?.version
        view.failsafeList = failsafeList
        view.failsafeVersion = failsafe?.version
        if let leader {
            view.leader = ClusterView.Leader(
                name: leader.value.name, session: leader.value.session, version: leader.version,
                fence: Fence(era: era, number: leader.version.created))
        }
        view.members = members.values.map(\.value).sorted { $0.name < $1.name }
        view.memberVersions = members.mapValues(\.version)
        if let initialize {
            view.initialize =
                initialize.value.isEmpty
                ? .inProgress(initialize.version) : .identifier(initialize.value, initialize.version)
        }
        view.configuration = configuration?.value
        view.configurationVersion = configuration?.version
        view.failover = failover?.value
        view.failoverVersion = failover?.version
        view.status = status?.value
        view.statusVersion = status?.version
        view.sync = sync?.value ?? SyncState()
        view.syncVersion = sync?.version
        view.history = history?.value
        view.historyVersion = history?.version
        view.promotions = promotions?.value ?? PromotionRecords()
        view.promotionsVersion = promotions?.version
        view.otherKeys = otherKeys
        view.migration = migration?.value
        view.migrationVersion = migration?.version
        view.rollingRestart = rollingRestart?.value
        view.rollingRestartVersion = rollingRestart?.version
        return view
    }

    package mutating func commit(
        _ change: ClusterChange, name: String, session: SessionID?, at now: Instant = .distantFuture
    ) -> ChangeOutcome {
        if now < lockedUntil, change.writes.contains(where: { if case .acquireLeader = $0 { true } else { false } }) {
            return .refused("the lock delay is not over")
        }
        for condition in change.conditions {
            if let why = objection(condition, name, session) { return .refused(why) }
        }
        for write in change.writes {
            if let why = objection(write, session) { return .refused(why) }
        }
        revision += 1
        // The new era applies to the leader key that is written in the same transaction.
        for write in change.writes { if case .putEra = write { apply(write, name, session) } }
        for write in change.writes {
            if case .putEra = write { continue }
            apply(write, name, session)
        }
        return .committed(StoreRevision(era: era, number: revision))
    }

    /// The versions of the keys that the last commit has written.
    var written: WrittenVersions {
        func version<Value>(_ entry: Entry<Value>?) -> EntryVersion? {
            entry.flatMap { $0.version.number == revision ? $0.version : nil }
        }
        return WrittenVersions(leader: version(leader), status: version(status), sync: version(sync))
    }

    private func objection(_ condition: ClusterCondition, _ name: String, _ session: SessionID?) -> String? {
        func compare(_ found: EntryVersion?, _ wanted: EntryVersion?, _ key: String) -> String? {
            found == wanted ? nil : "\(key) has changed"
        }
        switch condition {
        case .leaderAbsent: return leader == nil ? nil : "leader exists"
        case .leaderIsOurs:
            return leader?.value.name == name && leader?.value.session == session ? nil : "leader is not ours"
        case .leaderOwner(let session):
            return leader?.value.session == session ? nil : "another session has the leader key"
        case .leaderVersion(let version): return compare(leader?.version, version, "leader")
        case .initializeAbsent: return initialize == nil ? nil : "initialize exists"
        case .initializeVersion(let version): return compare(initialize?.version, version, "initialize")
        case .configurationVersion(let version): return compare(configuration?.version, version, "config")
        case .failoverVersion(let version): return compare(failover?.version, version, "failover")
        case .syncVersion(let version): return compare(sync?.version, version, "sync")
        case .statusVersion(let version): return compare(status?.version, version, "status")
        case .historyVersion(let version): return compare(history?.version, version, "history")
        case .promotionsVersion(let version): return compare(promotions?.version, version, "promotions")
        case .memberVersion(let member, let version): return compare(members[member]?.version, version, member)
        case .failsafeVersion(let version): return compare(failsafe?.version, version, "failsafe")
        case .eraVersion(let version): return compare(eraEntry?.version, version, "era")
        case .migrationVersion(let version): return compare(migration?.version, version, "migration")
        case .rollingRestartVersion(let version): return compare(rollingRestart?.version, version, "restart")
        }
    }

    private func objection(_ write: ClusterWrite, _ session: SessionID?) -> String? {
        switch write {
        case .acquireLeader:
            guard let session, sessions[session] != nil else { return "no session" }
            return leader == nil ? nil : "leader exists"
        case .putMember(let member, let exists):
            guard let session, sessions[session] != nil else { return "no session" }
            let found = members[member.name]
            if exists { return found?.value.session == session ? nil : "member is not ours" }
            return found == nil ? nil : "member exists"
        case .moveLeader: return session.flatMap { sessions[$0] } == nil ? "no session" : nil
        case .moveMember(let member, let former):
            guard let session, sessions[session] != nil else { return "no session" }
            return members[member.name]?.value.session == former ? nil : "member belongs to another session"
        case .beginInitialize: return initialize == nil ? nil : "initialize exists"
        case .releaseLeader, .removeMember, .putInitialize, .removeInitialize, .putConfiguration, .putFailover,
            .putStatus, .putSync,
            .putHistory, .putPromotions, .putFailsafe, .putEra, .removeSync, .removeCopy, .putMigration,
            .putRollingRestart, .putOther:
            return nil
        }
    }

    private mutating func apply(_ write: ClusterWrite, _ name: String, _ session: SessionID?) {
        func put<Value>(_ entry: inout Entry<Value>?, _ value: Value) {
            let version = EntryVersion(created: entry?.version.created ?? revision, number: revision)
            entry = Entry(value: value, version: version)
        }
        switch write {
        case .acquireLeader:
            put(&leader, (name, session ?? SessionID("")))
            terms.append((name, Fence(era: era, number: revision)))
        case .moveLeader where keepsOwners, .moveMember where keepsOwners: break
        case .moveLeader:
            // ZooKeeper creates the key again, and Consul locks it again.
            switch model {
            case .zooKeeper, .consul: leader = nil
            case .plain, .etcd: break
            }
            put(&leader, (name, session ?? SessionID("")))
        case .moveMember(var member, _):
            member.session = session
            put(&members[member.name], member)
        case .releaseLeader: leader = nil
        case .putMember(var member, _):
            member.session = session
            put(&members[member.name], member)
        case .removeMember(let member): members[member] = nil
        case .beginInitialize: put(&initialize, "")
        case .putInitialize(let text): put(&initialize, text)
        case .removeInitialize: initialize = nil
        case .putConfiguration(let object): put(&configuration, object)
        case .putFailover(let request): put(&failover, request)
        case .putStatus(let value): put(&status, value)
        case .putSync(let value): put(&sync, value)
        case .putHistory(let value): put(&history, value)
        case .putPromotions(let value): put(&promotions, value)
        case .putFailsafe(let value):
            let list = FailsafeList(stored: value)
            put(&failsafe, list.members)
            majorityLeader = list.majorityLeader
        case .putEra(let value): put(&eraEntry, value)
        case .removeSync: sync = nil
        case .putMigration(let value?): put(&migration, value)
        case .putMigration(nil): migration = nil
        case .putRollingRestart(let value?): put(&rollingRestart, value)
        case .putRollingRestart(nil): rollingRestart = nil
        case .putOther(let key, let value): otherKeys[key] = value
        case .removeCopy:
            failsafe = nil
            majorityLeader = nil
            rollingRestart = nil
            initialize = nil
            configuration = nil
            status = nil
            history = nil
            promotions = nil
            sync = nil
            eraEntry = nil
            migration = nil
        }
    }

    /// An operator or another program changes the configuration.
    package mutating func setConfiguration(_ key: String, _ value: JSONValue, ifLost first: JSONObject? = nil) {
        var object = configuration?.value ?? first ?? JSONObject()
        object[key] = value
        writeByHand(.putConfiguration(object))
    }

    package mutating func setFailover(_ request: FailoverRequest?) {
        writeByHand(.putFailover(request))
    }

    package mutating func putAlien(_ member: Member, session: SessionID) {
        apply(.putMember(member, exists: true), member.name, session)
        bump()
    }

    package mutating func leadAlien(_ name: String, session: SessionID) {
        apply(.acquireLeader, name, session)
        bump()
    }

    package mutating func writeByHand(_ write: ClusterWrite) {
        apply(write, "", nil)
        bump()
    }

    package mutating func deleteLeader() {
        leader = nil
        wasLeaderDeleted = true
        bump()
    }

    private mutating func bump() { revision += 1 }

    /// An operator writes a fixed synchronous state.
    package mutating func setSync(_ state: SyncState) {
        revision += 1
        sync = Entry(value: state, version: EntryVersion(created: revision, number: revision))
    }

    /// The servers lost all data, including the sessions. Their revisions start again.
    package mutating func empty() {
        var fresh = ModelStore()
        keep(&fresh)
        self = fresh
    }

    /// The servers were restored from an older state. The sessions in it are alive again, with a new lifetime.
    package mutating func setBack(to older: ModelStore, at now: Instant) {
        var older = older
        keep(&older)
        self = older
        renewAll(at: now)
    }

    /// Keeps what is not part of the servers' data: how they measure time, the session names (which are never reused),
    /// and the record of terms.
    private func keep(_ other: inout ModelStore) {
        other.model = model
        other.longest = longest
        other.draw = draw
        other.lastSession = lastSession
        other.terms = terms
        other.wasLeaderDeleted = wasLeaderDeleted
        other.lockedUntil = .distantPast
        other.expiredHolding = nil
    }
}
