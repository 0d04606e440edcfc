import ClusterModel
import PluginInterfaces

@testable import ClusterStore
@testable import HighAvailability
@testable import PeerClient

extension FuzzTarget {
    /// Records as `machine` has them, and before the first of them `@timeline`, `@revision` and `@term` with a number each.
    /// With `@leads` among them the member has to become the leader in spite of all the others.
    static let leading = FuzzTarget(
        "leading", reads: "impossible terms, timelines and positions when a standby becomes the leader",
        maximumLength: 2048
    ) { bytes in
        var member = DrivenMember()
        var hasToLead = false
        var words: [JSONObject] = []
        for record in Parts.records(bytes).prefix(24) {
            let (head, body) = Parts.headed(text(record))
            let word = String(body.prefix { $0 != "\n" })
            switch head {
            case "@timeline": member.timeline = Timeline(text: word) ?? member.timeline
            case "@revision": member.revision = UInt64(word) ?? member.revision
            case "@term": member.newestFence = Fence(word) ?? member.newestFence
            case "@leads": hasToLead = true
            case "@peer": if let word = (try? JSONValue.parse(body))?.object { words.append(word) }
            default: member.put(head, Array(body.utf8), owner: head.hasPrefix("members/") ? SessionID("0x2") : nil)
            }
        }
        for word in words { member.words[word["name"]?.string ?? "pg2"] = word }
        try member.lead()
        try require(!hasToLead || member.isLeading, "no lead after \(member.lastDecision)")
    }
}

/// One member in a world without faults: the store compares and writes, the guard and PostgreSQL obey, and other
/// members always give the same answer.
struct DrivenMember {
    /// Of our PostgreSQL.
    var timeline = Timeline(5)
    /// Of the store; it counts on from there.
    var revision: UInt64 = 100
    /// What an earlier instance had heard of.
    var newestFence = Fence.none
    var words: [String: JSONObject] = [:]

    private var machine: HAMachine
    private var now = Instant(nanoseconds: 1_000_000_000_000)
    private let wall = WallTime(seconds: 1_700_000_000)
    private var store: [StoreKey: StoreEntry] = [:]
    private var knownEra: UInt32 = 0
    private var isPrimary = false
    private var hasExited = false
    private(set) var lastDecision = "nothing"

    private static let identifier = "7268616322854375442"
    private static let session = SessionID("0x1")
    private static let limits = StoreLimits(
        bytesPerValue: 1 << 20, bytesPerTransaction: 1 << 20, operationsPerTransaction: 128,
        versionsIncludeCreation: true)

