package import ClusterModel
package import HighAvailability

/// The part of the agent that the REST server uses. No call may block.
///
/// 1. `status()` answers from memory at once, whatever the agent is doing, because health checks depend on it.
/// 2. Calls with a deadline return within it, or return nil.
/// 3. `perform` returns when the request is completed, rejected, or (for scheduled ones) accepted. The server has its
///    own timeout: it then answers that the result is unknown, and the request continues.
package protocol AgentControl: Sendable {
    /// The latest status, from memory; never waits.
    func status() -> AgentStatus

    /// Takes a new sample of PostgreSQL for `GET /patroni`; nil if there is none newer than the status's.
    func freshSample(within: Duration) async -> PostgresSample?

    /// Performs an operator's request.
    func perform(_ request: OperatorRequest) async -> OperatorAnswer

    /// Answers the failsafe request of a leader that has lost the store. Returns when the grant is on disk or refused.
    /// Accesses neither the store nor PostgreSQL.
    func grant(_ request: GrantRequest) async -> GrantAnswer

    /// The same for a candidate that asks this member to give the last leader no more grants.
    func turnAway(_ request: TurnAwayRequest) async -> GrantAnswer

    /// Looks for a new leader now; never waits.
    func wakeUp()

    /// Reloads the configuration, as SIGHUP does. Returns nil on success, else the errors.
    func reload() async -> String?

    /// Reads the store for `GET /cluster`, `/config` and `/history`; nil if it does not answer.
    func freshView(within: Duration) async -> ClusterView?

    /// The callbacks, from memory; never waits.
    func callbacks() -> CallbackReport

    /// A signal after changes of the status. Several changes may give one signal.
    func statusChanges() -> AsyncStream<Void>

    /// Opens the new store of a migration and keeps its section, which may contain secrets.
    func prepareMigration(_ body: JSONObject) async -> OperatorAnswer

    /// Answers the page. If that is not possible, the key `error` says why.
    func answer(_ question: PageQuestion) async -> JSONObject

    /// The newest decisions that this member has kept on disk, oldest first, in the form of `GET /decisions`.
    func journal(last count: Int) async -> [JSONValue]

    /// Keeps the record of a request with them.
    func keep(_ decision: Decision)

    /// Begins to replace the agent with the installed program, or answers why it does not.
    func upgradeAgent() async -> OperatorAnswer

    /// Forgets the store again.
    func forgetMigration(_ id: String) async -> OperatorAnswer
}

extension AgentControl {
    package func callbacks() -> CallbackReport { CallbackReport() }

    package func wakeUp() {}

    package func answer(_ question: PageQuestion) async -> JSONObject { ["error": "this agent has no web page"] }

    package func journal(last count: Int) async -> [JSONValue] { [] }

    package func keep(_ decision: Decision) {}

    package func upgradeAgent() async -> OperatorAnswer {
        OperatorAnswer(.notProcessable, "this agent cannot replace itself")
    }

    package func turnAway(_ request: TurnAwayRequest) async -> GrantAnswer { .off }

    package func prepareMigration(_ body: JSONObject) async -> OperatorAnswer {
        OperatorAnswer(.notProcessable, "this agent does not support store migration")
    }

    package func forgetMigration(_ id: String) async -> OperatorAnswer {
        OperatorAnswer(.notFound, "this member has no prepared migration with this id")
    }
}
