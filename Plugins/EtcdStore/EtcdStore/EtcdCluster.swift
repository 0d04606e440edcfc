import ClusterModel
import ConfigurationTree
import Logging
import PluginInterfaces
import Synchronization

/// The servers of one store: selects an endpoint, logs in, and decides which answers to trust.
final class EtcdCluster: Sendable {
    struct State {
        var settings: EtcdSettings
        var http: GatewayClient
        var pool: EndpointPool
        var view = ViewGuard()
        var token: Secret?
        /// The logins that are under way.
        var logins: [Endpoint: SharedLogin] = [:]
        /// The cluster has no users, so there is no login.
        var isWithoutUsers = false
        var isClosed = false
        /// When members or DNS were last queried.
        var lookedAt: Instant?
        /// The duration of leases: another store is not accepted before they have expired.
        var lifetime = Duration.zero
    }

    let keys: EtcdKeys
    let logger: Logger
    let state: Mutex<State>
    /// Called when an endpoint did not answer although another one did.
    let onSilence = Mutex(Listener())

    struct Listener {
        var call: (@Sendable (Endpoint) -> Void)?
    }

    init(_ settings: EtcdSettings, keys: EtcdKeys, http: GatewayClient, logger: Logger) {
        self.keys = keys
        self.logger = logger
        state = Mutex(State(settings: settings, http: http, pool: EndpointPool(settings.endpoints)))
    }

    /// The parts that a reload can replace.
    var settings: EtcdSettings { state.withLock { $0.settings } }
    var http: GatewayClient { state.withLock { $0.http } }

    /// Takes over settings, connections, login and endpoints from another instance, which has been tested. Keeps
    /// what is known about the store. Running calls end on the old connections.
    func adopt(_ other: EtcdCluster) {
        let tried = other.state.withLock { $0 }
        state.withLock { state in
            state.settings = tried.settings
            state.http = tried.http
            state.logins = [:]
            state.pool = tried.pool
            state.token = tried.token
            state.isWithoutUsers = tried.isWithoutUsers
            state.lookedAt = nil
        }
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }
    func close() { state.withLock { $0.isClosed = true } }

    var era: UInt32 { state.withLock { $0.view.era } }
    var clusterID: UInt64? { state.withLock { $0.view.cluster } }
    var newest: StoreRevision {
        state.withLock { StoreRevision(era: $0.view.era, number: $0.view.revision) }
    }
    var before: ViewGuard.Before { state.withLock { $0.view.before } }
    var order: [Endpoint] { state.withLock { $0.pool.order } }

    func expectLifetime(_ lifetime: Duration) { state.withLock { $0.lifetime = lifetime } }

    // MARK: One call

    /// Calls one endpoint, with a login if there is a user. If the token is rejected, logs in again and repeats
    /// the call, which is safe because a rejected call has no effect. With `isStream`, returns the first message
    /// of a stream.
    func call(
        _ path: String, _ body: JSONValue, at endpoint: Endpoint, until deadline: Instant, isStream: Bool = false
    ) async throws(GatewayFailure) -> GatewayAnswer {
        var logins = 0
        while true {
            if isClosed { throw GatewayFailure(stage: .notSent, message: "the store was closed") }
            let (settings, http) = state.withLock { ($0.settings, $0.http) }
            let token = try await token(at: endpoint, until: deadline)
            do throws(GatewayFailure) {
                let object = try await http.post(path, body, at: endpoint, token: token, until: deadline)
                let message = isStream ? object["result"]?.object : object
                guard let answer = message.flatMap({ GatewayAnswer($0) }) else {
                    throw GatewayFailure(stage: .malformed, message: "\(endpoint) answered without a usable header")
                }
                return answer
            } catch {
                guard error.refusal?.kind == .tokenRefused, settings.username != nil, logins < 2 else {
                    throw error
                }
                logins += 1
                forget(token)
            }
        }
    }

    // MARK: Which answers to trust

