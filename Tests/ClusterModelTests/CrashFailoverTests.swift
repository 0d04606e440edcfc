import ClusterModel
import Testing

struct CrashFailoverTests {
    private let record = CrashFailover(member: "pg1", at: WallTime(microseconds: 1_800_000_000_123_456))

    @Test func `it counts for ten minutes, also on a clock that is behind`() {
        for (seconds, counts) in [(0, true), (599, true), (600, false), (-599, true), (-600, false)] {
            #expect(record.counts(at: record.at + .seconds(seconds), key: nil) == counts)
        }
    }

    @Test(arguments: [MemberState.stopped, .startFailed, .starting, .running, .creatingReplica])
    func `it ends although its member never streams again`(state: MemberState) {
        let key = Member(name: "pg1", state: state)
        let limit = state == .creatingReplica ? 86_400 : 3600
        let before = record.at + .seconds(limit - 1)
        let end = record.at + .seconds(limit)
        #expect(record.counts(at: before, key: key))
        #expect(!record.counts(at: end, key: key))
    }

    @Test func `it is read back, and a record that is incomplete is ignored`() {
        #expect(CrashFailover(json: record.json) == record)
        #expect(CrashFailover(json: ["member": "pg1", "at": "yesterday"]) == nil)
    }
}
