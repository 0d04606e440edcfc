public import ClusterModel

/// What the dynamic configuration says about replication slots.
public struct SlotSettings: Hashable, Sendable {
    /// Whether the agent maintains `synchronized_standby_slots`, or why it does not.
    public enum StandbySlotsMode: Hashable, Sendable {
        case managed
        /// `manage_synchronized_standby_slots` is off, or `wal_level` allows no logical slots.
        case off
        /// `postgresql.parameters` has a value for it.
        case setBySite
        /// `postgresql.use_slots` is off, so the standbys have no slots that it could list.
        case withoutSlots
    }

    public var standbySlots = StandbySlotsMode.off
    /// `postgresql.use_slots`: whether standbys stream through slots.
    public var isOn: Bool
    /// `member_slots_ttl`: how long the slot of an absent member is kept. 0 drops it at once, and leaves slots only
    /// where members stream from.
    public var memberTTL: Duration
    /// The slots under `slots`. They are never dropped, and exist on every member.
    public var permanent: Set<PermanentSlot> {
        didSet { index = Index(permanent) }
    }
    /// `ignore_slots`, as written.
    public var ignored: [JSONValue]
    /// Names below `slots` that are not carried out. Such slots are left alone.
    public var reserved: Set<String> = []
    private var index: Index

    /// The rules look up each of the server's slots at every event, and there may be hundreds.
    private struct Index: Hashable, Sendable {
        var byName: [String: Set<PermanentSlot>] = [:]
        var logical: [PermanentSlot]

        init(_ slots: Set<PermanentSlot>) {
            for slot in slots { byName[slot.name, default: []].insert(slot) }
            logical = slots.filter { $0.kind == .logical }.sorted { $0.name < $1.name }
        }
    }

    public init(
        isOn: Bool = true, memberTTL: Duration = .seconds(1800), permanent: Set<PermanentSlot> = [],
        ignored: [JSONValue] = []
    ) {
        self.isOn = isOn
        self.memberTTL = memberTTL
        self.permanent = permanent
        self.ignored = ignored
        index = Index(permanent)
    }

    /// The names of the permanent physical slots.
    var permanentPhysical: Set<String> { Set(permanent.lazy.filter { $0.kind == .physical }.map(\.name)) }

    /// The permanent logical slots. Standbys have copies of them, which need the slots of members.
    var permanentLogical: [PermanentSlot] { isOn ? index.logical : [] }

    func isPermanent(_ name: String) -> Bool { reserved.contains(name) || index.byName[name] != nil }

    /// Whether this is one of the logical slots under `slots`.
    func describes(_ slot: ReplicationSlot) -> Bool { index.byName[slot.name]?.contains(where: slot.matches) ?? false }

    /// Whether the configuration reserves a slot for others: then it is not dropped.
    func reserves(_ slot: ReplicationSlot) -> Bool {
        isPermanent(slot.name)
            || ignored.contains { matcher in
                guard let matcher = matcher.object else { return false }
                // A field that is absent or empty matches every slot; a physical one has no database and no plugin.
                let type = slot.isPhysical ? "physical" : "logical"
                func demands(_ field: String) -> String? {
                    guard let text = matcher[field]?.string, !text.isEmpty else { return nil }
                    return text
                }
                return (demands("name") ?? slot.name) == slot.name && (demands("type") ?? type) == type
                    && demands("database").map { $0 == slot.database } ?? true
                    && demands("plugin").map { $0 == slot.plugin } ?? true
            }
    }
}
