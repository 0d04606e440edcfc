import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Clusters in which a stock Patroni and Matriarch are members together, and stock `patronictl` is what operates them.
@Suite(.serialized) struct PatroniTests {
    private static var programs: String? {
        SystemEnvironment.variable("MATRIARCH_PATRONICTL").map { String($0.dropLast("ctl".count)) }
    }

    private static var formerRelease: String? { SystemEnvironment.variable("MATRIARCH_FORMER_PATRONI") }

    @Test(
        "A stock Patroni joins our cluster and leads it; another of ours joins it then, and takes the lead back",
        .timeLimit(.minutes(30)), .enabled(if: programs != nil),
        arguments: StoreKind.isOneEnough ? [.zooKeeper] : [StoreKind.etcd, .consul, .zooKeeper])
    func patroniAmongUs(store: StoreKind) async throws {
        guard let patroni = Self.programs else { return }
        try await Self.leadInTurn(with: patroni, on: store)
    }

    @Test(
        "Patroni's previous major release joins our cluster, leads it, and gives the lead back",
        .timeLimit(.minutes(30)), .enabled(if: formerRelease != nil))
    func formerPatroniAmongUs() async throws {
        guard let patroni = Self.formerRelease else { return }
        try await Self.leadInTurn(with: patroni, on: .zooKeeper)
    }

    private static func leadInTurn(with patroni: String, on store: StoreKind) async throws {
        // Patroni's minimum applies to all members.
        var plan = ClusterPlan(store, ttl: 20)
        plan.retryTimeout = 3
        try await TestCluster.with(plan, starts: false) { cluster in
            let (ours, stock, late) = (cluster.members[0], cluster.members[1], cluster.members[2])
            try cluster.start(ours)
            try waitUntil("\(ours.name) leads", within: 60) { try cluster.leader() === ours }
            try Self.insert(cluster, ours, 1)

            try cluster.startPatroni(stock, patroni)
            try cluster.waitUntilStreams(stock, within: 60)
            try Self.list(cluster, ["pg1": "Leader", "pg2": "Replica"])
            try Self.switchover(cluster, from: ours, to: stock)
            try cluster.waitUntilStreams(ours, within: 60)
            try Self.insert(cluster, stock, 2)

            try cluster.start(late)
            try cluster.waitUntilStreams(late, within: 60)
            try Self.list(cluster, ["pg1": "Replica", "pg2": "Leader", "pg3": "Replica"])
            try Self.switchover(cluster, from: stock, to: late)
            try cluster.waitUntilStreams(stock, within: 60)
            try cluster.waitUntilStreams(ours, within: 60)
            try Self.insert(cluster, late, 3)
            for member in cluster.members {
                try waitUntil("\(member.name) has all rows", within: 60) {
                    try cluster.query(member, "select string_agg(n::text, ',' order by n) from mixed") == "1,2,3"
                }
            }
        }
    }

    @Test(
        "Three Patronis become three of ours and Patronis again, member by member, while clients write",
        .timeLimit(.minutes(30)), .enabled(if: programs != nil),
        arguments: StoreKind.isOneEnough ? ["quorum"] : ["quorum", "false"])
    func patroniBecomesOursAndBack(synchronousMode: String) async throws {
        var plan = ClusterPlan(.zooKeeper, ttl: 20)
        plan.synchronousMode = synchronousMode
        plan.retryTimeout = 3
        try await TestCluster.with(plan, starts: false) { cluster in
            guard let patroni = Self.programs else { return }
            for member in cluster.members { try cluster.startPatroni(member, patroni) }
            try RollingChange.waitUntilAllStream(cluster, "after the start")
            let change = try RollingChange(cluster) { try Self.switchover(cluster, from: $0, to: $1) }
            try change.replaceAll("ours", ownSlots: ["matriarch_rewind"]) { try cluster.start($0) }
            try change.replaceAll("a Patroni") { try cluster.startPatroni($0, patroni) }
            try change.finish()
        }
    }

    @Test(
        "In a pause, ours takes Patroni's place and gives it back, without a restart or a wait for the lease",
        .timeLimit(.minutes(30)), .enabled(if: programs != nil),
        arguments: StoreKind.isOneEnough ? [.zooKeeper] : [StoreKind.etcd, .consul, .zooKeeper])
    func replacedInPause(store: StoreKind) async throws {
        // Patroni's keys must not expire by themselves on a busy machine.
        var plan = ClusterPlan(store, ttl: 60)
        plan.members = 2
        plan.synchronousMode = "true"
        plan.retryTimeout = 3
        try await TestCluster.with(plan, starts: false) { cluster in
            guard let patroni = Self.programs else { return }
            let (leader, standby) = (cluster.members[0], cluster.members[1])
            func passes(_ member: TestCluster.Member, _ path: String) throws {
                try waitUntil("\(member.name) passes \(path)", within: 120, every: 0.2) {
                    try LocalHTTP.call("GET", port: member.restPort, path).status == 200
                }
            }
            func starts() throws -> [String] {
                try cluster.members.map { try cluster.query($0, "select pg_postmaster_start_time()") }
            }
            func replaceAll(_ start: (TestCluster.Member) throws -> Void) throws {
                try waitUntil("the cluster is paused", within: 60, every: 0.5) {
                    _ = try Self.patronictl(cluster, "pause", "--wait")
                    return try cluster.members.allSatisfy {
                        try LocalHTTP.call("GET", port: $0.restPort, "/patroni").json?["pause"]?.bool == true
                    }
                }
                for (member, path) in [(standby, "/sync"), (leader, "/primary")] {
                    try cluster.stop(member)
                    try start(member)
                    try passes(member, path)
                }
                try check(try Self.patronictl(cluster, "resume", "--wait").status == 0, "patronictl does not resume")
            }
            for (member, path) in [(leader, "/primary"), (standby, "/sync")] {
                try cluster.startPatroni(member, patroni)
                try passes(member, path)
            }
            let before = try starts()

            try replaceAll { try cluster.start($0) }
            try check(leader.logText.contains("[pause.inherit]"), "\(leader.name) has not taken over the key")
            try check(!leader.logText.contains("[leader.none]"), "the cluster was without a leader")
            try Self.insert(cluster, leader, 1)

            try replaceAll { try cluster.startPatroni($0, patroni) }
            try Self.insert(cluster, leader, 2)
            try check(try starts() == before, "PostgreSQL was restarted")
        }
    }

