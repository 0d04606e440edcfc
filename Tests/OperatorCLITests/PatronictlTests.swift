import ArgumentParser
import ClusterModel
import ConfigurationTree
import HighAvailability
import Testing

@testable import ClusterReports
@testable import OperatorCLI

/// The commands and words of `patronictl`.
@Suite struct PatronictlTests {
    @Test func topologyIsATree() async {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        var members = cluster["members"]?.array ?? []
        members[1] = members[1].object.map { .object($0.merging(["tags": ["replicatefrom": "pg3"]])) } ?? .null
        cluster["members"] = .array(members)
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        #expect(await fake.run("topology", "demo", url) == 0)
        let names = fake.output.split(separator: "\n").dropFirst(3).dropLast().map { $0.split(separator: "|")[0] }
        #expect(names == [" pg1     ", " + pg3   ", "   + pg2 "])
    }

    @Test func replicasThatNameEachOtherAreShownOnce() async throws {
        var cluster = FakeCluster.cluster()
        let rows = (cluster["members"]?.array ?? []).enumerated().map { index, member in
            let source: JSONValue = .string(["pg2", "pg3", "pg2"][index])
            return member.object.map { JSONValue.object($0.merging(["tags": ["replicatefrom": source]])) } ?? .null
        }
        cluster["members"] = .array(rows)
        let tree = TopologyCommand.tree(try #require(ClusterReport(.object(cluster))))
        #expect(tree.members.map(\.name) == ["pg1", "+ pg3", "  + pg2"])
    }

    @Test(arguments: [
        ([], "host=10.0.0.1 port=5432\n"), (["-m", "pg3"], "host=10.0.0.3 port=5432\n"),
        (["demo", "-r", "replica"], "host=10.0.0.2 port=5432\n"),
    ]) func dsn(arguments: [String], expected: String) async {
        let fake = FakeCluster.three()
        #expect(await fake.run(["dsn"] + arguments + [url]) == 0)
        #expect(fake.output == expected)
    }

    @Test(arguments: [
        (["dsn", "-r", "any", "-m", "pg1"], "--role and --member cannot be combined"),
        (["list", "--group", "0"], "--group: Citus is not supported"), (["flush", "demo"], "restart or switchover"),
        (["query"], "give the SQL"), (["query", "-c", "select 1", "-f", "x.sql"], "give the SQL"),
        (["query", "-c", "pg1.yml"], "give the SQL"),
        (["list", "-d", "exhibitor://h"], "this program has no store 'exhibitor'"),
    ]) func wrongWords(arguments: [String], complaint: String) async {
        let fake = FakeCluster.three()
        #expect(await fake.run(arguments + [url]) == 2)
        #expect(fake.complaints.contains(complaint), "\(fake.complaints)")
    }

    /// `-c` is the SQL, as with patronictl, and the file of an agent, as with all other commands.
    @Test(
        arguments: [
            (["-c", "select 1"], "select 1", nil), (["-c", "a", "--command", "b"], "b", nil),
            (["-c", "pg1.yml", "-c", "select 1"], "select 1", "pg1.yml"),
            (["--command", "select 1", "-c", "/etc/x.YAML"], "select 1", "/etc/x.YAML"),
            (["-c", "pg1.yml", "-f", "x.sql"], nil, "pg1.yml"),
            (["-c", "agents", "-c", "select 1"], "select 1", "agents"),
            // A file that has the name of a statement.
            (["-c", "commit"], "commit", nil),
            (["--config-file", "pg1.yml", "-c", "select 1"], "select 1", nil),
        ] as [([String], String?, String?)])
    func bothReadingsOfCWork(arguments: [String], sql: String?, file: String?) throws {
        let fake = FakeCluster(files: ["agents": "", "commit": ""])
        let words = try CommandEnvironment.$current.withValue(fake.environment) {
            try QueryCommand.parse(arguments).words
        }
        #expect(words.sql == sql)
        #expect(words.configuration == file)
    }

    @Test func bothReadingsOfDWork() throws {
        let places = try QueryCommand.parse(["-c", "select 1", "-d", "etcd3://h/service", "-d", "app"]).places
        #expect(places.database == "app")
        #expect(places.store == "etcd3://h/service")
        #expect(try QueryCommand.parse(["-c", "select 1", "-d", "app"]).places.database == "app")
    }

    @Test func flushCancelsScheduledRestarts() async {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        var members = cluster["members"]?.array ?? []
        members[1] =
            members[1].object.map { .object($0.merging(["scheduled_restart": ["schedule": "2030-01-01"]])) } ?? .null
        cluster["members"] = .array(members)
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        fake.answer("DELETE /restart", "scheduled restart deleted")
        #expect(await fake.run("flush", "demo", "pg2", "pg3", "restart", "--force", url) == 0)
        #expect(fake.changes == ["DELETE http://10.0.0.2:8008/restart"])
        #expect(fake.output.contains("No scheduled restart for member pg3"))
        #expect(fake.output.contains("Success: flush scheduled restart for member pg2"))
    }

    @Test func flushCancelsTheSwitchover() async {
        let fake = FakeCluster.three()
        #expect(await fake.run("flush", "demo", "switchover", url) == 0)
        #expect(fake.output == "No switchover is scheduled\n")
        var cluster = FakeCluster.cluster()
        cluster["scheduled_switchover"] = ["at": "2030-02-01T10:00:00+00:00", "from": "pg1"]
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        fake.answer("DELETE /switchover", "scheduled switchover deleted")
        #expect(await fake.run("flush", "demo", "switchover", url) == 0)
        #expect(fake.changes == ["DELETE http://10.0.0.1:8008/switchover"])
    }
}

/// What commands do while no member answers.
@Suite struct StoreAnswersTests {
    private let store = MemoryStore([
        "initialize": "7277343256660641330", "config": #"{"ttl":30}"#,
        "history": #"[[1,25165984,"no recovery target specified"]]"#,
        "leader": "pg1",
        "members/pg1":
            #"{"conn_url":"postgres://10.0.0.1:5432/postgres","api_url":"http://10.0.0.1:8008/patroni","state":"running","role":"primary","timeline":2}"#,
        "members/pg2":
            #"{"conn_url":"postgres://10.0.0.2:5432/postgres","api_url":"http://10.0.0.2:8008/patroni","state":"running","role":"replica","timeline":2}"#,
    ])

