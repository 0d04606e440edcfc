/// What a member tells the others by its REST API or status stream.
public struct PeerStatus: Hashable, Sendable {
    public var name: String
    /// The name that the answer gives, if it is not that of the member that was asked: another agent has its address.
    public var otherName: String?
    /// The cluster that the answer names, if any.
    package var scope: String?
    /// The instant just before the request was sent, or when the status arrived on the stream.
    public var askedAt: Instant
    /// Whether the member said this without being asked. Then its position may be older.
    public var isUnasked = false
    public var state: MemberState
    public var role: MemberRole?
    public var isInRecovery: Bool?
    public var timeline: Timeline?
    /// Nil if its PostgreSQL does not answer.
    public var position: LSN?
    public var tags: Tags
    public var watchdogFailed: Bool
    public var isPaused: Bool
    /// Matriarch only: whether a guard enforces the member's lease.
    public var guardCoverage: GuardCoverage?
    /// Matriarch only: no PostgreSQL process of the member is left that could acknowledge a write.
    public var acceptsNoWrites: Bool
    /// Whether its PostgreSQL accepts connections. A Matriarch agent reports true until it has checked the server.
    public var isAccepting = false
    /// Matriarch only: a health check of the member does not succeed.
    public var isStalled = false
    /// Matriarch only: its PostgreSQL cannot start a session for its agent.
    public var failsLogins = false
    /// Matriarch only: its PostgreSQL has just started a session, while that of another member cannot.
    public var hasPassedLogin = false
    /// Matriarch only: it is being rewound, or is about to be.
    public var claimsRewind = false
    /// Whether its PostgreSQL streams from another one.
    public var isStreaming = false
    /// How much a standby has received. After a change of the WAL's segment, replay is at its end before that has arrived.
    public var receivedPosition: LSN?
    /// How many bytes it has received and not replayed.
    public var replayBacklog: UInt64 = 0
    public var isReplayPaused = false
    /// Matriarch only: what its replay waits for.
    public var replayWait: ReplayWait?
    /// Matriarch only: the clients of its WAL, if it is a primary.
    public var walClients: [WALClient] = []
    /// Matriarch only: the member has left the last leader's stream, and receives nothing from it any more.
    public var hasLetGo = false
    /// Matriarch only: the version of `/sync` for which the member has let go; nil if it does not see that key.
    public var ballot: EntryVersion?
    /// Matriarch only: the term whose leader does not answer the member; nil if it does.
    public var silentTerm: Fence?
    /// Matriarch only: what of its host keeps the member from leading.
    public var keptFromLeadingBy: [String] = []
    public var databases = DatabaseFacts()
    /// It is a primary that was shut down cleanly, and takes a free leader key to start as the primary again.
    public var resumes = false
    /// Matriarch only: a client of a logical slot would lose its position if the member led now.
    public var hasUnprovenSlots = false
    /// Matriarch only: it cannot follow a later timeline. If the cluster has one, it leads only on an operator's order.
    package var keepsTimeline = false
    /// Matriarch only, in a standby cluster: the timeline that the member has seen to come from the remote cluster.
    package var remoteTimeline: Timeline?
    /// Matriarch only: the permanent and failover slots from which logical clients could continue on the member.
    public var readySlots: [String]?
    /// Matriarch only: why the member, as the leader, has refused the last switchover or failover.
    public var refusedSwitchover: String?
    /// Matriarch only: the member, as the leader, hands over or has just done so.
    public var handover: HandoverNotice?
    /// Matriarch only: the member prepares to take over from the leader.
    public var candidacy: CandidateReport?
    /// Matriarch only: the newest term that the member knows.
    public var newestFence: Fence?
    /// Matriarch only: the member to which it has granted the leadership in failsafe mode.
    public var grantedTo: String?
    /// The duration of its grants to that member.
    public var grantLasts: Duration?
    /// Matriarch only: the version of the key `failsafe` that a leader uses, as text.
    public var failsafeList: String?
    /// Matriarch only: how many members it has removed from the roster since its agent started.
    public var removals: Int64 = 0
    /// Matriarch only: what the member remembers of its cluster, while the store does not know that cluster.
    package var lostCluster: RememberedCluster?
    /// Matriarch only: how long the member, as the leader, may reach nobody before it stops PostgreSQL.
    package var stopsIsolatedAfter: Duration?
    public var systemIdentifier: String?

    public init(name: String, askedAt: Instant, state: MemberState = .unknown) {
        self.name = name
        self.askedAt = askedAt
        self.state = state
        self.tags = Tags()
        self.watchdogFailed = false
        self.isPaused = false
        self.acceptsNoWrites = false
    }
}
