import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// Outages of the store in a cluster with `failsafe_majority`.
extension Catalogue {
    static let majorities = withoutMember + returns + elections

    private static func majority(
        _ name: String, _ title: String, promise: Fault.Promise = .keepsAll, isShort: Bool = false,
        _ act: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(
            name: "majority-" + name, title: title, group: .majority, needs: [.storeServers], setting: .majority,
            promise: promise, isShort: isShort
        ) { run in
            try waitForKeys(run)
            try act(run)
        }
    }

    /// The store and a replica's host are lost together. The store comes back first. No client may notice anything.
    private static func loseBoth(_ run: FaultRun, meanwhile: () throws -> Void) throws {
        let (replica, postmaster) = (try run.replica(1), try run.cluster.pid(run.leader, .postmaster))
        run.begin(replica)
        try killStore(run)
        try run.cluster.killAll(replica)
        try requireFailsafe(run)
        try meanwhile()
        try startStore(run)
        try waitUntil("the leader has the store again", within: 90, every: 0.2) {
            let answer = try LocalHTTP.call(
                "GET", host: run.leader.host, port: run.leader.restPort, "/primary", within: 2)
            return answer.status == 200 && answer.json?["failsafe_mode_is_active"] == nil
        }
        try run.cluster.start(replica)
        run.end()
        try waitForKeys(run)
        try check(try run.cluster.pid(run.leader, .postmaster) == postmaster, "the primary was started again")
        try run.requireService(gap: run.lease / 2)
    }

    private static let withoutMember = [
        majority("store-lost", "The store and a member lost for 3 leases", isShort: true) { run in
            try loseBoth(run) { pauseFor(run.lease * 3) }
        },
        majority("agents-killed", "The store and a member lost, then SIGKILL of each other agent") { run in
            try loseBoth(run) {
                for member in [run.leader, try run.replica(0)] {
                    try run.cluster.killAgent(member)
                    try run.cluster.start(member)
                    pauseFor(run.lease * 1.5)
                }
            }
        },
        majority("ten-minutes", "The store and a member lost for ten minutes") { run in
            try loseBoth(run) { pauseFor(600) }
        },
        majority("store-leader-frozen", "SIGSTOP of the store's leader for 3 leases") { run in
            let before = try Before(run)
            guard let pid = try run.server("leader").pid else { throw SystemFailure("the server does not run") }
            try run.freeze([pid], of: [], leases: 3)
            try waitForKeys(run)
            try before.requireUnnoticed(run, gap: 1.5)
        },
    ]

    private static let returns = [
        majority("store-emptied", "The store and a member lost, and the store comes back empty") { run in
            try loseBoth(run) { for server in run.cluster.storeServers { try server.replaceData(with: nil) } }
        },
        majority("store-set-back", "The store set back to before a switchover") { try setBack($0, switchovers: 1) },
        majority("store-foreign", "The store comes back with another cluster's keys", promise: .oneWriter) { run in
            let cluster = run.cluster
            let (file, ours, theirs) = (
                try cluster.fileOfServers(), cluster.directory + "/ours", cluster.directory + "/theirs"
            )
            func store(_ arguments: String...) throws {
                let result = try cluster.matriarchWithoutURL(["store"] + arguments + ["-c", file])
                try check(result.status == 0, "matriarch store \(arguments): \(result.output)")
            }
            func fill(with backup: String) throws {
                try killStore(run)
                for server in cluster.storeServers { try server.replaceData(with: nil) }
                try startStore(run)
                try waitUntil("the keys are restored", within: 30, every: 0.5) {
                    try store("restore", backup, "--force")
                    return true
                }
            }
            unlink(ours)
            try store("backup", "--output", ours)
            let identifier = try cluster.query(run.leader, "select system_identifier from pg_control_system()")
            try writePrivate(
                (readText(ours) ?? "").replacing(identifier, with: "1234567890123456789"), to: theirs,
                account: cluster.environment.account)
            run.begin([])
            try cluster.cutFromStore(cluster.members)
            try fill(with: theirs)
            try cluster.healNetwork()
            try waitUntil("every agent refuses that store", within: 90) {
                cluster.members.allSatisfy { $0.agentPid == nil }
            }
            try fill(with: ours)
            for member in cluster.members { try cluster.start(member) }
            run.end()
            try run.waitForService(after: clockNow(), within: 90)
        },
    ]

    private static let elections = [
        majority("minority-has-store", "The primary and a replica cut from the store for 4 leases") { run in
            let before = try Before(run)
            let members = [run.leader, try run.replica(0)]
            try run.cut(members.map(\.name), leases: 4) { try run.cluster.cutFromStore(members) }
            try waitForKeys(run)
            try before.requireUnnoticed(run, gap: 1.5)
        },
        majority("primary-lost", "The primary's host lost", promise: .oneWriter, isShort: true) { run in
            let since = wallNow()
            run.begin(run.leader)
            try run.cluster.killAll(run.leader)
            try run.waitForService(after: clockNow(), otherThan: run.leader, within: 60)
            try run.cluster.start(run.leader)
            run.end()
            let rules = try run.cluster.explain(since: since).map(\.rule)
            try check(rules.contains("majority.asking"), "no member was asked to turn away")
        },
        majority("two-lost", "Two hosts lost, and an operator confirms it", promise: .oneWriter) { run in
            let (lost, last) = ([run.leader, try run.replica(0)], try run.replica(1))
            let since = wallNow()
            run.begin(lost.map(\.name))
            try run.cluster.killAll(lost)
            try waitUntil("\(last.name) says why it does not lead", within: 60, every: 0.5) {
                try run.cluster.explain(since: since).contains { ["majority.tooFew", "race.votes"].contains($0.rule) }
            }
            let order = ["failover", "--candidate", last.name, "--force"]
            let refused = try run.cluster.matriarch(order)
            try check(refused.status != 0 && refused.output.contains("--others-are-down"), refused.output)
            let confirmed = try run.cluster.matriarch(order + ["--others-are-down"])
            try check(confirmed.status == 0, confirmed.output)
            for member in lost { try run.cluster.start(member) }
            run.end()
            try run.waitForService(after: clockNow(), otherThan: run.leader, within: 30)
        }.without(.synchronousMode, because: "its forced failover may lose commits in any mode"),
    ]
}
