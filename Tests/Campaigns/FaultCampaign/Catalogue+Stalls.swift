import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// Servers that cannot commit although their agents run.
extension Catalogue {
    /// `primary_stall_timeout` in seconds.
    static let stallLimit = 3

    /// The operator's own check, which fails while the member's directory has the file `sick`.
    static let ownCheckLines = [
        "health_check:", "  command: \"/bin/sh -c 'test ! -e @DIR@/sick'\"", "  interval: 500ms", "  timeout: 1s",
        "  failures: 2",
    ]

    /// A fault that costs the leader its role. The body causes it, waits for the successor and repairs it. Then the old
    /// leader has to become a standby by itself.
    private static func stalled(
        _ name: String, _ title: String, setting: Fault.Setting = .stall, promise: Fault.Promise = .oneWriter,
        isShort: Bool = false, sparesOldSessions: Bool = false, _ body: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(
            name: "stall-" + name, title: title, group: .stall, needs: setting.hasLoopDisks ? [.loopDisks] : [],
            setting: setting, promise: promise, isShort: isShort, sparesOldSessions: sparesOldSessions, patience: 30
        ) { run in
            if sparesOldSessions { try run.writers.beginNewConnections() }
            try body(run)
            run.end()
            if sparesOldSessions {
                try run.writers.waitForWrite(after: 0, otherThan: run.leader.name, onNewConnection: true, within: 10)
            }
            try run.cluster.waitUntilStreams(run.leader, within: 60)
            try check(run.leader.agentPid != nil, "the agent of \(run.leader.name) has ended")
        }
    }

    private static func awaitSuccessor(_ run: FaultRun) throws {
        let began = run.began ?? clockNow()
        let first = try run.writers.waitForWrite(after: began, otherThan: run.leader.name, from: .outside, within: 30)
        run.note("\(first.member) took writes \(milliseconds(first.acknowledged - began)) ms after the fault began")
    }

    // MARK: Disks

    private static func frozenDisk(_ name: String, _ title: String, setting: Fault.Setting) -> Fault {
        stalled(name, title, setting: setting) { run in
            let disk = try run.cluster.loopDisk(of: run.leader)
            defer { disk.thaw() }
            run.begin(run.leader)
            try disk.freeze()
            try awaitSuccessor(run)
        }
    }

    private static let readOnlyDisk: Fault = stalled(
        "read-only", "The primary's file system read-only; mounted again when another member leads", setting: .stallDisk
    ) { run in
        let disk = try run.cluster.loopDisk(of: run.leader)
        run.begin(run.leader)
        try disk.makeReadOnly()
        try awaitSuccessor(run)
        try run.cluster.repairDisk(of: run.leader)
    }

    /// The disk comes back before, while or after the leader gives way.
    private static let wakingDisk = Fault(
        name: "stall-disk-wakes", title: "The primary's file system frozen for 2.5 to 4.5 s", group: .stall,
        needs: [.loopDisks], setting: .stallDiskQuorum, promise: .keepsAll, patience: 60
    ) { run in
        // Each round has its own part of the two seconds.
        let part = (Double(run.round - 1) + Double.random(in: 0..<1)) / Double(run.rounds)
        let disk = try run.cluster.loopDisk(of: run.leader)
        run.begin(run.leader)
        let length = try disk.freeze(for: 2.5 + 2 * part)
        run.end()
        run.note("the disk was frozen for \(milliseconds(length)) ms")
        // A leader that has just decided to give way may still acknowledge a few writes.
        try run.waitForService(after: clockNow() + 1, within: 30)
    }

    private static func synchronousStandby(_ cluster: TestCluster) throws -> TestCluster.Member? {
        let name = try cluster.list().first { $0["role"]?.string == "sync_standby" }?["name"]?.string
        return cluster.members.first { $0.name == name }
    }

