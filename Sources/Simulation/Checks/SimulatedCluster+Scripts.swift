import ClusterModel
import HighAvailability

/// The failed calls of one agent's scripts, by its own clock.
struct ScriptCalls {
    fileprivate var running: (id: EffectID, job: Job)?
    fileprivate var prePromoteFailedAt: Instant?
    fileprivate var copiesFailedAt: [Instant] = []
}

/// A script that fails is called at a limited rate, whatever the other members do. Only an operator may hurry it.
extension SimulatedCluster {
    func judgeScripts(_ node: SimulatedMember, _ event: Event, _ reaction: Reaction) {
        let now = node.local(now)
        switch event {
        case .started, .asked(_, .reinitialize), .reloadAsked:
            node.scriptCalls = ScriptCalls(running: node.scriptCalls.running)
        case .store(_, .view(_, let view)) where view.failover != nil: node.scriptCalls.prePromoteFailedAt = nil
        case .jobEnded(let id, let end) where id == node.scriptCalls.running?.id:
            switch (node.scriptCalls.running?.job, end) {
            case (.prePromote?, .failed): node.scriptCalls.prePromoteFailedAt = now
            case (.clone?, .failed): node.scriptCalls.copiesFailedAt.append(now)
            case (.clone?, .noCopy(let failure)) where !failure.lacksRoom: node.scriptCalls.copiesFailedAt.append(now)
            case (.clone?, .made): node.scriptCalls.copiesFailedAt = []
            default: break
            }
        default: break
        }
        for case .startJob(let id, let job) in reaction.effects {
            node.scriptCalls.running = (id, job)
            guard let (failedAt, least) = delay(before: job, node), now - failedAt < least else { continue }
            complain("\(node.name): \(job.name) runs again \((now - failedAt).milliseconds) ms after it has failed")
        }
    }

    private func delay(before job: Job, _ node: SimulatedMember) -> (since: Instant, least: Duration)? {
        let calls = node.scriptCalls
        // A lower ttl shortens a delay that has begun.
        let longest = min(node.settings.ttl, .seconds(3))
        switch job {
        case .prePromote: return calls.prePromoteFailedAt.map { ($0, longest) }
        case .clone:
            return calls.copiesFailedAt.last.map { ($0, min(.milliseconds(500) * calls.copiesFailedAt.count, longest)) }
        default: return nil
        }
    }
}
