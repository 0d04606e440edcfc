import AsyncHTTPClient
import ClusterModel
import ConfigurationTree
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NetworkClients
import PluginInterfaces
import Synchronization

/// Calls Consul's HTTP API. Every call has a deadline and is repeated only if the first attempt certainly had no
/// effect.
final class ConsulClient: Sendable {
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// A cluster's keys have a few kilobytes; a larger answer is not from Consul.
    static let maximumAnswer = 16 << 20
    /// A host that does not accept a connection within this time counts as down.
    static let connectLimit = Duration.seconds(2)

    private struct State {
        var way: Way
        /// The endpoint in use.
        var current = 0
        var isClosed = false
    }
    private let state: Mutex<State>
    /// Called when a host did not answer in time, or answered that it cannot serve requests.
    let onSilence = Mutex(Listener())

    struct Listener {
        var call: (@Sendable () -> Void)?
    }

    /// The HTTP client with its open connections. A reload replaces it; the old one ends with its last call.
    private final class Way: Sendable {
        let http: SingleAttemptHTTPClient
        let tls: ClientTLS
        let endpoints: [ConsulEndpoint]
        let token: Secret?
        let datacenter: String?

        init(_ settings: ConsulSettings) throws(StoreError) {
            endpoints = settings.endpoints
            token = settings.token
            datacenter = settings.datacenter
            tls = try ConsulClient.tls(settings.encryption)
            http = SingleAttemptHTTPClient(
                tls: tls.configuration, connectTimeout: ConsulClient.connectLimit,
                idleTimeout: .seconds(30), on: ConsulClient.loops)
        }
    }

    /// Throws if certificates or keys cannot be read.
    init(_ settings: ConsulSettings) throws(StoreError) {
        state = Mutex(State(way: try Way(settings)))
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }

    /// The datacenter of the keys, if it is not the agent's own.
    var datacenter: String? { state.withLock { $0.way.datacenter } }

    var knowsOthers: Bool { state.withLock { $0.way.endpoints.count > 1 } }

    /// The endpoint in use.
    var endpoint: ConsulEndpoint { state.withLock { $0.way.endpoints[$0.current] } }

    /// Whether another client has the same certificates and key.
    func encrypts(like other: ConsulClient) -> Bool {
        let theirs = other.state.withLock { $0.way.http }
        return state.withLock { $0.way.http }.encrypts(like: theirs)
    }

    /// Switches to the connections of another client, which has been tested. Running calls end on the old ones.
    func adopt(_ other: ConsulClient) {
        let (way, current) = other.state.withLock { ($0.way, $0.current) }
        state.withLock { state in
            if !state.isClosed {
                state.way = way
                state.current = current
            }
        }
    }

    /// Calls the endpoint in use, and other ones as long as the request certainly had no effect.
    func call(_ call: ConsulCall, within limit: Duration) async -> Result<ConsulAnswer, ConsulFailure> {
        let deadline = SystemClock.now() + limit
        var failure = ConsulFailure(.notSent, .timedOut, "no time was left to \(call.purpose)")
        var refusal: ConsulAnswer?
        for _ in state.withLock({ $0.way.endpoints.indices }) {
            let left = deadline - SystemClock.now()
            guard left > .zero else { break }
            let (way, index, isClosed) = state.withLock { ($0.way, $0.current, $0.isClosed) }
            if isClosed { return .failure(ConsulFailure(.notSent, .closed, "the store was closed")) }
            switch await Self.send(call, by: way, to: way.endpoints[index], within: left) {
            case .success(let answer):
                // For example without a leader: then a waiting query learns nothing either.
                if answer.status >= 500, !call.isWatch { onSilence.withLock { $0 }.call?() }
                guard ConsulRefusals.isCutOff(answer) else { return .success(answer) }
                var told = answer
                told.endpoint = way.endpoints[index]
                leave(index, of: way)
                // A waiting query needs its whole time. The next one begins there.
                if call.isWatch { return .success(told) }
                refusal = told
            case .failure(let reason):
                failure = reason
                // A call that was cancelled says nothing about its host.
                if reason.error.code == .closed || Task.isCancelled { return .failure(reason) }
                leave(index, of: way)
                if reason.error.code == .timedOut, !call.isWatch { onSilence.withLock { $0 }.call?() }
                if reason.stage == .unknown { return .failure(reason) }
            }
        }
        return refusal.map { .success($0) } ?? .failure(failure)
    }

    /// The same, for callers to which it does not matter whether a failed request had an effect.
    func answer(to call: ConsulCall, within limit: Duration) async throws(StoreError) -> ConsulAnswer {
        try await self.call(call, within: limit).mapError(\.error).get()
    }

