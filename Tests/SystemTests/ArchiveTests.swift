import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// The archive has all WAL of the cluster, whoever wrote it.
@Suite(.serialized) struct ArchiveTests {
    /// A cluster of two that archives as PostgreSQL's manual does. While the file `slow` exists, a segment is written in two
    /// steps with a pause between them, and while `down` exists, archiving fails.
    private struct Site {
        let cluster: TestCluster
        let archive: String

        static func with(readsBack: Bool, _ body: @escaping @Sendable (Site) throws -> Void) async throws {
            let archive = "\(SystemEnvironment.workPlace)/archive.\(UInt32.random(in: 0 ... .max))"
            try makeDirectory(archive, account: try SystemEnvironment.read().account)
            defer { removeTree(archive) }
            var plan = ClusterPlan(.embedded)
            plan.members = 2
            plan.initdbLines = ["    - wal-segsize: '1'"]
            let command =
                "! ls \(archive) | grep down && test ! -f \(archive)/%f && head -c 9000 %p >\(archive)/%f && "
                + "while test -e \(archive)/slow; do sleep 0.1; done && cp %p \(archive)/%f"
            plan.parameters = ["archive_mode": "'on'", "archive_command": "'\(command)'"]
            plan.dynamicLines = ["      parameters: {wal_keep_size: 16MB}"]
            // Like WAL-G's daemon, it puts the data directory in front of the path.
            if readsBack {
                plan.postgresqlLines = ["  recovery_conf: {restore_command: 'cp \(archive)/%f @DIR@/volume/data/%p'}"]
            }
            try await TestCluster.with(plan) { cluster in
                defer { unlink("\(archive)/slow") }
                let site = Site(cluster: cluster, archive: archive)
                let leader = try cluster.leader()
                let standby = try #require(cluster.members.first { $0 !== leader })
                try site.waitForWhole(try site.segments(1, on: leader))
                try waitUntil("the standby has the archive's slot", within: 60) {
                    try cluster.query(standby, "select count(*) from pg_replication_slots where slot_name ~ 'archive'")
                        == "1"
                }
                try body(site)
            }
        }

        func put(_ name: String, _ text: String = "") throws {
            try writePrivate(text, to: "\(archive)/\(name)", account: cluster.environment.account)
        }

        /// Writes and completes segments, and returns their names.
        func segments(_ count: Int, on member: TestCluster.Member) throws -> [String] {
            try (0..<count).map { _ in
                try cluster.query(member, "select txid_current(); select pg_walfile_name(pg_switch_wal())")
            }
        }

        func size(_ name: String) -> Int {
            var facts = stat()
            return stat("\(archive)/\(name)", &facts) == 0 ? facts.st_size : 0
        }

        func waitForWhole(_ names: [String]) throws {
            try waitUntil("the archive has \(names)", within: 60) { names.allSatisfy { size($0) == 1 << 20 } }
        }

        func waitForList(toSay text: String, _ isSaid: Bool = true) throws {
            try waitUntil("list \(isSaid ? "says" : "no longer says") '\(text)'", within: 60, every: 0.5) {
                let said = try cluster.matriarch(["list"]).output.split(whereSeparator: \.isWhitespace)
                    .joined(separator: " ")
                try check(said.contains(text) == isSaid, said)
                return true
            }
        }

        func waitUntilReceived(from leader: TestCluster.Member, by standby: TestCluster.Member) throws {
            let position = try cluster.query(leader, "select pg_current_wal_lsn()")
            try waitUntil("\(standby.name) has replayed \(position)", within: 60) {
                try cluster.query(standby, "select pg_last_wal_replay_lsn() >= '\(position)'") == "t"
            }
        }
    }

    @Test("A switchover does not wait for archive_command, and does not kill it", .timeLimit(.minutes(30)))
    func switchover() async throws {
        try await Site.with(readsBack: false) { site in
            let (cluster, old) = (site.cluster, try site.cluster.leader())
            try site.put("slow")
            let backlog = try site.segments(3, on: old)
            try waitUntil("the first segment is being written", within: 60) { site.size(backlog[0]) > 0 }
            let result = try cluster.matriarch(["switchover", "--force"])
            try check(result.status == 0, "switchover: \(result.output)")
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            // The old leader's last deadline has passed by then.
            let expiry = clockNow() + Double(cluster.ttl) + 1
            try waitUntil("the old lease has expired", within: 60) { clockNow() > expiry }
            unlink("\(site.archive)/slow")
            try site.waitForWhole(backlog + (try site.segments(1, on: new)))
            try cluster.waitUntilHealthy()
            let failures = try cluster.query(new, "select failed_count from pg_stat_archiver")
            try check(failures == "0", "the new leader has tried a segment that was archived")
        }
    }

