import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A directory in which agents' programs are replaced as a package manager does it: by new files at the same paths.
struct InstalledPrograms {
    let cluster: TestCluster
    var directory: String { "\(cluster.directory)/bin" }
    private static let names = ["matriarch", "matriarch-guard"]
    static let slowWrite = "would hang at its start"

    /// Installs copies of the programs of a release.
    init(_ cluster: TestCluster, release: String) throws {
        self.cluster = cluster
        let copy = try CommandResult.run(
            ["/usr/bin/install", "-D", "-t", directory] + Self.names.map { "\(release)/\($0)" },
            directory: cluster.directory)
        try check(copy.status == 0, copy.output)
    }

    /// Installs the programs of this build.
    func installCurrent() throws {
        for name in Self.names {
            let path = "\(directory)/\(name)"
            try check(unlink(path) == 0 && symlink("\(cluster.environment.programs)/\(name)", path) == 0, path)
        }
    }

    /// Installs an agent that passes its check, and then fails to start.
    func installBrokenAgent() throws {
        let path = "\(directory)/matriarch"
        unlink(path)
        try writeFile(path, "#!/bin/sh\n[ \"$1\" != run ] && exec \(cluster.environment.programs)/matriarch \"$@\"\n")
        try check(chmod(path, 0o755) == 0, "chmod")
    }

    /// Installs an agent that passes its check, and then cannot be executed.
    func installVanishingAgent() throws {
        let path = "\(directory)/matriarch"
        unlink(path)
        try writeFile(path, "#!/bin/sh\necho 'not a program' >\"$0\"\n")
        try check(chmod(path, 0o777) == 0, "chmod")
    }

    /// Runs `matriarch upgrade agent`, and checks its exit status and output.
    func upgrade(_ member: TestCluster.Member, _ options: String..., status: Int32 = 0, prints text: String) throws {
        func run() throws -> CommandResult {
            try cluster.matriarchWithoutURL(["upgrade", "agent", member.configuration] + options, within: 120)
        }
        var result = try run()
        // A busy machine can delay the test write like a disk that hangs. The command then asks to be repeated.
        let deadline = clockNow() + 120
        while text != Self.slowWrite, result.output.contains(Self.slowWrite), clockNow() < deadline {
            result = try run()
        }
        try check(result.status == status && result.output.contains(text), "status \(result.status): \(result.output)")
    }
}

