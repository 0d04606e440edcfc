/// The requested switchover or failover: the key `failover`.
public struct FailoverRequest: Hashable, Sendable {
    /// Set for a switchover, which is valid only while that member is the leader.
    public var leader: String?
    /// Stored as `member`.
    public var candidate: String?
    /// Stored as `site`: the zone of the next leader, in a switchover without a candidate.
    public var zone: String?
    public var scheduledAt: WallTime?
    /// The text as stored, to preserve what another program wrote.
    public var scheduledText: String?
    /// Matriarch only: the operator confirms that the members that do not answer are down. So none of them leads in
    /// failsafe mode.
    public var areOthersDown = false

    public init(leader: String? = nil, candidate: String? = nil, scheduledAt: WallTime? = nil) {
        self.leader = leader
        self.candidate = candidate
        self.scheduledAt = scheduledAt
        // Omit a zero fraction, as Patroni does.
        self.scheduledText = scheduledAt.map { $0.iso8601(fractionDigits: $0.microseconds % 1_000_000 == 0 ? 0 : 6) }
    }

    public var isEmpty: Bool { leader == nil && candidate == nil }
    public var isSwitchover: Bool { leader != nil }

    public func storedValue() -> JSONValue {
        var object = JSONObject()
        if let leader { object["leader"] = .string(leader) }
        if let candidate { object["member"] = .string(candidate) }
        if let zone { object["site"] = .string(zone) }
        if let scheduledText { object["scheduled_at"] = .string(scheduledText) }
        if areOthersDown { object[Member.ownField] = ["others_are_down": true] }
        return .object(object)
    }

    /// Parses the stored value; nil if there is no request. An unreadable request is ignored and reported as a
    /// problem.
    public static func read(_ value: [UInt8]) -> (request: FailoverRequest?, problem: String?) {
        let text = String(decoding: value, as: UTF8.self)
        guard let parsed = try? JSONValue.parse(value), let object = parsed.object else {
            let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
            if parts.count == 2, !text.contains("{"), !text.contains("\"") {
                let request = FailoverRequest(
                    leader: parts[0].isEmpty ? nil : parts[0], candidate: parts[1].isEmpty ? nil : parts[1])
                return (request.isEmpty ? nil : request, nil)
            }
            return (nil, text.isEmpty ? nil : "failover: neither a JSON object nor leader:member")
        }
        var request = FailoverRequest(
            leader: object["leader"]?.string.flatMap { $0.isEmpty ? nil : $0 },
            candidate: object["member"]?.string.flatMap { $0.isEmpty ? nil : $0 })
        if request.isEmpty { return (nil, nil) }
        if request.candidate == nil { request.zone = Tags.zoneName(object["site"]) }
        request.areOthersDown = object[Member.ownField]?["others_are_down"]?.bool == true
        if let text = object["scheduled_at"]?.string, !text.isEmpty {
            guard let (time, _) = WallTime.parse(text) else {
                return (nil, "failover: scheduled_at: '\(text)' is not an ISO 8601 time; the request is ignored")
            }
            request.scheduledAt = time
            request.scheduledText = text
        }
        return (request, nil)
    }
}

/// The WAL positions that the leader publishes: the key `status`.
public struct ClusterStatus: Hashable, Sendable {
    public var optime: LSN?
    public var slots: [String: LSN]
    public var retainSlots: [String]
    /// Stored as `current_site`: the zone of the leader, or of the last one.
    public var leaderZone: String?
    /// Matriarch only, in the synchronous modes. A leader that does not maintain it drops it with its first write.
    public var acknowledged: AcknowledgedPosition?
    /// Matriarch only: written before the leader's guard is suspended, and removed once it enforces the lease again.
    public var unfenced: UnfencedLeader?
    /// Matriarch only.
    public var stallFailovers: StallFailovers?
    /// Matriarch only.
    public var crashFailover: CrashFailover?
    /// Matriarch only.
    public var logicalClients: LogicalClients?
    /// Matriarch only, oldest first.
    public var slotWarnings: [SlotWarning] = []
    /// Matriarch only: the leader's failover slots, of which the standbys need copies.
    public var failoverSlots: [String] = []
    /// Matriarch only.
    public var roster: Roster?
    /// Matriarch only, in failsafe mode: the term whose leader released the leader key in the transaction that wrote this.
    public var releasedTerm: Fence?
    /// Matriarch only, in failsafe mode: the length of the leader's lease, and so of the grants for which it asks.
    public var lease: Duration?
    /// Matriarch only, with `archive_mode = on`.
    public var archive: ArchiveProgress?
    /// Matriarch only: the latest run of each backup job.
    public var backups: [BackupRun] = []
    /// Matriarch only: the timeline on which the newest known base backup began.
    public var backupTimeline: Timeline?
    /// Matriarch only, in the synchronous modes: some of the leader's commits do not wait for a standby.
    package var hasLocalCommits = false
    /// Matriarch only: the configuration has named a `synchronous_mode`. If it names none now, somebody has removed it.
    package var hasNamedMode = false

