import ClusterHarness
import Glibc
import TestServers

/// PostgreSQL's own programs in an operator's hands, although an agent is in charge of the server.
extension Catalogue {
    private struct Deed: Sendable {
        var name: String
        var title: String
        var promise = Fault.Promise.keepsAll
        /// The last value tells whether the cluster is paused.
        var act: @Sendable (TestCluster, TestCluster.Member, Bool) throws -> Void
    }

    /// Holds the agent meanwhile, so that it cannot start PostgreSQL before the operator does.
    private static func outrun(_ cluster: TestCluster, _ member: TestCluster.Member, _ body: () throws -> Void) throws {
        let agent = try cluster.pid(member, .agent)
        kill(agent, SIGSTOP)
        defer { kill(agent, SIGCONT) }
        try body()
    }

    private static func start(_ cluster: TestCluster, _ member: TestCluster.Member) throws {
        // The last processes of a killed server may still be there for a moment.
        try waitUntil("pg_ctl start works", within: 20, every: 0.2) {
            let result = try cluster.pgctl(member, "-w", "-t", "20", "start")
            guard result.status == 0 || member.postmasterPid != nil else { throw SystemFailure(result.output) }
            return true
        }
    }

    private static let deeds = [
        Deed(name: "restart", title: "pg_ctl restart") { cluster, member, _ in
            try outrun(cluster, member) {
                let result = try cluster.pgctl(member, "-m", "fast", "-w", "-t", "20", "restart")
                try check(result.status == 0, "pg_ctl restart: \(result.output)")
            }
        },
        Deed(name: "stop", title: "pg_ctl stop") { cluster, member, isPaused in
            let result = try cluster.pgctl(member, "-m", "fast", "-w", "stop")
            try check(result.status == 0, "pg_ctl stop: \(result.output)")
            // Otherwise the agent starts it.
            if isPaused { try start(cluster, member) }
        },
        Deed(name: "kill", title: "SIGKILL of the postmaster and pg_ctl start", promise: .oneWriter) {
            cluster, member, _ in
            try outrun(cluster, member) {
                let postmaster = try cluster.pid(member, .postmaster)
                kill(postmaster, SIGKILL)
                try waitUntil("the postmaster is gone", within: 10) { !isAlive(postmaster) }
                try start(cluster, member)
            }
        },
    ]

    static func pause(_ run: FaultRun) throws {
        let result = try run.cluster.matriarch(["pause", "--wait"])
        try check(result.status == 0, "matriarch pause: \(result.output)")
    }

    static func resume(_ run: FaultRun) throws {
        let result = try run.cluster.matriarch(["resume", "--wait"])
        try check(result.status == 0, "matriarch resume: \(result.output)")
    }

    private static func byHand(_ deed: Deed, onPrimary: Bool, isPaused: Bool) -> Fault {
        Fault(
            name: "hand-\(deed.name)-\(onPrimary ? "primary" : "replica")\(isPaused ? "-paused" : "")",
            title: "\(deed.title) on \(onPrimary ? "the primary" : "a replica")\(isPaused ? ", in a pause" : "")",
            group: .hand, promise: deed.promise, isShort: deed.name == "restart" && onPrimary && !isPaused
        ) { run in
            let member = onPrimary ? run.leader : try run.replica(0)
            if isPaused { try pause(run) }
            run.begin(member)
            try deed.act(run.cluster, member, isPaused)
            if isPaused {
                let path = onPrimary ? "/primary" : "/replica"
                let known: Void? = try? waitUntil("\(member.name) answers \(path) with 200", within: 10, every: 0.2) {
                    try LocalHTTP.call("GET", host: member.host, port: member.restPort, path, within: 2).status == 200
                }
                // After the pause the agent has to judge a server that it may not even have noticed.
                try resume(run)
                try check(known != nil, "during the pause \(member.name) did not answer GET \(path) with 200")
            }
            // Another member would have taken over by then.
            pauseFor(run.lease * 1.5)
            run.end()
            try run.waitForService(after: clockNow(), within: 60)
            if isPaused {
                try check(try run.cluster.leader() === run.leader, "another member leads after the pause")
            }
        }
    }

    /// Returns when the server has left recovery. A `pg_promote()` that waited would hold up replay with its own snapshot.
    private static func promote(_ member: TestCluster.Member, _ cluster: TestCluster) throws {
        let postmaster = try cluster.pid(member, .postmaster)
        // The server may be stopped before it can answer.
        _ = try? cluster.query(member, "select pg_promote(wait => false)")
        try waitUntil("\(member.name) is promoted", within: 60, every: 0.02) { () throws -> Bool in
            try !isAlive(postmaster) || cluster.query(member, "select pg_is_in_recovery()") == "f"
        }
    }

    /// The promoted server writes until it is stopped. These writes are the operator's, for a second and the time that
    /// a busy machine needs.
    private static func promoted(isPaused: Bool) -> Fault {
        Fault(
            name: "hand-promote-replica\(isPaused ? "-paused" : "")",
            title: "pg_promote() on a replica\(isPaused ? ", in a pause" : "")", group: .hand, promise: .keepsAll,
            isShort: !isPaused, needsCopy: true
        ) { run in
            let steady = try Steady(run)
            let member = try run.replica(0)
            let since = wallNow()
            if isPaused { try pause(run) }
            run.begin(member)
            let from = clockNow()
            try promote(member, run.cluster)
            if isPaused {
                pauseFor(1)
                try resume(run)
            }
            run.concede(member, from: from, to: clockNow() + 1.5)
            try waitUntil("\(member.name) is a standby again", within: 60, every: 0.1) {
                try run.cluster.query(member, "select pg_is_in_recovery()") == "t"
            }
            run.end()
            try run.cluster.requireExplained(member, Rules.promotedByHandStopped, since: since)
            try steady.require(run)
        }
    }

    static let hand: [Fault] =
        deeds.flatMap { deed in
            [true, false].flatMap { onPrimary in
                [false, true].map { byHand(deed, onPrimary: onPrimary, isPaused: $0) }
            }
        } + [
            promoted(isPaused: false), promoted(isPaused: true),
            Fault(
                name: "hand-restart-race",
                title: "pg_ctl restart on the primary, ten times, agent and operator at once",
                group: .hand, promise: .keepsAll
            ) { run in
                run.begin(run.leader)
                for _ in 1...10 {
                    let leader = try waitUntil("one member leads", within: 30) { try run.cluster.leader() }
                    // It fails where the agent was faster.
                    _ = try run.cluster.pgctl(leader, "-m", "fast", "-w", "-t", "10", "restart")
                    try run.waitForService(after: clockNow(), within: 30)
                    pauseFor(run.lease)
                }
                run.end()
            },
        ]
}

/// The primary before something that no client may notice.
struct Steady {
    private let postmaster: pid_t

    init(_ run: FaultRun) throws {
        postmaster = try run.cluster.pid(run.leader, .postmaster)
    }

    /// The same server has taken writes all the time.
    func require(_ run: FaultRun, gap: Double = 2) throws {
        let now = try run.cluster.pid(run.leader, .postmaster)
        try check(now == postmaster, "the primary's PostgreSQL was started anew")
        try check(try run.cluster.isWritable(run.leader), "the primary is none any more")
        try run.requireService(gap: gap)
    }
}
