import ClusterModel
import Testing

@testable import OperatorCLI

@Suite struct WaitTests {
    private static let pg2 = "GET http://10.0.0.2:8008/patroni"

    private func cluster(mode: String = "false", _ change: (inout JSONObject) -> Void = { _ in }) -> FakeCluster {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        change(&cluster)
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        fake.answer("GET /config", #"{"synchronous_mode":\#(mode)}"#)
        return fake
    }

    /// Nil if one check finds the cluster healthy.
    private func complaint(_ fake: FakeCluster, _ members: String...) async -> String? {
        await fake.run(["wait", "--timeout", "0", url] + members) == 0 ? nil : fake.complaints
    }

    @Test func `it returns when a standby streams again`() async {
        let fake = cluster()
        fake.answer(
            Self.pg2, #"{"state":"starting"}"#, #"{"state":"running"}"#,
            #"{"state":"running","replication_state":"streaming"}"#)
        #expect(await fake.run("wait", url) == 0)
        #expect(fake.calls.count { $0.line == Self.pg2 } == 3)
        #expect(fake.changes == [])
    }

    @Test(arguments: ["synchronous_mode_strict", "synchronous_zone_strict"])
    func `a cluster whose commits wait is not healthy`(setting: String) async {
        let fake = cluster { cluster in
            cluster["members"] = cluster["members"]?.array.map { .array(Array($0.prefix(1))) }
        }
        fake.answer("GET /config", #"{"synchronous_mode":true,"\#(setting)":true}"#)
        #expect(await complaint(fake)?.contains("no synchronous standby") == true)
    }

    @Test func `specified members must join, and the others are ignored`() async {
        let fake = cluster()
        fake.silence(Self.pg2)
        #expect(await complaint(fake, "pg3") == nil)
        #expect(
            await complaint(fake, "pg2", "pg4")?.hasSuffix(
                "pg2 does not respond (connection refused); pg4 is missing\n") == true)
    }

    @Test func `a pause, a missing member and a missing leader are reported`() async {
        #expect(await complaint(cluster { $0["pause"] = true })?.contains(": paused") == true)
        let incomplete = cluster { $0["x_matriarch"] = ["missing_members": [Roster.Entry(name: "pg4").json]] }
        #expect(await complaint(incomplete)?.contains("pg4 is missing") == true)
        #expect(await complaint(cluster { $0["members"] = [] })?.contains(": no members") == true)
    }

    @Test(arguments: ["false", "true", #""quorum""#])
    func `a synchronous mode requires a synchronous standby`(mode: String) async {
        #expect(await complaint(cluster(mode: mode)) == nil)
        let fake = cluster(mode: mode) { $0["members"] = .array(Array(($0["members"]?.array ?? []).prefix(2))) }
        #expect((await complaint(fake)?.contains("no synchronous standby") == true) == (mode != "false"))
    }
}
