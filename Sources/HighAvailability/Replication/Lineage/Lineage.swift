package import ClusterModel

/// Where the timeline of this member's data comes from.
///
/// PostgreSQL knows a timeline only by its number, and streams one over another that has the same. The marker names the
/// origin of the local one. It is kept in `state_dir`, and compared with the store's records of promotions.
package struct Lineage: Hashable, Sendable {
    /// What a member knows of the cluster with which it compares its data.
    struct Cluster {
        var view: ClusterView
        var leaderTimeline: Timeline?
        var isLedByOther: Bool
        var isStandbyCluster: Bool
        var me = ""
    }

    /// The origin of our timeline, or of one before it; nil if none is known.
    package private(set) var marker: PromotionMarker?
    /// Whether the promotion of the marker may have been signalled, by this instance or an earlier one.
    private var isUsed = true
    /// Whether the server may have been promoted by hand while no agent ran.
    private(set) var isUnexplained = false
    /// Whether the data may never have reached the timeline of the marker.
    private var isDoubted = false
    /// The number in the marker, by term, where it is not the term's own. See ``name(in:)``.
    private var names: [Fence: Fence] = [:]
    /// Writes of the marker happen in order, so only this one stays on disk.
    private(set) var lastWrite: EffectID?
    private var isWriting = false
    /// When that write failed; nil if it has not.
    private(set) var writeFailedAt: Instant?

    /// Whether a restart of the agent could lose the marker.
    var isUnsaved: Bool { isWriting || writeFailedAt != nil }

    package init() {}

    /// What the agent found when it started. On disk, timeline 0 stands for no marker.
    init(stored: PromotionMarker?, wasStandby: Bool = false) {
        marker = stored.flatMap { $0.timeline.number > 0 ? $0 : nil }
        isUnexplained = wasStandby
    }

    // MARK: - Changes

    mutating func mark(_ marker: PromotionMarker?, isUsed: Bool) {
        self.marker = marker
        self.isUsed = isUsed
        isDoubted = false
    }

    mutating func beginWrite(_ id: EffectID) {
        lastWrite = id
        isWriting = true
        writeFailedAt = nil
    }

    mutating func endWrite(_ id: EffectID, succeeded: Bool, at now: Instant) {
        guard id == lastWrite else { return }
        isWriting = false
        if !succeeded { writeFailedAt = now }
    }

    mutating func doubt() {
        isDoubted = true
    }

    /// Ends the doubt. Returns the marker if there was one.
    mutating func takeDoubted() -> PromotionMarker? {
        defer { isDoubted = false }
        return isDoubted ? marker : nil
    }

    mutating func signalled() {
        isUsed = true
    }

    mutating func explained() {
        isUnexplained = false
    }

    mutating func name(_ name: Fence, in term: Fence) {
        names = [term: name]
    }

    // MARK: - Our own promotion

    /// The ID under which the promotion of a term is stored, in the marker and in the store. After a handover it is the previous term's,
    /// because both are written before the store has numbered the new one. A term is handed over once, so it is as unique.
    package func name(in term: Fence) -> Fence { names[term] ?? term }

    /// Whether the marker is that of our promotion in this term.
    func isPromotion(in term: Fence) -> Bool { origin == .term(name(in: term)) }

    /// Whether the marker is that of our promotion in this term, and the promote signal was never sent.
    func isUnusedPromotion(in term: Fence) -> Bool { isPromotion(in: term) && !isUsed }

    // MARK: - The origin

    /// Until the store has settled a marker without an origin, it counts as a promotion by hand, which is trusted least.
    private var origin: TimelineOrigin? { marker.map { $0.origin ?? .byHand } }

    /// What created this timeline; nil if the marker is not about it.
    func origin(of timeline: Timeline) -> TimelineOrigin? { marker?.timeline == timeline ? origin : nil }

    /// Whether a member of this cluster created this timeline, with an agent or without.
    func isMadeHere(_ timeline: Timeline) -> Bool { origin(of: timeline).map { $0 != .remote } ?? false }

    /// Whether this timeline is known to be an agent's or the remote cluster's. No promotion has created the first one.
    func isVerified(_ timeline: Timeline) -> Bool { timeline.number <= 1 || origin(of: timeline) ?? .byHand != .byHand }

    /// The corrected marker according to the store's records; nil if the local marker is correct.
    ///
    /// Earlier releases stored 0.0 without an origin: for a promotion by hand, and for a timeline that the records call the
    /// remote cluster's. They never used it for another timeline of the remote cluster, so the record decides.
    ///
    /// A promotion by hand gets a number when its member has led on that timeline, and has recorded it.
    func revised(by promotions: PromotionRecords, me: String) -> PromotionMarker? {
        guard let marker, origin == .byHand else { return nil }
        let record = promotions.records[marker.timeline]
        if let record, case .term = record.origin, record.leader == me, record.isMade {
            return PromotionMarker(timeline: marker.timeline, origin: record.origin)
        }
        guard marker.origin == nil else { return nil }
        return PromotionMarker(timeline: marker.timeline, origin: record?.origin == .remote ? .remote : .byHand)
    }

    /// The records without the claim that our timeline is the remote cluster's, because this member leads on it after all.
    ///
    /// - Parameter term: the number for a promotion by hand, which has none.
    func takingBack(_ promotions: PromotionRecords, leader: String, in term: Fence) -> PromotionRecords {
        guard let marker, isMadeHere(marker.timeline), promotions.records[marker.timeline]?.origin == .remote else {
            return promotions
        }
        var promotions = promotions
        promotions.records[marker.timeline] = .init(
            leader: leader, fence: origin == .byHand ? term : marker.fence, isMade: true)
        return promotions
    }

    // MARK: - Timelines with the same number

    /// Whether another promotion created a timeline with the same number as ours. Then our data looks right, but is
    /// not.
    ///
    /// An announced promotion is not yet one: it counts once the history names its member, or while that member
    /// leads.
    func isTwin(on timeline: Timeline, in cluster: Cluster) -> Bool {
        guard let marker, let origin, marker.timeline <= timeline else { return false }
        let view = cluster.view
        if let theirs = cluster.leaderTimeline {
            // Each timeline of the leader's line was created in a later term than the one before it.
            let isBeside = view.promotions.records.contains { number, record in
                number > marker.timeline && number <= theirs && record.origin != .remote && record.fence < origin.fence
            }
            if isBeside { return true }
        }
        guard let record = view.promotions.records[marker.timeline] else { return isPassedBy(timeline, in: cluster) }
        if record.origin == origin { return false }
        // The remote cluster may not have used the number yet. Then a rewind is enough.
        if origin == .byHand, record.origin == .remote, !record.isMade { return false }
        if record.origin == .remote || origin == .remote {
            // The change of sites may be taken back before any data was copied. Then the first leader's data counts.
            return cluster.isStandbyCluster || cluster.isLedByOther
        }
        if record.fence == view.leader?.fence { return true }
        // After a handover the record has the number of the term before.
        let isNewest = marker.timeline == view.promotions.records.keys.max()
        if isNewest, !record.isMade, record.leader == view.leader?.name { return true }
        guard let row = view.history?.rows.last(where: { $0.timeline < marker.timeline }) else { return true }
        return row.newLeader == record.leader || isPassedBy(timeline, in: cluster)
    }

    /// Whether this timeline was created by hand, and the cluster has gone on from one with its number that this member did
    /// not lead. Two promotions at the same position have the same history.
    private func isPassedBy(_ timeline: Timeline, in cluster: Cluster) -> Bool {
        guard isStray(timeline, in: cluster), cluster.isLedByOther, let rows = cluster.view.history?.rows,
            let index = rows.firstIndex(where: { $0.timeline == timeline })
        else { return false }
        return index == 0 || rows[index - 1].newLeader != cluster.me
    }

    /// Whether this timeline was created by hand in a cluster with a primary, which has not gone on with it.
    func isStray(_ timeline: Timeline, in cluster: Cluster) -> Bool {
        origin(of: timeline) == .byHand && !cluster.isStandbyCluster
    }

    /// Whether this timeline was created by hand, and the leader may be creating one with the same number. The leader
    /// cannot leave that number out, because the store has no record of it. A leader on a later timeline may have had one
    /// with that number too, which shows once the store has its history.
    func mayBeTwin(on timeline: Timeline, in cluster: Cluster) -> Bool {
        guard isStray(timeline, in: cluster), cluster.view.promotions.records[timeline] == nil else { return false }
        let theirs = cluster.leaderTimeline ?? timeline
        return theirs == timeline || theirs > timeline && cluster.view.currentTimeline != theirs
    }

    /// Whether this timeline was created by hand, and an agent has announced one with the same number. Only the history of the
    /// leader's timeline shows whether that promotion has happened.
    func awaitsHistory(on timeline: Timeline, in cluster: Cluster) -> Bool {
        guard isStray(timeline, in: cluster), case .term? = cluster.view.promotions.records[timeline]?.origin else {
            return false
        }
        return cluster.leaderTimeline.map { cluster.view.currentTimeline ?? Timeline(1) < $0 } ?? true
    }
}