/// `matriarch upgrade agent` between two agents of this release.
@Suite(.serialized) struct AgentUpgradeTests {
    @Test(.timeLimit(.minutes(30)))
    func `the leader's new agent fails no health check while a busy server keeps it waiting`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 60)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            let leader = cluster.members[0]
            try cluster.start(leader, of: programs.directory)
            try cluster.waitUntilHealthy(within: 90)
            let postmaster = try cluster.pid(leader, .postmaster)
            let path = "\(programs.directory)/matriarch"
            unlink(path)
            try writeFile(
                path,
                """
                #!/bin/sh
                if [ "$1" = run ]; then kill -STOP \(postmaster); (sleep 6; kill -CONT \(postmaster)) & touch \(leader.directory)/new; fi
                exec \(cluster.environment.programs)/matriarch "$@"
                """)
            chmod(path, 0o755)
            let accepted = try LocalHTTP.call("POST", port: leader.restPort, "/upgrade-agent", within: 60)
            try check(accepted.status == 202, accepted.body)
            try waitUntil("the new program runs", within: 60) { readText("\(leader.directory)/new") != nil }
            let answer = try LocalHTTP.call("GET", port: leader.restPort, "/primary", within: 60)
            try check(answer.status == 200, answer.body)
        }
    }

    @Test(.timeLimit(.minutes(30)), arguments: StoreKind.interchangeable)
    func `new agents take over without a restart, and a broken one causes a failover`(store: StoreKind) async throws {
        var plan = ClusterPlan(store, ttl: store == .consul ? 20 : 10)
        plan.members = 2
        plan.synchronousMode = "true"
        plan.dynamicLines = ["    takeover_after: 1s"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            for member in cluster.members { try cluster.start(member, of: programs.directory) }
            try cluster.waitUntilHealthy(within: 90)
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let writers = try Writers(cluster)
            func processes() -> [pid_t?] { cluster.members.flatMap { [$0.agentPid, $0.guardPid, $0.postmasterPid] } }
            let before = processes()
            try programs.upgrade(leader, prints: "already runs the installed program")

            try programs.installCurrent()
            try cluster.edit(leader, [("name: \(leader.name)", "name: other")])
            try programs.upgrade(leader, status: 1, prints: "has no member other")
            try cluster.edit(leader, [("name: other", "name: \(leader.name)")])
            let password = "password: '\(cluster.password)'"
            for (other, refusal) in [
                ("password: 'not-yet-valid'", "could not connect to PostgreSQL"),
                ("password: {command: 'sleep 2.1; echo \(cluster.password)'}", "must have its secrets within"),
            ] {
                try cluster.edit(leader, [(password, other)])
                try programs.upgrade(leader, status: 1, prints: refusal)
                try cluster.edit(leader, [(other, password)])
            }
            try programs.upgrade(leader, prints: "\(leader.name) is still the leader")
            try programs.upgrade(standby, prints: "the guard still runs its old program")
            try programs.upgrade(standby, prints: "already runs the installed program")
            try check(processes() == before, "the processes were \(before), and are \(processes())")
            try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)

            let oldGuard = leader.guardPid
            let restart = try cluster.matriarch(["restart", leader.name, "--force"])
            try check(restart.status == 0, restart.output)
            try check(leader.guardPid != oldGuard, "the restart has not replaced the guard")
            try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)
            try waitUntil("\(standby.name) is a synchronous standby", within: 60) {
                try LocalHTTP.call("GET", port: standby.restPort, "/sync", within: 30).status == 200
            }

            // The command would wait for the new agent until its timeout.
            try programs.installBrokenAgent()
            try waitUntil("\(leader.name) accepts the request", within: 60, every: 0.5) {
                try LocalHTTP.call("POST", port: leader.restPort, "/upgrade-agent", body: [:], within: 30).status == 202
                    && (try? leader.agent?.waitForEnd(within: 5)) != nil
            }
            try writers.waitForWrite(after: clockNow(), on: standby.name, within: 90)
            try waitUntil("the guard stops PostgreSQL on \(leader.name)", within: 60) { leader.postmasterPid == nil }
            try writers.stop()
            try Writers.requireOneWriter(writers.acknowledgements)
            try check(try writers.lost(writers.acknowledgements, on: standby) == 0, "acknowledged writes are lost")
            try cluster.audit()
            // A guard without an agent would wait for one for half a minute.
            try cluster.send(SIGTERM, to: leader, .guardProcess)
        }
    }

    @Test(.timeLimit(.minutes(30)), .enabled(if: LoopDisk.obstacle() == nil, "no file system can be frozen here"))
    func `the agent is not replaced while the disk of state_dir hangs`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        plan.hasLoopDisks = true
        plan.hasStateApart = true
        try await TestCluster.with(plan, starts: false) { cluster in
            // The second member only lends its disk.
            let (member, lender) = (cluster.members[0], cluster.members[1])
            try makeDirectory("\(lender.volume)/state", account: cluster.environment.account)
            try check(symlink("\(lender.volume)/state", member.stateDirectory) == 0, "symlink")
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            try cluster.start(member, of: programs.directory)
            func leads() throws -> Bool {
                try LocalHTTP.call("GET", port: member.restPort, "/primary", within: 30).status == 200
            }
            try waitUntil("\(member.name) leads", within: 60) { try leads() }
            let postmaster = member.postmasterPid
            try programs.installCurrent()

            let disk = try cluster.loopDisk(of: lender)
            try disk.freeze()
            defer { disk.thaw() }
            try programs.upgrade(member, status: 1, prints: InstalledPrograms.slowWrite)
            try check(try leads(), "\(member.name) no longer leads")

            disk.thaw()
            try programs.upgrade(member, prints: "\(member.name) is still the leader")
            try check(member.postmasterPid == postmaster, "PostgreSQL has restarted")
        }
    }
}