    @Test(
        "A standby cluster of Patroni stays one when ours takes it over", .timeLimit(.minutes(30)),
        .enabled(if: programs != nil))
    func standbyCluster() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.prefix = "east"
        try await TestCluster.with(plan) { east in
            guard let patroni = Self.programs else { return }
            var other = ClusterPlan(.zooKeeper, ttl: 20)
            other.members = 2
            other.retryTimeout = 3
            other.password = east.password
            other.dynamicLines = [
                "    standby_cluster: {host: 127.0.0.1, port: \(east.members[0].postgresPort)}"
            ]
            let west = try TestCluster(other)
            defer { west.end() }
            do {
                for member in west.members { try west.startPatroni(member, patroni) }
                try waitUntil("Patroni's standby cluster streams", within: 90, every: 0.5) {
                    let rows = try west.list()
                    guard rows.compactMap({ $0["role"]?.string }).sorted() == ["replica", "standby_leader"],
                        rows.allSatisfy({ $0["state"]?.string == "streaming" })
                    else { throw SystemFailure(rows.map(\.summary).joined(separator: ", ")) }
                    return true
                }
                for member in west.members {
                    member.agent?.send(SIGTERM)
                    try member.agent?.waitForEnd(within: 60)
                    try west.start(member)
                    try west.waitUntilStreams(member, within: 60)
                }
                _ = try east.query(east.members[0], "create table arrived (n int)")
                for member in west.members {
                    try waitUntil("\(member.name) follows", within: 60) {
                        try west.query(member, "select count(*) from pg_class where relname = 'arrived'") == "1"
                    }
                    try check(try !west.isWritable(member), "\(member.name) takes writes")
                    try check(!(readText(member.log) ?? "").contains("[promote.begin]"), "\(member.name) was promoted")
                }
                try west.stopAll()
            } catch {
                throw SystemFailure("\(error)\n--- west:\n\(west.lastWords())\n--- east:")
            }
        }
    }

    private static func insert(_ cluster: TestCluster, _ member: TestCluster.Member, _ number: Int) throws {
        try waitUntil("\(member.name) takes writes", within: 60) { try cluster.isWritable(member) }
        if number == 1 { _ = try? cluster.query(member, "create table mixed (n int)") }
        let count = try cluster.query(
            member, "with new as (insert into mixed values (\(number)) returning n) select count(*) from new")
        try check(count == "1", "\(member.name) does not take a row")
    }

    private static func patronictl(_ cluster: TestCluster, _ arguments: String...) throws -> CommandResult {
        guard let programs else { throw SystemFailure("there is no patronictl") }
        return try CommandResult.run(
            [programs + "ctl", "-c", cluster.members[0].configuration] + arguments,
            account: cluster.environment.account, directory: cluster.directory, within: 60,
            environment: ["HOME": cluster.directory])
    }

    /// The original `patronictl list` shows these roles, and all members as healthy.
    private static func list(_ cluster: TestCluster, _ roles: [String: String]) throws {
        try waitUntil("patronictl lists \(roles)", within: 60, every: 0.5) {
            let result = try patronictl(cluster, "list", "--format", "json")
            guard result.status == 0, let start = result.output.firstIndex(of: "["),
                let rows = try? JSONValue.parse(String(result.output[start...])).array
            else { throw SystemFailure("patronictl list: \(result.output)") }
            var seen: [String: String] = [:]
            for row in rows { seen[row["Member"]?.string ?? "?"] = row["Role"]?.string }
            let isWell = rows.allSatisfy {
                $0["State"]?.string == ($0["Role"]?.string == "Leader" ? "running" : "streaming")
            }
            guard seen == roles, isWell else { throw SystemFailure(result.output) }
            return true
        }
    }

    private static func switchover(
        _ cluster: TestCluster, from old: TestCluster.Member, to new: TestCluster.Member
    ) throws {
        let logged = old.logText.utf8.count
        // On a busy machine a replica may not be ready at once, and patronictl says so with the status 0.
        try waitUntil("\(new.name) leads", within: 120, every: 2) {
            if try cluster.leader() === new { return true }
            let result = try patronictl(
                cluster, "switchover", "demo", "--leader", old.name, "--candidate", new.name, "--force")
            try check(result.status == 0, "patronictl switchover: \(result.output)")
            guard result.output.contains("Successfully") else { throw SystemFailure(String(result.output.suffix(600))) }
            try waitUntil("\(new.name) leads, as patronictl says", within: 60) { try cluster.leader() === new }
            return true
        }
        // Patroni does not exit if it gets SIGTERM while it is still restarting its server as a standby.
        try waitUntil("the agent of \(old.name) follows", within: 120, every: 0.5) {
            String(decoding: old.logText.utf8.dropFirst(logged), as: UTF8.self)
                .contains("no action. I am (\(old.name)), a secondary")
        }
    }
}
