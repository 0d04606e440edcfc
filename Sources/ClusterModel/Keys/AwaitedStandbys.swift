/// The standbys that logical replication clients wait for in asynchronous mode. Only they and the leader may be promoted,
/// because a client may have received changes that any other member lacks.
///
/// It is stored in the key `sync`. In the synchronous modes, the synchronous standbys in that key serve the same purpose.
public struct AwaitedStandbys: Hashable, Sendable {
    public var leader: String
    public var standbys: Set<String>

    public init(leader: String, standbys: Set<String> = []) {
        self.leader = leader
        self.standbys = standbys
    }

    public func admits(_ name: String) -> Bool { name == leader || standbys.contains(name) }

    package var json: JSONValue {
        ["leader": .string(leader), "standbys": .array(standbys.sorted().map(JSONValue.string))]
    }

    package init?(json: JSONValue) {
        guard let leader = json["leader"]?.string, let standbys = json["standbys"]?.array else { return nil }
        self.init(leader: leader, standbys: Set(standbys.compactMap(\.string)))
    }
}

extension ClusterView {
    /// The list that restricts elections. An operator lifts the restriction by turning the setting off, even without a leader.
    public var awaitedStandbys: AwaitedStandbys? {
        self.configuration?["manage_synchronized_standby_slots"]?.flag == true ? self.sync.awaited : nil
    }
}
