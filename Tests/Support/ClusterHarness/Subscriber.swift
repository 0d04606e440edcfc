import ClusterModel
import Glibc
import TestServers

/// A PostgreSQL server outside of the cluster that subscribes to its table `changes`. Requires PostgreSQL 17 or later.
///
/// It has one database and one subscription for each kind of slot. It runs in the network of the calling thread.
package final class Subscriber {
    /// Who creates the slot of a subscription. The raw value is the name of the slot, the subscription and its database.
    package enum Slot: String, CaseIterable, Sendable {
        /// The agent, from `slots` in the dynamic configuration.
        case permanent
        /// The subscriber, with `failover = true`.
        case own
    }

    /// A row of one subscription. Its ID is the time of its insertion, in microseconds.
    package struct Row: Hashable, Sendable {
        package var slot: Slot
        package var id: Int64
    }

    /// The result of a comparison with the leader.
    package struct Difference: Sendable {
        /// The leader has them, and the subscriber has gone past them.
        package var missing: Set<Row> = []
        /// The subscriber has them, and the leader does not.
        package var phantom: Set<Row> = []
        /// The subscriber has applied them more than once.
        package var duplicate: Set<Row> = []

        package init() {}

        /// - Parameters:
        ///   - before: the leader's rows before it committed a row that the subscriber has received.
        ///   - after: the leader's rows after `received` was read.
        package init(_ slot: Slot, before: [Int64], received: [Int64], after: [Int64]) {
            func rows(_ ids: some Sequence<Int64>) -> Set<Row> { Set(ids.map { Row(slot: slot, id: $0) }) }
            var seen: Set<Int64> = []
            duplicate = rows(received.filter { !seen.insert($0).inserted })
            missing = rows(Set(before).subtracting(seen))
            phantom = rows(seen.subtracting(after))
        }

        package var isEmpty: Bool { missing.isEmpty && phantom.isEmpty && duplicate.isEmpty }
        package var summary: String {
            "\(missing.count) missing, \(phantom.count) phantom and \(duplicate.count) duplicate rows"
        }

        /// Adds the rows of another comparison, and returns those that are new.
        @discardableResult
        package mutating func add(_ other: Difference) -> Difference {
            var new = Difference()
            new.missing = other.missing.subtracting(missing)
            new.phantom = other.phantom.subtracting(phantom)
            new.duplicate = other.duplicate.subtracting(duplicate)
            missing.formUnion(new.missing)
            phantom.formUnion(new.phantom)
            duplicate.formUnion(new.duplicate)
            return new
        }
    }

    package let cluster: TestCluster
    package let slots: [Slot]
    private let server: PostgresServer

    private static let table = """
        create table changes (
            id bigint not null default extract(epoch from clock_timestamp()) * 1000000, member text not null);
        create index on changes (id)
        """

    /// A cluster that a subscriber can follow.
    ///
    /// - Parameter manages: `manage_synchronized_standby_slots`; nil leaves it unset.
    package static func plan(
        _ store: StoreKind, ttl: Int, synchronousMode: String, manages: Bool?, slots: [Slot] = Slot.allCases
    ) -> ClusterPlan {
        var plan = ClusterPlan(store, ttl: ttl)
        plan.hasNetwork = true
        plan.synchronousMode = synchronousMode
        // pg_rewind copies all WAL segments, and each promotion adds one.
        plan.initdbLines = ["    - wal-segsize: '1'"]
        plan.parameters = ["min_wal_size": "4MB"]
        plan.dynamicLines = ["      parameters:", "        wal_keep_size: 16MB"]
        // Later versions turn on logical decoding when a slot needs it.
        if PostgresServer.majorVersion < 19 { plan.dynamicLines.append("        wal_level: logical") }
        if let manages { plan.dynamicLines.append("    manage_synchronized_standby_slots: \(manages)") }
        if slots.contains(.permanent) {
            plan.dynamicLines += [
                "    slots:", "      \(Slot.permanent): {type: logical, database: postgres, plugin: pgoutput}",
            ]
        }
        return plan
    }

    /// Creates the publication, starts the server and subscribes.
    package init(_ cluster: TestCluster, slots: [Slot] = Slot.allCases) throws {
        self.cluster = cluster
        self.slots = slots
        server = try PostgresServer(
            settings: [
                "shared_buffers=16MB", "wal_retrieve_retry_interval=500ms", "wal_receiver_timeout=4s",
                "wal_receiver_status_interval=1s",
            ], at: ServerPlace(directory: "\(cluster.directory)/subscriber"))
        try server.start()
        let leader = try waitUntil("one member leads", within: 60) { try cluster.leader() }
        // pgoutput fails on a change that is older than the publication, so both are created before the first row.
        _ = try cluster.query(leader, "\(Self.table); create publication changes for table changes")
        // A subscription ignores connect_timeout. tcp_user_timeout limits its wait for an unreachable host.
        let source =
            "host=\(cluster.members.map(\.host.address).joined(separator: ",")) "
            + "port=\(cluster.members.map { "\($0.postgresPort)" }.joined(separator: ",")) "
            + "user=postgres password=\(cluster.password) dbname=postgres "
            + "target_session_attrs=primary tcp_user_timeout=2000"
        for slot in slots {
            if slot == .permanent {
                try waitUntil("the leader has the permanent slot", within: 60, every: 0.2) {
                    try cluster.query(
                        leader,
                        "select count(confirmed_flush_lsn) from pg_replication_slots where slot_name = '\(slot)'"
                    ) == "1"
                }
            }
            _ = try query("postgres", "create database \(slot)")
            _ = try query(slot.rawValue, Self.table)
            _ = try query(
                slot.rawValue,
                "create subscription \(slot) connection '\(source)' publication changes "
                    + "with (copy_data = false, failover = true, create_slot = \(slot == .own))")
        }
    }

    package var log: String { server.log }

    package func stop() { server.stop() }

    private func query(_ database: String, _ statement: String) throws -> String {
        try Session("host=127.0.0.1 port=\(server.port) user=postgres dbname=\(database)", within: 10)
            .value(statement, within: 60)
    }

    // MARK: Writing

    /// A session whose commits do not wait for a standby, so that a primary that is cut off continues to write.
    private func session(on member: TestCluster.Member, name: String = "test") throws -> Session {
        try Session(cluster.connectionString(member, name: name) + " options='-c synchronous_commit=local'")
    }

    /// Commits one row, and returns its ID.
    package func insert(on member: TestCluster.Member) throws -> Int64 {
        let text = try session(on: member).value("insert into changes (member) values ('\(member.name)') returning id")
        guard let id = Int64(text) else { throw SystemFailure("\(member.name) returned the ID '\(text)'") }
        return id
    }

    /// Makes a primary commit five rows a second until it stops. The loop runs in the server, and outlives its client.
    package func keepWriting(on member: TestCluster.Member) throws {
        let running = try cluster.query(member, "select count(*) from pg_stat_activity where application_name = 'loop'")
        guard running == "0" else { return }
        // A standby's copy of a slot becomes permanent only after a snapshot record has let the original advance.
        let loop = """
            do $$ begin loop
                insert into changes (member) values ('\(member.name)');
                commit;
                perform pg_log_standby_snapshot(), pg_sleep(0.2);
            end loop; end $$
            """
        try check(try session(on: member, name: "loop").send(loop), "cannot start the writer on \(member.name)")
    }

    // MARK: Comparing

    /// Ends the writer of `keepWriting`, and audits the cluster.
    package func audit() throws {
        let leader = try cluster.leader()
        let ending = "select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = 'loop'"
        try waitUntil("the writer has ended", within: 60) { try cluster.query(leader, ending) == "0" }
        try cluster.audit()
    }

    /// Commits a row on the leader, and waits until every subscription has applied it or a later one of that leader.
    /// Returns how many seconds that took.
    @discardableResult
    package func waitUntilCurrent(with leader: TestCluster.Member, within seconds: Double) throws -> Double {
        try keepWriting(on: leader)
        let began = clockNow()
        let id = try insert(on: leader)
        for slot in slots {
            try waitUntil("the subscription '\(slot)' receives rows from \(leader.name)", within: seconds, every: 0.2) {
                try query(
                    slot.rawValue, "select exists (select from changes where id >= \(id) and member = '\(leader.name)')"
                )
                    == "t"
            }
        }
        return clockNow() - began
    }

    /// Compares the rows that were inserted after `since` with those of the leader, which continues to write.
    package func compare(with leader: TestCluster.Member, since: Int64 = 0, within seconds: Double) throws -> Difference
    {
        let statement = "select string_agg(id::text, ',') from changes where id > \(since)"
        func ids(_ text: String) -> [Int64] { text.split(separator: ",").compactMap { Int64($0) } }
        let before = ids(try cluster.query(leader, statement))
        try waitUntilCurrent(with: leader, within: seconds)
        let received = try slots.map { ids(try query($0.rawValue, statement)) }
        let after = ids(try cluster.query(leader, statement))
        try check(try cluster.isWritable(leader), "\(leader.name) was demoted during the comparison")
        var difference = Difference()
        for (slot, rows) in zip(slots, received) {
            difference.add(Difference(slot, before: before, received: rows, after: after))
        }
        return difference
    }
}
