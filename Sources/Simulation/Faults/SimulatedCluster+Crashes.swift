import ClusterModel
import HighAvailability

/// Crashes, and the work after them that takes long but makes progress.
extension SimulatedCluster {
    static let replayStep: Duration = .milliseconds(500)

    /// Does one step of the running server's replay. Returns false if none was left.
    func replaysOn(_ node: SimulatedMember) -> Bool {
        guard let left = node.postgres.run?.workLeft, left > .zero else { return false }
        node.postgres.run?.workLeft = isHealed ? .zero : left - Self.replayStep
        // The agent looks every two seconds.
        guard left.milliseconds % 2000 < Self.replayStep.milliseconds else { return true }
        deliverInOrder(node, .replayAdvanced)
        if let job = node.job { deliverInOrder(node, .jobProgress(job.id, ["step": "replaying WAL", "file": "next"])) }
        return true
    }

    /// Whether a command of the recovery has made the server exit.
    @discardableResult
    package func exitsByCommand(_ node: SimulatedMember) -> Bool {
        let commands = node.postgres.fatalCommands.subtracting(node.postgres.run?.leftOut ?? [])
        guard let command = RecoveryCommand.allCases.first(where: commands.contains) else { return false }
        crash(node, exit: "exited with status 1")
        let file = command == .restore ? "000000010000000000000003" : nil
        deliverInOrder(node, .exitExplained(.command(command, file: file, why: "command not found")))
        return true
    }

    /// One backend of a primary crashes. The postmaster ends all sessions, and recovers by itself.
    package func crashBackend(_ node: SimulatedMember) {
        guard var run = node.postgres.run, node.canAcknowledge, node.sickness == nil else { return }
        watchHealth(node)
        run.isReady = false
        run.hasCrashedBackend = true
        run.recoversFromCrash = true
        run.workLeft = node.postgres.replayTakes
        node.postgres.run = run
        recover(node, run.started)
    }

    private func recover(_ node: SimulatedMember, _ started: Int) {
        after(Self.replayStep) { [unowned self, unowned node] in
            guard let run = node.postgres.run, run.started == started, !run.isKilled, !run.hasShutDown else { return }
            if node.isServerFrozen || node.isHostPaused || node.isDiskBroken || self.replaysOn(node) {
                return self.recover(node, started)
            }
            node.postgres.run?.isReady = true
            node.postgres.run?.hasCrashedBackend = false
        }
    }
}
