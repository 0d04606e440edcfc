import ClusterModel
import ClusterReports
import Simulation
import Testing

@testable import OperatorCLI

/// The downtime after the loss of the leader's host, as `what-if`, the page and `doctor` state it.
@Suite struct DowntimeTests {
    struct Cluster: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var settings: JSONObject = [:]
        var members = 3
        var lease: Int64 = 30
        /// What the leader reports as the time after which it stops if it is cut off.
        var stopsAfter: Int64?
        var hasPatroni = false
        /// The WAL that the standbys have yet to replay, in MB.
        var backlog: Int64 = 0
        var seconds: ClosedRange<Int64>
        /// Whether the simulation knows all that the figure depends on.
        var isSimulated = true

        /// As the page hands it to `what-if`.
        var question: JSONValue {
            var entries: [JSONValue] = []
            var statuses: [JSONValue] = []
            let end: Int64 = 1 << 32
            for number in 1...members {
                var own: JSONObject = ["fence": "guarded", "lease_ms": .integer(lease * 1000)]
                if number == 1 { own["stops_isolated_ms"] = stopsAfter.map(JSONValue.integer) }
                var entry: JSONObject = [
                    "name": .string("pg\(number)"), "role": number == 1 ? "leader" : "quorum_standby",
                    "state": number == 1 ? "running" : "streaming", "timeline": 1,
                ]
                var status: JSONObject = [
                    "state": "running", "timeline": 1, "server_version": 150_018, "role": "primary",
                    "xlog": ["location": .integer(end)],
                ]
                if number > 1 {
                    status["role"] = "replica"
                    status["replication_state"] = "streaming"
                    status["xlog"] = [
                        "received_location": .integer(end), "replayed_location": .integer(end - backlog << 20),
                    ]
                }
                if !hasPatroni || number != 3 {
                    entry["x_matriarch"] = .object(own)
                    status["x_matriarch"] = .object(own)
                }
                entries.append(.object(entry))
                statuses.append(.object(status))
            }
            let sync = SyncState(leader: "pg1", quorum: members - 2, standbys: (2...members).map { "pg\($0)" })
            let usual: JSONObject = ["ttl": 30, "synchronous_mode": "quorum"]
            return [
                "members": .array(entries), "statuses": .array(statuses), "config": .object(usual.merging(settings)),
                "x_matriarch": ["sync": sync.storedValue()],
            ]
        }
    }

    static let clusters = [
        Cluster(testDescription: "the lease", seconds: 31...31),
        Cluster(testDescription: "failsafe mode", settings: ["failsafe_mode": true], seconds: 31...31),
        Cluster(testDescription: "a store that grants less than ttl", lease: 20, seconds: 21...21),
        Cluster(
            testDescription: "a very long lease", settings: ["ttl": 600], lease: 600, seconds: 601...601,
            isSimulated: false),
        Cluster(testDescription: "a takeover after 2 s", settings: ["takeover_after": "2s"], seconds: 5...5),
        Cluster(testDescription: "a takeover after 12 s", settings: ["takeover_after": "12s"], seconds: 19...19),
        Cluster(testDescription: "two members", settings: ["takeover_after": "4s"], members: 2, seconds: 14...14),
        Cluster(
            testDescription: "a recent takeover", settings: ["takeover_after": "3s"], stopsAfter: 7500,
            seconds: 10...10, isSimulated: false),
        Cluster(
            testDescription: "Patroni prevents a takeover", settings: ["takeover_after": "2s"], hasPatroni: true,
            seconds: 31...31),
        Cluster(
            testDescription: "WAL to replay", settings: ["takeover_after": "2s"], backlog: 1000, seconds: 18...26),
    ]

    @Test(arguments: clusters) func `there is one estimate, and the rules bear it out`(_ cluster: Cluster) async throws
    {
        let fake = FakeCluster(files: ["question": cluster.question.serialized()])
        #expect(await fake.run("what-if", "--picture=question", "--lose=pg1", "-f", "json") == 0, "\(fake.complaints)")
        let seconds = try #require(try JSONValue.parse(fake.output)["seconds_without_writes"]?.integer)
        #expect(cluster.seconds.contains(seconds))

        let live = try #require(LivePicture(question: cluster.question))
        var store = StoreFacts(section: "etcd3", took: .zero, keys: 7, leader: "pg1")
        store.takeover = TakeoverFacts(live)
        let text = try #require(DoctorRules.takeover(store, nil).first?.text)
        #expect(text.contains("for about \(seconds) s") || text.contains("for up to \(seconds) s"), "\(text)")

        guard cluster.isSimulated else { return }
        let gap = store.takeover.restricting(live.picture).forecast(losing: ["pg1"]).gap
        #expect((Duration.seconds(seconds - 3) ... .seconds(seconds)).contains(gap), "\(gap)")
    }

    @Test func `standbys that are lost too are no majority`() throws {
        let cluster = Cluster(testDescription: "", settings: ["takeover_after": "4s"], members: 4, seconds: 0...0)
        let live = try #require(LivePicture(question: cluster.question))
        #expect(TakeoverFacts(live, losing: ["pg1"]).timeout == .seconds(4))
        #expect(TakeoverFacts(live, losing: ["pg1", "pg4"]).timeout == .seconds(10))
    }

    @Test func `doctor states no downtime in a pause`() {
        var store = StoreFacts(section: "etcd3", took: .zero, keys: 7, leader: "pg1")
        store.isPaused = true
        #expect(DoctorRules.takeover(store, nil).isEmpty)
    }
}
