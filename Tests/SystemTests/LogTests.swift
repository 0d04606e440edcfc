import ClusterHarness
import Glibc
import TestServers
import Testing

struct LogTests {
    @Test("The agent begins a new log file when the old one is too large", .timeLimit(.minutes(30)))
    func rotation() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.topLines = ["log: {dir: @DIR@/log, file_size: 1000000, file_num: 2}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let account = cluster.environment.account
            let log = "\(member.directory)/log"
            try makeDirectory(log, account: account)
            let lines = "before\n" + String(repeating: "a line of an earlier day\n", count: 50_000)
            for (name, text) in [("", lines), (".1", "older"), (".2", "oldest")] {
                try writePrivate(text, to: "\(log)/patroni.log\(name)", account: account)
            }
            try cluster.startAll()
            try waitUntil("the old file has another name", within: 60) {
                readText("\(log)/patroni.log.1")?.hasPrefix("before\n") == true
            }
            try check(readText("\(log)/patroni.log.2") == "older", "the second one was not kept")
            try check(access("\(log)/patroni.log.3", F_OK) != 0, "there are more files than file_num")
            try waitUntil("the log goes on", within: 60) {
                readText("\(log)/patroni.log")?.contains("the leader with the lock") == true
            }
        }
    }
}
