import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// Runs faults one after another on real clusters, judges each run, and keeps the report up to date.
///
/// Faults with the same setup share a cluster as long as they pass. After a failure the next fault gets a new cluster,
/// so that a failure is only about its own fault.
final class Campaign {
    private let store: StoreKind
    private let ttl: Int
    private let hasNetwork: Bool
    /// `synchronous_mode`; nil: off.
    private let synchronousMode: String?
    private let hasKerberos: Bool
    /// Whether the clusters have the production profile, where their faults allow it.
    private let hasProfile: Bool
    private let hasFinalChecks: Bool
    /// Only the first cluster that ends goes back in time, because that takes two restarts of everything.
    private var hasGoneBackInTime = false
    private let report: Report
    private var cluster: TestCluster?
    /// The runs that this cluster has had with a stall limit.
    private var stallRuns = 0

    init(
        store: StoreKind, ttl: Int, hasNetwork: Bool, synchronousMode: String?, hasKerberos: Bool, hasProfile: Bool,
        hasFinalChecks: Bool, report: Report
    ) {
        self.hasFinalChecks = hasFinalChecks
        self.hasProfile = hasProfile
        self.hasKerberos = hasKerberos
        self.synchronousMode = synchronousMode
        self.store = store
        self.ttl = ttl
        self.hasNetwork = hasNetwork
        self.report = report
    }

    /// Runs the faults; those that the machine does not allow are recorded as such.
    func run(_ faults: [Fault], rounds: Int, missing: [Fault.Need: String]) throws {
        defer { end() }
        for setting in Fault.Setting.allCases {
            for fault in faults where fault.setting == setting {
                // Faults of servers that the store does not have are none of this store's.
                if fault.needs.contains(.storeServers), !store.hasServers { continue }
                if let stores = fault.stores, !stores.contains(store) { continue }
                let obstacles = fault.needs.compactMap { need in missing[need].map { "\(need.rawValue): \($0)" } }
                if !obstacles.isEmpty {
                    var record = RunRecord(fault, store: store, round: 1)
                    record.outcome = .notRun
                    record.notes = obstacles
                    tell(record.line + ": " + obstacles.joined(separator: "; "))
                    try report.add(record)
                    continue
                }
                for round in 1...max(1, rounds) { try run(fault, round, of: max(1, rounds)) }
            }
            end()
        }
    }

    private func run(_ fault: Fault, _ round: Int, of rounds: Int) throws {
        var record = RunRecord(fault, store: store, round: round)
        do {
            let cluster = try self.cluster ?? begin(fault.setting)
            self.cluster = cluster
            try cluster.waitUntilHealthy()
            if synchronousMode != nil || fault.setting == .takeover {
                // Before that, no other member may lead.
                try waitUntil("a standby is synchronous", within: 30) {
                    try cluster.list().contains {
                        ["sync_standby", "quorum_standby"].contains($0["role"]?.string ?? "")
                    }
                }
            }
            if fault.setting.hasStallLimit { try prepareForStall(cluster) }
            try perform(fault, cluster, &record, rounds: rounds)
        } catch {
            record.failures.append("\(error)")
        }
        record.outcome = !record.failures.isEmpty ? .failed : fault.promise == .nothing ? .measured : .passed
        tell(record.line)
        var words: String?
        if !record.failures.isEmpty, let cluster {
            words = cluster.lastWords()
            cluster.end()
            self.cluster = nil
        }
        try report.add(record, lastWords: words)
    }

    // MARK: Clusters

    /// Makes each round a case of its own.
    private func prepareForStall(_ cluster: TestCluster) throws {
        // Each failover for a stall doubles the limit for ten minutes, but only as long as the setting keeps its value.
        if stallRuns > 0 {
            let limit = Catalogue.stallLimit * 1000 + stallRuns % 100
            try cluster.set(["primary_stall_timeout": .string("\(limit)ms")])
        }
        stallRuns += 1
        let mode = cluster.plan.synchronousMode
        guard mode != "false" else { return }
        let wanted = mode == "quorum" ? cluster.members.count - 1 : 1
        try waitUntil("the number of synchronous standbys is \(wanted)", within: 30) { () throws -> Bool in
            let roles = try cluster.list().compactMap { $0["role"]?.string }
            return roles.filter { $0 == "sync_standby" || $0 == "quorum_standby" }.count == wanted
        }
    }

    private func planStalls(_ plan: inout ClusterPlan, _ setting: Fault.Setting) {
        plan.dynamicLines = ["    primary_stall_timeout: \(Catalogue.stallLimit)"]
        // Each failover leaves a segment, and pg_rewind copies them all. Large ones would make each round slower.
        plan.initdbLines = ["    - wal-segsize: '1'"]
        plan.hasLoopDisks = setting.hasLoopDisks
        plan.hasStateApart = setting == .stallDiskApart
        if plan.hasLoopDisks, !plan.hasStateApart { plan.topLines = ["log:", "  dir: @DIR@/volume"] }
        if setting == .ownCheck { plan.topLines = Catalogue.ownCheckLines }
        if setting == .stallDiskQuorum, synchronousMode == nil { plan.synchronousMode = "quorum" }
        if setting == .stallStandby { plan.synchronousMode = "true" }
    }

