import ArgumentParser
import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// The options of a campaign with a subscriber.
struct SubscriberOptions: ParsableArguments {
    @Option(name: .customLong("subscriber"), help: "Change the leader this many times under a logical subscriber.")
    var changes: Int?

    @Option(
        name: .customLong("change"), help: "switchover, lost-host or cut; may be repeated. Default: all.",
        transform: { try parse($0) as LeaderChange })
    var kinds: [LeaderChange] = []

    @Option(
        name: .customLong("slot"), help: "The subscriber's slot: permanent or own. Default: a subscription for each.",
        transform: { try parse($0) as Subscriber.Slot })
    var slot: Subscriber.Slot?

    @Option(help: "Determines the order of the changes of leader.")
    var seed: UInt32 = 1

    @Flag(help: "Set manage_synchronized_standby_slots to false, to show that the campaign detects lost rows.")
    var unmanaged = false

    private static func parse<Value: RawRepresentable<String> & CaseIterable>(_ text: String) throws -> Value {
        guard let value = Value(rawValue: text) else {
            throw ValidationError("use one of \(Value.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        return value
    }
}

/// Changes the leader of one cluster again and again, and compares a subscriber with each new leader.
///
/// A difference is counted, and the cluster continues. If a wait times out, a new cluster replaces it.
final class SubscriberCampaign {
    private let options: SubscriberOptions
    private let plan: ClusterPlan
    private let slots: [Subscriber.Slot]
    private let directory: String
    private var random: UInt32
    private var upcoming: [LeaderChange] = []

    private var counts: [LeaderChange: Int] = [:]
    /// The cuts in which the old leader demonstrably kept the subscriber and wrote WAL that no standby received.
    private var provenCuts = 0
    private var difference = Subscriber.Difference()
    /// The changes after which the subscriber had new differences.
    private var differing = 0
    private var abandonedClusters = 0

    /// The campaign stops after it has abandoned this many clusters.
    private static let clusterLimit = 5

    init(_ options: SubscriberOptions, store: StoreKind, ttl: Int, synchronousMode: String?, directory: String) {
        self.options = options
        self.directory = directory
        random = options.seed
        slots = options.slot.map { [$0] } ?? Subscriber.Slot.allCases
        // The synchronous modes are tested with the default.
        let manages: Bool? = options.unmanaged ? false : synchronousMode == nil ? true : nil
        plan = Subscriber.plan(
            store, ttl: ttl, synchronousMode: synchronousMode ?? "false", manages: manages, slots: slots)
    }

    private var done: Int { counts.values.reduce(0, +) }

    /// Returns whether all changes were made without a failure.
    func run(changes: Int) throws -> Bool {
        try check(
            PostgresServer.majorVersion >= 17, "--subscriber requires PostgreSQL 17 or later: set MATRIARCH_PG_BIN")
        try makeDirectory(directory, mode: 0o755, account: nil)
        let began = clockNow()
        while done < changes, abandonedClusters < Self.clusterLimit { try runCluster(until: changes) }
        let kinds = LeaderChange.allCases.map { "\(counts[$0] ?? 0) \($0.rawValue)" }.joined(separator: ", ")
        tell(
            "PostgreSQL \(PostgresServer.majorVersion), synchronous_mode \(plan.synchronousMode), seed \(options.seed): "
                + "\(done) changes of leader (\(kinds)) in \(Int(clockNow() - began)) s")
        tell("In \(provenCuts) cuts the old leader kept the subscriber and committed a row that the new leader lacks")
        tell("\(difference.summary); \(abandonedClusters) clusters abandoned")
        tell("\(max(0, done - differing)) passed, \(differing + abandonedClusters) failed, 0 measured only")
        return difference.isEmpty && abandonedClusters == 0
    }

    private func runCluster(until changes: Int) throws {
        var plan = plan
        plan.hasProductionStore = true
        let cluster = try TestCluster(plan)
        defer { cluster.end() }
        var running: Subscriber?
        defer { running?.stop() }
        do {
            try cluster.startAll(within: 180)
            let subscriber = try Subscriber(cluster, slots: slots)
            running = subscriber
            var leader = try subscriber.waitUntilReady()
            while done < changes { leader = try change(leader, subscriber) }
            let all = try subscriber.compare(with: leader, within: 60)
            note(all, "the final comparison of all rows", subscriber)
            try subscriber.audit()
        } catch {
            abandonedClusters += 1
            tell("FAILED after \(done) changes: \(error)")
            keepLogs(cluster, running, as: "abandoned-\(abandonedClusters)")
        }
    }

    /// Makes one change of leader, and returns the leader when the cluster is ready for the next one.
    private func change(_ leader: TestCluster.Member, _ subscriber: Subscriber) throws -> TestCluster.Member {
        let kind = nextKind()
        let began = clockNow()
        // Older rows were compared after the previous change, and are compared again at the end.
        let since = wallNow().microseconds - 120_000_000
        let outcome = try subscriber.changeLeader(leader, by: kind, candidate: draw(below: 2))
        let promoted = clockNow()
        // The subscriber must resume both without the old leader and while it rejoins.
        let repairsFirst = draw(below: 2) == 0
        if repairsFirst { try subscriber.repair(leader) }
        let reachable = subscriber.cluster.members.filter { repairsFirst || kind == .switchover || $0 !== leader }
        // An overloaded machine can cause another failover during the comparison.
        let found = try waitUntil("the subscriber is compared with the leader", within: 90) {
            try subscriber.compare(with: try subscriber.waitForLeader(among: reachable), since: since, within: 30)
        }
        let compared = clockNow()
        counts[kind, default: 0] += 1
        if outcome.wasLeftWithOldLeader { provenCuts += 1 }
        let title = "\(done): \(kind.rawValue), \(leader.name) to \(outcome.new.name)"
        note(found, title, subscriber)
        if !repairsFirst { try subscriber.repair(leader) }
        let next = try subscriber.waitUntilReady()
        func seconds(_ end: Double) -> Double { ((end - began) * 10).rounded() / 10 }
        tell(
            "\(title): promoted after \(seconds(promoted)) s, compared after \(seconds(compared)) s, "
                + "ready after \(seconds(clockNow())) s")
        return next
    }

    private func note(_ found: Subscriber.Difference, _ title: String, _ subscriber: Subscriber) {
        let new = difference.add(found)
        guard !new.isEmpty else { return }
        differing += 1
        tell("FAILED \(title): \(new.summary)")
        for (label, rows) in [("missing", new.missing), ("phantom", new.phantom), ("duplicate", new.duplicate)] {
            for slot in slots {
                let times = rows.filter { $0.slot == slot }.map(\.id).sorted()
                    .map { WallTime(microseconds: $0).iso8601(fractionDigits: 3) }
                guard let first = times.first, let last = times.last else { continue }
                tell("  slot \(slot): \(times.count) \(label), inserted from \(first) to \(last)")
            }
        }
        keepLogs(subscriber.cluster, subscriber, as: "difference-\(differing)")
    }

    private func keepLogs(_ cluster: TestCluster, _ subscriber: Subscriber?, as name: String) {
        var logs = cluster.logs
        logs["subscriber"] = subscriber?.log
        for (source, text) in logs { try? writeFile("\(directory)/\(name)-\(source).log", text) }
        tell("  logs: \(directory)/\(name)-*.log")
    }

    /// Every kind occurs once before any is repeated.
    private func nextKind() -> LeaderChange {
        if upcoming.isEmpty { upcoming = options.kinds.isEmpty ? LeaderChange.allCases : options.kinds }
        return upcoming.remove(at: draw(below: upcoming.count))
    }

    private func draw(below limit: Int) -> Int { Int(rand_r(&random)) % limit }
}
