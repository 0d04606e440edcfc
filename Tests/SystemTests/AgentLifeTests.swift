import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// What service managers and operators do to an agent every day, with real servers.
@Suite(.serialized) struct AgentLifeTests {
    /// Starts the agent on a configuration that it cannot read to its end yet, and returns what completes it.
    private func startReading(_ member: TestCluster.Member, in cluster: TestCluster) throws -> () throws -> Void {
        let path = member.configuration
        guard let text = readText(path) else { throw SystemFailure("no \(path)") }
        unlink(path)
        try check(mkfifo(path, 0o644) == 0 && chmod(path, 0o644) == 0, "mkfifo \(path)")
        try cluster.start(member)
        let pipe = try waitUntil("\(member.name)'s agent reads its configuration", within: 60) {
            let pipe = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
            return pipe < 0 ? nil : pipe
        }
        return {
            // What a reload finds is a file again.
            try writePrivate(text, to: path, account: cluster.environment.account)
            let count = text.utf8.count
            let written = text.withCString { write(pipe, $0, count) }
            close(pipe)
            try check(written == count, "\(written) of \(count) bytes were taken")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `signals that arrive while the agent reads its configuration are handled afterwards`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let finish = try startReading(member, in: cluster)
            member.agent?.send(SIGHUP)
            try finish()
            try cluster.waitUntilHealthy(within: 90)
            let postmaster = member.postmasterPid

            // A stop means PostgreSQL too, whichever agent started it.
            try cluster.killAgent(member)
            try check(member.postmasterPid == postmaster, "PostgreSQL ended with the agent")
            let finishAgain = try startReading(member, in: cluster)
            member.agent?.send(SIGTERM)
            try finishAgain()
            try member.agent?.waitForEnd(within: 60)
            try check(member.agent?.exitStatus == 0, "the agent ended with \(member.agent?.exitStatus ?? -1)")
            try check(member.postmasterPid == nil, "PostgreSQL still runs")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `during a pause, restart starts a stopped PostgreSQL`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            try check(try cluster.matriarch(["pause", "--wait"]).status == 0, "pause")
            for member in cluster.members.sorted(by: { $0 !== leader && $1 === leader }) {
                try cluster.send(SIGINT, to: member, .postmaster)
                try waitUntil("PostgreSQL of \(member.name) is down", within: 60) { member.postmasterPid == nil }
                // The agent must have seen the change, because before that it would restart a running server.
                let answer = try waitUntil("\(member.name) restarts", within: 60, every: 0.5) {
                    let answer = try LocalHTTP.call("POST", port: member.restPort, "/restart", body: [:], within: 40)
                    guard answer.status == 200 else { throw SystemFailure("\(answer.status) \(answer.body)") }
                    return answer.body
                }
                try check(answer == "restarted successfully", answer)
                try check(member.postmasterPid != nil, "PostgreSQL of \(member.name) does not run")
            }
            try check(try cluster.matriarch(["resume", "--wait"]).status == 0, "resume")
            try cluster.waitUntilHealthy()
            try check(try cluster.leader() === leader, "another member leads")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a replica method with no_leader restores a member while no other member runs`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  create_replica_methods: [restore, basebackup]",
            "  restore: {command: @DIR@/restore.sh, no_leader: 1}",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let backup = "\(cluster.directory)/backup"
            for member in cluster.members {
                // Without a backup it fails, and the next method copies the leader.
                let script = """
                    #!/bin/sh
                    for word; do
                        case $word in
                        --datadir=*) data=${word#*=} ;;
                        --connstring=*) from=${word#*=} ;;
                        esac
                    done
                    echo "restoring from '$from'"
                    cp -a \(backup) "$data"
                    """
                let path = "\(member.directory)/restore.sh"
                try writePrivate(script, to: path, account: cluster.environment.account)
                try check(chmod(path, 0o700) == 0, "chmod")
            }
            try cluster.startAll(within: 120)
            let lost = try cluster.leader()
            guard let other = cluster.members.first(where: { $0 !== lost }) else { throw SystemFailure("no replica") }
            _ = try cluster.query(lost, "create table kept as select 1")
            try cluster.stopAll()
            let account = cluster.environment.account
            let moved = try CommandResult.run(
                ["/bin/mv", lost.dataDirectory, backup], account: account, directory: cluster.directory)
            try check(moved.status == 0, moved.output)

            try cluster.start(lost)
            try waitUntil("\(lost.name) leads", within: 90) { try cluster.leader() === lost }
            try check(try cluster.query(lost, "select count(*) from kept") == "1", "the table is there")
            let log = readText(lost.log) ?? ""
            try check(log.contains("clone.withoutLeader"), "the log does not say how the data was made")
            try check(log.contains("restoring from ''"), "the method was given a member to copy from")
            try cluster.start(other)
            try cluster.waitUntilHealthy()
        }
    }

    /// Once, dozens of standbys on one host that each tried five times a second overloaded a store.
    @Test(.timeLimit(.minutes(30)))
    func `a standby whose leader is dead logs that once in five seconds, not five times a second`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            guard let standby = cluster.members.first(where: { $0 !== leader }) else {
                throw SystemFailure("no replica")
            }
            // In a pause it does not become the leader itself.
            try check(try cluster.matriarch(["pause", "--wait"]).status == 0, "pause")
            func lines(_ path: String) -> [Substring] { (readText(path) ?? "").split(separator: "\n") }
            func tries() -> Int {
                lines("\(standby.dataDirectory).matriarch/postgres.log").count {
                    $0.contains("could not connect to the primary server")
                }
            }
            try cluster.killAll(leader)
            let before = tries()
            try waitUntil("\(standby.name) tries to connect", within: 60) { tries() > before }
            let (began, first, logged) = (clockNow(), tries(), lines(standby.log).count)
            try waitUntil("\(standby.name) tries four times more", within: 60) { tries() >= first + 4 }
            let took = clockNow() - began
            // A busy machine makes it longer, never shorter.
            try check(took > 8, "four tries in \(took) s")
            let own = lines(standby.log).count - logged
            try check(Double(own) <= took * 2, "the agent has written \(own) lines in \(took) s")
            try check(try cluster.matriarch(["resume", "--wait"]).status == 0, "resume")
            try cluster.start(leader)
            try cluster.waitUntilHealthy()
            try cluster.auditIfRewound()
        }
    }
}
