import ClusterModel
import Testing

/// The record of an in-place restore in the key `promotions`.
struct RestoreRecordTests {
    private func records(_ state: RestoreRecord.State, on timeline: UInt32 = 4) -> PromotionRecords {
        let fence = Fence(era: 0, number: 7)
        var records = PromotionRecords(records: [Timeline(2): .init(leader: "pg1", fence: fence, isMade: true)])
        if state >= .committed {
            records.records[Timeline(timeline)] = .init(leader: "pg2", fence: fence, isMade: state != .revoked)
        }
        return records.with(
            RestoreRecord(id: "r1", member: "pg2", timeline: Timeline(timeline), state: state, target: "10:00"))
    }

    @Test(arguments: RestoreRecord.State.allCases)
    func `each state is read as it was written`(state: RestoreRecord.State) {
        let (read, problem) = PromotionRecords.read(Array(records(state).storedValue().serialized().utf8))
        #expect(read == records(state) && problem == nil)
        #expect((read.restoreInForce != nil) == (state == .committed || state == .done))
    }

    @Test func `an older release reads a reservation as a promotion that did not happen`() {
        let stored = records(.reserved).storedValue()["4"]
        #expect(stored?["leader"] == "pg2" && stored?["fence"] == "0.0" && stored?["made"] == nil)
    }

    @Test(arguments: [(4, 2, 3), (4, 3, 5), (3, 2, 4)] as [(UInt32, UInt32, UInt32)])
    func `a promotion skips a reserved number, even after a cancellation`(reserved: UInt32, own: UInt32, next: UInt32) {
        #expect(records(.cancelled, on: reserved).next(after: Timeline(own)) == Timeline(next))
    }

    @Test(arguments: [(1, [2]), (2, [2]), (4, [2, 4, 5])] as [(UInt32, [UInt32])])
    func `a revocation takes the failovers of the restored history with it`(own: UInt32, left: [UInt32]) {
        var before = records(.done)
        before.records[Timeline(5)] = .init(leader: "pg1", fence: Fence(era: 0, number: 8), isMade: true)
        let after = before.revokingRestores(after: Timeline(own))
        #expect(after.records.filter(\.value.isMade).keys.map(\.number).sorted() == left)
        #expect(after.restore?.state == (own < 4 ? .revoked : .done))
    }

    @Test(arguments: ["", ".", "../x", "a b", "ä", String(repeating: "a", count: 65)])
    func `an ID must be safe as a file name`(id: String) {
        #expect(!RestoreRecord.isValid(id: id))
    }
}