    private func begin(_ setting: Fault.Setting) throws -> TestCluster {
        stallRuns = 0
        // Consul's servers need seconds for an election, even with `raft_multiplier` 1.
        let second = store == .consul ? 3 : 1
        let ttl =
            switch setting {
            case .longLease: max(ttl, 10)
            case .slowStore: max(ttl, 10 * second)
            case .takeover: 30
            case .followers: max(ttl, 5 * second)
            case .majority: max(ttl, 10, 5 * second)
            default: setting.hasStallLimit ? max(ttl, 10) : ttl
            }
        var plan = ClusterPlan(store, ttl: ttl, ensemble: store.hasServers ? 3 : 1)
        // The ratio of the default settings. On the other stores, the lease does not depend on it.
        if store == .consul { plan.retryTimeout = max(1, ttl / 3) }
        plan.hasProductionStore = true
        plan.usesFollowersOnly = setting == .followers
        if let synchronousMode { plan.synchronousMode = synchronousMode }
        plan.hasKerberos = hasKerberos && store == .zooKeeper
        // A small disk has no room for the profile's WAL, and the hanging archive has a command of its own.
        plan.hasProfile = hasProfile && setting != .smallDisk && setting != .archive
        plan.hasNetwork = hasNetwork
        plan.hasStoreLinks = !hasNetwork && store.hasServers
        switch setting {
        case .usual, .longLease, .slowStore: break
        case .takeover:
            if synchronousMode == nil { plan.synchronousMode = "quorum" }
            plan.dynamicLines = ["    takeover_after: 1s"]
        case .stall, .ownCheck, .stallDisk, .stallDiskApart, .stallDiskQuorum, .stallStandby: planStalls(&plan, setting)
        case .smallDisk:
            plan.diskBytes = 400 << 20
            // A new segment is asked of the disk, not taken from the pool.
            plan.parameters = ["wal_recycle": "'off'", "wal_init_zero": "'on'", "wal_keep_size": "64MB"]
        case .archive: plan.archives = true
        case .followers: plan.hasStoreLinks = false
        case .failsafe, .links, .majority:
            if setting == .majority { plan.dynamicLines = ["    failsafe_majority: true"] }
            plan.hasFailsafe = setting == .failsafe
            plan.hasNetwork = false
            plan.hasStoreLinks = store.hasServers
        case .bigLog:
            plan.parameters = [
                "max_wal_size": "8GB", "checkpoint_timeout": "1h", "full_page_writes": "'on'",
            ]
        }
        let cluster = try TestCluster(plan)
        do {
            if plan.hasProfile { try cluster.startWithProfile() } else { try cluster.startAll() }
            if hasFinalChecks { try cluster.recordNormal() }
            if plan.hasProfile { try cluster.startProfileClients() }
        } catch {
            let words = cluster.lastWords()
            cluster.end()
            throw SystemFailure("the cluster did not start: \(error)\n\(words)")
        }
        return cluster
    }

    /// Audits the cluster, and ends it as an operator would; that nothing is left behind is part of the judgement.
    private func end() {
        guard let cluster else { return }
        self.cluster = nil
        do {
            if cluster.plan.hasProfile { try cluster.auditWithProfile() } else { try cluster.audit() }
        } catch {
            report.complain("the data of the \(store.rawValue) cluster: \(error)")
            tell("FAILED at the end: \(error)")
        }
        if hasFinalChecks { runFinalChecks(cluster) }
        do {
            try cluster.stopAll()
        } catch {
            report.complain("the \(store.rawValue) cluster did not end cleanly: \(error)")
            tell("FAILED to stop: \(error)")
        }
        cluster.end()
    }

    private func runFinalChecks(_ cluster: TestCluster) {
        func judge(_ title: String, _ check: () throws -> Void) {
            do {
                try check()
            } catch {
                report.complain("the \(store.rawValue) cluster, \(title): \(error)\n\(cluster.lastWords())")
                tell("FAILED at the end: \(title): \(error)")
            }
        }
        judge("back to normal", cluster.checkBackToNormal)
        judge("bounded", cluster.checkBounded)
        // The hanging archive keeps no files.
        guard !hasGoneBackInTime, !cluster.plan.archives else { return }
        hasGoneBackInTime = true
        judge("back in time", cluster.checkBackInTime)
    }

    // MARK: One run