    private func silent() -> FakeCluster {
        let mark = SourceMark(source: "x.yml", line: 1, column: 1)
        func text(_ text: String) -> ConfigurationNode {
            ConfigurationNode(.scalar(text: text, isPlain: true), at: mark)
        }
        func map(_ key: String, _ value: ConfigurationNode) -> ConfigurationNode.Pair {
            .init(key: key, keyMark: mark, value: value)
        }
        let api = ConfigurationNode(.map([map("connect_address", text("10.0.0.1:8008"))]), at: mark)
        let agent = ConfigurationNode(.map([map("scope", text("demo")), map("restapi", api)]), at: mark)
        let fake = FakeCluster(nodes: ["x.yml": agent])
        for request in [
            "GET /cluster", "GET /patroni", "GET /config", "PATCH /config", "PUT /config", "GET /history",
            "POST /switchover", "POST /failover", "DELETE /switchover",
        ] { fake.silence(request) }
        fake.store = store
        return fake
    }

    @Test func theyShowWhatTheStoreHolds() async {
        let fake = silent()
        #expect(await fake.run("-c", "x.yml", "list", "demo") == 0, "\(fake.complaints)")
        #expect(fake.output.contains("Cluster: demo (7277343256660641330)"))
        #expect(fake.output.contains("| pg2    | 10.0.0.2 | Replica"))
        #expect(fake.output.contains("No member responds"))
        #expect(await fake.run("-c", "x.yml", "topology") == 0)
        #expect(fake.output.contains("| + pg2"))
        #expect(await fake.run("-c", "x.yml", "history") == 0)
        #expect(fake.output.contains("25165984"))
        #expect(await fake.run("-c", "x.yml", "show-config") == 0)
        #expect(fake.output.hasSuffix("ttl: 30\n"))
    }

