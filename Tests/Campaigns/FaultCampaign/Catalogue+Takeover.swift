import ClusterHarness
import ClusterModel
import Glibc
import TestServers

extension Catalogue {
    /// Runs until another member takes writes, and brings the old leader back.
    private static func takeover(
        _ name: String, _ title: String, needs: [Fault.Need] = [], isShort: Bool = false,
        lose: @escaping @Sendable (FaultRun) throws -> Void, bringBack: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(
            name: "takeover-" + name, title: title + ", with a lease of 30 s", group: .takeover, needs: needs,
            setting: .takeover,
            promise: .keepsAll, isShort: isShort
        ) { run in
            try forgetTakeovers(run)
            run.begin(run.leader)
            do {
                defer { try? bringBack(run) }
                try lose(run)
                // Far less than the lease.
                try run.waitForService(after: clockNow(), otherThan: run.leader, within: 15)
                if needs.contains(.networks) { try waitUntilLeaderLetsGo(run) }
            }
            run.end()
            try run.waitForService(after: clockNow(), within: 30)
        }
    }

    private static func forgetTakeovers(_ run: FaultRun) throws {
        try run.cluster.forgetTakeovers()
        try run.cluster.waitForSynchronousStandbys()
        try run.waitForService(after: clockNow() + 1, within: 20)
    }

    private static func waitUntilLeaderLetsGo(_ run: FaultRun) throws {
        try waitUntil("the old primary refuses clients long before its lease expires", within: 10, every: 0.1) {
            try run.leader.host.inside { (try? Session(run.cluster.connectionString(run.leader), within: 5)) == nil }
        }
    }

    /// A cut of 10 s during which no standby can take over.
    private static func outage(
        _ name: String, _ title: String, stopsPrimary: Bool, isolating hosts: @escaping @Sendable (FaultRun) -> [Host]
    ) -> Fault {
        Fault(
            name: "takeover-" + name, title: title + " for 10 s, with a lease of 30 s", group: .takeover,
            needs: [.networks, .storeServers],
            setting: .takeover, promise: .keepsAll, hitsOnlyStore: !stopsPrimary
        ) { run in
            try forgetTakeovers(run)
            let began = wallNow()
            try run.cut(hosts(run).map(\.name), leases: 1.0 / 3) {
                for host in hosts(run) { try run.network().isolate(host) }
                if stopsPrimary { try waitUntilLeaderLetsGo(run) }
            }
            try run.waitForService(after: clockNow(), within: 60)
            // After a takeover, `explain` omits the old leader until it has rejoined.
            try run.cluster.waitUntilHealthy()
            let hasStopped = try run.cluster.explain(since: began).contains { $0.rule == "takeover.isolated" }
            try check(
                hasStopped == stopsPrimary, "the leader has \(hasStopped ? "" : "not ")stopped as an isolated one")
        }
    }

    /// Stops hosts briefly again and again: one, some, or all at once. Such a pause is no reason to replace a leader.
    private static let shortPauses = Fault(
        name: "takeover-short-pauses",
        title: "All hosts stopped for half of takeover_after again and again, for a minute, with a lease of 30 s",
        group: .takeover, setting: .takeover, promise: .keepsAll
    ) { run in
        guard let delay = run.settings.takeoverAfter else { throw SystemFailure("takeover_after is not set") }
        let hosts = try run.cluster.members.map { ($0.name, try run.cluster.everything($0)) }
        run.begin(hosts.map(\.0))
        let began = wallNow()
        let end = clockNow() + 60
        var number = 0
        while clockNow() < end {
            // Each host alone, each two, and all.
            let chosen = hosts.indices.filter { (number % ((1 << hosts.count) - 1) + 1) >> $0 & 1 == 1 }
            let pids = chosen.flatMap { hosts[$0].1 }
            for pid in pids { kill(pid, SIGSTOP) }
            pauseFor(Double(delay) / 2)
            for pid in pids { kill(pid, SIGCONT) }
            number += 1
            pauseFor(0.1 * Double(1 + number % 10))
        }
        run.end()
        try run.waitForService(after: clockNow(), within: 30)
        try check(try run.cluster.leader() === run.leader, "another member leads")
        let ended = try run.cluster.explain(since: began).filter {
            ["takeover.end", "takeover.isolated"].contains($0.rule)
        }
        try check(ended.isEmpty, "a term was ended \(ended.count) times")
        run.note("\(number) pauses")
    }

    static let takeovers: [Fault] = [
        takeover(
            "lost-host", "The primary's host cut from everybody", needs: [.networks], isShort: true,
            lose: { try $0.network().isolate($0.leader.host) }, bringBack: { try $0.cluster.healNetwork() }),
        takeover(
            "frozen-host", "SIGSTOP of everything on the primary's host",
            lose: { run in for pid in try run.cluster.everything(run.leader) { kill(pid, SIGSTOP) } },
            bringBack: { run in for pid in try run.cluster.everything(run.leader) { kill(pid, SIGCONT) } }),
        takeover(
            "lost-site", "The primary's host cut from everybody, and a server of the store with it",
            needs: [.networks, .storeServers],
            lose: { run in
                try run.network().isolate(run.leader.host)
                if let server = run.cluster.storeServers.first { try run.network().isolate(server.host) }
            }, bringBack: { try $0.cluster.healNetwork() }),
        outage("all-cut", "All links of all members cut", stopsPrimary: true) { $0.cluster.members.map(\.host) },
        outage("store-lost", "The store unreachable", stopsPrimary: false) { $0.storeHosts },
        outage("store-and-standbys-lost", "The store and the standbys unreachable", stopsPrimary: true) {
            $0.storeHosts + $0.replicas.map(\.host)
        },
        shortPauses,
    ]
}
