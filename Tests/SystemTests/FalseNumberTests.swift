import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Numbers and addresses in the store that cannot be true, put there by hand.
@Suite(.serialized) struct FalseNumberTests {
    @Test("No value in the store ends an agent or prevents a failover", .timeLimit(.minutes(30)))
    func falseEntries() async throws {
        try await TestCluster.with(.consul) { cluster in
            let agents = cluster.members.map(\.agentPid)
            func put(_ key: String, _ value: JSONValue?) throws {
                let answer = try LocalHTTP.call(
                    value == nil ? "DELETE" : "PUT", port: cluster.storeServers[0].port, "/v1/kv/service/demo/\(key)",
                    body: value)
                try check(answer.status == 200, "\(key): \(answer.status) \(answer.body)")
            }
            let addresses = ["http://127.0.0.1:65536/patroni", "http://[/", "http://%5B%5D/"]
            for (number, address) in addresses.enumerated() {
                try put("members/x\(number)", ["api_url": .string(address), "state": "running", "role": "replica"])
            }
            try put("era", 4_294_967_295)
            try put("history", [[4_000_000_000, 100, "x"]])
            try put("promotions", ["4000000000": ["leader": "x", "fence": "0.1"]])
            pauseFor(5)
            try check(cluster.members.map(\.agentPid) == agents, "an agent has ended")

            // Half a megabyte of settings is refused, and the leader keeps the leader key.
            let leader = try cluster.leader()
            let many = JSONObject((0..<50_000).map { (key: "k\($0)", value: 1) })
            let answer = try LocalHTTP.call("PATCH", port: leader.restPort, "/config", body: .object(many), within: 60)
            try check(answer.status == 400, "50,000 settings: \(answer.status) \(answer.body)")
            try check(try cluster.leader() === leader, "the leader has changed")

            for round in 1...2 {
                let old = try cluster.leader()
                try cluster.killAll(old)
                let new = try cluster.waitForLeader(otherThan: old, within: 60)
                let timeline = try cluster.query(new, "select timeline_id from pg_control_checkpoint()")
                try check(Int(timeline).map { $0 < 50 } == true, "a leader on timeline \(timeline)")
                try cluster.start(old)
                // The members also forget the number once it is gone.
                if round == 1 { try put("era", nil) }
                for number in addresses.indices { try put("members/x\(number)", nil) }
                try cluster.waitUntilHealthy()
            }
            for member in cluster.members {
                let text = readText(member.log) ?? ""
                // Once for each time that something new was found, not once a second.
                let warnings = text.split(separator: "\n").count { $0.contains("ignoring timeline 4000000000") }
                try check(warnings <= 4, "\(member.name) says it \(warnings) times")
                for address in addresses where member.agentPid == agents[member.number - 1] {
                    try check(text.contains(address), "\(member.name) does not name \(address)")
                }
            }
            try cluster.auditIfRewound()
        }
    }

    @Test("An agent that crashes logs it", .timeLimit(.minutes(30)))
    func crash() async throws {
        try await TestCluster.with(.embedded) { cluster in
            let leader = try cluster.leader()
            guard let victim = cluster.members.first(where: { $0 !== leader }) else {
                throw SystemFailure("no replica")
            }
            // As in a release build. A debug build writes a backtrace first, which takes minutes on a busy machine.
            try cluster.stop(victim)
            try cluster.start(victim, environment: ["SWIFT_BACKTRACE": "enable=no"])
            try cluster.waitUntilHealthy()
            try cluster.send(SIGILL, to: victim, .agent)
            try waitUntil("\(victim.name) logs its crash", within: 60) {
                (readText(victim.log) ?? "").contains(
                    "\nCRITICAL: matriarch has crashed: illegal instruction (signal 4)")
            }
            try waitUntil("\(victim.name)'s agent has ended", within: 60) { victim.agentPid == nil }
            try cluster.start(victim)
            try cluster.waitUntilHealthy()
        }
    }
}
