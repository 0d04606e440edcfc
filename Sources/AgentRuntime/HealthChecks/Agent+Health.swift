import ClusterModel
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// What the built-in health checks keep between two rounds. Each check records its result here from its own thread, so that it
/// does not have to wake the machine's thread.
struct HealthChecks {
    /// When the server last accepted the login of a check.
    var loginPassedAt = Instant.distantPast
    var ledger = HealthLedger()
    /// Whether the last report to the machine had a finding.
    var wasFailing = false
    /// The file systems that PostgreSQL writes to, and whether each holds the WAL.
    var disks: [String: Bool] = [:]
    /// The open files of the checks that are not under way.
    var probes: [String: DiskProbe] = [:]
    /// Where this postmaster listens. It is kept, because reading it again would wait for the disk and for the agent's session.
    var endpoints: (postmaster: Int32, all: [ServerEndpoint])?
    var isFindingEndpoints = false
    var isMeasuringSpace = false
    var programs: [OutdatedProgram: ProgramComparison] = [:]
    /// When the machine was last told of the free space, and whether there was too little.
    var spaceTold = (at: Instant.distantPast, isShort: false)
    /// The directories of which the log has said that they cannot be checked.
    var unchecked: Set<String> = []
}

/// Runs the built-in health checks. Each runs on a thread of its own, because any of them can hang.
extension Agent {
    func watchHealth() async {
        var dueAt = Instant.distantPast
        while !Task.isCancelled {
            let now = SystemClock.now()
            let isFailing = reportHealth()
            let usual = machine.duties.checkInterval
            let interval = isFailing ? min(usual, HealthReport.patience) : usual
            var pause = min(dueAt - now, interval)
            if pause <= .zero {
                dueAt = now.next(multipleOf: interval)
                pause = beginChecks() ? min(interval, HealthReport.patience) : dueAt - now
            }
            if isFailing {
                dueAt = min(dueAt, now + interval)
                pause = min(pause, max(usual / 4, .milliseconds(125)))
            }
            let (isIdle, restsUntil) = health.withLock { ($0.ledger.isIdle, $0.ledger.restsUntil) }
            if !isIdle { endRest() }
            if let restsUntil, restsUntil > dueAt {
                await rest(until: restsUntil.next(multipleOf: interval))
            } else {
                await machineThread.sleep(until: now + pause)
            }
        }
    }

    private var checkedPostmaster: Int32? { machine.duties.checksServer ? link.client?.latestStatus.postmaster : nil }

    /// Begins the checks that are due, and returns whether there are any.
    ///
    /// - Parameter isSuspect: whether another query of the agent has failed.
    @discardableResult func beginChecks(isSuspect: Bool = false) -> Bool {
        let postmaster = checkedPostmaster
        let checks = health.withLock { $0.ledger.begin(at: SystemClock.now(), isSuspect: isSuspect) }
        for check in checks { run(check, postmaster: postmaster) }
        return !checks.isEmpty
    }

    /// Tells the machine of the checks that do not succeed, and returns whether there are any.
    @discardableResult func reportHealth() -> Bool {
        let now = SystemClock.now()
        let postmaster = checkedPostmaster
        let checksDisks = machine.duties.checksDisks
        let interval = machine.duties.checkInterval
        let (report, wasFailing) = health.withLock { health in
            health.ledger.watch(server: postmaster, disks: checksDisks ? health.disks : nil, every: interval, at: now)
            let report = health.ledger.report(at: now)
            return (report, exchange(&health.wasFailing, with: !report.findings.isEmpty))
        }
        closeProbes(all: !checksDisks)
        if wasFailing || !report.findings.isEmpty { yield(.health(report)) }
        return !report.findings.isEmpty
    }

    /// Closing a file may wait for its disk too, so it happens on another thread and outside of the lock.
    private func closeProbes(all: Bool) {
        let unneeded = health.withLock { health in health.probes.keys.filter { all || health.disks[$0] == nil } }
        for path in unneeded {
            startBlocking { _ = self.takeProbe(of: path) }
        }
    }

    private nonisolated func takeProbe(of path: String) -> DiskProbe? {
        health.withLock { $0.probes.removeValue(forKey: path) }
    }

    private func findEndpoints(of postmaster: Int32) {
        guard let monitor, health.withLock({ !exchange(&$0.isFindingEndpoints, with: true) }) else { return }
        Task {
            let all = await monitor.endpoints()
            health.withLock {
                $0.endpoints = all.isEmpty ? nil : (postmaster, all)
                $0.isFindingEndpoints = false
            }
        }
    }

    private func run(_ check: HealthLedger.Check, postmaster: Int32?) {
        switch check {
        case .disk(let path):
            startBlocking {
                let (outcome, next) = DiskProbe.write(in: path, with: self.takeProbe(of: path))
                let error: String? = if case .failed(let error) = outcome { error } else { nil }
                self.health.withLock {
                    $0.probes[path] = next
                    $0.ledger.writeEnded(in: path, error: error, at: SystemClock.now())
                }
                if case .notPossible(let why) = outcome { Task { await self.warn(cannotCheck: path, why) } }
            }
        case .connection:
            guard let known = health.withLock({ $0.endpoints }), known.postmaster == postmaster else {
                health.withLock { $0.ledger.connectionEnded(isAnswered: nil, at: SystemClock.now()) }
                return findEndpoints(of: postmaster ?? 0)
            }
            startBlocking {
                var isAnswered: Bool? = false
                for endpoint in known.all where isAnswered == false {
                    isAnswered = ReadinessProbe.knock(endpoint, within: .seconds(10))
                }
                self.health.withLock { $0.ledger.connectionEnded(isAnswered: isAnswered, at: SystemClock.now()) }
                // The monitor may have reached the server by its other name meanwhile.
                if isAnswered != true { Task { await self.findEndpoints(of: known.postmaster) } }
            }
        case .session:
            Task.detached(executorPreference: postgresThread) { [monitor] in
                let result = await monitor?.checkSession(within: .seconds(3)) ?? .noAnswer
                self.health.withLock { $0.ledger.sessionEnded(result, at: SystemClock.now()) }
                if result == .recovering { await self.reportHealth() }
            }
        case .login:
            Task { [monitor] in
                let result = await monitor?.checkLogin(within: .seconds(3)) ?? .unanswered
                self.health.withLock {
                    $0.ledger.loginEnded(result, at: SystemClock.now())
                    if result == .passed { $0.loginPassedAt = SystemClock.now() }
                }
            }
        case .activity:
            startBlocking {
                let activity = ServerActivity.read(postmaster: postmaster ?? 0)
                self.health.withLock { $0.ledger.activityEnded(activity, at: SystemClock.now()) }
            }
        }
    }

    /// A session that the agent has opened for its own work, in the database of the check, spares that check.
    func loginPassed(at began: Instant) {
        health.withLock {
            $0.ledger.loginPassed(at: began)
            $0.loginPassedAt = max($0.loginPassedAt, began)
        }
    }

    private func warn(cannotCheck path: String, _ why: String) {
        guard machine.duties.isServerUp, health.withLock({ $0.unchecked.insert(path).inserted }) else { return }
        logger.warning("cannot check whether the file system of \(path) completes writes: \(why)")
    }
}
