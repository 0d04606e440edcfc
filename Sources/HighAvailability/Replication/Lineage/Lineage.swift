package import ClusterModel

/// Where the timeline of this member's data comes from.
///
/// PostgreSQL knows a timeline only by its number, and streams one over another that has the same. The marker names the
/// origin of the local one. It is kept in `state_dir`, and compared with the store's records of promotions.
///
/// **Data is a twin if the cluster's timeline with the marker's number has another origin than the marker.** Such data does not
/// lead, and is reinitialized. ``isTwin(on:in:)`` can decide that without reading WAL, for these reasons:
///
/// 1. **The marker describes the data.** It is written before a promotion, when a promotion by hand is noticed, and when a standby
///    streams a new timeline. It is removed if the promotion does not happen, and when the data is rewound or copied.
/// 2. **An origin creates one timeline with a given number.** So a record with the marker's origin is about our timeline.
/// 3. **An agent records a number before it uses it, and chooses one above all records.** So a record with another origin means a
///    promotion by hand, a change of sites, or a store that has lost records.
/// 4. **A record only announces a promotion.** It counts while its member leads, or once the key `history` names that member at
///    this point. If the history names another member, the cluster has skipped the number, and a rewind is enough.
/// 5. **Numbers and terms rise together along a history.** So if a higher number up to the leader's belongs to an earlier term than
///    ours, our promotion was made without knowledge of it. This holds even if the record of our own number is lost.
///
/// Without a marker or a record nothing is proved, and ``Divergence`` has only the history files. A timeline that was created by hand
/// therefore waits for the leader's record (``mayBeTwin(on:in:)``). The check has two limits. With a record and no history, it
/// assumes a twin, which may cost a needless copy. If a leader fails before it has written the history, its row has no name, and
/// only a twin that was created by hand is recognized.
///
/// For example, pg3 leads on timeline 2. pg1 is cut off, and somebody promotes it: its marker says "timeline 3, by hand". pg3 fails,
/// and pg2 is elected, records timeline 3, and is promoted at the same position. The two history files are equal. pg1 finds a record
/// with another origin whose member leads, so its data is a twin. It still is when pg3 leads again on timeline 4, because the history
/// names pg2 after timeline 2. Had pg2 failed before its promotion, the history would name pg3 there, and pg1 would be rewound.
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
    /// Whether the server may have been promoted by hand while no agent ran, or before its first sample.
    private(set) var isUnexplained = false
    /// Whether the data may never have reached the timeline of the marker.
    private var isDoubted = false
    /// The number in the marker, by term, where it is not the term's own. See ``name(in:)``.
    private var names: [Fence: Fence] = [:]
    /// The first term in which this member has led on its timeline from a promotion by hand.
    private var firstTermByHand: Fence?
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
        if marker != self.marker { firstTermByHand = nil }
        self.marker = marker
        self.isUsed = isUsed
        isDoubted = false
    }

    mutating func noteLeading(in term: Fence) {
        if origin == .byHand, firstTermByHand == nil { firstTermByHand = term }
    }

    /// The number under which a leader records its promotion by hand. Standbys may have read a record whose write had no answer, so
    /// a later term must use the same number.
    func numberByHand(in term: Fence) -> Fence { firstTermByHand ?? term }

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

    mutating func suspectPromotion() {
        isUnexplained = true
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
        // The record is recognized by the member's name. If the member was renamed and `state_dir` has missed the
        // record, it passes for a second promotion to that number. The standbys are then copied needlessly, and keep
        // their old data.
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
            leader: leader, fence: origin == .byHand ? numberByHand(in: term) : marker.fence, isMade: true)
        return promotions
    }

    // MARK: - Timelines with the same number

    /// Whether another promotion created a timeline with the same number as ours. Then our data looks right, but is
    /// not. The reasons are those in the description of ``Lineage``.
    func isTwin(on timeline: Timeline, in cluster: Cluster) -> Bool {
        // Reason 1: the marker is about this timeline or an ancestor, and not about a promotion that is yet to happen.
        guard let marker, let origin, marker.timeline <= timeline else { return false }
        let view = cluster.view
        if let theirs = cluster.leaderTimeline {
            // Reason 5: each timeline of the leader's line was created in a later term than the one before it.
            let isBeside = view.promotions.records.contains { number, record in
                number > marker.timeline && number <= theirs && record.origin != .remote && record.fence < origin.fence
            }
            if isBeside { return true }
        }
        // Patroni writes no records, and old ones are removed. Then only the history can show another promotion.
        guard let record = view.promotions.records[marker.timeline] else { return isPassedBy(timeline, in: cluster) }
        // Reason 2.
        if record.origin == origin { return false }
        // Reason 3: another origin claims the number. The remote cluster may not have used it yet. Then a rewind is enough.
        if origin == .byHand, record.origin == .remote, !record.isMade { return false }
        if record.origin == .remote || origin == .remote {
            // The change of sites may be taken back before any data was copied. Then the first leader's data counts.
            return cluster.isStandbyCluster || cluster.isLedByOther
        }
        // Reason 4: the member that has announced the promotion leads.
        if record.fence == view.leader?.fence { return true }
        // After a handover the record has the number of the term before.
        let isNewest = marker.timeline == view.promotions.records.keys.max()
        if isNewest, !record.isMade, record.leader == view.leader?.name { return true }
        // Reason 4: its term has ended, and only the history can show that the promotion did not happen.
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

    /// Whether nothing suggests that the leader has, or is about to have, another timeline with our number.
    var hasUniqueTimeline: Bool { !mayBeTwin && dataTimeline.map(isTwin(on:)) != true }

    var isOnStrayTimeline: Bool {
        guard let timeline = dataTimeline, lineage.origin(of: timeline) == .byHand, let cluster else { return false }
        return lineage.isStray(timeline, in: cluster)
    }

    /// By when a new leader should have recorded the history.
    var historyDueAt: Instant { memory.leaderSince + .seconds(10) }

    /// A new leader records its timeline within a moment, unless it is a Patroni. A view whose history lacks the leader's
    /// timeline may lack that record too, and a leader whose timeline is not known may not have come so far.
    var mayBeTwin: Bool {
        guard let timeline = dataTimeline, let cluster else { return false }
        if lineage.awaitsHistory(on: timeline, in: cluster) { return true }
        let lacksHistory = leaderTimeline.map { cluster.view.currentTimeline ?? Timeline(1) < $0 } ?? true
        guard now < historyDueAt || lacksHistory else { return false }
        return lineage.mayBeTwin(on: timeline, in: cluster)
    }
}
