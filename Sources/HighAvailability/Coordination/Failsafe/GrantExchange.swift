public import ClusterModel

/// A leader that has lost the store asks a member not to compete with it for a while.
public struct GrantRequest: Hashable, Sendable {
    /// The leader that asks.
    public var name: String
    public var connURL: String
    public var apiURL: String
    /// How long the grant is to last. nil means the member's own `ttl`, which is what Patroni asks for. Zero gives an
    /// earlier grant back.
    public var lasts: Duration?
    /// The term that goes on; nil from Patroni.
    public var fence: Fence?
    /// The number of the request, and the instance of the agent that sent it. Giving back a grant ends no later one.
    public var round: UInt64
    public var instance: UInt64
    /// The position of the primary, and the positions that its slots keep, by slot name.
    public var slots: [String: LSN]
    /// Whether the leader may go on without some members' grants.
    public var isByMajority = false

    public init(
        name: String, connURL: String = "", apiURL: String = "", lasts: Duration? = nil, fence: Fence? = nil,
        round: UInt64 = 0, instance: UInt64 = 0, slots: [String: LSN] = [:]
    ) {
        self.name = name
        self.connURL = connURL
        self.apiURL = apiURL
        self.lasts = lasts
        self.fence = fence
        self.round = round
        self.instance = instance
        self.slots = slots
    }
}

/// A member's answer to a ``GrantRequest`` or a ``TurnAwayRequest``.
public enum GrantAnswer: Hashable, Sendable {
    /// The member neither takes the leader key nor promotes for so long, counted from the request; nil means its `ttl`.
    case granted(Duration?, position: LSN?)
    case refused(String)
    /// `failsafe_mode` is off there.
    case off
    /// There was no answer, and why.
    case silent(String)
}

/// The grant that a member keeps on disk. It is written before the answer, so that a restart cannot forget it.
public struct GrantRecord: Hashable, Sendable {
    /// The leader that has the grant. Empty if that is not known; `until` is waited for all the same.
    public var holder: String
    public var until: Instant
    /// The whole length of the grant. After a reboot it is unknown how much of it is left.
    public var lasts: Duration
    public var round: UInt64
    public var instance: UInt64
    /// The newest term that this member has heard of.
    public var newestFence: Fence
    /// This member has turned away from this term and all earlier ones: they get no grant, ever.
    public var refusedFence = Fence.none
    /// The key `failsafe` as it was last seen, because the store may lose it.
    public var list: FailsafeList?
    /// Whether the key `failsafe` of the last leader did not list this member. An older state of the store may.
    public var isUnlisted = false
    /// What the next instance of a leader needs to go on without the store.
    public var leadership: SavedLeadership?
    /// The key `sync` as it was last seen while a member led, because the store may go back to an older one.
    public var sync: SyncState?
    /// The cluster as it was last seen while a member led, because the store may lose it.
    package var cluster: RememberedCluster?

    public init(
        holder: String = "", until: Instant = .distantPast, lasts: Duration = .zero, round: UInt64 = 0,
        instance: UInt64 = 0, newestFence: Fence = .none
    ) {
        self.holder = holder
        self.until = until
        self.lasts = lasts
        self.round = round
        self.instance = instance
        self.newestFence = newestFence
    }
}

/// A leader's term, and whom it has to ask for grants.
public struct SavedLeadership: Hashable, Sendable {
    public var fence: Fence
    /// The length of its lease.
    public var lease: Duration
    /// Each list that may be in the store.
    public var lists: [FailsafeList]

    public init(fence: Fence, lease: Duration, lists: [FailsafeList]) {
        self.fence = fence
        self.lease = lease
        self.lists = lists
    }
}

/// A candidate asks a member to give no more grants to any term so far.
public struct TurnAwayRequest: Hashable, Sendable {
    public var candidate: String
    /// No term so far has a higher number, and each later one has.
    public var fence: Fence

    public init(candidate: String, fence: Fence) {
        self.candidate = candidate
        self.fence = fence
    }
}

/// The record of grants as an agent finds it when it starts.
public enum GrantFile: Hashable, Sendable {
    case record(GrantRecord)
    /// It is missing or damaged, so the grants are unknown.
    case unreadable(String)
}

extension Fence {
    /// Before every term.
    public static let none = Fence(era: 0, number: 0)
}