    public init(optime: LSN? = nil, slots: [String: LSN] = [:], retainSlots: [String] = []) {
        self.optime = optime
        self.slots = slots
        self.retainSlots = retainSlots
    }

    public func storedValue() -> JSONValue {
        var object = JSONObject()
        if let optime { object["optime"] = .integer(Int64(clamping: optime.bytes)) }
        if !slots.isEmpty {
            object["slots"] = .object(
                JSONObject(slots.sorted { $0.key < $1.key }.map { ($0.key, .integer(Int64(clamping: $0.value.bytes))) })
            )
        }
        if !retainSlots.isEmpty { object["retain_slots"] = .array(retainSlots.sorted().map(JSONValue.string)) }
        if let leaderZone { object["current_site"] = .string(leaderZone) }
        var own = JSONObject()
        own["acknowledged"] = acknowledged?.json
        own["unfenced"] = unfenced?.json
        own["stall_failovers"] = stallFailovers?.json
        own["crash_failover"] = crashFailover?.json
        own["logical_clients"] = logicalClients?.json
        if !slotWarnings.isEmpty { own["slot_warnings"] = .array(slotWarnings.map(\.json)) }
        if !failoverSlots.isEmpty { own["failover_slots"] = .array(failoverSlots.map(JSONValue.string)) }
        own["roster"] = roster?.json
        own["archive"] = archive?.json
        if !backups.isEmpty { own["backups"] = .array(backups.map(\.json)) }
        own["backup_timeline"] = backupTimeline.map { .integer(Int64($0.number)) }
        own["released_term"] = releasedTerm.map { .string($0.description) }
        own["lease_ms"] = lease.map { .integer($0.milliseconds) }
        if hasLocalCommits { own["local_commits"] = true }
        if hasNamedMode { own["named_mode"] = true }
        if !own.isEmpty { object[Member.ownField] = .object(own) }
        return .object(object)
    }

    /// Parses the JSON object, the plain number of old releases, and objects stored as strings.
    public static func read(_ value: [UInt8]) -> (status: ClusterStatus?, problem: String?) {
        func unwrapped(_ value: JSONValue?) -> JSONValue? {
            if let text = value?.string { return try? JSONValue.parse(text) }
            return value
        }
        guard let parsed = try? JSONValue.parse(value) else { return (nil, "status: not valid JSON") }
        if let position = LSN(stored: parsed) { return (ClusterStatus(optime: position), nil) }
        guard let object = parsed.object else { return (nil, "status: neither an object nor a position") }
        var status = ClusterStatus()
        status.optime = LSN(stored: object["optime"])
        for (name, value) in unwrapped(object["slots"])?.object?.members ?? [] {
            status.slots[name] = LSN(stored: value)
        }
        status.retainSlots = unwrapped(object["retain_slots"])?.array?.compactMap(\.string) ?? []
        status.leaderZone = Tags.zoneName(object["current_site"])
        let own = object[Member.ownField]
        status.acknowledged = own?["acknowledged"].flatMap(AcknowledgedPosition.init(json:))
        status.unfenced = own?["unfenced"].flatMap(UnfencedLeader.init(json:))
        status.stallFailovers = own?["stall_failovers"].flatMap(StallFailovers.init(json:))
        status.crashFailover = own?["crash_failover"].flatMap(CrashFailover.init(json:))
        status.logicalClients = own?["logical_clients"].flatMap(LogicalClients.init(json:))
        status.slotWarnings = SlotWarning.all(in: own?["slot_warnings"])
        status.failoverSlots = ReplicationSlot.names(in: own?["failover_slots"]) ?? []
        status.roster = own?["roster"].flatMap(Roster.init(json:))
        status.archive = own?["archive"].flatMap(ArchiveProgress.init(json:))
        status.backups = BackupRun.all(in: own?["backups"])
        status.backupTimeline = Timeline(stored: own?["backup_timeline"])
        status.releasedTerm = own?["released_term"]?.string.flatMap { Fence($0) }
        status.hasLocalCommits = own?["local_commits"]?.bool ?? false
        status.hasNamedMode = own?["named_mode"]?.bool ?? false
        status.lease = own?["lease_ms"]?.integer.flatMap { $0 > 0 ? Duration.milliseconds($0).believable : nil }
        if own?["acknowledged"] != nil && status.acknowledged == nil
            || own?["unfenced"] != nil && status.unfenced == nil
        {
            return (status, "status: \(Member.ownField): not valid: \(own?.excerpt ?? "")")
        }
        guard status.optime != nil || (object["optime"]?.isNull ?? true) else {
            return (status, "status: optime: not a position: \(object["optime"]?.excerpt ?? "")")
        }
        return (status, nil)
    }
}

