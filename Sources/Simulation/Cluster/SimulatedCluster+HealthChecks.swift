import ClusterModel
import HighAvailability

/// The health checks of one instance of an agent.
struct ModelHealthChecks {
    var ledger = HealthLedger()
    var instance: Int
    /// The checks that wait for a process or a disk.
    var waiting: [HealthLedger.Check] = []
    var rounds = 0
    var wasFailing = false
}

/// Runs the agent's own ledger on the results that its checks would have. To save time, they run only around a fault.
extension SimulatedCluster {
    private static let round: Duration = .milliseconds(250)

    /// Call it before the fault begins. The ledger starts with the last round of checks that found the server healthy.
    func watchHealth(_ node: SimulatedMember) {
        guard node.healthChecks == nil else { return }
        node.healthChecks = ModelHealthChecks(instance: node.instance)
        let last = exchange(&node.lastChecked, with: nil) ?? (now, node.postgres.lsn)
        runChecks(node, at: last.at, flushed: last.flushed)
        after(.milliseconds(1)) { [unowned self, unowned node] in self.reportHealth(node) }
    }

    private func reportHealth(_ node: SimulatedMember) {
        if node.healthChecks?.instance != node.instance {
            node.healthChecks = ModelHealthChecks(instance: node.instance)
        }
        if node.hasMachine, !node.isFrozen, !node.isHostPaused {
            runChecks(node, at: now, flushed: node.postgres.lsn)
            let report = node.healthChecks?.ledger.report(at: node.local(now)) ?? HealthReport()
            if !report.findings.isEmpty || node.healthChecks?.wasFailing == true {
                deliverInOrder(node, .health(report))
            }
            node.healthChecks?.wasFailing = !report.findings.isEmpty
        }
        let isStopping = node.job?.job.stopsRunningServer == true && node.postgres.run != nil
        guard
            node.isStalled || node.isServerFrozen || isStopping || node.healthChecks?.wasFailing == true
                || node.postgres.run?.hasCrashedBackend == true
        else {
            return node.healthChecks = nil
        }
        after(Self.round) { [unowned self, unowned node] in self.reportHealth(node) }
    }

    private func runChecks(_ node: SimulatedMember, at instant: Instant, flushed: LSN) {
        guard var checks = node.healthChecks, node.hasMachine else { return }
        defer { node.healthChecks = checks }
        let time = node.local(instant)
        let run = node.postgres.run
        let server = node.machine?.duties.checksServer == true ? run.map { Int32(truncatingIfNeeded: $0.started) } : nil
        checks.ledger.watch(
            server: server, disks: node.machine?.duties.checksDisks == true ? ["/data": true] : nil, at: time)
        checks.rounds += 1
        let isSilent = node.isServerFrozen || node.sickness == .postmasterStopped
        for check in exchange(&checks.waiting, with: []) + checks.ledger.begin(at: time) {
            switch check {
            case .connection where isSilent, .session where node.isServerFrozen,
                .disk where node.sickness == .diskHangs:
                checks.waiting.append(check)
            case .connection: checks.ledger.connectionEnded(isAnswered: true, at: time)
            case .session: checks.ledger.sessionEnded(sessionCheck(node, flushed: flushed), at: time)
            case .login:
                checks.ledger.loginEnded(node.sickness == .loginsFail ? .failed("no shared memory") : .passed, at: time)
            case .disk(let path):
                checks.ledger.writeEnded(
                    in: path, error: node.sickness == .diskReadOnly ? "Read-only file system" : nil, at: time)
            case .activity:
                let work = node.sickness == nil && !node.isServerFrozen ? checks.rounds : 0
                checks.ledger.activityEnded(ServerActivity(postmaster: 0, recovery: UInt64(work)), at: time)
            }
        }
    }

    private func sessionCheck(_ node: SimulatedMember, flushed: LSN) -> SessionCheck {
        let position = node.postgres.run?.isPrimary == true ? flushed : nil
        if node.postgres.run?.hasCrashedBackend == true { return .recovering }
        switch node.sickness {
        case .recoveryHangs?: return .recovering
        case .smartShutdown?: return .shuttingDown(flushed: node.hasServerSession ? position : nil)
        case _ where !node.hasServerSession: return .noAnswer
        case .postmasterStopped?: return .answered(flushed: position, isAwaited: false)
        default: break
        }
        if node.job?.job.stopsRunningServer == true, node.postgres.hangsInStop { return .shuttingDown(flushed: nil) }
        return node.postgres.run?.isReady == true ? .answered(flushed: position, isAwaited: false) : .noAnswer
    }

    /// Tells an agent what it measures on its host: the free space, and whether the watchdog works.
    package func reportHost(of node: SimulatedMember) {
        if node.settings.minimumFreeSpace > 0 {
            let least = min(node.settings.minimumFreeSpace, 1 << 56)
            let bytes = node.isShortOfSpace ? least / 2 : least * 10
            deliverInOrder(node, .diskMeasured([FreeSpace(path: "/data", bytes: bytes, holdsWAL: true)]))
        }
        if node.settings.requiresWatchdog {
            deliverInOrder(node, .watchdogChecked(node.isWatchdogBroken ? "no such device" : nil))
        }
    }
}

extension Job {
    fileprivate var stopsRunningServer: Bool {
        switch self {
        case .stop, .demote, .restart: true
        default: false
        }
    }
}
