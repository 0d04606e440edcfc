import ClusterModel

/// What this member knows about the logical slots that have copies on the standbys.
///
/// The slot on the primary moves with its client. Each standby has a copy, to go on from after a failover. Such a copy is
/// complete only if the primary has not removed old catalog rows that it still needs: at first nothing holds them. From
/// the moment on at which the primary knows what this standby needs, it does. What was removed before is older than what
/// the primary's own slot needed then, so the copy is proven once it needs nothing older than that. From version
/// 17 on, PostgreSQL makes the copies and proves them itself.
package struct LogicalSlots: Hashable, Sendable {
    package enum Proof: Hashable, Sendable {
        /// It is proven once it needs no transaction older than this one.
        case from(UInt32)
        case done
    }

    /// By slot; none: the primary does not know yet what this standby needs.
    package private(set) var proofs: [String: Proof] = [:]
    /// The term of the leader to which the proofs belong.
    private var leader: Fence?
    /// The slots that the configuration has, or had while they still exist here.
    private(set) var names: Set<String> = []
    /// Whether this standby has started on a primary's data, and no other member has led since. Its slots are no copies.
    private(set) var areOriginals = false
    /// Copies that were incomplete when this member was promoted. No client may go on from them.
    private(set) var doomed: Set<String> = []
    /// Slots that the leader has and this standby does not, but could begin with.
    private(set) var copyable: Set<String> = []
    private(set) var copyableSince: Instant?
    /// No restart for another copy before this.
    private(set) var nextCopyAt: Instant = .distantPast
    /// The pause after the next such restart. It grows while restarts do not help.
    private var copyPause = Self.firstCopyPause
    /// Whether jobs write the settings with which PostgreSQL copies failover slots.
    package internal(set) var isSynchronizing = false

    struct Reached: Hashable, Sendable {
        var position: LSN
        var timeline: Timeline
    }

    /// The position of each copy that PostgreSQL maintains, and the timeline that this standby received when it got there.
    private(set) var reached: [String: Reached] = [:]

    /// Since when this standby has had slots that nothing can read there.
    private var leftSince: [String: Instant] = [:]

    var work = SlotWork()
    private var plannedAt: Instant?
    private(set) var look: EffectID?
    var polling = SlotPolling()
    /// The slots and members that the polling waits for.
    private var awaited: Set<String> = []
    /// What was logged last, so that it is not logged again.
    private var told: Set<String> = []
    /// The complete slots that the next instance of this agent will know of.
    private var recorded = CompleteSlots()

    private static let firstCopyPause: Duration = .seconds(60)
    private static let longestCopyPause: Duration = .seconds(86_400)

    package init() {}

    mutating func note(configured: Set<String>, existing: [ReplicationSlot]) {
        let all = Set(existing.lazy.map(\.name))
        names = names.intersection(existing.lazy.filter { !$0.isPhysical }.map(\.name)).union(configured)
        doomed.formIntersection(all)
        proofs = proofs.filter { all.contains($0.key) }
    }

    mutating func noteCopies(_ sample: PostgresSample) {
        // Only a WAL receiver shows the current timeline.
        guard sample.receiver?.status == "streaming" else { return }
        let before = reached
        reached = [:]
        for slot in sample.slots where slot.isSynced {
            guard let position = slot.confirmedLSN else { continue }
            let hasMoved = before[slot.name]?.position != position
            reached[slot.name] = hasMoved ? Reached(position: position, timeline: sample.timeline) : before[slot.name]
        }
    }

    /// The polling starts over when there is something new to wait for.
    mutating func note(awaited: Set<String>) {
        if !awaited.isSubset(of: self.awaited) { polling = SlotPolling() }
        self.awaited = awaited
    }

    /// What an earlier instance of this agent knew to be complete.
    ///
    /// - Parameter isRunning: whether PostgreSQL has run on. Otherwise its leader may have dropped what held the old rows.
    mutating func remember(_ slots: CompleteSlots, isRunning: Bool) {
        for name in slots.names { proofs[name] = .done }
        leader = isRunning ? slots.leader : nil
        recorded = slots
    }

    /// The complete slots, if others are recorded.
    mutating func takeRecord() -> CompleteSlots? {
        let names = proofs.filter { $0.value == .done }.map(\.key).sorted()
        let complete = CompleteSlots(names, leader: names.isEmpty ? nil : leader)
        if complete == recorded { return nil }
        recorded = complete
        return complete
    }

    /// The slots of a primary are complete, and stay so until it follows another one.
    mutating func own(_ names: [String]) {
        leader = nil
        for name in names where !doomed.contains(name) { proofs[name] = .done }
    }

    mutating func note(areOriginals: Bool) {
        self.areOriginals = areOriginals
    }

    /// Another leader removes other rows.
    mutating func follow(_ fence: Fence) {
        guard fence != leader else { return }
        forget()
        leader = fence
    }

    /// The slots belong to other data, or to data that has gone on without them.
    mutating func forget() {
        leader = nil
        areOriginals = false
        copyPause = Self.firstCopyPause
        proofs = [:]
        restarted()
    }

    /// PostgreSQL has read newer copies of the slots, if any. They need no older rows.
    mutating func restarted() {
        polling = SlotPolling()
    }

    mutating func forgetCopyable() {
        copyable = []
        copyableSince = nil
    }

    mutating func doom(_ names: [String]) {
        doomed = Set(names)
    }

    /// The slots that a former primary has had for too long. Until then it may lead again, and their clients go on.
    mutating func leftBehind(_ names: Set<String>, for time: Duration, at now: Instant) -> Set<String> {
        leftSince = Dictionary(uniqueKeysWithValues: names.map { ($0, leftSince[$0] ?? now) })
        return names.filter { now - (leftSince[$0] ?? now) >= time }
    }

    // MARK: - Changes

    /// Whether PostgreSQL was sampled since the last plan and the last change.
    mutating func isNews(_ sample: PostgresSample) -> Bool {
        guard work.isShown(by: sample), sample.takenAt != plannedAt else { return false }
        plannedAt = sample.takenAt
        return true
    }

    /// Which of these have not been told yet. What is no longer true may be told again.
    mutating func news(_ names: [String]) -> [String] {
        defer { told = Set(names) }
        return names.filter { !told.contains($0) }
    }

    // MARK: - Looks at the leader

    mutating func ask(_ id: EffectID) {
        look = id
    }

    /// Takes what the leader has.
    ///
    /// - Parameter feedback: the leader's slot that tells it which old rows this standby needs.
    mutating func seen(
        _ slots: [LeaderSlot], feedback: String, wanted: [PermanentSlot], _ sample: PostgresSample, at now: Instant
    ) {
        copyable = []
        let held = slots.first { $0.slot.name == feedback && $0.slot.isPhysical }?.slot.catalogXmin
        for slot in wanted {
            guard let theirs = slots.first(where: { $0.slot.matches(slot) && $0.slot.isUsable }) else {
                proofs[slot.name] = nil
                continue
            }
            guard let ours = sample.slots.first(where: { $0.matches(slot) }) else {
                proofs[slot.name] = nil
                if theirs.isWALHere { copyable.insert(slot.name) }
                continue
            }
            guard let oldest = ours.catalogXmin, let reached = ours.confirmedLSN, reached <= sample.replayLSN ?? .zero
            else {
                continue
            }
            // The leader's slot for this standby never goes back, even if a new copy needs older rows.
            if proofs[slot.name] == nil, let held, !Self.isNewer(held, than: oldest), let xmin = theirs.slot.catalogXmin
            {
                proofs[slot.name] = .from(xmin)
            }
            if case .from(let xmin)? = proofs[slot.name], !Self.isNewer(xmin, than: oldest) {
                proofs[slot.name] = .done
                doomed.remove(slot.name)
                if copyable.isEmpty, proofs.count == wanted.count { copyPause = Self.firstCopyPause }
            }
        }
        copyableSince = copyable.isEmpty ? nil : copyableSince ?? now
    }

    /// Ends a look. Returns false if this is not the answer to the last one.
    mutating func looked(_ id: EffectID, _ moment: Moment) -> Bool {
        guard look == id else { return false }
        look = nil
        polling.polled(moment)
        return true
    }

    /// Transaction numbers begin again after the highest.
    private static func isNewer(_ one: UInt32, than other: UInt32) -> Bool { Int32(bitPattern: one &- other) > 0 }

    mutating func copies(at now: Instant) {
        nextCopyAt = now + copyPause
        copyPause = min(Self.longestCopyPause, copyPause * 4)
        copyableSince = nil
        copyable = []
    }
}
