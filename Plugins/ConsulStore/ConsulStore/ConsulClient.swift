#if Consul
    import AsyncHTTPClient
    import ClusterModel
    import ConfigurationTree
    import Glibc
    import NIOCore
    import NIOHTTP1
    import NIOPosix
    import NIOSSL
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
        let onSilence = Mutex<(@Sendable () -> Void)?>(nil)

        /// The HTTP client with its open connections. A reload replaces it; the old one ends with its last call.
        private final class Way: Sendable {
            let http: HTTPClient
            let tls: TLSConfiguration
            let endpoints: [ConsulEndpoint]
            let token: Secret?
            let datacenter: String?
            private let isShut = Mutex(false)

            init(_ settings: ConsulSettings) throws(StoreError) {
                endpoints = settings.endpoints
                token = settings.token
                datacenter = settings.datacenter
                tls = try ConsulClient.tls(settings.encryption)
                var configuration = HTTPClient.Configuration(
                    tlsConfiguration: tls, redirectConfiguration: .disallow,
                    timeout: .init(connect: .nanoseconds(ConsulClient.connectLimit.nanosecondsClamped)))
                configuration.httpVersion = .http1Only
                // Report a refused connection at once; this class decides what to do next. Names are resolved for each
                // connection.
                configuration.connectionPool.retryConnectionEstablishment = false
                configuration.connectionPool.idleTimeout = .seconds(30)
                http = HTTPClient(eventLoopGroupProvider: .shared(ConsulClient.loops), configuration: configuration)
            }

            deinit {
                if mayShut() { http.shutdown { _ in } }
            }

            /// Returns true once.
            func mayShut() -> Bool {
                isShut.withLock { isShut in
                    defer { isShut = true }
                    return !isShut
                }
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
            let theirs = other.state.withLock { $0.way.tls }
            return state.withLock { $0.way.tls }.bestEffortEquals(theirs)
        }

        /// Switches to the connections of another client, which has been tested. Running calls end on the old ones.
        func adopt(_ other: ConsulClient) {
            let (way, current) = other.state.withLock { ($0.way, $0.current) }
            state.withLock { state in
                if !state.isClosed { (state.way, state.current) = (way, current) }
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
                    if answer.status >= 500, !call.isWatch { onSilence.withLock { $0 }?() }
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
                    if reason.error.code == .timedOut, !call.isWatch { onSilence.withLock { $0 }?() }
                    if reason.stage == .unknown { return .failure(reason) }
                }
            }
            return refusal.map { .success($0) } ?? .failure(failure)
        }

        /// If the host in use does not answer in time, changes to one that does.
        func checkHost(within limit: Duration) async {
            let (way, current) = state.withLock { ($0.way, $0.current) }
            guard way.endpoints.count > 1 else { return }
            let question = ConsulCall.get("/v1/status/leader", for: "name its leader")
            for step in way.endpoints.indices {
                let index = (current + step) % way.endpoints.count
                let result = await Self.send(question, by: way, to: way.endpoints[index], within: limit)
                guard case .success(let answer) = result, answer.status == 200 else { continue }
                if index == current { return }
                // A server that is cut off from the others answers too, with an empty name.
                if (try? JSONValue.parse(answer.body))?.string?.isEmpty != false { continue }
                state.withLock { if $0.way === way, $0.current == current { $0.current = index } }
                onSilence.withLock { $0 }?()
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
            guard way.mayShut() else { return }
            do { try await way.http.shutdown() } catch {
                // The only possible error is that it was already shut down.
            }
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
            let prepared = request
            return await withTaskGroup(of: Result<ConsulAnswer, ConsulFailure>?.self) { group in
                group.addTask {
                    do {
                        let response = try await way.http.execute(
                            prepared, timeout: .nanoseconds(limit.nanosecondsClamped))
                        let body = try await response.body.collect(upTo: Self.maximumAnswer)
                        return .success(Self.answer(response, Array(buffer: body)))
                    } catch {
                        return .failure(Self.explain(error, call, endpoint, within: limit))
                    }
                }
                group.addTask {
                    try? await Task.sleep(for: limit, tolerance: .milliseconds(1), clock: .continuous)
                    return nil
                }
                let first = await group.next() ?? nil
                group.cancelAll()
                return first
                    ?? .failure(
                        ConsulFailure(
                            .unknown, .timedOut, "\(endpoint) did not answer the request to \(call.purpose) in time"))
            }
        }

        private static func answer(_ response: HTTPClientResponse, _ body: [UInt8]) -> ConsulAnswer {
            func header(_ name: String) -> String? { response.headers.first(name: name) }
            return ConsulAnswer(
                status: Int(response.status.code), index: header("x-consul-index").flatMap { UInt64($0) },
                knowsLeader: header("x-consul-knownleader").map { $0 == "true" },
                lastContact: header("x-consul-lastcontact").flatMap { UInt32($0) }.map { .milliseconds(Int64($0)) },
                body: body)
        }

        private static func explain(
            _ error: any Error, _ call: ConsulCall, _ endpoint: ConsulEndpoint, within limit: Duration
        ) -> ConsulFailure {
            func unreachable(_ stage: ConsulFailure.Stage, _ why: String) -> ConsulFailure {
                ConsulFailure(stage, .unreachable, "cannot \(call.purpose) at \(endpoint): \(why)")
            }
            switch error {
            case let error as HTTPClientError:
                switch error {
                case .connectTimeout: return unreachable(.notSent, "it does not accept connections")
                case .getConnectionFromPoolTimeout: return unreachable(.notSent, "no connection in time")
                case .alreadyShutdown: return ConsulFailure(.notSent, .closed, "the store was closed")
                case .tlsHandshakeTimeout: return unreachable(.notSent, "it did not answer the TLS handshake")
                case .deadlineExceeded, .readTimeout, .cancelled:
                    return ConsulFailure(
                        .unknown, .timedOut, "\(endpoint) did not answer the request to \(call.purpose) in time")
                case .remoteConnectionClosed: return unreachable(.unknown, "it closed the connection")
                default: return unreachable(.unknown, error.shortDescription)
                }
            case let error as NIOConnectionError:
                let reasons = error.connectionErrors.map { failure in
                    (failure.error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(failure.error)"
                }
                return unreachable(
                    .notSent, reasons.isEmpty ? "the host is unknown" : reasons.joined(separator: "; "))
            case is NIOSSLError, is NIOSSLExtraError:
                // The handshake failed on this side, so nothing was sent.
                return unreachable(.notSent, "TLS: \(error)")
            case is BoringSSLError:
                // With TLS 1.3, a server may reject our certificate after we have sent the request.
                return unreachable(.unknown, "TLS: \(error)")
            case let error as IOError:
                // Only a connection that was never established is certain; others may have transferred something.
                let why = String(cString: strerror(error.errnoCode))
                return unreachable(error.errnoCode == ECONNREFUSED ? .notSent : .unknown, why)
            case is ChannelError, is HTTPParserError: return unreachable(.unknown, "\(error)")
            default: return unreachable(.unknown, "\(error)")
            }
        }

        private static func tls(_ encryption: ConsulEncryption) throws(StoreError) -> TLSConfiguration {
            var tls = TLSConfiguration.makeClientConfiguration()
            tls.certificateVerification = encryption.verifies ? .fullVerification : .none
            do {
                if let path = encryption.authorityPath {
                    // Read the files here, so that errors are reported at the start.
                    tls.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(path))
                }
                if let path = encryption.certificatePath {
                    tls.certificateChain = try NIOSSLCertificate.fromPEMFile(path).map { .certificate($0) }
                    tls.privateKey = .privateKey(try NIOSSLPrivateKey(file: encryption.keyPath ?? path, format: .pem))
                }
            } catch {
                let files = [encryption.authorityPath, encryption.certificatePath, encryption.keyPath].compactMap { $0 }
                throw StoreError(
                    .misconfigured,
                    "cannot read the TLS files \(files.joined(separator: ", ")): \(error); they must be PEM, readable by "
                        + "the agent's user, and the key must not have a passphrase")
            }
            return tls
        }
    }
#endif