    @Test(
        "A lost leader's backlog is archived, and its torn segment is reported", .timeLimit(.minutes(30)),
        arguments: [true, false])
    func lostHost(readsBack: Bool) async throws {
        try await Site.with(readsBack: readsBack) { site in
            let (cluster, old) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== old })
            try site.put("slow")
            var backlog = try site.segments(24, on: old)
            try waitUntil("the first segment is being written", within: 60) { site.size(backlog[0]) > 0 }
            // A restartpoint would recycle what wal_keep_size does not cover.
            _ = try cluster.query(old, "checkpoint")
            try site.waitUntilReceived(from: old, by: standby)
            _ = try cluster.query(standby, "checkpoint")
            try cluster.killAll(old)
            unlink("\(site.archive)/slow")
            _ = try cluster.waitForLeader(otherThan: old, within: 60)
            let torn = backlog.removeFirst()
            try site.waitForWhole(backlog + (try site.segments(1, on: standby)))
            // If the old leader had not yet published the segment before it, that one is unconfirmed too.
            try site.waitForList(toSay: readsBack ? "has a different \(torn)" : " is unconfirmed")
            try site.waitForList(toSay: torn)
            try check(site.size(torn) == 9000, "the torn file was overwritten")
            unlink("\(site.archive)/\(torn)")
            try site.waitForWhole([torn])
            try site.waitForList(toSay: torn, false)
        }
    }

    @Test("WAL that no member has is reported until there is a newer backup", .timeLimit(.minutes(30)))
    func loss() async throws {
        try await Site.with(readsBack: false) { site in
            let (cluster, old) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== old })
            // A segment from before the standby's base backup would count as missing too, until the store has its proof.
            let segment = try #require(LSN(text: try cluster.query(old, "select pg_current_wal_lsn()"))).bytes >> 20
            try waitUntil("the leader has published its progress", within: 60, every: 0.5) {
                let keys = try cluster.matriarchWithoutURL(["store", "backup", "-c", old.configuration]).output
                let position = keys.firstMatch(of: /"position[\\": ]+([0-9A-F]+\/[0-9A-F]+)/)
                return position.flatMap { LSN(text: String($0.1)) }.map { $0.bytes >> 20 >= segment } == true
            }
            try site.put("down")
            let backlog = try site.segments(2, on: old)
            _ = try site.segments(1, on: old)
            _ = try cluster.query(old, "checkpoint")
            try site.waitUntilReceived(from: old, by: standby)
            try cluster.killAll(old)
            for name in backlog { unlink("\(standby.dataDirectory)/pg_wal/\(name)") }
            unlink("\(site.archive)/down")
            _ = try cluster.waitForLeader(otherThan: old, within: 60)
            try site.waitForList(toSay: "2 files, from \(backlog[0]) on, are missing")
            let metrics = try LocalHTTP.call("GET", port: standby.restPort, "/metrics", within: 30).body
            try check(metrics.contains(/matriarch_archive_missing_files\S* 2/), "the metric does not show it")
            let doctor = try cluster.matriarchWithoutURL(["doctor", "-c", standby.configuration])
            try check(doctor.status == 1 && doctor.output.contains(backlog[0]), doctor.output)
            let stop = PostgresServer.majorVersion >= 15 ? "pg_backup_stop(false)" : "pg_stop_backup(false, false)"
            let start =
                PostgresServer.majorVersion >= 15 ? "pg_backup_start('b', true)" : "pg_start_backup('b', true, false)"
            _ = try cluster.query(standby, "select \(start); select \(stop)")
            try site.waitForList(toSay: "are missing", false)
            try cluster.start(old)
            try site.waitForWhole(backlog)
        }
    }

    @Test("A standby archives the WAL that somebody has removed from the leader's queue", .timeLimit(.minutes(30)))
    func removedFromQueue() async throws {
        try await Site.with(readsBack: false) { site in
            let (cluster, leader) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== leader })
            try site.put("down")
            let backlog = try site.segments(3, on: leader)
            try site.waitUntilReceived(from: leader, by: standby)
            try waitUntil("the archiver has tried a later file, and is back at the first", within: 60) {
                let failures = "select failed_count >= 9 and last_failed_wal = '\(backlog[0])' from pg_stat_archiver"
                return try cluster.query(leader, failures) == "t"
            }
            unlink("\(leader.dataDirectory)/pg_wal/\(backlog[0])")
            try waitUntil("the standby has made a copy", within: 60) {
                access("\(standby.stateDirectory)/unarchived/\(backlog[0])", F_OK) == 0
            }
            unlink("\(site.archive)/down")
            try site.waitForWhole(backlog + (try site.segments(1, on: leader)))
        }
    }

    @Test("A segment that only one of two destinations has stays in the queue", .timeLimit(.minutes(30)))
    func secondDestination() async throws {
        try await Site.with(readsBack: true) { site in
            let (cluster, leader) = (site.cluster, try site.cluster.leader())
            let command =
                "cp %p \(site.archive)/%f && test ! -e \(site.archive)/away && cp %p \(site.archive)/second.%f"
            try site.put("away")
            _ = try cluster.query(leader, "alter system set archive_command = '\(command)'")
            _ = try cluster.query(leader, "select pg_reload_conf()")
            try waitUntil("the command is in effect", within: 60) {
                try cluster.query(leader, "show archive_command") == command
            }
            let backlog = try site.segments(3, on: leader)
            try waitUntil("the agent has read back the first, and the archiver has tried a later one", within: 60) {
                backlog.dropFirst().contains { site.size($0) > 0 }
            }
            unlink("\(site.archive)/away")
            try site.waitForWhole((backlog + (try site.segments(1, on: leader))).map { "second." + $0 })
        }
    }

    @Test("A timeline that the cluster never had is neither followed nor used", .timeLimit(.minutes(30)))
    func strayTimeline() async throws {
        try await Site.with(readsBack: true) { site in
            let (cluster, old) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== old })
            try cluster.stop(standby)
            try site.put("00000002.history", "1\t0/100000\tno recovery target specified\n")
            try cluster.start(standby)
            try cluster.waitUntilHealthy()
            try check(standby.logText.contains("not following timeline 2"), "the timeline is not reported")
            let result = try cluster.matriarch(["switchover", "--force"])
            try check(result.status == 0, "switchover: \(result.output)")
            try cluster.waitUntilHealthy()
            let next = try site.segments(1, on: standby)
            try check(next[0].hasPrefix("00000003"), "the new leader writes \(next)")
            try site.waitForWhole(next)
            try site.waitUntilReceived(from: standby, by: old)
        }
    }

    /// PostgreSQL would exit if its data is beyond the fork, and choose that timeline otherwise.
    @Test(
        "A standby starts although it has fetched such a timeline's history", .timeLimit(.minutes(30)),
        arguments: ["0/100000", "0/FF000000"])
    func fetchedStrayTimeline(fork: String) async throws {
        try await Site.with(readsBack: true) { site in
            let (cluster, leader) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== leader })
            let history = "1\t\(fork)\tno recovery target specified\n"
            try cluster.stop(standby)
            try site.put("00000002.history", history)
            try writePrivate(
                history, to: "\(standby.dataDirectory)/pg_wal/00000002.history", account: cluster.environment.account)
            try cluster.start(standby)
            try cluster.waitUntilHealthy()
            try check(standby.logText.contains("removed the history file of timeline 2"), "the file was not removed")
            try site.waitUntilReceived(from: leader, by: standby)
        }
    }

    /// PostgreSQL restarts without the agent, and asks the archive for the newest timeline.
    @Test("A standby that crashes does not fetch such a timeline before it is found", .timeLimit(.minutes(30)))
    func strayTimelineAfterCrash() async throws {
        try await Site.with(readsBack: true) { site in
            let (cluster, leader) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== leader })
            let query = "select pid from pg_stat_activity where backend_type = 'background writer'"
            let writer = try #require(pid_t(try cluster.query(standby, query)))
            try site.put("00000002.history", "1\t0/FF000000\tno recovery target specified\n")
            kill(writer, SIGKILL)
            try waitUntil("PostgreSQL has restarted", within: 60) {
                pid_t(try cluster.query(standby, query)).map { $0 != writer } == true
            }
            try check((try? readFile("\(standby.dataDirectory)/pg_wal/00000002.history")) == nil, "it has the history")
            try site.waitUntilReceived(from: leader, by: standby)
        }
    }

    /// After the crash of a backend, PostgreSQL would choose that timeline without a start by the agent.
    @Test("A running standby loses its copy of such a timeline's history", .timeLimit(.minutes(30)))
    func strayTimelineOfRunningStandby() async throws {
        try await Site.with(readsBack: true) { site in
            let (cluster, leader) = (site.cluster, try site.cluster.leader())
            let standby = try #require(cluster.members.first { $0 !== leader })
            let history = "1\t0/100000\tno recovery target specified\n"
            let copy = "\(standby.dataDirectory)/pg_wal/00000002.history"
            try writePrivate(history, to: copy, account: cluster.environment.account)
            try site.put("00000002.history", history)
            try waitUntil("the copy is removed", within: 180, every: 0.2) { (try? readFile(copy)) == nil }
            try site.waitUntilReceived(from: leader, by: standby)
        }
    }
}
