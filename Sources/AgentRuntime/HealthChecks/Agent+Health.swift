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
    var ledger = HealthLedger()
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

extension Instant {
    /// The next instant that is a multiple of the interval. Periodic work that waits for it shares one wake-up.
    func next(multipleOf interval: Duration) -> Instant {
        let step = interval.nanosecondsClamped
        return Instant(nanoseconds: (nanoseconds / step + 1) * step)
    }
}

/// Runs the built-in health checks. Each runs on a thread of its own, because any of them can hang.
extension Agent {
    func watchHealth() async {
        var dueAt = Instant.distantPast
        var wasFailing = false
        while !Task.isCancelled {
            let now = SystemClock.now()
            let postmaster = machine.world.checksServer ? link.client?.latestStatus.postmaster : nil
            let checksDisks = machine.world.checksDisks
            let report = health.withLock { health in
                health.ledger.watch(server: postmaster, disks: checksDisks ? health.disks : nil, at: now)
                return health.ledger.report(at: now)
            }
            closeProbes(all: !checksDisks)
            let isFailing = !report.findings.isEmpty
            if isFailing || wasFailing { yield(.health(report)) }
            wasFailing = isFailing
            let interval = min(machine.world.checkInterval, isFailing ? HealthReport.patience : .seconds(60))
            var pause = min(dueAt - now, interval)
            if pause <= .zero {
                for check in health.withLock({ $0.ledger.begin(at: now) }) { run(check, postmaster: postmaster) }
                dueAt = now.next(multipleOf: interval)
                pause = min(interval, HealthReport.patience)
            }
            if isFailing {
                dueAt = min(dueAt, now + interval)
                pause = min(pause, .milliseconds(125))
            }
            await machineThread.sleep(until: now + pause)
        }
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
                    $0.ledger.writeEnded(in: path, error: error)
                }
                if case .notPossible(let why) = outcome { Task { await self.warn(cannotCheck: path, why) } }
            }
        case .connection:
            guard let known = health.withLock({ $0.endpoints }), known.postmaster == postmaster else {
                health.withLock { $0.ledger.connectionEnded(isAnswered: nil) }
                return findEndpoints(of: postmaster ?? 0)
            }
            startBlocking {
                var isAnswered: Bool? = false
                for endpoint in known.all where isAnswered == false {
                    isAnswered = ReadinessProbe.knock(endpoint, within: .seconds(10))
                }
                self.health.withLock { $0.ledger.connectionEnded(isAnswered: isAnswered) }
                // The monitor may have reached the server by its other name meanwhile.
                if isAnswered != true { Task { await self.findEndpoints(of: known.postmaster) } }
            }
        case .session:
            Task.detached(executorPreference: postgresThread) { [monitor] in
                let result = await monitor?.checkSession(within: .seconds(3)) ?? .noAnswer
                self.health.withLock { $0.ledger.sessionEnded(result, at: SystemClock.now()) }
            }
        case .login:
            Task { [monitor] in
                let result = await monitor?.checkLogin(within: .seconds(3)) ?? .passed
                self.health.withLock { $0.ledger.loginEnded(result) }
            }
        case .activity:
            startBlocking {
                let activity = ServerActivity.read(postmaster: postmaster ?? 0)
                self.health.withLock { $0.ledger.activityEnded(activity, at: SystemClock.now()) }
            }
        }
    }

    private func warn(cannotCheck path: String, _ why: String) {
        guard machine.world.isServerUp, health.withLock({ $0.unchecked.insert(path).inserted }) else { return }
        logger.warning("cannot check whether the file system of \(path) completes writes: \(why)")
    }
}
