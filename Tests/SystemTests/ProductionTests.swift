import ClusterHarness
import ClusterModel
import Foundation
import TestServers
import Testing

/// Servers with the settings that sites have.
@Suite(.serialized) struct ProductionTests {
    private func plan(logging destination: String = "stderr") -> ClusterPlan {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.parameters = ["logging_collector": "'on'", "log_destination": destination, "work_mem": "8MB"]
        return plan
    }

    private func logs(of member: TestCluster.Member) -> String {
        let directory = member.dataDirectory + "/log"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return names.compactMap { readText("\(directory)/\($0)") }.joined()
    }

    @Test(.timeLimit(.minutes(30)), arguments: ["stderr", "csvlog"])
    func `a standby starts despite a faulty access rule and an empty lock file`(destination: String) async throws {
        try await TestCluster.with(plan(logging: destination)) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let rules = ["local all all trust", "host all all 0.0.0.0/0 md5", "host replication all 0.0.0.0/0 md5"]
            try cluster.stop(standby)
            try cluster.set([
                "postgresql": ["pg_hba": .array((rules + ["host all all app.invalid/32 md5"]).map { .string($0) })]
            ])
            try writePrivate("", to: standby.dataDirectory + "/postmaster.pid", account: cluster.environment.account)
            try cluster.start(standby)
            try cluster.waitUntilStreams(standby)
            try waitUntil("the rule is reported", within: 60) {
                try cluster.matriarch(["list"]).output.contains("\(standby.name): pg_hba.conf")
            }
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a member keeps its log and its ALTER SYSTEM, which the reports show`() async throws {
        try await TestCluster.with(plan()) { cluster in
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old })
            _ = try cluster.query(old, "alter system set work_mem = '64MB'")
            for member in cluster.members {
                _ = try cluster.query(
                    member, "select pg_reload_conf(); do $$ begin raise log 'on \(member.name)'; end $$")
            }
            try waitUntil("list reports the override", within: 60) {
                try cluster.matriarch(["list"]).output.contains("ALTER SYSTEM overrides 8MB with 64MB")
            }
            _ = try cluster.query(old, "alter system set max_files_per_process = 900")
            try cluster.set(["postgresql": ["parameters": ["max_files_per_process": 800]]])
            try waitUntil("list reports the override that waits for a restart", within: 60) {
                try cluster.matriarch(["list"]).output.contains("ALTER SYSTEM overrides 800 with 900")
            }
            let shown = try cluster.matriarch(["settings", "work_mem"]).output
            try check(shown.contains("64MB") && shown.contains("ALTER SYSTEM on \(old.name)"), shown)
            let examined = try cluster.matriarchWithoutURL(["doctor", old.configuration]).output
            try check(examined.contains("the members differ in work_mem"), examined)

            try cluster.killAll(old)
            _ = try cluster.waitForLeader(otherThan: old, within: 60)
            try cluster.start(old)
            try cluster.waitUntilStreams(old)
            try check(try cluster.query(old, "show work_mem") == "64MB", "the rewind has changed the parameter")
            try check(logs(of: old).contains("on \(old.name)"), "the rewind has removed the log")
            let pending = "select count(*) from pg_settings where pending_restart and name <> 'max_files_per_process'"
            try check(try cluster.query(new, pending) == "0", "the promoted server has a pending restart")

            let started = try cluster.query(old, "select pg_postmaster_start_time()")
            try waitUntil("the standby is reinitialized", within: 60) {
                try cluster.matriarch(["reinit", old.name, "--force"]).status == 0
            }
            try waitUntil("it runs on the new data", within: 60) {
                (try? cluster.query(old, "select pg_postmaster_start_time()")).map { $0 != started } == true
            }
            let log = logs(of: old)
            try check(log.contains("'on \(old.name)'"), "the copy has removed the log")
            try check(!log.contains("'on \(new.name)'"), "it has the leader's log")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `unlogged tables survive a clean stop of the cluster, and a switchover warns of them`() async throws {
        try await TestCluster.with(plan()) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            _ = try cluster.query(leader, "create unlogged table staging as select generate_series(1, 1000)")
            try waitUntil("the plan warns", within: 60) {
                try cluster.matriarch(["plan", "switchover"]).output.contains("unlogged tables will be empty")
            }
            for member in [standby, leader] { try cluster.stop(member) }
            try cluster.start(leader)
            try waitUntil("it accepts writes", within: 60) { try cluster.isWritable(leader) }
            try check(try cluster.query(leader, "select count(*) from staging") == "1000", "the table is empty")
            try cluster.start(standby)
            try cluster.waitUntilStreams(standby)
        }
    }
}