    /// If the host in use does not answer in time, changes to one that does.
    func checkHost(within limit: Duration) async {
        let (way, current) = state.withLock { ($0.way, $0.current) }
        guard way.endpoints.count > 1 else { return }
        let question = ConsulCall.get("/v1/status/leader", for: "report its leader")
        for step in way.endpoints.indices {
            let index = (current + step) % way.endpoints.count
            let result = await Self.send(question, by: way, to: way.endpoints[index], within: limit)
            guard case .success(let answer) = result, answer.status == 200 else { continue }
            if index == current { return }
            // A server that is cut off from the others answers too, with an empty name.
            if (try? JSONValue.parse(answer.body))?.string?.isEmpty != false { continue }
            state.withLock { if $0.way === way, $0.current == current { $0.current = index } }
            onSilence.withLock { $0 }.call?()
            return
        }
    }

    /// The calls that follow begin with the next host.
    private func leave(_ index: Int, of way: Way) {
        state.withLock {
            if $0.way === way, $0.current == index { $0.current = (index + 1) % way.endpoints.count }
        }
    }

    /// Closes all connections; running calls fail.
    func close() async {
        let way = state.withLock { state in
            state.isClosed = true
            return state.way
        }
        await way.http.shutdown()
    }

    // MARK: Parts

    private static func send(
        _ call: ConsulCall, by way: Way, to endpoint: ConsulEndpoint, within limit: Duration
    ) async -> Result<ConsulAnswer, ConsulFailure> {
        var target = call
        // The endpoints of the local agent do not accept a datacenter.
        if let datacenter = way.datacenter, !call.path.hasPrefix("/v1/agent/") {
            target.query.append(("dc", datacenter))
        }
        var request = HTTPClientRequest(url: endpoint.description + target.target)
        request.method = .RAW(value: call.method)
        request.headers.add(name: "user-agent", value: "Matriarch")
        if let token = way.token { request.headers.add(name: "x-consul-token", value: token.value) }
        if let body = call.body {
            request.headers.add(name: "content-type", value: "application/json")
            request.body = .bytes(ByteBuffer(string: body))
        } else if call.method != "GET" {
            request.body = .bytes(ByteBuffer())
        }
        let deadline = SystemClock.now() + limit
        do {
            guard let response = try await way.http.send(request, maximumBytes: maximumAnswer, within: limit) else {
                return .failure(timedOut(call, endpoint))
            }
            return .success(answer(response))
        } catch {
            let left = deadline - SystemClock.now()
            let failure = await way.http.failure(error, url: endpoint.description, tls: way.tls, left: left)
            return .failure(explain(failure, call, endpoint))
        }
    }

    private static func answer(_ response: SingleAttemptHTTPClient.Answer) -> ConsulAnswer {
        func header(_ name: String) -> String? { response.headers.first(name: name) }
        return ConsulAnswer(
            status: response.status, index: header("x-consul-index").flatMap { UInt64($0) },
            knowsLeader: header("x-consul-knownleader").map { $0 == "true" },
            lastContact: header("x-consul-lastcontact").flatMap { UInt32($0) }.map { .milliseconds(Int64($0)) },
            body: response.body)
    }

    private static func timedOut(_ call: ConsulCall, _ endpoint: ConsulEndpoint) -> ConsulFailure {
        ConsulFailure(.unknown, .timedOut, "\(endpoint) did not answer the request to \(call.purpose) in time")
    }

    private static func explain(
        _ failure: HTTPFailure, _ call: ConsulCall, _ endpoint: ConsulEndpoint
    ) -> ConsulFailure {
        switch failure.cause {
        case .shutDown: return ConsulFailure(.notSent, .closed, "the store was closed")
        case .answerTimeout: return timedOut(call, endpoint)
        case .connectTimeout, .tls, .other:
            return ConsulFailure(
                failure.mayHaveBeenSent ? .unknown : .notSent, .unreachable,
                "cannot \(call.purpose) at \(endpoint): \(failure.reason)")
        }
    }

    private static let remedies = ClientTLS.Remedies(
        serverCertificate: "Consul's cert_file",
        otherHost: "use one of those in the section consul, or issue its certificate again",
        plainServer: "correct consul.scheme, or the port", plainClient: "set consul.scheme to https")

    private static func tls(_ encryption: ConsulEncryption) throws(StoreError) -> ClientTLS {
        let files = TLSFiles(
            .init(store: "consul"), authority: encryption.authorityPath, certificate: encryption.certificatePath,
            key: encryption.keyPath)
        do {
            return try ClientTLS(
                files, verification: encryption.verifies ? .fullVerification : .none, remedies: remedies)
        } catch {
            throw StoreError(.misconfigured, error.description)
        }
    }
}
