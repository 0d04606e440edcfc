import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A client that archives WAL through a permanent slot, as backup tools do.
@Suite(.serialized) struct PermanentSlotTests {
    @Test("pg_receivewal misses no WAL at a failover", .timeLimit(.minutes(30)))
    func archiving() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let old = try cluster.leader()
            // Without a slot, servers keep next to nothing.
            let settings: JSONValue = [
                "slots": ["backup": ["type": "physical"]],
                "postgresql": [
                    "parameters": ["wal_keep_size": "16MB", "min_wal_size": "32MB", "max_wal_size": "48MB"]
                ],
            ]
            let answer = try LocalHTTP.call("PATCH", port: old.restPort, "/config", body: settings, within: 60)
            try check(answer.status == 200, "PATCH /config: \(answer.status)")
            func position(_ member: TestCluster.Member) throws -> String {
                try cluster.query(
                    member,
                    "select coalesce(max(restart_lsn)::text, '') from pg_replication_slots where slot_name = 'backup'")
            }
            for member in cluster.members {
                try waitUntil("\(member.name) has the slot", within: 60) { try !position(member).isEmpty }
            }

            let archive = "\(cluster.directory)/archive"
            try makeDirectory(archive, account: cluster.environment.account)
            let account = cluster.environment.account
            func receive(_ member: TestCluster.Member) throws -> LocalProcess {
                try LocalProcess(
                    "pg_receivewal",
                    [
                        "\(cluster.environment.postgres)/pg_receivewal", "-D", archive, "-S", "backup", "--synchronous",
                        "-d", cluster.connectionString(member, name: "backup"),
                    ], account: account, directory: archive, log: "\(cluster.directory)/archive.log")
            }
            func segments() throws -> [String] {
                try CommandResult.run(["/bin/ls", archive], account: account, directory: archive, within: 60).output
                    .split(separator: "\n").map(String.init).filter { $0.count == 24 }.sorted()
            }
            func fill(_ member: TestCluster.Member) throws {
                for _ in 0..<4 {
                    _ = try cluster.query(member, "select pg_logical_emit_message(true, '', 'x')")
                    _ = try cluster.query(member, "select pg_switch_wal()")
                }
            }
            let first = try receive(old)
            try fill(old)
            try waitUntil("the archive has segments", within: 60) { try segments().count >= 3 }
            // SIGTERM can leave half a segment behind, which pg_receivewal refuses later.
            first.send(SIGINT)
            try first.waitForEnd(within: 60)
            // No client archives these, so the slot has to keep them.
            try fill(old)
            _ = try cluster.query(old, "checkpoint")
            try cluster.killAll(old)
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            _ = try cluster.query(new, "checkpoint")
            let second = try receive(new)
            defer { second.send(SIGTERM) }
            try fill(new)
            try waitUntil("the archive goes on", within: 60) { try segments().contains { $0.hasPrefix("00000002") } }
            let found = try segments()
            let numbers = Set(found.map { $0.suffix(16) }).compactMap { UInt64($0, radix: 16) }.sorted()
            for (one, next) in zip(numbers, numbers.dropFirst()) {
                try check(next == one + 1, "between two segments there is a gap: \(found)")
            }
        }
    }
}
