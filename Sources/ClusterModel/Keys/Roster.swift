/// The members that belong to the cluster, whether or not they have a key in the store. The leader keeps it in the key
/// `status`.
public struct Roster: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var name: String
        /// Identifies a member that was renamed.
        public var apiURL: String?
        /// When its key was last in the store; nil if the key existed when the roster was written.
        public var lastSeen: WallTime?

        public init(name: String, apiURL: String? = nil, lastSeen: WallTime? = nil) {
            self.name = name
            self.apiURL = apiURL
            self.lastSeen = lastSeen
        }
    }

    /// Sorted by name.
    public private(set) var entries: [Entry] = []
    /// The members that an operator has removed, oldest first. No member retains their replication slots.
    public private(set) var removed: [String] = []
    public private(set) var writtenAt: WallTime?

    /// The most entries, and the most bytes in a name or a URL.
    static let limit = 256
    /// The most missing members, and the most removed ones. The oldest are forgotten.
    static let absentLimit = 32

    public init() {}

    /// The entries that none of these members accounts for.
    public func missing(among members: [Member]) -> [Entry] {
        entries.filter { entry in !members.contains { $0.name == entry.name || isRenamed(entry, to: $0) } }
    }

    /// Whether a member is new at the entry's address. While it is renamed, it can have keys under both names. A known
    /// member that later moves to the address of a missing one does not replace it.
    private func isRenamed(_ entry: Entry, to member: Member) -> Bool {
        guard let url = entry.apiURL, member.apiURL == url else { return false }
        guard let known = entries.first(where: { $0.name == member.name }) else { return true }
        return entry.lastSeen == nil && known.apiURL == url
    }

    /// The roster that the leader writes now.
    ///
    /// - Parameters:
    ///   - members: the members that have a key.
    ///   - lastSeen: when the leader's agent last saw each member's key.
    ///   - removing: the members that an operator wants to remove. Only missing ones are removed.
    public func updated(
        members: [Member], lastSeen: [String: WallTime], removing: [String] = [], at now: WallTime
    ) -> Roster {
        let present = members.filter { Self.fits($0.name) }.prefix(Self.limit - Self.absentLimit).map { member in
            Entry(name: member.name, apiURL: member.apiURL.flatMap { Self.fits($0) ? $0 : nil })
        }
        var next = Roster()
        next.removed = removed.filter { name in !members.contains { $0.name == name } }
        var absent: [Entry] = []
        for var entry in missing(among: members) {
            if removing.contains(entry.name) {
                next.removed.append(entry.name)
            } else {
                entry.lastSeen = entry.lastSeen ?? [lastSeen[entry.name], writtenAt].compactMap(\.self).max() ?? now
                absent.append(entry)
            }
        }
        absent.sort { ($0.lastSeen ?? now, $0.name) < ($1.lastSeen ?? now, $1.name) }
        next.entries = (present + absent.suffix(Self.absentLimit)).sorted { $0.name < $1.name }
        next.removed = next.removed.suffix(Self.absentLimit)
        next.writtenAt = now
        return next
    }

    fileprivate static func fits(_ text: String) -> Bool { !text.isEmpty && text.utf8.count <= limit }

    public var json: JSONValue {
        var object: JSONObject = ["members": .array(entries.map(\.json))]
        if !removed.isEmpty { object["removed"] = .array(removed.map(JSONValue.string)) }
        object["at"] = writtenAt.map { .string($0.iso8601(fractionDigits: 0)) }
        return .object(object)
    }

    /// Skips the invalid parts.
    public init?(json: JSONValue) {
        guard json["members"]?.array != nil else { return nil }
        entries = Entry.all(in: json["members"])
        removed = (json["removed"]?.array ?? []).suffix(Self.absentLimit).compactMap(\.string).filter(Self.fits)
        writtenAt = json["at"]?.string.flatMap(WallTime.parse)?.time
    }
}

extension Roster.Entry {
    public var json: JSONValue {
        var object: JSONObject = ["name": .string(name)]
        object["api_url"] = apiURL.map(JSONValue.string)
        object["last_seen"] = lastSeen.map { .string($0.iso8601(fractionDigits: 0)) }
        return .object(object)
    }

    /// Parses a list of entries, and skips invalid and repeated ones.
    public static func all(in json: JSONValue?) -> [Roster.Entry] {
        var names: Set<String> = []
        return (json?.array ?? []).prefix(Roster.limit).compactMap { json in
            guard let name = json["name"]?.string, Roster.fits(name), names.insert(name).inserted else { return nil }
            return Roster.Entry(
                name: name, apiURL: json["api_url"]?.string.flatMap { Roster.fits($0) ? $0 : nil },
                lastSeen: json["last_seen"]?.string.flatMap(WallTime.parse)?.time)
        }
    }
}

extension ClusterStatus {
    /// The replication slots of the removed members, except those that one of these members uses.
    package func releasedSlots(besides members: [Member]) -> Set<String> {
        guard let removed = roster?.removed, !removed.isEmpty else { return [] }
        return Set(removed.map { ReplicationSlot.name(forMember: $0) })
            .subtracting(members.map { ReplicationSlot.name(forMember: $0.name) })
    }
}

extension ClusterView {
    /// The members of the roster that have no key in the store. `lastSeen` is nil until a leader has recorded it.
    public var missingMembers: [Roster.Entry] { self.status?.roster?.missing(among: self.members) ?? [] }
}
