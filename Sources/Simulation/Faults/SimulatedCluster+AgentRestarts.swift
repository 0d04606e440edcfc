import ClusterModel
import HighAvailability

/// Restarts of the agent, at once or after a number of events.
extension SimulatedCluster {
    /// Called after each event that the agent has handled.
    func countDownToRestart(_ node: SimulatedMember) {
        guard let left = node.eventsUntilRestart else { return }
        node.eventsUntilRestart = left > 1 ? left - 1 : nil
        if left == 1, !isHealed { restartAgent(node, resume: node.handled % 4 != 0) }
    }

    package func restartAgent(_ node: SimulatedMember, resume: Bool = true) {
        guard node.hasMachine else { return }
        onLine?("the agent of \(node.name) is restarted")
        killAgent(node)
        after(.milliseconds(50)) { [unowned self, unowned node] in self.start(node, resume: resume) }
    }
}
