import ClusterModel

/// How long the disk has space for the WAL that replication slots keep.
///
/// A slot whose client is disconnected retains all later WAL, so the disk fills at the rate at which WAL is written.
public struct WALBudget: Hashable, Sendable {
    /// One measurement of the WAL position.
    private struct Mark: Hashable, Sendable {
        var at: Instant
        var position: LSN
    }

    /// The free space on the disk with the WAL, in bytes; nil if it is not known yet.
    public private(set) var free: UInt64?
    private var marks: [Mark] = []
    /// How long each slot had when it was warned of.
    private var told: [String: Duration] = [:]

    /// One measurement a minute: the rate is that of the last half hour.
    private static let mostMarks = 30
    /// The disk should last for longer than this.
    static let horizon: Duration = .seconds(86_400)

    public init() {}

    mutating func note(free: UInt64, position: LSN, at now: Instant) {
        self.free = free
        // Another history, after a rewind.
        if let last = marks.last, position < last.position { marks = [] }
        if let last = marks.last, now - last.at < .seconds(55) { return }
        marks.append(Mark(at: now, position: position))
        if marks.count > Self.mostMarks { marks.removeFirst() }
    }

    /// Bytes of WAL per second; nil if that is not known yet, or if nothing is written.
    var rate: UInt64? {
        guard let first = marks.first, let last = marks.last, last.at - first.at >= .seconds(55) else { return nil }
        let rate =
            last.position.bytes(aheadOf: first.position) / UInt64(max(1, (last.at - first.at).milliseconds / 1000))
        return rate > 0 ? rate : nil
    }

    /// When so many bytes are written at the present rate; nil: not within years.
    func time(for bytes: UInt64) -> Duration? {
        guard let rate, bytes / rate < 100_000_000 else { return nil }
        return .seconds(Int64(bytes / rate))
    }

    /// Whether WAL has been written at this rate for long enough to believe that it goes on: as long as the room would still
    /// last, or for most of the time that is looked at.
    func isTrend(_ left: Duration) -> Bool {
        guard let first = marks.first, let last = marks.last else { return false }
        return last.at - first.at >= min(left, .seconds(1500))
    }

    /// When the disk is full at the present rate, if the slots do not move.
    public var lasts: Duration? { free.flatMap(time) }

    /// Whether to warn of a slot again: each time when half of the time is gone.
    mutating func isNews(_ slot: String, _ left: Duration) -> Bool {
        if let before = told[slot], left >= before / 2 { return false }
        told[slot] = left
        return true
    }

    mutating func forget(except slots: [String]) {
        if !told.isEmpty { told = told.filter { slots.contains($0.key) } }
    }

    static func words(_ time: Duration) -> String {
        let minutes = max(1, time.milliseconds / 60_000)
        return minutes < 120 ? "\(minutes) min" : "\(minutes / 60) h"
    }
}

/// A replication slot that retains so much WAL that an operator should check it.
public struct TightSlot: Hashable, Sendable {
    public var name: String
    /// Bytes of WAL that it keeps.
    public var kept: UInt64
    /// When the disk is full or the limit is reached, at the present rate.
    public var left: Duration
    /// In a sentence, with what to do.
    public var text: String
}

extension HAMachine {
    mutating func walDiskMeasured(_ free: UInt64) {
        guard let sample = world.sample else { return }
        world.budget.note(free: free, position: sample.position, at: world.now)
        let tight = world.tightSlots
        world.budget.forget(except: tight.map(\.name))
        for slot in tight where world.budget.isNews(slot.name, slot.left) {
            record(
                "slots.disk", .warning, slot.text,
                [Fact("slot", slot.name), Fact("kept_bytes", number: slot.kept), Fact("free_bytes", number: free)])
        }
    }
}

extension World {
    /// The slots that will fill the disk, or reach `max_slot_wal_keep_size`, within a day, and the agent's own on a disk that fills.
    var tightSlots: [TightSlot] {
        guard let sample, let free = budget.free else { return [] }
        return sample.slots.compactMap { slot in
            let kept = sample.walKept(by: slot)
            guard kept >= 4 * SlotPlan.segment, !slot.isLost, !waitsAtCheckpoint(slot, sample) else { return nil }
            if let remedy = ReplicationSlot.remedy(forOwn: slot.name) { return ownSlot(slot, sample, remedy: remedy) }
            let room = sample.slotLimit.map { min(free, $0 - min($0, kept)) } ?? free
            guard let left = budget.time(for: room), left < WALBudget.horizon, budget.isTrend(left) else {
                return nil
            }
            let isLimited = sample.slotLimit != nil && room < free
            let end =
                isLimited
                ? "it will reach max_slot_wal_keep_size in about \(WALBudget.words(left)), and then "
                    + (isMemberSlot(slot)
                        ? "the member has to be reinitialized" : "its client has to be resynchronized")
                : "the disk will be full in about \(WALBudget.words(left))"
            let text =
                "the replication slot \(slot.name) keeps \(FreeSpace.size(kept)) of WAL, with \(FreeSpace.size(free)) left on the disk: \(end). "
                + remedy(slot)
            return TightSlot(name: slot.name, kept: kept, left: left, text: text)
        }
    }

    /// The agent limits its own slots, so their growth predicts nothing. One is reported if the disk fills, and it retains more
    /// than the latest checkpoint does.
    private func ownSlot(_ slot: ReplicationSlot, _ sample: PostgresSample, remedy: String) -> TightSlot? {
        guard let space = disks.spaces.first(where: \.holdsWAL),
            let left = space.bytes < settings.minimumFreeSpace ? .zero : disks.lasts(space), left < WALBudget.horizon,
            (sample.checkpoint?.redo ?? sample.position).bytes(aheadOf: slot.restartLSN ?? .last) >= SlotPlan.segment
        else { return nil }
        let kept = sample.walKept(by: slot)
        let other = sample.slots.first {
            !ReplicationSlot.ofAgent.contains($0.name) && sample.walKept(by: $0) >= kept - kept / 4
        }
        let remedy =
            other.map { "the slot \($0.name) retains most of that WAL too, so check its client first" } ?? remedy
        let text =
            "the replication slot \(slot.name) keeps \(FreeSpace.size(kept)) of WAL, with \(space.size) left on the disk: \(remedy)"
        return TightSlot(name: slot.name, kept: kept, left: left, text: text)
    }

    /// Whether this is the unused slot of a member that keeps up. The agent moves it after each checkpoint.
    private func waitsAtCheckpoint(_ slot: ReplicationSlot, _ sample: PostgresSample) -> Bool {
        guard !slot.isActive, let checkpoint = sample.checkpoint,
            let member = view?.members.first(where: { ReplicationSlot.name(forMember: $0.name) == slot.name })
        else { return false }
        return position(of: member, on: sample.timeline) ?? .zero >= checkpoint.redo
    }

    private func isMemberSlot(_ slot: ReplicationSlot) -> Bool { memberSlots.lastSeen[slot.name] != nil }

    private func remedy(_ slot: ReplicationSlot) -> String {
        if settings.slots.isPermanent(slot.name) {
            return "Start its client, or remove the slot from `slots` in the dynamic configuration"
        }
        if isMemberSlot(slot) {
            return "Bring the member back, or stop its agent: its slot is dropped after member_slots_ttl"
        }
        return "Start its client, or drop the slot with pg_drop_replication_slot"
    }
}
