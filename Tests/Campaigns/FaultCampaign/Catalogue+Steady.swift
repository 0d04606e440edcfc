import ClusterHarness
import Glibc
import TestServers

/// Trouble that a failover would not cure, at the same `primary_stall_timeout` as the stalls.
extension Catalogue {
    /// Passes if the leader and its postmaster are the same afterwards.
    private static func unmoved(
        _ name: String, _ title: String, setting: Fault.Setting, _ body: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(
            name: "steady-" + name, title: title, group: .steady, needs: setting.hasLoopDisks ? [.loopDisks] : [],
            setting: setting, promise: .keepsAll
        ) { run in
            let steady = try Steady(run)
            try body(run)
            run.end()
            // A leader that is still going to give way has done so by then.
            pauseFor(Double(stallLimit) + 1)
            let leader = try run.cluster.leader()
            try check(leader === run.leader, "\(leader.name) leads instead of \(run.leader.name)")
            try steady.require(run, gap: .infinity)
        }
    }

    private static let shortStalls: Fault = unmoved(
        "short-stalls", "The primary's file system frozen 100 times for 1 s", setting: .stallDisk
    ) { run in
        let disk = try run.cluster.loopDisk(of: run.leader)
        let server = try run.cluster.pid(run.leader, .postmaster)
        var longest = 0.0
        run.begin(run.leader)
        for number in 1...100 {
            let length = try disk.freeze(for: 1)
            longest = max(longest, length)
            // A fixed pause would meet the agent's checks at the same point each time.
            pauseFor(Double.random(in: 0.4...0.6))
            try check(isAlive(server), "the postmaster ended after stall \(number); the longest took \(n(longest)) s")
        }
        run.note("the longest stall took \(milliseconds(longest)) ms")
    }

    private static func overloadSeconds() throws -> Int {
        guard let text = SystemEnvironment.variable("MATRIARCH_OVERLOAD_SECONDS") else { return 600 }
        guard let seconds = Int(text), (1...86_400).contains(seconds) else {
            throw SystemFailure("MATRIARCH_OVERLOAD_SECONDS is '\(text)'; it must be a whole number from 1 to 86400")
        }
        return seconds
    }

    private static let overloaded: Fault = unmoved(
        "overload", "Busy loops on all processors, and clients that write as fast as they can", setting: .stall
    ) { run in
        let seconds = try overloadSeconds()
        let server = try run.cluster.pid(run.leader, .postmaster)
        let overload = Overload(run.cluster.connectionString(run.leader, name: "overload"))
        defer { overload.stop() }
        run.begin(run.cluster.members.map(\.name))
        try overload.start()
        let deadline = clockNow() + Double(seconds)
        while clockNow() < deadline {
            pauseFor(1)
            try check(isAlive(server), "the postmaster ended \(n(deadline - clockNow())) s before the overload")
        }
        try check(overload.commits > 0, "the clients of the overload committed nothing")
        run.note("\(seconds) s with \(Overload.loops) busy loops and \(overload.commits) further commits")
    }

    /// Opens sessions until the server has no connection left.
    private static func takeConnections(_ way: String, into sessions: inout [Session]) throws {
        while sessions.count < 1000 {
            do {
                sessions.append(try Session(way))
            } catch {
                if "\(error)".contains("too many clients") { return }
                throw error
            }
        }
        throw SystemFailure("the server accepts more than \(sessions.count) connections")
    }

    private static let noConnections: Fault = unmoved(
        "no-connections", "A superuser's clients have all connections of the primary for 10 s", setting: .stall
    ) { run in
        let way = run.cluster.connectionString(run.leader, name: "pool")
        var sessions: [Session] = []
        try takeConnections(way, into: &sessions)
        run.begin(run.leader)
        let deadline = clockNow() + 10
        while clockNow() < deadline {
            pauseFor(0.1)
            // A connection that becomes free is taken too.
            try takeConnections(way, into: &sessions)
        }
        run.note("\(sessions.count) connections were held")
        sessions.removeAll()
    }

    private static let allDisks: Fault = unmoved(
        "all-disks", "Every member's file system frozen for 8 s, the standbys' thawed a second earlier",
        setting: .stallDisk
    ) { run in
        let own = try run.cluster.loopDisk(of: run.leader)
        let others = try run.replicas.map { try run.cluster.loopDisk(of: $0) }
        defer { for disk in others + [own] { disk.thaw() } }
        run.begin(run.cluster.members.map(\.name))
        for disk in others + [own] { try disk.freeze() }
        pauseFor(7)
        for disk in others { disk.thaw() }
        pauseFor(1)
    }

    static let steadiness: [Fault] = [shortStalls, overloaded, noConnections, allDisks]
}
