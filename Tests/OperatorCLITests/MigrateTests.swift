import ClusterModel
import Testing

@testable import OperatorCLI

@Suite struct MigrateTests {
    /// Three members that can all move; the leader does.
    private func willing() -> FakeCluster {
        let fake = FakeCluster.three()
        fake.answer("PUT /store/migration", "ready")
        fake.answer("DELETE /store/migration", "forgotten")
        fake.answer("GET /store/migration", #"{"name":"pg1","prepared":null,"moved":null,"running":null,"step":null}"#)
        fake.answer("POST http://10.0.0.1:8008/store/migration", "the cluster has moved to the new store (1.5)")
        return fake
    }

    @Test func aDryRunAsksEverybodyAndChangesNothing() async {
        let fake = willing()
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--dry-run", "--allow-plain-http", url) == 0)
        #expect(fake.changes.count == 3)
        #expect(fake.changes.allSatisfy { $0.contains("PUT ") && $0.contains(#""dry_run":true"#) })
        #expect(fake.output.contains("dry run: nothing was changed"))
        #expect(!fake.output.contains("hidden"))
    }

    @Test func itAsksFirst() async {
        let fake = willing()
        fake.reply("n")
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--allow-plain-http", url) == 1)
        #expect(fake.output.contains("Move 3 members to etcd3? [y/N]: "))
        #expect(!fake.changes.contains { $0.contains("POST") })
    }

    @Test func secretsDoNotGoOverPlainHTTPToOtherHosts() async {
        let fake = willing()
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--force", url) == 1)
        #expect(fake.complaints.contains("--allow-plain-http"))
        #expect(fake.changes.isEmpty)
    }

    @Test func oneMemberThatCannotKeepsAllFromMoving() async {
        let fake = willing()
        fake.answer(
            "PUT http://10.0.0.3:8008/store/migration", status: 503, "this member cannot reach the new store")
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--force", "--allow-plain-http", url) == 1)
        #expect(fake.complaints.contains("pg3: this member cannot reach the new store"))
        #expect(!fake.changes.contains { $0.contains("POST") })
    }

    @Test func oneMemberThatDoesNotAnswerKeepsAllFromMoving() async {
        let fake = willing()
        fake.silence("GET http://10.0.0.2:8008/patroni")
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--force", "--allow-plain-http", url) == 1)
        #expect(fake.complaints.contains("pg2 does not respond"))
        #expect(fake.changes.isEmpty)
    }

    @Test func anotherAgentKeepsAllFromMoving() async {
        let fake = willing()
        fake.answer(
            "GET http://10.0.0.2:8008/patroni",
            #"{"state":"running","patroni":{"version":"4.1.5","scope":"demo","name":"pg2"}}"#)
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--force", "--allow-plain-http", url) == 1)
        #expect(fake.complaints.contains("pg2 does not run Matriarch"))
    }

    @Test func aMemberThatIsDownIsNamedInADryRun() async {
        let fake = willing()
        var cluster = FakeCluster.cluster()
        cluster["x_matriarch"] = ["missing_members": [Roster.Entry(name: "pg4").json]]
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--dry-run", "--allow-plain-http", url) == 0)
        #expect(fake.output.contains("pg4 is down, and does not learn of the new store"))
    }

    @Test func whatWasTakenBackIsForgottenAndTold() async {
        let fake = willing()
        fake.answer(
            "POST http://10.0.0.1:8008/store/migration", status: 412, "migration cancelled: the cluster is paused")
        #expect(await fake.run("store", "migrate", "--to", "new.yml", "--force", "--allow-plain-http", url) == 1)
        #expect(fake.complaints.contains("migration cancelled: the cluster is paused"))
        #expect(fake.changes.filter { $0.hasPrefix("DELETE") }.count == 3)
    }

    @Test(arguments: [
        ("http://127.0.0.1:8008", true), ("http://localhost:8008", true), ("http://[::1]:8008", true),
        ("http://10.0.0.1:8008", false), ("http://[fe80::1]:8008", false), ("http://127a.example:8008", false),
    ])
    func whichHostsAreThisOne(base: String, isLoopback: Bool) {
        #expect(StoreMigrateCommand.isLoopback(base) == isLoopback)
    }
}
