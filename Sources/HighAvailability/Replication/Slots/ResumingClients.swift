import ClusterModel

/// Finds the logical replication clients that are ahead of this member after its promotion.
///
/// A client specifies the position at which it continues, and PostgreSQL skips all earlier commits. Only a position that this
/// server has not reached proves that the client got it from the former primary. It may have got any other from this server,
/// in a session that no sample has shown.
struct ResumingClients: Hashable, Sendable {
    /// The slots whose clients have connected.
    private var resumed: Set<String> = []
    /// The requested positions that were beyond this server's in the last sample.
    private var doubted: [String: LSN] = [:]
    private var sampledAt: Instant = .distantPast
    /// The slots whose clients were ahead, and those of them that still have to be dropped.
    private(set) var ahead: Set<String> = []
    private(set) var toDrop: Set<String> = []
    var work = SlotWork()

    /// The proof disappears as this server writes WAL, so a new leader samples it more often for a while.
    static let samplingInterval: Duration = .milliseconds(200)
    static let samplingTime: Duration = .seconds(60)

    var hasDoubts: Bool { !doubted.isEmpty }

    /// Takes a sample. Returns the clients of the watched slots that are seen for the first time, or are proved to be ahead.
    mutating func note(_ sample: PostgresSample, watching watched: Set<String>) -> [(slot: String, start: LSN)] {
        guard sample.takenAt > sampledAt else { return [] }
        sampledAt = sample.takenAt
        toDrop.formIntersection(sample.slots.map(\.name))
        ahead = ahead.filter { name in toDrop.contains(name) || !sample.slots.contains { $0.name == name } }
        let before = doubted
        doubted = [:]
        var news: [(slot: String, start: LSN)] = []
        for slot in sample.slots where watched.contains(slot.name) && !ahead.contains(slot.name) {
            // A sample reads the server's position before the requests, so only the next one can confirm a doubt.
            if let start = before[slot.name], start > sample.position {
                ahead.insert(slot.name)
                toDrop.insert(slot.name)
                news.append((slot.name, start))
            } else if let start = slot.requestedLSN {
                // PostgreSQL sends only positions that are multiples of 8. Some clients add an offset to them.
                if start > sample.position, start.bytes.isMultiple(of: 8) {
                    doubted[slot.name] = start
                } else if resumed.insert(slot.name).inserted {
                    news.append((slot.name, start))
                }
            }
        }
        return news
    }
}

extension HAMachine {
    /// Drops the slot of a client that is ahead, which also ends its session.
    mutating func keepResumingClients() {
        guard world.term != nil else {
            if world.resumingClients != ResumingClients() { world.resumingClients = ResumingClients() }
            return
        }
        guard let view = world.view, let sample = world.sample, !sample.isInRecovery,
            !world.resumingClients.toDrop.isEmpty || sample.slots.contains(where: { !$0.isPhysical })
        else { return }
        let warnings = world.logicalStatus(view, sample).warnings.filter { $0.kind == .mayBeAhead }
        for (slot, start) in world.resumingClients.note(sample, watching: Set(warnings.map(\.slot))) {
            guard var warning = warnings.first(where: { $0.slot == slot }) else { continue }
            if world.resumingClients.ahead.contains(slot) {
                warning.kind = .ahead
                record(warning, [Fact("requested", start)])
                continue
            }
            let isBeyond = start > warning.position
            let doubt = " beyond the start of timeline \(warning.timeline): it is ahead if that was its first session"
            record(
                "logical.resumed", isBeyond ? .warning : .action,
                "the client of the logical slot \(slot) has reconnected\(isBeyond ? doubt : "")",
                [Fact("slot", slot), Fact("position", warning.position), Fact("requested", start)])
        }
        let isNew = !warnings.isEmpty && world.now - world.memory.leaderSince < ResumingClients.samplingTime
        if world.server.samples.failures == 0, isNew || world.resumingClients.hasDoubts {
            let pause = world.resumingClients.hasDoubts ? .milliseconds(10) : ResumingClients.samplingInterval
            world.server.samples.hurry(at: world.server.samples.sentAt + pause)
        }
        guard !world.resumingClients.toDrop.isEmpty, world.resumingClients.work.isShown(by: sample) else { return }
        let id = newID()
        world.resumingClients.work.begin(id)
        emit(.changeLogicalSlots(id, world.resumingClients.toDrop.sorted().map(LogicalSlotChange.dropAtOnce)))
    }

    mutating func droppedSlotsOfResumingClients(_ id: EffectID, _ failure: String?) {
        guard world.resumingClients.work.id == id else { return }
        if let why = world.resumingClients.work.end(id, failure: failure, at: world.now) {
            record("slots.failed", .warning, "logical slots could not be changed: \(why)")
        }
        world.server.samples.hurry(at: world.now + (failure == nil ? .zero : .seconds(1)))
    }
}
