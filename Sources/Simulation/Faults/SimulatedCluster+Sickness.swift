import ClusterModel
import HighAvailability

/// Why a member's PostgreSQL does not serve clients although its host, its agent and its guard run.
package enum Sickness: String, CaseIterable, Sendable {
    /// Every write to the data directory blocks, and a process that waits for one survives SIGKILL.
    case diskHangs
    case diskReadOnly
    /// No new connection is answered. Sessions that exist go on.
    case postmasterStopped
    case serverFrozen
    /// One backend has crashed, and the recovery after it stands still.
    case recoveryHangs
    /// New connections are refused. Sessions that exist go on.
    case smartShutdown
    case ownCheckFails
    /// The postmaster responds, but cannot start a session. Sessions that exist go on.
    case loginsFail

    /// Whether it ends with the processes of the server.
    var isOfServer: Bool {
        switch self {
        case .postmasterStopped, .serverFrozen, .recoveryHangs, .smartShutdown, .loginsFail: true
        case .diskHangs, .diskReadOnly, .ownCheckFails: false
        }
    }
}

extension SimulatedMember {
    /// Whether nothing can be written to the data directory.
    var isDiskBroken: Bool { sickness == .diskHangs || sickness == .diskReadOnly }

    /// Whether the postmaster lets a client in.
    var takesConnections: Bool {
        sickness != .postmasterStopped && sickness != .smartShutdown && sickness != .loginsFail
    }

    /// Whether the agent has a session with PostgreSQL, or can open one.
    var hasServerSession: Bool { takesConnections || sickenedInstance == instance }

    /// Whether the agent can see that sessions go on committing, although no new one is accepted.
    var servesOldSessions: Bool { canAcknowledge && !takesConnections }

    /// Whether a client that connects now can commit, on a member that the operator considers healthy.
    package var servesNewClients: Bool { canAcknowledge && takesConnections && sickness != .ownCheckFails }

    /// Whether its PostgreSQL cannot work. A check of the operator's that fails does not show that.
    package var isStalled: Bool { sickness != nil && sickness != .ownCheckFails }
}

/// Stalls.
extension SimulatedCluster {
    package func sicken(_ node: SimulatedMember, _ sickness: Sickness) {
        guard !sickness.isOfServer || node.postgres.run?.isReady == true else { return }
        watchHealth(node)
        node.sickness = sickness
        node.sickenedInstance = node.instance
        switch sickness {
        case .serverFrozen: freezeServer(node)
        case .recoveryHangs:
            node.postgres.run?.isReady = false
            node.postgres.isStreaming = false
        case .ownCheckFails: runOwnCheck(node)
        case .diskHangs, .diskReadOnly, .postmasterStopped, .smartShutdown, .loginsFail: break
        }
    }

    package func cure(_ node: SimulatedMember) {
        switch exchange(&node.sickness, with: nil) {
        case .serverFrozen?: thawServer(node)
        case .recoveryHangs?: node.postgres.run?.isReady = true
        case .smartShutdown?: cleanStop(node) {}
        case .diskHangs?: if node.postgres.run?.isKilled == true { crashPostgres(node) }
        case .diskReadOnly?, .postmasterStopped?, .ownCheckFails?, .loginsFail?, nil: break
        }
        while !node.blockedByDisk.isEmpty { node.blockedByDisk.removeFirst()() }
        replicate()
    }

    /// Runs `action` at once, or when the disk of the data no longer hangs.
    func whenDataDiskAnswers(_ node: SimulatedMember, _ action: @escaping () -> Void) {
        if node.sickness == .diskHangs { node.blockedByDisk.append(action) } else { action() }
    }

    /// Processes that wait for the disk have got SIGKILL. They answer nobody, and do not exit.
    func killWithoutExit(_ node: SimulatedMember) {
        guard node.postgres.run?.isKilled == false else { return }
        node.postgres.run?.isKilled = true
        node.postgres.run?.isReady = false
        node.postgres.isStreaming = false
        deliverInOrder(node, .guardKilled, after: .milliseconds(15))
    }

    /// A leader gives way for a stall by itself only if it is stalled, outside a pause, and as far as the site has agreed.
    func judgeGivingWay(_ node: SimulatedMember) {
        tally["failovers for a stall", default: 0] += 1
        if node.witness.isPaused { complain("\(node.name): gives way for a stall during a pause") }
        if node.settings.stallTimeout == .zero {
            complain("\(node.name): gives way although primary_stall_timeout is 0")
        }
        guard node.settings.stallTimeout == nil, !node.settings.synchronous.isOn, remote == nil, node.sickness != nil,
            node.postgres.run?.isPrimary == true
        else { return }
        if !all.contains(where: { $0 !== node && $0.postgres.lsn >= node.postgres.lsn }) || node.servesOldSessions {
            complain("\(node.name): gives way by default, although that can lose commits")
        }
    }

    private func runOwnCheck(_ node: SimulatedMember) {
        let fails = node.sickness == .ownCheckFails
        deliverInOrder(node, .ownCheckEnded(failure: fails ? "exit status 1" : nil, beganAt: node.local(now)))
        if fails { after(.seconds(1)) { [unowned self, unowned node] in self.runOwnCheck(node) } }
    }
}

extension Job {
    /// Whether the agent itself writes to the data directory for it. A stop only sends signals.
    var writesData: Bool {
        switch self {
        case .stop, .demote, .prePromote, .postBootstrap: false
        case .bootstrap, .discardBootstrap, .clone, .start, .promote, .rewind, .follow, .restart, .reload,
            .nameStandbys, .switchArchive, .checkRestore, .installRestore:
            true
        }
    }

    var needsStoppedServer: Bool { if case .start = self { true } else { isDataCopy } }
}
