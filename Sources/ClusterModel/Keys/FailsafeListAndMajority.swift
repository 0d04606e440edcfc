/// The key `failsafe`: the members that a leader asks while it cannot reach the store, and how many must agree.
public struct FailsafeList: Hashable, Sendable {
    /// The URLs of their REST APIs, by name.
    public var members: [String: String]
    /// The leader that needs only a majority of them; nil if a leader needs all.
    public var majorityLeader: String?

    /// In a list for a majority, this stands before each name but the leader's. No name has a slash. So Patroni,
    /// which does not know the rule, does not find itself in the list and stays out of the race.
    private static let mark = "majority/"

    public init(_ members: [String: String], majorityLeader: String? = nil) {
        self.members = members
        self.majorityLeader = majorityLeader
    }

    /// Reads the names and URLs as they are stored.
    public init(stored: [String: String]) {
        members = stored.filter { !$0.key.hasPrefix(Self.mark) }
        guard members.count < stored.count else { return }
        // After an edit by hand the leader may be unknown. Then every leader needs all, and every candidate asks.
        majorityLeader = members.count == 1 ? members.keys.first : ""
        for (name, url) in stored where name.hasPrefix(Self.mark) {
            members[String(name.dropFirst(Self.mark.count))] = url
        }
    }

    public var stored: [String: String] {
        guard let majorityLeader else { return members }
        return Dictionary(members.map { ($0 == majorityLeader ? $0 : Self.mark + $0, $1) }, uniquingKeysWith: min)
    }

    /// The same members, all of which a leader needs.
    public var unanimous: FailsafeList { FailsafeList(members) }

    /// Whether a leader may go on with the grants of these members.
    public func allows(_ leader: String, with grantors: Set<String>) -> Bool {
        let agreeing = members.keys.count { $0 == leader || grantors.contains($0) }
        return majorityLeader == leader ? agreeing * 2 > members.count : agreeing == members.count
    }

    /// Whether no majority is left without these members.
    public func isBlocked(by names: Set<String>) -> Bool {
        members.keys.count(where: names.contains) * 2 >= members.count
    }
}

extension ClusterView {
    /// The key `failsafe`; nil if there is none.
    public var failsafeList: FailsafeList? {
        get { self.failsafe.map { FailsafeList($0, majorityLeader: self.majorityLeader) } }
        set {
            self.failsafe = newValue?.members
            self.majorityLeader = newValue?.majorityLeader
        }
    }
}