    private static let stalledStandby = Fault(
        name: "stall-standby", title: "The synchronous standby's file system frozen, with synchronous_mode true",
        group: .stall, needs: [.loopDisks], setting: .stallStandby, promise: .keepsAll, patience: 60
    ) { run in
        let steady = try Steady(run)
        guard let victim = try synchronousStandby(run.cluster) else { throw SystemFailure("no standby is synchronous") }
        let disk = try run.cluster.loopDisk(of: victim)
        defer { disk.thaw() }
        run.begin(victim)
        try disk.freeze()
        try run.waitForService(after: clockNow(), within: 30)
        try waitUntil("the other standby is synchronous", within: 15, every: 0.1) { () throws -> Bool in
            guard let now = try synchronousStandby(run.cluster) else { return false }
            return now !== victim
        }
        disk.thaw()
        run.end()
        try steady.require(run, gap: .infinity)
    }

    // MARK: Processes

    private static func stoppedServer(_ name: String, _ title: String, isWhole: Bool) -> Fault {
        stalled(name, title, isShort: isWhole, sparesOldSessions: !isWhole) { run in
            let parent = try run.cluster.pid(run.leader, .postmaster)
            run.begin(run.leader)
            // First, so that it starts no further process.
            kill(parent, SIGSTOP)
            let others: [pid_t] = isWhole ? descendants(of: parent) : []
            for pid in others { kill(pid, SIGSTOP) }
            // If any of them has survived, its late answers are judged.
            defer { for pid in [parent] + others where isAlive(pid) { kill(pid, SIGCONT) } }
            try awaitSuccessor(run)
        }
    }

    /// Kills a backend and stops the startup process, which it returns. A recovery may be over before it is seen.
    static func hangRecovery(of member: TestCluster.Member, _ run: FaultRun, beforeKill: () -> Void = {}) throws
        -> pid_t
    {
        let parent = try run.cluster.pid(member, .postmaster)
        for _ in 1...3 {
            let victim: pid_t = try waitUntil("a client has a session", within: 10) { () throws -> pid_t? in
                try run.cluster.backend(member)
            }
            beforeKill()
            kill(victim, SIGKILL)
            let deadline = clockNow() + 3
            while clockNow() < deadline {
                if let startup = children(of: parent).first(where: { describeProcess($0).contains("startup") }) {
                    kill(startup, SIGSTOP)
                    try waitUntil("the startup process stops", within: 5) { isStopped(startup) || !isAlive(startup) }
                    if isAlive(startup) { return startup }
                }
                pauseFor(0.002)
            }
        }
        throw SystemFailure("the startup process could not be stopped in three recoveries")
    }

    private static let hangingRecovery: Fault = stalled(
        "recovery", "SIGKILL of a server process on the primary, and SIGSTOP of the recovery that follows"
    ) { run in
        let startup = try hangRecovery(of: run.leader, run) { run.begin(run.leader) }
        defer { if isAlive(startup) { kill(startup, SIGCONT) } }
        try awaitSuccessor(run)
    }

    private static let smartShutdown: Fault = stalled(
        "smart-shutdown", "A smart shutdown of the primary while clients keep their sessions", sparesOldSessions: true
    ) { run in
        run.begin(run.leader)
        // What `pg_ctl stop -m smart` sends.
        try run.cluster.send(SIGTERM, to: run.leader, .postmaster)
        try awaitSuccessor(run)
    }

    private static let failingCheck: Fault = stalled(
        "own-check", "The operator's own check fails on the primary", setting: .ownCheck, promise: .keepsAll
    ) { run in
        let file = "\(run.leader.directory)/sick"
        defer { unlink(file) }
        run.begin(run.leader)
        try writePrivate("", to: file, account: run.cluster.environment.account)
        try awaitSuccessor(run)
    }

    static let stalls: [Fault] = [
        frozenDisk("disk", "The primary's file system frozen, with state_dir and the agent's log", setting: .stallDisk),
        frozenDisk("disk-apart", "The primary's file system frozen, state_dir elsewhere", setting: .stallDiskApart),
        readOnlyDisk, wakingDisk,
        stoppedServer("postmaster", "SIGSTOP of the primary's postmaster", isWhole: false),
        stoppedServer("server", "SIGSTOP of all of the primary's PostgreSQL", isWhole: true),
        hangingRecovery, smartShutdown, failingCheck, stalledStandby,
    ]
}
