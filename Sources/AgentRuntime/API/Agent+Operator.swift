package import ClusterModel
import ClusterStore
package import HighAvailability
import PluginInterfaces
import PostgresControl

extension Agent {
    /// The newest status, from memory.
    package nonisolated var status: AgentStatus { shared.status }

    /// The callbacks, from memory.
    package nonisolated var callbackReport: CallbackReport { callbacks.report }

    package nonisolated func statusChanges() -> AsyncStream<Void> { shared.changes() }

    /// Sends an operator's request to the state machine and waits for the result.
    package nonisolated func perform(_ request: OperatorRequest) async -> OperatorAnswer {
        if let refusal = await parameterRefusal(request) { return refusal }
        let yield = self.yield
        return await shared.ask { yield(.asked($0, request)) }
    }

    /// Sends a leader's failsafe request to the state machine. Does not access the store or PostgreSQL.
    package nonisolated func grant(_ request: GrantRequest) async -> GrantAnswer {
        let yield = self.yield
        return await shared.askGrant { yield(.grantAsked($0, request)) }
    }

    /// Answers a candidate's request that this member refuse further failsafe grants to the last leader.
    package nonisolated func turnAway(_ request: TurnAwayRequest) async -> GrantAnswer {
        let yield = self.yield
        return await shared.askGrant { yield(.turnAwayAsked($0, request)) }
    }

    /// `POST /wakeup`.
    package nonisolated func wakeUp() { yield(.newLeaderAnnounced) }

    /// Takes a new sample of PostgreSQL, which the state machine sees too.
    package func freshSample(within limit: Duration) async -> PostgresSample? {
        guard machine.duties.maySample, let monitor else { return nil }
        guard case .success(let sample) = await monitor.sample(within: limit) else { return nil }
        yield(.sample(sample))
        return sample
    }

    /// Reads the store now.
    package func freshView(within limit: Duration) async -> ClusterView? {
        try? await current.cluster.read(.linearizable, within: limit)
    }
}

extension Agent {
    /// An essential part has failed: the agent exits with status 1.
    package nonisolated func fail(_ why: String) {
        yield(.failed(why))
    }
}