    @Test func `they say why no member has answered`() async {
        let fake = silent()
        #expect(await fake.run("-c", "x.yml", "list") == 0, "\(fake.complaints)")
        #expect(fake.output.contains("pg2 at http://10.0.0.2:8008: connection refused"), "\(fake.output)")
        #expect(await fake.run("-c", "x.yml", "switchover", "--candidate", "pg2", "--force") == 0, "\(fake.complaints)")
        #expect(fake.output.contains("(http://10.0.0.1:8008): connection refused"), "\(fake.output)")

        let reason = "TLS: its certificate expired on 2021-02-03T04:05:06+00:00; renew its restapi.certfile"
        let all = silent()
        all.silence("GET /patroni", because: reason)
        #expect(await all.run("-c", "x.yml", "list") == 0, "\(all.complaints)")
        #expect(all.output.contains("pg1 at http://10.0.0.1:8008: \(reason)"), "\(all.output)")
        #expect(all.output.contains("No member can be asked") && !all.output.contains("check the agents"))

        all.answer("GET http://10.0.0.2:8008/patroni", #"{"state":"running","role":"replica"}"#)
        #expect(await all.run("-c", "x.yml", "list") == 0, "\(all.complaints)")
        #expect(all.output.contains("pg1 cannot be asked: \(reason)\n"), "\(all.output)")
    }

    @Test func theyChangeTheConfiguration() async {
        let fake = silent()
        #expect(await fake.run("-c", "x.yml", "edit-config", "--force", "-s", "ttl=40") == 0, "\(fake.complaints)")
        #expect(store["config"] == #"{"ttl":40}"#)
        #expect(await fake.run("-c", "x.yml", "pause", "demo") == 0, "\(fake.complaints)")
        #expect(store["config"] == #"{"ttl":40,"pause":true}"#)
        #expect(await fake.run("-c", "x.yml", "resume") == 0, "\(fake.complaints)")
        #expect(store["config"] == #"{"ttl":40}"#)
    }

    @Test func `what the members refuse to this host by default goes to the store`() async {
        let fake = silent()
        let refusal = DefaultAccess.refusal(of: "192.0.2.99")
        fake.answer("GET /config", #"{"ttl":30,"of_a_script":"\#(Mask.text)"}"#)
        for request in ["PATCH /config", "POST /failover"] { fake.answer(request, status: 403, refusal) }
        #expect(await fake.run("-c", "x.yml", "show-config") == 0 && fake.output.hasSuffix("ttl: 30\n"))
        #expect(await fake.run("-c", "x.yml", "edit-config", "--force", "-s", "ttl=40") == 0, "\(fake.complaints)")
        #expect(store["config"] == #"{"ttl":40}"#)
        // No member carries it out.
        #expect(await fake.run("-c", "x.yml", "failover", "--candidate", "pg2", "--others-are-down", "--force") != 0)
        #expect(fake.output.contains("The members do not admit this host"), "\(fake.output)\(fake.complaints)")
        #expect(store["failover"]?.contains("others_are_down") == true)

        // A site that has written its own allowlist means it.
        fake.answer("PATCH /config", status: 403, "Access is denied")
        #expect(await fake.run("-c", "x.yml", "edit-config", "--force", "-s", "ttl=50") == 1)
        #expect(store["config"] == #"{"ttl":40}"#)
    }

    @Test func theyRefuseWhatAMemberWould() async {
        let fake = silent()
        #expect(await fake.run("-c", "x.yml", "edit-config", "--force", "-s", "pause=perhaps") == 1)
        #expect(store["config"] == #"{"ttl":30}"#)
    }

    @Test func aRestoreWritesNoWrongValue() async {
        func backup(_ configuration: String) -> String {
            let entries: JSONObject = ["config": .string(configuration)]
            let document: JSONObject = [
                "matriarch_backup": 1, "scope": "demo", "root": "/service/demo/", "store": "zookeeper",
                "taken_at": "2026-01-01T00:00:00Z", "revision": 1, "entries": .object(entries), "left_out": [],
            ]
            return JSONValue.object(document).serialized()
        }
        let fake = FakeCluster(files: [
            "x.yml": "", "wrong.json": backup(#"{"ttl":"abc","pause":true}"#),
            // As release 0.1 stored it: members adjust the times.
            "old.json": backup(#"{"ttl":20}"#),
        ])
        fake.store = store
        store.remove("config")
        #expect(await fake.run("store", "restore", "-c", "x.yml", "--force", "wrong.json") == 1)
        #expect(fake.complaints.contains("ttl: 'abc' is not a whole number of seconds"), "\(fake.complaints)")
        #expect(store["config"] == nil)
        #expect(await fake.run("store", "restore", "-c", "x.yml", "--force", "old.json") == 0, "\(fake.complaints)")
        #expect(store["config"] == #"{"ttl":20}"#)
        #expect(fake.complaints.contains("warning: config: ttl: loop_wait 10 + 2 * retry_timeout 10 exceeds ttl 20"))
    }

    @Test func `store clear keeps what no migration copies`() async {
        let store = MemoryStore([
            "migration": #"{"state":"moved","id":"m1","era":1}"#, "config": "{}", "optime/leader": "1",
            "note": "copied", "tool": "", "tool/state": "only here",
        ])
        let fake = FakeCluster(files: ["x.yml": ""])
        fake.store = store
        #expect(await fake.run("store", "clear", "-c", "x.yml", "--force") == 0, "\(fake.complaints)")
        #expect(store.keys == ["tool", "tool/state"] && fake.output.contains("keep    tool/state"))
    }

    @Test func theyWriteTheRequestForAnotherLeader() async {
        let fake = silent()
        let time = "2030-02-01T10:00:00+00:00"
        #expect(
            await fake.run("-c", "x.yml", "switchover", "--force", "--candidate", "pg2", "--scheduled", time) == 0,
            "\(fake.complaints)")
        #expect(store["failover"] == #"{"leader":"pg1","member":"pg2","scheduled_at":"\#(time)"}"#)
        #expect(await fake.run("-c", "x.yml", "flush", "demo", "switchover") == 0, "\(fake.complaints)")
        #expect(store["failover"] == "{}")
        #expect(await fake.run("-c", "x.yml", "failover", "--force", "--candidate", "pg2") == 0)
        #expect(store["failover"] == #"{"member":"pg2"}"#)
    }

    @Test func removeAsksTwiceAndDeletesAll() async {
        let fake = silent()
        store.remove("leader")
        fake.reply("demo", "yes")
        #expect(await fake.run("-c", "x.yml", "remove", "demo") == 1)
        #expect(store.keys.count == 5)
        fake.reply("demo", "Yes I am aware")
        #expect(await fake.run("-c", "x.yml", "remove", "demo") == 0, "\(fake.complaints)")
        #expect(store.keys.isEmpty)
    }

    @Test func removeRefusesWhileAnAgentRuns() async {
        let fake = silent()
        store.put("members/pg3", Array("{}".utf8), SessionID("s"))
        #expect(await fake.run("-c", "x.yml", "remove", "demo") == 1)
        #expect(fake.complaints.contains("agents of this cluster still run (pg1, pg3)"))
        #expect(store.keys.count == 7)
    }
}
