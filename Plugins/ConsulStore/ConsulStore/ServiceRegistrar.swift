import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// Keeps the member's service in the agent's catalogue up to date.
///
/// It gets the member's published state after each transaction that writes the member's key. It sends one request
/// at a time, for the newest state only, and repeats it until it succeeds. Failures have no other effect.
final class ServiceRegistrar: Sendable {
    static let limit = Duration.seconds(5)
    static let shortestPause = Duration.seconds(1)
    static let longestPause = Duration.seconds(30)

    private let client: ConsulClient
    private let refusals: ConsulRefusals
    private let settings: ConsulServiceSettings
    private let scope: String
    private let memberName: String
    private let logger: Logger
    private struct State {
        var wish: ServiceRecord.Wish = .nothing
        var done: ServiceRecord.Wish = .nothing
        /// Counts the changes of the token.
        var round = 0
        var lifetime = Duration.seconds(15)
        var task: Task<Void, Never>?
        var isStopped = false
    }
    private let state = Mutex(State())

    init(
        client: ConsulClient, refusals: ConsulRefusals, settings: ConsulServiceSettings, scope: String,
        memberName: String, logger: Logger
    ) {
        self.client = client
        self.refusals = refusals
        self.settings = settings
        self.scope = scope
        self.memberName = memberName
        self.logger = logger
    }

    /// The session's lifetime, which determines how long a failing service is kept.
    func note(lifetime: Duration) {
        state.withLock { $0.lifetime = lifetime }
    }

    /// A transaction was committed.
    func note(_ transaction: StoreTransaction) {
        let key = "members/\(memberName)"
        guard let value = transaction.writes.last(where: { $0.key == key })?.value,
            let member = try? JSONValue.parse(value)
        else { return }
        let lifetime = state.withLock { $0.lifetime }
        want(
            ServiceRecord.wish(
                member: member, scope: scope, name: memberName, settings: settings, lifetime: lifetime))
    }

    /// Registers the service again, because Consul keeps using the token with which it was registered.
    func noteNewToken() {
        want(
            state.withLock { state in
                state.done = .nothing
                state.round = state.round + 1
                return state.wish
            })
    }

    private func want(_ wish: ServiceRecord.Wish) {
        if wish == .nothing { return }
        state.withLock { state in
            state.wish = wish
            guard state.task == nil, !state.isStopped, wish != state.done else { return }
            state.task = Task { await self.run() }
        }
    }

    /// Ends running work. The service stays registered, and Consul keeps checking it.
    func stop() async {
        let task = state.withLock { state in
            state.isStopped = true
            return state.task
        }
        task?.cancel()
        await task?.value
    }

    private func run() async {
        var pause = Self.shortestPause
        while true {
            let wish = state.withLock { state -> ServiceRecord.Wish? in
                if state.wish == state.done || state.isStopped {
                    state.task = nil
                    return nil
                }
                return state.wish
            }
            guard let wish else { return }
            let round = state.withLock { $0.round }
            if let error = await carryOut(wish) {
                logger.warning("cannot update the service in Consul's catalogue: \(error)")
                do { try await Task.sleep(for: pause, clock: .continuous) } catch {
                    state.withLock { $0.task = nil }
                    return
                }
                pause = min(pause * 2, Self.longestPause)
            } else {
                state.withLock { if $0.round == round { $0.done = wish } }
                pause = Self.shortestPause
            }
        }
    }

    private func carryOut(_ wish: ServiceRecord.Wish) async -> StoreError? {
        let call: ConsulCall
        switch wish {
        case .nothing: return nil
        case .register(let record):
            call = .put("/v1/agent/service/register", body: record.serialized(), for: "register the service")
        case .deregister:
            let path = ServiceRecord.identifier(scope: scope, member: memberName)
            call = .put(
                "/v1/agent/service/deregister/" + ConsulCall.encoded(key: path), for: "deregister the service")
        }
        switch await client.call(call, within: Self.limit) {
        case .failure(let failure): return failure.error
        case .success(let answer) where answer.status == 200: return nil
        // It was not registered.
        case .success(let answer)
        where wish == .deregister
            && (answer.status == 404 || answer.text.containsInAnyCase("unknown service")):
            return nil
        case .success(let answer): return refusals.error(answer, call.purpose, at: client.endpoint)
        }
    }
}