    private func perform(_ fault: Fault, _ cluster: TestCluster, _ record: inout RunRecord, rounds: Int) throws {
        record.members = cluster.members.map(\.name)
        record.leaseLength = cluster.lease
        let since = wallNow()
        // What of `matriarch explain` is on the wall clock is put on ours by this.
        let offset = clockNow() - Double(since.microseconds) / 1e6
        let run = try FaultRun(cluster, round: record.round, of: rounds)
        let before = Footprint(cluster)
        let settings = fault.isAct ? try cluster.configuration() : nil
        record.leaderBefore = run.leader.name
        record.origin = clockNow()
        do {
            try fault.act(run)
        } catch {
            record.failures.append("during the fault: \(error)")
        }
        run.end()
        try? cluster.healNetwork()
        record.origin = run.began ?? record.origin
        record.lastsUntil = (run.ended ?? clockNow()) - record.origin
        record.victims = run.victims
        record.notes = run.notes

        do {
            try cluster.waitUntilWhole(within: fault.patience)
            record.wholeAfter = clockNow() - record.origin
        } catch {
            record.failures.append("not everybody came back: \(error)")
        }
        // A picture that ends with the return shows nothing of what came after it.
        pauseFor(0.5)
        do { try run.writers.stop() } catch { record.failures.append("\(error)") }

        let everything = run.writers.acknowledgements
        let all = everything.filter { !run.isOperators($0) }
        if all.count < everything.count {
            record.notes.append("\(everything.count - all.count) writes to a server that the operator had promoted")
        }
        record.acknowledgements = all
        record.judgement = Judgement(all)
        if fault.setting == .takeover { record.judgement.excuseHandedOut() }
        let outside = all.filter { fault.showsService($0) }
        record.gaps = Judgement.gaps(outside, around: record.origin, longerThan: 0.2)
        record.longestGap = Judgement.gap(outside, around: record.origin)
        do {
            record.marks = try marks(cluster, since, offset: offset - record.origin)
        } catch {
            record.failures.append("the decisions cannot be read, so the costs are unknown: \(error)")
        }
        record.costs = Cost.all(in: record.marks, of: fault)
        record.notes += record.costs.filter(\.isJustified).map(\.text)
        record.failures += record.costs.filter { !$0.isJustified }.map(\.text)
        if fault.promise != .nothing, let complaint = record.judgement.complaint {
            record.failures.append(complaint)
        }
        if record.wholeAfter != nil {
            do {
                // If a deadline passed soon after the return, the leader may change once more.
                let leader = try waitUntil("one member leads", within: fault.patience, every: 0.1) {
                    try cluster.leader()
                }
                record.leaderAfter = leader.name
                record.lost = try run.writers.missing(all, on: leader)
                judgeReads(run, &record)
                // A server that crashed and was recovered, or never went, has every write that it acknowledged.
                let moved = Set(all.map(\.member)).count > 1
                let keepsAll = fault.promise == .keepsAll || synchronousMode != nil
                if !record.lost.isEmpty, keepsAll || (!moved && leader === run.leader) {
                    record.failures.append("\(record.lost.count) acknowledged writes are lost")
                }
            } catch {
                record.failures.append("what was kept cannot be told: \(error)")
            }
            record.failures += Footprint(cluster).complaints(since: before, cluster)
            if let settings, let now = try? cluster.configuration(), now != settings {
                record.failures.append(
                    "the dynamic configuration was left changed: \(JSONValue.object(now).serialized())")
            }
        }
    }

    /// A write that the cluster has lost is missing everywhere, and is judged as lost.
    private func judgeReads(_ run: FaultRun, _ record: inout RunRecord) {
        let lost = Set(record.lost)
        let stale = run.writers.staleReads.filter { !lost.contains($0.missed) && !run.isOperators($0) }
        record.reads = run.writers.reads
        record.staleWindow = StaleRead.longestWindow(stale, record.acknowledgements)
        guard let first = stale.first, record.fault.setting != .takeover, record.fault.promise != .nothing else {
            return
        }
        record.failures.append(
            "\(stale.count) reads on a primary missed an acknowledged write, the first on \(first.member)")
    }

    private func marks(_ cluster: TestCluster, _ since: WallTime, offset: Double) throws -> [RunRecord.Mark] {
        try cluster.explain(since: since).map { one in
            RunRecord.Mark(
                at: Double(one.at.microseconds) / 1e6 + offset, member: one.member, rule: one.rule, text: one.text,
                facts: JSONValue.object(one.facts).serialized())
        }.sorted { $0.at < $1.at }
    }
}

extension TestCluster {
    /// The cluster is healthy if all members say so, and if a row that is written on the leader arrives at every
    /// replica.
    func waitUntilWhole(within seconds: Double) throws {
        let deadline = clockNow() + seconds
        try waitUntilHealthy(within: seconds)
        try waitUntil("what the leader writes arrives everywhere", within: max(5, deadline - clockNow()), every: 0.1) {
            let leader = try leader()
            let mark = try query(
                leader,
                "insert into writes (writer, number) values ('whole-' || gen_random_uuid(), 0) returning writer"
            )
            for member in members where member !== leader {
                try waitUntil("\(member.name) has it", within: 5) {
                    try query(member, "select count(*) from writes where writer = '\(mark)'") == "1"
                }
            }
            return true
        }
    }
}