    init() {
        var settings = MachineSettings()
        settings.bootstrapConfiguration = ["ttl": 30]
        machine = HAMachine(
            identity: MemberIdentity(
                name: "pg1", scope: "demo", connURL: "postgres://10.0.0.1:5432/postgres",
                apiURL: "http://10.0.0.1:8008/patroni"), settings: settings, at: Moment(now: now, wall: wall))
        put("initialize", Array(Self.identifier.utf8))
        put("config", Array(#"{"ttl":30,"loop_wait":10,"retry_timeout":10}"#.utf8))
    }

    /// The leader is a primary under a term, and has written down which timeline it is on.
    var isLeading: Bool { machine.world.term != nil && isPrimary && store["leader"]?.owner == Self.session }

    /// Starts the agent next to a standby that is down. Continues until it is the leader or nothing happens any more.
    mutating func lead() throws {
        try handle(.guardReady(isAdopting: false))
        try handle(
            .started(
                InstanceStart(
                    server: .down(.initialized(control), exit: nil),
                    grants: .record(GrantRecord(newestFence: newestFence)))))
        // One lease of waiting, and the 2 s for the last question of an election that has taken so long.
        for _ in 0..<325 where !hasExited {
            now = now + .milliseconds(100)
            try handle(.wake)
            // A few more steps for the leader's records.
            if isLeading, machine.world.view?.history != nil, !machine.world.promotion.needsCheckpoint { break }
        }
    }

    private var control: ControlData {
        ControlData(
            systemIdentifier: Self.identifier, state: isPrimary ? .inProduction : .shutDownInRecovery,
            timeline: timeline,
            checkpoint: LSN(0x400_0000))
    }

    /// Handles an event and everything that follows from it.
    private mutating func handle(_ first: Event) throws {
        var events = [first]
        for _ in 0..<100 where !events.isEmpty {
            now = now + .milliseconds(1)
            let reaction = machine.handle(events.removeFirst(), at: Moment(now: now, wall: wall))
            try require(reaction.effects.count < 100, "\(reaction.effects.count) effects of one event")
            if let decision = reaction.decisions.last { lastDecision = decision.line }
            for effect in reaction.effects { events += try carryOut(effect) }
        }
    }

    private mutating func carryOut(_ effect: Effect) throws -> [Event] {
        switch effect {
        case .store(let number, let effect): return carryOut(effect).map { [.store(number, $0)] } ?? []
        case .arm(let fence, _), .succeed(let fence, _): return [.guardArmed(fence)]
        case .persistMarker(let id, _), .persistGrant(let id, _): return [.persisted(id, succeeded: true)]
        case .checkpoint(let id): return [.checkpointed(id, succeeded: true)]
        case .startJob(let id, let job): return try carryOut(job) + [.jobEnded(id, .done)]
        case .stopServer:
            isPrimary = false
            return [.guardServerGone, .server(.down(.initialized(control), exit: nil))]
        case .sample: return [.sample(sample)]
        case .readHistory(let id): return [.localHistory(id, TimelineHistory(timeline: timeline))]
        case .queryPeers(let peers, _):
            return peers.map { peer in
                words[peer.name].map {
                    .peer(PeerStatus.read(name: peer.name, document: $0, askedAt: now))
                } ?? .peerSilent(peer.name, "it is not there")
            }
        case .probeDuplicate: return [.duplicateProbed(isAlive: false)]
        case .exit:
            hasExited = true
            return []
        default: return []
        }
    }

    /// The store's answer, or nil if no request is open.
    private mutating func carryOut(_ effect: StoreEffect) -> StoreEvent? {
        switch effect {
        case .openSession(let id, let lifetime, _):
            return .sessionOpened(
                id,
                SessionFacts(id: Self.session, granted: lifetime, renewalInterval: lifetime / 4, isResumed: false))
        case .closeSession, .checkServer: return nil
        case .read(let id, .glimpse): return .glimpse(id, view().glimpse)
        case .read(let id, _): return .view(id, view())
        case .commit(let id, let change), .exchange(let id, let change): return .committed(id, commit(change))
        case .renew(let id, let holding, _):
            let isGone = holding && store["leader"]?.owner != Self.session
            return .renewed(id, isGone ? .gone("not ours") : .proven(sent: now, notExpiredBefore: now + .seconds(30)))
        case .prove(let id, _): return .renewed(id, .proven(sent: now, notExpiredBefore: now + .seconds(30)))
        case .expireLeader(let id, _): return .expiredLeader(id, .refused("the lease is renewed"))
        case .release(let id):
            store["leader"] = nil
            return .released(id, .committed(next()))
        }
    }

    private mutating func carryOut(_ job: Job) throws -> [Event] {
        switch job {
        case .start(let role), .restart(let role):
            if case .primary = role { isPrimary = true }
            return [.server(.running(pid: 42, isAdopted: false))]
        case .promote(_, let from, let target):
            try require(from == timeline, "promoted from \(from), and the data is on \(timeline)")
            try require(target > from && target.isPossible(after: from), "timeline \(target) after \(from)")
            timeline = target
            isPrimary = true
            return []
        case .stop:
            isPrimary = false
            return [.guardServerGone, .server(.down(.initialized(control), exit: nil))]
        // The others change nothing here that the machine would ask for.
        default: return []
        }
    }

    private var sample: PostgresSample {
        var sample = PostgresSample(
            takenAt: now, isInRecovery: !isPrimary, serverVersion: 150_018, timeline: timeline)
        sample.systemIdentifier = Self.identifier
        if isPrimary { sample.writeLSN = LSN(0x500_0000) } else { sample.replayLSN = LSN(0x500_0000) }
        return sample
    }

    // MARK: - The store

    mutating func put(_ key: StoreKey, _ value: [UInt8], owner: SessionID? = nil) {
        let created = store[key]?.created ?? revision
        store[key] = StoreEntry(
            key: key, value: value, version: EntryVersion(created: created, number: revision), created: created,
            owner: owner)
    }

    private mutating func next() -> StoreRevision {
        revision = revision < .max ? revision + 1 : revision
        return StoreRevision(number: revision)
    }

    private mutating func view() -> ClusterView {
        let snapshot = StoreSnapshot(
            revision: StoreRevision(number: revision), entries: Array(store.values), isCut: true, requestedAt: now)
        knownEra = max(knownEra, ClusterCodec.storedEra(in: snapshot) ?? 0)
        return ClusterCodec.view(of: snapshot, era: knownEra)
    }

    private mutating func commit(_ change: ClusterChange) -> ChangeOutcome {
        guard
            let transaction = try? ClusterCodec.transaction(
                for: change, id: TransactionID(1), name: "pg1", session: Self.session, limits: Self.limits)
        else { return .notSent("it cannot be written") }
        for compare in transaction.compares where !holds(compare) { return .refused("\(compare)") }
        _ = next()
        for write in transaction.writes {
            switch write {
            case .create(let key, let value, let lifetime), .put(let key, let value, let lifetime):
                put(key, value, owner: lifetime == .permanent ? nil : Self.session)
            case .delete(let key): store[key] = nil
            }
        }
        return .committed(StoreRevision(number: revision))
    }

    private func holds(_ compare: StoreCompare) -> Bool {
        switch compare {
        case .absent(let key): store[key] == nil
        case .version(let key, let version): store[key]?.version == version
        case .owner(let key, let owner): store[key]?.owner == owner
        case .value(let key, let value): store[key]?.value == value
        }
    }
}
