import ClusterModel
import HighAvailability
import LocalCluster
import PluginInterfaces
import PostgresControl

extension DemoRun {
    /// Kills the leader: no row may be missing afterwards, and it must become a replica.
    func check() async throws {
        terminal.say(await table().trimmedLines)
        guard let first = member(writer.leader) else { throw CommandFailure("no member accepts writes") }
        terminal.say("\(first.name) is the leader. Writing a row and waiting until the replicas have it.")
        _ = try await query(
            first, "create table quickstart (what text primary key); insert into quickstart values ('before')")
        for member in cluster.members { try await waitForRow("before", on: member) }

        var old = first
        try await wait("both replicas can take over", within: .seconds(60)) {
            guard let leader = await leaderWithSuccessors() else { return false }
            old = leader
            return true
        }
        let killed = SystemClock.now()
        _ = writer.takeOutages()
        terminal.say("Killed \(old.name): \(cluster.kill(old)) processes (agent, guard, PostgreSQL)")
        try await wait("another member is the leader", within: .seconds(60)) {
            writer.leader != nil && writer.leader != old.name
        }
        guard let new = member(writer.leader) else { throw CommandFailure("no member accepts writes") }
        terminal.say("\(new.name) is the leader after \((SystemClock.now() - killed).tenths) s.")
        _ = try await query(new, "insert into quickstart values ('after')")
        let rows = try await query(new, "select string_agg(what, ',' order by what desc) from quickstart")
        guard rows == "before,after" else {
            throw CommandFailure("a row from before or after the failover is missing: \(rows ?? "")")
        }
        terminal.say("The rows from before and after the failover exist.")

        try cluster.start(old)
        try await wait("\(old.name) is a replica", within: .seconds(90)) {
            let streaming = "select count(*) from pg_stat_wal_receiver where status = 'streaming'"
            return (try? await query(old, streaming)) == "1"
        }
        try await waitForRow("after", on: old)
        terminal.say("\(old.name) is a replica now.")
        terminal.say(await table().trimmedLines)
    }

    private func waitForRow(_ row: String, on member: DemoCluster.Member) async throws {
        try await wait("\(member.name) has the row", within: .seconds(20)) {
            (try? await query(member, "select count(*) from quickstart where what = '\(row)'")) == "1"
        }
    }

    private func query(_ member: DemoCluster.Member, _ statement: String) async throws -> String? {
        guard let target = writer.target(of: member.name) else { return nil }
        let connection = try await PostgresConnection.connect(target, within: .seconds(3))
        let result = try await connection.simpleQuery(statement, within: .seconds(10))
        await connection.close()
        return result.value
    }
}
