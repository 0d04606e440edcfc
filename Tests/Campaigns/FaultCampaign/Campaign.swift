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
    private let choice: ClusterChoice
    private let hasKerberos: Bool
    private let hasFinalChecks: Bool
    /// Only the first cluster that ends goes back in time, because that takes two restarts of everything.
    private var hasGoneBackInTime = false
    private let report: Report
    private var cluster: TestCluster?
    /// The runs that this cluster has had with a stall limit.
    private var stallRuns = 0
    /// Whether the last run on this cluster had a takeover.
    private var followsTakeover = false

    init(
        store: StoreKind, ttl: Int, hasNetwork: Bool, choice: ClusterChoice, hasKerberos: Bool,
        hasFinalChecks: Bool, report: Report
    ) {
        self.hasFinalChecks = hasFinalChecks
        self.hasKerberos = hasKerberos
        self.choice = choice
        self.store = store
        self.ttl = ttl
        self.hasNetwork = hasNetwork
        self.report = report
    }

    /// Runs the faults; those that the machine does not allow are recorded as such.
    func run(_ faults: [Fault], rounds: Int, missing: [Fault.Need: String]) throws {
        defer { end() }
        for batch in Self.batches(of: faults, choice) {
            for fault in batch {
                // Faults of servers that the store does not have are none of this store's.
                if fault.needs.contains(.storeServers), !store.hasServers { continue }
                if let stores = fault.stores, !stores.contains(store) { continue }
                let obstacles = fault.needs.compactMap { need in missing[need].map { "\(need.rawValue): \($0)" } }
                if !obstacles.isEmpty {
                    var record = RunRecord(fault, RunSettings(choice, for: fault), store: store, round: 1)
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

    /// The faults that can share a cluster, in the order in which they are run.
    static func batches(of faults: [Fault], _ choice: ClusterChoice) -> [[Fault]] {
        Fault.Setting.allCases.flatMap { setting in
            var batches: [(settings: RunSettings, faults: [Fault])] = []
            for fault in faults where fault.setting == setting {
                let settings = RunSettings(choice, for: fault)
                if let index = batches.firstIndex(where: { $0.settings == settings }) {
                    batches[index].faults.append(fault)
                } else {
                    batches.append((settings, [fault]))
                }
            }
            return batches.map(\.faults)
        }
    }

    private func run(_ fault: Fault, _ round: Int, of rounds: Int) throws {
        let settings = RunSettings(choice, for: fault)
        var record = RunRecord(fault, settings, store: store, round: round)
        do {
            let cluster = try self.cluster ?? begin(fault.setting, settings)
            self.cluster = cluster
            try cluster.waitUntilHealthy()
            // The faults of takeovers do that themselves.
            if followsTakeover, fault.setting != .takeover { try cluster.forgetTakeovers() }
            if fault.setting.hasStallLimit { try prepareForStall(cluster) }
            // Before that, no other member may lead.
            try cluster.waitForSynchronousStandbys()
            if settings.cluster == .playbook, settings.failsafe != .off { try cluster.waitForFailsafeList() }
            try perform(fault, cluster, &record, rounds: rounds)
        } catch {
            record.failures.append("\(error)")
        }
        record.outcome = !record.failures.isEmpty ? .failed : fault.promise == .nothing ? .measured : .passed
        tell(record.line)
        followsTakeover = record.lastTakeover != nil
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
    }

    private func planStalls(_ plan: inout ClusterPlan, _ setting: Fault.Setting) {
        plan.dynamicLines.append("    primary_stall_timeout: \(Catalogue.stallLimit)")
        // Each failover leaves a segment, and pg_rewind copies them all. Large ones would make each round slower.
        // But the profile's load would fill small ones as fast as a standby can fetch them from the archive.
        if !plan.hasProfile { plan.initdbLines = ["    - wal-segsize: '1'"] }
        plan.hasLoopDisks = setting.hasLoopDisks
        plan.hasStateApart = setting == .stallDiskApart
        if plan.hasLoopDisks, !plan.hasStateApart { plan.topLines = ["log:", "  dir: @DIR@/volume"] }
        if setting == .ownCheck { plan.topLines = Catalogue.ownCheckLines }
    }

    private func begin(_ setting: Fault.Setting, _ settings: RunSettings) throws -> TestCluster {
        stallRuns = 0
        followsTakeover = false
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
        settings.apply(to: &plan)
        plan.hasKerberos = hasKerberos && store == .zooKeeper
        plan.hasNetwork = hasNetwork
        plan.hasStoreLinks = !hasNetwork && store.hasServers
        switch setting {
        case .usual, .longLease, .slowStore, .takeover, .archive: break
        case .stall, .ownCheck, .stallDisk, .stallDiskApart, .stallDiskQuorum, .stallStandby: planStalls(&plan, setting)
        case .smallDisk:
            plan.diskBytes = 400 << 20
            // A new segment is asked of the disk, not taken from the pool.
            plan.parameters = ["wal_recycle": "'off'", "wal_init_zero": "'on'", "wal_keep_size": "64MB"]
        case .followers: plan.hasStoreLinks = false
        case .failsafe, .links, .majority:
            plan.hasNetwork = false
            plan.hasStoreLinks = store.hasServers
        case .bigLog:
            plan.parameters = [
                "max_wal_size": "8GB", "checkpoint_timeout": "1h", "full_page_writes": "'on'",
            ]
        }
        if settings.cluster == .playbook, try SystemEnvironment.read().postgresVersion() >= 14 {
            plan.parameters.merge(Playbook.parameters) { own, _ in own }
        }
        tell("A new cluster on \(store.rawValue), with ttl \(ttl): \(settings.text)")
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
            if cluster.plan.hasProfile {
                try cluster.auditWithProfile()
            } else if cluster.plan.hasBuiltInArchive {
                try cluster.auditWithArchive(backups: nil)
            } else {
                try cluster.audit()
            }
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
        judge("back to normal") {
            // Takes back the change of `prepareForStall`.
            if stallRuns > 1 { try cluster.set(["primary_stall_timeout": .integer(Int64(Catalogue.stallLimit))]) }
            try cluster.checkBackToNormal()
        }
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
        let run = try FaultRun(cluster, record.settings, round: record.round, of: rounds)
        let before = Footprint(cluster)
        let settings = fault.isAct ? try cluster.configuration() : nil
        record.leaderBefore = run.leader.name
        record.origin = clockNow()
        var steady: Steady?
        do {
            if fault.hitsOnlyStore, record.settings.failsafe != .off { steady = try Steady(run) }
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
        if let steady, record.failures.isEmpty { judgeSurvival(steady, run, &record) }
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
        let outside = all.filter { fault.showsService($0) }
        record.gaps = Judgement.gaps(outside, around: record.origin, longerThan: 0.2)
        record.longestGap = Judgement.gap(outside, around: record.origin)
        do {
            record.marks = try marks(cluster, since, offset: offset - record.origin)
        } catch {
            record.failures.append("the decisions cannot be read, so the costs are unknown: \(error)")
        }
        if record.lastTakeover != nil { record.judgement.excuseHandedOut() }
        if fault.group == .stall, record.lastTakeover != nil {
            record.failures.append("the standbys took over, so the leader's agent did not respond during the stall")
        }
        record.costs = Cost.all(
            in: record.marks, of: fault, startTimeout: record.settings.primaryStartTimeout,
            rewinds: record.settings.cluster != .default)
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
                if !record.lost.isEmpty, !record.mayLoseWrites {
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

    /// The store's return can stop the primary too, as late as one lease after failsafe mode has ended.
    private func judgeSurvival(_ steady: Steady, _ run: FaultRun, _ record: inout RunRecord) {
        do {
            try run.cluster.waitForFailsafeList()
            pauseFor(run.lease)
            try steady.require(run)
        } catch {
            if let cause = run.resumedEtcd?.wrongRevocation() {
                record.notes.append("the primary was stopped, because \(cause) (etcd issue 15247)")
            } else {
                record.failures.append("the primary did not outlive the store: \(error)")
            }
        }
    }

    /// A write that the cluster has lost is missing everywhere, and is judged as lost.
    private func judgeReads(_ run: FaultRun, _ record: inout RunRecord) {
        let lost = Set(record.lost)
        let stale = run.writers.staleReads.filter { !lost.contains($0.missed) && !run.isOperators($0) }
        record.reads = run.writers.reads
        record.staleWindow = StaleRead.longestWindow(stale, record.acknowledgements)
        let forbidden = stale.filter { !record.mayReadStale(on: $0.member, at: $0.began - record.origin) }
        guard let first = forbidden.first else { return }
        record.failures.append(
            "\(forbidden.count) reads on a primary missed an acknowledged write, the first on \(first.member)")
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
    /// Requires that each of these standbys replays a writer's only row within 5 s.
    func waitForRow(of writer: String, on standbys: [Member]) throws {
        for standby in standbys {
            try waitUntil("what the primary writes arrives at \(standby.name)", within: 5) { () throws -> Bool in
                if try query(standby, "select count(*) from writes where writer = '\(writer)'") == "1" { return true }
                if plan.hasProfile { try cancelReport(on: standby) }
                return false
            }
        }
    }

    /// Each takeover doubles `takeover_after` for ten minutes, unless the agents restart. Each run is a case of its own.
    func forgetTakeovers() throws {
        for member in members {
            try killAgent(member)
            try start(member)
        }
        try waitUntilHealthy()
    }

    /// Waits until as many standbys are synchronous as the cluster's mode wants.
    func waitForSynchronousStandbys() throws {
        guard plan.synchronousMode != "false" else { return }
        let wanted = plan.synchronousMode == "quorum" ? members.count - 1 : 1
        try waitUntil("the number of synchronous standbys is \(wanted)", within: 30) { () throws -> Bool in
            let roles = try list().compactMap { $0["role"]?.string }
            return roles.filter { $0 == "sync_standby" || $0 == "quorum_standby" }.count == wanted
        }
    }

    /// Waits until the leader has the store, and has listed all members for failsafe mode.
    func waitForFailsafeList() throws {
        try waitUntil("/failsafe lists all members, and failsafe mode is not active", within: 60, every: 0.1) {
            () throws -> Bool in
            let leader = try leader()
            func get(_ path: String) throws -> JSONValue? {
                try LocalHTTP.call("GET", host: leader.host, port: leader.restPort, path, within: 3).json
            }
            return try get("/failsafe")?.object?.members.count == members.count
                && get("/patroni")?["failsafe_mode_is_active"] == nil
        }
    }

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
            try waitForRow(of: mark, on: members.filter { $0 !== leader })
            return true
        }
    }
}