    /// Returns if an answer can be used, else throws the reason.
    func admit(
        _ header: AnswerHeader, from endpoint: Endpoint, isCurrent: Bool, before: ViewGuard.Before
    ) throws(GatewayFailure) {
        let now = SystemClock.now()
        let verdict = state.withLock { state in
            let verdict = state.view.admit(
                header, from: endpoint, isCurrent: isCurrent, before: before, at: now,
                configured: state.pool.configured,
                delay: max(state.settings.replacementDelay, state.lifetime * 2))
            switch verdict {
            case .admitted, .stale: break
            case .stranger: state.pool.turnedOutStrange(endpoint, at: now)
            case .replaced:
                state.pool.forgetStandings()
                state.token = nil
                state.isWithoutUsers = false
            }
            return verdict
        }
        switch verdict {
        case .admitted: return
        case .replaced:
            logger.error(
                "the etcd cluster was replaced (cluster \(String(header.cluster, radix: 16)), revision \(header.revision)); reading everything again"
            )
        case .stale:
            throw Self.unfit("\(endpoint) returned older data than before")
        case .stranger(let why):
            throw Self.unfit(why)
        }
    }

    /// Records the revision of this process's own write; returns false if the answer is from another store.
    func note(_ header: AnswerHeader, from endpoint: Endpoint, before: ViewGuard.Before) -> Bool {
        state.withLock { state in
            let isOurs = state.view.note(header, from: endpoint, before: before, at: SystemClock.now())
            if isOurs {
                state.pool.succeeded(endpoint)
            } else {
                state.pool.turnedOutStrange(endpoint, at: SystemClock.now())
            }
            return isOurs
        }
    }

    static func unfit(_ message: String) -> GatewayFailure {
        var refusal = Refusal(status: 200, code: nil, message: message)
        refusal.kind = .unfit
        refusal.isCertain = true
        return GatewayFailure(stage: .refused(refusal), message: message)
    }

    func succeeded(_ endpoint: Endpoint) { state.withLock { $0.pool.succeeded(endpoint) } }
    func failed(_ endpoint: Endpoint) { state.withLock { $0.pool.failed(endpoint, at: SystemClock.now()) } }
    func isIntroduced(_ endpoint: Endpoint) -> Bool { state.withLock { $0.pool.isIntroduced(endpoint) } }

    // MARK: Several endpoints

    /// Sends a repeatable request to several endpoints: to the next one as soon as one has failed or has not
    /// answered for a while. The first answer wins.
    func race<Value: Sendable>(
        _ attempt: String, until deadline: Instant,
        _ ask: @escaping @Sendable (Endpoint) async throws(GatewayFailure) -> Value
    ) async -> Result<Value, StoreError> {
        let endpoints: [Endpoint]
        do throws(StoreError) { endpoints = try await known(until: deadline) } catch { return .failure(error) }
        let limit = deadline - SystemClock.now()
        guard limit > .zero else {
            return .failure(StoreError(.timedOut, "cannot \(attempt): no time was left"))
        }
        let patience = max(.milliseconds(50), min(.seconds(1), limit / 4))
        return await withTaskGroup(of: RaceEvent<Value>.self) { group in
            defer { group.cancelAll() }
            var running: Set<Int> = []
            var next = 0
            var worst: GatewayFailure?
            func start() {
                guard next < endpoints.count else { return }
                let index = next
                let endpoint = endpoints[index]
                next += 1
                running.insert(index)
                group.addTask {
                    do throws(GatewayFailure) {
                        // In one expression, the optimizer of Swift 6.3 loses the index if the value is `Void`.
                        let value = try await ask(endpoint)
                        return .answered(index, value)
                    } catch {
                        return .failed(index, error)
                    }
                }
                if next < endpoints.count {
                    group.addTask {
                        try? await Task.sleep(for: patience, tolerance: .milliseconds(5), clock: .continuous)
                        return .patience
                    }
                }
            }
            start()
            while let event = await group.next() {
                switch event {
                case .patience:
                    if !Task.isCancelled { start() }
                case .answered(let index, let value):
                    running.remove(index)
                    succeeded(endpoints[index])
                    for silent in running where silent < index { fellSilent(endpoints[silent]) }
                    return .success(value)
                case .failed(let index, let failure):
                    running.remove(index)
                    if isClosed { return .failure(StoreError(.closed, "the etcd store was closed")) }
                    if failure.endsRace { return .failure(failure.error(attempt)) }
                    failed(endpoints[index])
                    // The error of a server that answered is more useful than that of one that did not.
                    if worst == nil || failure.refusal != nil { worst = failure }
                    start()
                }
                if running.isEmpty { break }
            }
            let failure = worst ?? GatewayFailure(stage: .unknown, message: "no server was tried", isTimeout: true)
            return .failure(failure.error(attempt))
        }
    }

