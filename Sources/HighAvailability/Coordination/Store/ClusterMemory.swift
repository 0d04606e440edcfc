package import ClusterModel

/// Who led last, as this member knows it.
package struct LastHolder: Hashable, Sendable {
    package var name: String
    package var fence: Fence
    /// The state of its guard, as last reported; nil for agents other than ours.
    package var guardCoverage: GuardCoverage?
    /// Whether the cluster was paused when it was last seen to lead. Then nothing stops it from writing.
    package var wasPaused: Bool
}

/// What this member remembers of the cluster while the store does not answer, or no longer knows it.
package struct ClusterMemory: Hashable, Sendable {
    /// The newest dynamic configuration.
    package private(set) var configuration: JSONObject?
    /// When it was first seen.
    private(set) var configuredAt: Instant = .distantPast
    /// Whether the cluster had Patroni members when that configuration was last applied.
    private var isMixed = false
    /// Whether this instance has seen a leader or a registered cluster.
    private(set) var hasSeenCluster = false
    /// The last view with a leader. Its key disappears together with its lease.
    private(set) var lastLedView: ClusterView?
    package private(set) var lastHolder: LastHolder?
    /// Its member key as last seen in its term. That key can disappear before the leader key.
    private(set) var lastHolderKey: Member?
    /// When the term of the present leader was first seen.
    private(set) var leaderSince: Instant = .distantPast
    /// The leader that lost its key during a pause, until there is another.
    package private(set) var unfenced: UnfencedHolder?
    /// The same after this member was elected without an answer from it.
    private(set) var leftBehind: UnfencedHolder?
    private(set) var leftBehindAt: Instant = .distantPast
    private(set) var wasPaused = false
    /// When this member last saw that a pause had ended.
    private(set) var resumedAt: Instant = .distantPast
    /// The newest term that this member has heard of.
    package private(set) var newestFence = Fence.none
    /// Each member's report with its newest timeline while the cluster is not registered. It holds after the member has gone.
    private(set) var furthestReports: [String: PeerStatus] = [:]
    var falseNumbers = FalseNumbers()
    var members = RosterMemory()
    var returning = ReturningStandbys()

    package init() {}

    package mutating func remember(_ configuration: JSONObject?) {
        self.configuration = configuration
    }

    mutating func see(_ view: ClusterView) {
        if let seen = view.configuration, seen != configuration {
            configuration = seen
            configuredAt = view.requestedAt
        }
        guard view.leader != nil || view.systemIdentifier != nil else { return }
        hasSeenCluster = true
        furthestReports = [:]
    }

    mutating func heardWhileUnregistered(_ report: PeerStatus, on timeline: Timeline) {
        let known = furthestReports[report.name]?.timeline ?? Timeline(0)
        if timeline > known || timeline == known && report.systemIdentifier != nil {
            furthestReports[report.name] = report
        }
    }

    /// What a member has reported before it knew its system identifier was about another cluster.
    mutating func heardOfForeignData(at name: String) {
        if furthestReports[name]?.systemIdentifier == nil { furthestReports[name] = nil }
    }

    /// Whether a view has another dynamic configuration than the one in effect, or the same one with other members
    /// beside us.
    mutating func isNews(_ view: ClusterView) -> Bool {
        let isMixed = view.members.contains { !$0.isMatriarch }
        defer { self.isMixed = isMixed }
        return view.configuration != configuration || isMixed != self.isMixed
    }

    /// Returns whether a pause has begun or ended.
    mutating func notePause(_ isPaused: Bool, at now: Instant) -> Bool {
        defer { wasPaused = isPaused }
        if wasPaused, !isPaused { resumedAt = now }
        return isPaused != wasPaused
    }

    mutating func heard(of fence: Fence) {
        newestFence = max(newestFence, fence)
    }

    mutating func noteNewLeader(at now: Instant) {
        leaderSince = now
    }

    /// `isHarmless`: a leader that lost its key can acknowledge nothing.
    mutating func noteLeader(
        _ holder: LastHolder, isMe: Bool = false, isHarmless: Bool = false, in view: ClusterView
    ) {
        lastLedView = view
        lastHolderKey = view.member(holder.name) ?? (holder.fence == lastHolder?.fence ? lastHolderKey : nil)
        lastHolder = holder
        if !isMe || leftBehind?.name == holder.name {
            leftBehind = nil
        } else if !isHarmless, let unfenced, !unfenced.isHarmless, !unfenced.isOnlyUpstream,
            unfenced.name != holder.name
        {
            leftBehind = unfenced
            leftBehindAt = view.requestedAt
        }
        unfenced = nil
    }

    /// The leader has said that it is paused.
    mutating func notePaused() {
        lastHolder?.wasPaused = true
    }

    /// The leader knows that the pause is over.
    mutating func noteResumed() {
        lastHolder?.wasPaused = false
    }

    mutating func noteGuard(of leader: GuardCoverage?) {
        lastHolder?.guardCoverage = leader
    }

    mutating func noteUnfenced(_ holder: UnfencedHolder) {
        if unfenced?.leader != holder.leader { unfenced = holder }
    }

    /// A former leader, or its PostgreSQL, has shown whether it accepts writes.
    mutating func heardUnfenced(_ name: String, isHarmless: Bool) {
        if leftBehind?.name == name, isHarmless { leftBehind = nil }
        if unfenced?.name == name { unfenced?.isHarmless = isHarmless }
    }
}

/// Terms and timelines that cannot exist, although the store or another member names them.
package struct FalseNumbers: Hashable, Sendable {
    /// When each source last named one.
    private var sources: [String: Instant] = [:]
    /// The timeline of our data by which the view's timelines were judged; nil if they have not been.
    private(set) var judgedBy: Timeline?
    /// Whether the store names timelines that cannot exist. A leader writes its records again without them.
    private(set) var areInStore = false
    /// A source is named again only after it was quiet for this long.
    private static let quietTime: Duration = .seconds(3600)

    package init() {}

    /// Notes that a source named one. Returns whether to warn about it.
    mutating func isNews(_ source: String, at now: Instant) -> Bool {
        let last = sources[source]
        // Members come and go, and choose their own names.
        if last == nil, sources.count >= 100 { sources = [:] }
        sources[source] = now
        return last.map { now - $0 >= Self.quietTime } ?? true
    }

    mutating func newView() {
        judgedBy = nil
    }

    mutating func judged(by own: Timeline, areInStore: Bool) {
        judgedBy = own
        self.areInStore = areInStore
    }
}