/// A term that the standbys ended by a takeover, before its lease expired.
public struct EndedTerm: Hashable, Sendable {
    public var fence: Fence
    /// How long that lease may still last, from when the end was first seen.
    public var lease: Duration

    public init(_ fence: Fence, lease: Duration) {
        self.fence = fence
        self.lease = lease
    }
}

/// The synchronous state: the key `sync`. Applies while `synchronous_mode` is on; a leader without that mode empties
/// it.
public struct SyncState: Hashable, Sendable {
    public var leader: String?
    public var quorum: Int
    public var standbys: [String]
    /// Matriarch only: the term of this leader, if the standbys have ended it. The next leader's state has none.
    public var ended: EndedTerm?
    /// Matriarch only, in asynchronous mode, where the state is otherwise empty.
    public var awaited: AwaitedStandbys?

    public init(leader: String? = nil, quorum: Int = 0, standbys: [String] = []) {
        self.leader = leader
        self.quorum = quorum
        self.standbys = standbys
    }

    public var isEmpty: Bool { leader == nil }

    /// Whether a member may be elected under this state. Names are case-insensitive, as in PostgreSQL.
    public func admits(_ name: String) -> Bool {
        guard let leader else { return true }
        let wanted = name.lowercased()
        return leader.lowercased() == wanted || standbys.contains { $0.lowercased() == wanted }
    }

    /// All three fields, with the standbys sorted. The empty state has none of them.
    public func storedValue() -> JSONValue {
        guard let leader else { return awaited.map { [Member.ownField: ["awaited": $0.json]] } ?? [:] }
        var object: JSONObject = [
            "leader": .string(leader), "quorum": .integer(Int64(quorum)),
            "sync_standby": standbys.isEmpty ? .null : .string(standbys.sorted().joined(separator: ",")),
        ]
        if let ended {
            object[Member.ownField] = [
                "ended_term": .string(ended.fence.description), "lease_ms": .integer(ended.lease.milliseconds),
            ]
        }
        return .object(object)
    }

    /// Parses the stored value. A state without a leader is empty, whatever else it contains.
    public static func read(_ value: [UInt8]) -> (state: SyncState, problem: String?) {
        guard let object = (try? JSONValue.parse(value))?.object else {
            return (SyncState(), value.isEmpty ? nil : "sync: not a JSON object")
        }
        return (SyncState(object), nil)
    }

    fileprivate init(_ object: JSONObject) {
        let names = object["sync_standby"]?.string ?? ""
        self.init(
            leader: object["leader"]?.string.flatMap { $0.isEmpty ? nil : $0 },
            quorum: Int(clamping: max(0, object["quorum"]?.lenientInteger ?? 0)),
            standbys: names.split(separator: ",").map(trimmed).filter { !$0.isEmpty })
        if leader == nil { awaited = object[Member.ownField]?["awaited"].flatMap(AwaitedStandbys.init(json:)) }
        if let own = object[Member.ownField], let fence = own["ended_term"]?.string.flatMap({ Fence($0) }) {
            let lease = Duration.milliseconds(max(0, own["lease_ms"]?.integer ?? 0)).believable
            ended = EndedTerm(fence, lease: lease)
        }
    }
}