extension World {
    private var cluster: Lineage.Cluster? {
        view.map {
            Lineage.Cluster(
                view: $0, leaderTimeline: leaderTimeline, isLedByOther: isLedByOther,
                isStandbyCluster: isStandbyCluster, me: me
            )
        }
    }

    package func isTwin(on timeline: Timeline) -> Bool {
        guard lineage.marker != nil, let cluster else { return false }
        return lineage.isTwin(on: timeline, in: cluster)
    }

    var isOnStrayTimeline: Bool {
        guard let timeline = dataTimeline, lineage.origin(of: timeline) == .byHand, let cluster else { return false }
        return lineage.isStray(timeline, in: cluster)
    }

    /// By when a new leader should have recorded the history.
    var historyDueAt: Instant { memory.leaderSince + .seconds(10) }

    /// A new leader records its timeline within a moment, unless it is a Patroni. A view whose history lacks the leader's
    /// timeline may lack that record too.
    var mayBeTwin: Bool {
        guard let timeline = dataTimeline, let cluster else { return false }
        if lineage.awaitsHistory(on: timeline, in: cluster) { return true }
        guard now < historyDueAt || cluster.view.currentTimeline ?? Timeline(1) < leaderTimeline ?? Timeline(1) else {
            return false
        }
        return lineage.mayBeTwin(on: timeline, in: cluster)
    }
}