    /// Asks the endpoint that is used now for something that it knows by itself.
    func checkCurrent(within limit: Duration) async {
        guard let endpoint = order.first else { return }
        let body: JSONValue = [
            "key": .string(keys.encoded(EtcdKeys.leader)), "count_only": true, "serializable": true,
        ]
        do throws(GatewayFailure) {
            _ = try await call("/v3/kv/range", body, at: endpoint, until: SystemClock.now() + limit)
        } catch {
            if error.refusal == nil { fellSilent(endpoint) }
        }
    }

    /// An endpoint let a request time out.
    func fellSilent(_ endpoint: Endpoint) {
        failed(endpoint)
        onSilence.withLock { $0 }.call?(endpoint)
    }

    /// Sends a request to the endpoints one after the other, because it must not run twice. Uses the next one only
    /// if the request certainly had no effect, or after any error if repeating is harmless.
    func sequence(
        _ path: String, _ body: JSONValue, until deadline: Instant, isRepeatable: Bool
    ) async -> Result<(answer: GatewayAnswer, endpoint: Endpoint), GatewayFailure> {
        let endpoints: [Endpoint]
        do throws(StoreError) {
            endpoints = try await known(until: deadline)
        } catch {
            return .failure(
                GatewayFailure(stage: .notSent, message: error.message, isTimeout: error.code == .timedOut))
        }
        var last: GatewayFailure?
        for (index, endpoint) in endpoints.enumerated() {
            let left = deadline - SystemClock.now()
            guard left > .zero else { break }
            let share = isRepeatable ? max(left / (endpoints.count - index), min(left, .seconds(1))) : left
            do throws(GatewayFailure) {
                try await introduce(endpoint, until: min(deadline, SystemClock.now() + max(left / 3, .seconds(1))))
                let before = before
                let answer = try await call(path, body, at: endpoint, until: SystemClock.now() + share)
                guard note(answer.header, from: endpoint, before: before) else {
                    throw GatewayFailure(
                        stage: .malformed, message: "\(endpoint) now belongs to a different store")
                }
                return .success((answer, endpoint))
            } catch {
                last = error
                if error.isTimeout, !error.isCertain {
                    fellSilent(endpoint)
                } else if !error.endsRace {
                    failed(endpoint)
                }
                guard !isClosed, !error.endsRace, error.isCertain || isRepeatable else { break }
            }
        }
        return .failure(
            last ?? GatewayFailure(stage: .notSent, message: "no time was left to ask etcd", isTimeout: true))
    }

    /// Sends no write to an endpoint before it has shown that it belongs to our store.
    private func introduce(_ endpoint: Endpoint, until deadline: Instant) async throws(GatewayFailure) {
        if isIntroduced(endpoint) { return }
        let before = before
        let body: JSONValue = ["key": .string(keys.encoded(EtcdKeys.leader)), "count_only": true]
        do throws(GatewayFailure) {
            let answer = try await call("/v3/kv/range", body, at: endpoint, until: deadline)
            try admit(answer.header, from: endpoint, isCurrent: true, before: before)
            succeeded(endpoint)
        } catch {
            // Only this request was sent, not the write.
            var failure = error
            if !failure.isCertain { failure.stage = .notSent }
            throw failure
        }
    }
}

/// The state while several endpoints are asked.
private enum RaceEvent<Value: Sendable>: Sendable {
    case answered(Int, Value)
    case failed(Int, GatewayFailure)
    case patience
}

extension GatewayFailure {
    /// Other endpoints would give the same answer.
    fileprivate var endsRace: Bool {
        guard let refusal else { return false }
        switch refusal.kind {
        case .tokenRefused, .notAuthorized, .certificateNamed, .authenticationOff, .leaseNotFound, .tooLarge,
            .noSpace, .malformedRequest, .compacted:
            return true
        case .unfit, .unknownCall, .undecided: return false
        }
    }
}
