import ClusterModel
import Testing

struct CrashFailoverTests {
    private let record = CrashFailover(member: "pg1", at: WallTime(microseconds: 1_800_000_000_123_456))

    @Test func `it counts for ten minutes, also on a clock that is behind`() {
        for (seconds, counts) in [(0, true), (599, true), (600, false), (-599, true), (-600, false)] {
            #expect(record.counts(at: record.at + .seconds(seconds), key: nil) == counts)
        }
    }

    @Test func `it is read back, and a record that is incomplete is ignored`() {
        #expect(CrashFailover(json: record.json) == record)
        #expect(CrashFailover(json: ["member": "pg1", "at": "yesterday"]) == nil)
    }
}