private func trimmed(_ text: Substring) -> String {
    var text = text
    while text.first?.isWhitespace == true { text.removeFirst() }
    while text.last?.isWhitespace == true { text.removeLast() }
    return String(text)
}

/// The planned promotions, with leader, term and timeline: the key `promotions`, which only Matriarch uses.
///
/// Written before each promotion. If a promotion fails half-way and another member then creates a timeline with the
/// same number, the two can be told apart even if both started at the same position.
public struct PromotionRecords: Hashable, Sendable {
    public struct Record: Hashable, Sendable {
        public var leader: String
        public var fence: Fence
        /// Whether the timeline certainly belongs to the cluster: its leader has recorded its history.
        public var isMade: Bool
        /// The key `sync` that was replaced for this promotion. It is restored if the promotion does not happen.
        public var formerSync: SyncState?

        public init(leader: String, fence: Fence, isMade: Bool = false) {
            self.leader = leader
            self.fence = fence
            self.isMade = isMade
        }
    }

    /// The timeline for the next promotion: higher than every planned one, so that no number is used twice, even if
    /// the result of an earlier promotion is unknown. A number that a restore has reserved is skipped.
    public func next(after timeline: Timeline) -> Timeline {
        var next = max(timeline, records.keys.max() ?? timeline).next
        while restores[next] != nil, next != next.next { next = next.next }
        return next
    }

    /// The records by the number of the new timeline.
    public var records: [Timeline: Record]
    /// The in-place restores by their timelines. Such a timeline is among ``records`` only from its commit point on.
    public var restores: [Timeline: RestoreRecord] = [:]

    public init(records: [Timeline: Record] = [:]) {
        self.records = records
    }

    /// The number of records to keep, newest first.
    public static let limit = 64
    /// The number of records to read. Larger than the number to keep, so that invalid numbers cannot displace valid
    /// ones.
    static let readLimit = 1000
    private static let noTerm = Fence(era: 0, number: 0)

    /// A reservation is stored as a promotion without a term, so that its number is skipped like any other.
    public func storedValue() -> JSONValue {
        let all = records.merging(restores.mapValues { Record(leader: $0.member, fence: Self.noTerm) }) { made, _ in
            made
        }
        var stored = JSONObject()
        for (timeline, record) in all.sorted(by: { $0.key < $1.key }).suffix(Self.limit) {
            var object: JSONObject = ["leader": .string(record.leader), "fence": .string(record.fence.description)]
            if record.isMade { object["made"] = true }
            object["former_sync"] = record.formerSync?.storedValue()
            object["restore"] = restores[timeline]?.json
            stored[timeline.description] = .object(object)
        }
        return .object(stored)
    }

    public static func read(_ value: [UInt8]) -> (records: PromotionRecords, problem: String?) {
        guard let object = (try? JSONValue.parse(value))?.object else {
            return (PromotionRecords(), value.isEmpty ? nil : "promotions: not a JSON object")
        }
        var result = PromotionRecords()
        var problem: String?
        for (key, value) in object.members.suffix(readLimit) {
            guard let timeline = Timeline(text: key), let leader = value["leader"]?.string,
                let fence = value["fence"]?.string.flatMap({ Fence($0) })
            else {
                problem = "promotions: ignoring an invalid record: \(JSONValue.object([key: value]).excerpt)"
                continue
            }
            if let restore = RestoreRecord(json: value["restore"]), restore.timeline == timeline {
                result.restores[timeline] = restore
                if fence == noTerm, leader == restore.member { continue }
            }
            result.records[timeline] = Record(leader: leader, fence: fence, isMade: value["made"]?.bool == true)
            result.records[timeline]?.formerSync = value["former_sync"]?.object.map { SyncState($0) }
        }
        if object.members.count > readLimit {
            problem = "promotions: \(object.members.count) records; reading only the last \(readLimit)"
        }
        return (result, problem)
    }
}
