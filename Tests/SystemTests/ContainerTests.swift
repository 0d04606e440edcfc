import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// The agent's program as process 1, with a process namespace as the container.
@Suite(.enabled(if: geteuid() == 0, "only root can make process namespaces")) struct ContainerTests {
    @Test(.timeLimit(.minutes(30)))
    func `process 1 waits for every orphan, and stops PostgreSQL when it is told to end`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.postgresqlLines = ["  callbacks: {on_start: @DIR@/start.sh}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            // What the script leaves in the background loses its parent, and ends later.
            let script = "#!/bin/sh\n(sleep 1; : > \(member.directory)/gone) >/dev/null 2>&1 &\n"
            try writePrivate(script, to: "\(member.directory)/start.sh", account: cluster.environment.account)
            try check(chmod("\(member.directory)/start.sh", 0o700) == 0, "chmod")
            try cluster.start(
                member, through: ["/usr/bin/unshare", "--pid", "--fork", "--kill-child", "--mount-proc"])
            try cluster.waitUntilHealthy(within: 90)
            let first = try #require(member.agentPid.flatMap { children(of: $0).first })
            try waitUntil("the orphan has ended", within: 60) { access("\(member.directory)/gone", F_OK) == 0 }
            try waitUntil("no zombie is left", within: 60) {
                let dead = children(of: first).filter { !isAlive($0) }
                if dead.isEmpty { return true }
                throw SystemFailure("\(dead)")
            }

            // As a platform leaves a volume that it has mounted.
            try check(chmod(member.dataDirectory, 0o2770) == 0, "chmod")
            try cluster.requireCommand(["restart", "--force", member.name], on: member)
            try cluster.waitUntilHealthy(within: 90)

            kill(first, SIGTERM)
            try member.agent?.waitForEnd(within: 60)
            try check(member.agent?.exitStatus == 0, "process 1 ended with \(member.agent?.exitStatus ?? -1)")
            let log = readText("\(member.dataDirectory).matriarch/postgres.log") ?? ""
            try check(log.contains("database system is shut down"), "PostgreSQL was killed")
            try check(member.logText.contains("database system is shut down"), "the output lacks PostgreSQL's log")
            // Its number means another process out here.
            unlink("\(member.dataDirectory).matriarch/guard.lock")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `process 1 kills a hung leader's agent, and PostgreSQL stops cleanly`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.ttl = 30
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            try cluster.start(
                member, through: ["/usr/bin/unshare", "--pid", "--fork", "--kill-child", "--mount-proc"])
            try cluster.waitUntilHealthy(within: 90)
            let first = try #require(member.agentPid.flatMap { children(of: $0).first })
            let agent = try #require(
                children(of: first).first { readText("/proc/\($0)/cmdline") == readText("/proc/\(first)/cmdline") })
            // The shorter limit of a leader comes with a keep-alive, which is sent 16 times in a lease.
            sleep(5)

            kill(agent, SIGSTOP)
            try member.agent?.waitForEnd(within: 90)
            try check(member.agent?.exitStatus == 137, "process 1 ended with \(member.agent?.exitStatus ?? -1)")
            try check(member.logText.contains("the agent has hung"), "the output lacks the reason")
            let log = readText("\(member.dataDirectory).matriarch/postgres.log") ?? ""
            try check(log.contains("database system is shut down"), "PostgreSQL was killed")
            try check(!log.contains("immediate shutdown"), "the shutdown was not clean")
            // Its number means another process out here.
            unlink("\(member.dataDirectory).matriarch/guard.lock")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `behind an init, the output has PostgreSQL's log, and the liveness file shows a hang`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let file = "\(member.directory)/alive"
            func isAlive() -> Bool {
                var facts = stat()
                return stat(file, &facts) == 0 && facts.st_mtim.tv_sec > time(nil)
            }
            try cluster.start(member, environment: ["container": "oci", "MATRIARCH_LIVENESS_FILE": file])
            try cluster.waitUntilHealthy(within: 90)
            try waitUntil("the output has the log", within: 60) { member.logText.contains("ready to accept") }
            try waitUntil("the agent shows life", within: 60, isAlive)

            let agent = try #require(member.agentPid)
            do {
                kill(agent, SIGSTOP)
                defer { kill(agent, SIGCONT) }
                try waitUntil("the file shows the hang", within: 60) { !isAlive() }
            }
            try waitUntil("the agent shows life again", within: 60, isAlive)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a member's name whose lookup hangs does not keep the leader from reaching the others`() async throws {
        try await TestCluster.with(ClusterPlan(.zooKeeper), starts: false) { cluster in
            let (leader, standby, gone) = (cluster.members[0], cluster.members[1], cluster.members[2])
            // The resolver opens this file before it asks a name server, and nothing ever writes to it.
            let pipe = "\(leader.directory)/aliases"
            try check(mkfifo(pipe, 0o644) == 0, "mkfifo")
            try cluster.start(leader, environment: ["HOSTALIASES": pipe])
            try waitUntil("it accepts writes", within: 90) { try cluster.isWritable(leader) }
            for (member, host) in [(gone, "gone"), (standby, "localhost")] {
                let address = "\(host):\(member.restPort)"
                try cluster.start(
                    member, environment: ["HOSTALIASES": pipe, "MATRIARCH_RESTAPI_CONNECT_ADDRESS": address])
                try waitUntil("\(member.name) streams", within: 90) {
                    try cluster.query(member, "select status from pg_stat_wal_receiver") == "streaming"
                }
            }

            try cluster.stop(leader)
            try check(
                leader.logText.contains("\(standby.name) has received all WAL"), "\(standby.name) was not reached")
            try waitUntil("the standby is promoted", within: 60) { try cluster.isWritable(standby) }
        }
    }
}
