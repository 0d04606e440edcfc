import ClusterModel
import Testing

@testable import ClusterReports
@testable import OperatorCLI

@Suite struct MissingMemberTests {
    private let entry = Roster.Entry(name: "pg4", lastSeen: WallTime(seconds: 1_767_225_600))

    private func incompleteCluster() -> FakeCluster {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        cluster["x_matriarch"] = ["missing_members": [entry.json]]
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        return fake
    }

    @Test(arguments: [
        (
            "table",
            " pg4 is missing (last seen 2026-01-01 00:00:00 UTC)\n   -> start its host and its agent, check that it "
                + "reaches the store, or remove it from the cluster with `matriarch remove-member --cluster demo --url http://10.0.0.1:8008 pg4`\n"
        ), ("tsv", ""),
    ])
    func listKeepsItsRows(format: String, below: String) async {
        let (complete, incomplete) = (FakeCluster.three(), incompleteCluster())
        #expect(await complete.run("list", "-f", format, url) == 0)
        #expect(await incomplete.run("list", "-f", format, url) == 0)
        #expect(incomplete.output == complete.output + below)
    }

    @Test func jsonHasANewFieldAndNoNewRow() async throws {
        let fake = incompleteCluster()
        #expect(await fake.run("list", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { Roster.Entry.all(in: $0["Missing members"]) } == [[entry], [entry], [entry]])
    }

    @Test(arguments: [("a b; c", "'a b; c'"), ("it's", #"'it'\''s'"#), ("-x", "-- -x")])
    func theCommandCanBePasted(name: String, argument: String) {
        #expect(name.shellArgument == argument)
    }

    @Test(arguments: [200, 409, 501]) func removeMemberAsksTheLeader(status: Int) async {
        let fake = incompleteCluster()
        fake.answer("POST /remove-member", status: status, "the answer")
        #expect(await fake.run("remove-member", url, "pg4") == (status == 200 ? 0 : 1))
        #expect(fake.changes.map { $0.hasPrefix("POST http://10.0.0.1:8008/remove-member") } == [true])
    }
}
