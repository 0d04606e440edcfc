import ClusterModel
import Testing

@testable import HighAvailability

/// Which logical slots a new leader warns about. pg1 led on timeline 1, which ended at 8000.
struct SlotWarningTests {
    private let history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchLSN: LSN(8000), reason: "")])

    private func status(
        heldBack: Bool = false, end: UInt64? = nil, unawaited: String? = nil, timeline: UInt32 = 1
    ) -> ClusterStatus {
        var status = ClusterStatus()
        status.logicalClients = LogicalClients(leader: "pg1", timeline: Timeline(timeline), isHeldBack: ["s": heldBack])
        status.logicalClients?.end = end.map { LSN($0) }
        status.logicalClients?.unawaited = unawaited
        return status
    }

    private func kinds(
        _ status: ClusterStatus, me: String = "pg2", usable: Set<String> = ["s"], dropped: Set<String> = []
    ) -> [SlotWarning.Kind] {
        SlotWarnings.current(status, me: me, history: history, usable: usable, dropped: dropped).map(\.kind)
    }

    private func warned(_ kind: SlotWarning.Kind) -> ClusterStatus {
        var status = ClusterStatus()
        status.slotWarnings = [SlotWarning(slot: "s", kind, timeline: Timeline(2), position: LSN(8000))]
        return status
    }

    @Test func `a failover warns about a slot whose client was not held back, with the start of the timeline`() {
        let warnings = SlotWarnings.current(status(), me: "pg2", history: history, usable: ["s", "new"], dropped: [])
        #expect(warnings == warned(.mayBeAhead).slotWarnings)
    }

    @Test func `a protected slot gets a warning only if it is lost, or its client did not wait for this member`() {
        #expect(kinds(status(heldBack: true)) == [])
        #expect(kinds(status(heldBack: true, unawaited: "pg3")) == [])
        #expect(kinds(status(heldBack: true, unawaited: "pg2")) == [.mayBeAhead])
        #expect(kinds(status(heldBack: true), usable: []) == [.lost])
    }

    @Test func `an in-place restore warns about every slot, also on the same member`() {
        var status = self.status(heldBack: true, end: 7900)
        status.logicalClients?.isBeforeRestore = true
        #expect(kinds(status, me: "pg1") == [.mayBeAhead])
        #expect(kinds(status, me: "pg1", usable: []) == [.lost])
    }

    @Test func `there is no warning if the new leader has all WAL of the former primary`() {
        #expect(kinds(status(end: 7900)) == [])
        #expect(kinds(status(), me: "pg1") == [])
        #expect(kinds(status(timeline: 2)) == [])
        // It lacks the shutdown checkpoint.
        #expect(kinds(status(end: 8000)) == [.mayBeAhead])
    }

    @Test func `a warning lasts until its slot is dropped or recreated`() {
        #expect(kinds(warned(.mayBeAhead)) == [.mayBeAhead])
        #expect(kinds(warned(.mayBeAhead), usable: []) == [])
        #expect(kinds(warned(.mayBeAhead), usable: [], dropped: ["s"]) == [.ahead])
        #expect(kinds(status(), usable: [], dropped: ["s"]) == [.ahead])
        for kind in [SlotWarning.Kind.ahead, .lost] {
            #expect(kinds(warned(kind), usable: []) == [kind])
            #expect(kinds(warned(kind)) == [])
        }
    }

    @Test func `another failover replaces the warning, and mentions the earlier one`() {
        var stored = status(timeline: 2)
        stored.slotWarnings = warned(.mayBeAhead).slotWarnings
        var history = history
        history.rows.append(.init(timeline: Timeline(2), switchLSN: LSN(9000), reason: ""))
        var expected = SlotWarning(slot: "s", .mayBeAhead, timeline: Timeline(3), position: LSN(9000))
        expected.isRepeated = true
        #expect(SlotWarnings.current(stored, me: "pg2", history: history, usable: ["s"], dropped: []) == [expected])
    }

    @Test func `the key status keeps the slots and the warnings`() {
        var stored = status(end: 7900, unawaited: "pg3")
        stored.slotWarnings = warned(.lost).slotWarnings
        let read = ClusterStatus.read(Array(stored.storedValue().serialized().utf8))
        #expect(read.status == stored && read.problem == nil)
    }
}

/// When the position that a client requests proves that it is ahead.
struct ResumingClientTests {
    /// - Parameter samples: what the client requests in each, and where the server is.
    private func isAhead(_ samples: (requested: UInt64?, position: UInt64)..., watched: Set<String> = ["s"]) -> Bool {
        var now = Instant.distantPast + .seconds(1000)
        var clients = ResumingClients()
        for seen in samples {
            now = now + .milliseconds(50)
            var slot = ReplicationSlot(name: "s", isPhysical: false, isActive: seen.requested != nil)
            slot.requestedLSN = seen.requested.map { LSN($0) }
            var sample = PostgresSample(
                takenAt: now, isInRecovery: false, serverVersion: 150_018, timeline: Timeline(2))
            (sample.writeLSN, sample.slots) = (LSN(seen.position), [slot])
            // The machine looks at the same sample after each event.
            for _ in 0..<2 { _ = clients.note(sample, watching: watched) }
        }
        return clients.toDrop == ["s"]
    }

    @Test func `a position that this server has not reached is ahead`() {
        #expect(isAhead((9000, 8800), (9000, 8800)))
        #expect(isAhead((nil, 8000), (9000, 8800), (nil, 8992)))
    }

    @Test(arguments: [0, 7000, 8800, 9000, 9001] as [UInt64])
    func `a position that this server may have sent proves nothing`(requested: UInt64) {
        #expect(!isAhead((nil, 8000), (requested, 9000), (requested, 9000)))
    }

    @Test func `the server's position must have been read after the request`() {
        #expect(!isAhead((9000, 8800)))
        #expect(!isAhead((9000, 8800), (9000, 9000)))
    }

    @Test func `a slot without a warning is left alone`() {
        #expect(!isAhead((9000, 8800), (9000, 8800), watched: []))
    }
}
