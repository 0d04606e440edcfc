public import AsyncHTTPClient
import ClusterModel
import Dispatch
public import NIOCore
public import NIOHTTP1
public import NIOSSL
import Synchronization
import SystemServices

/// An HTTP/1.1 client that neither repeats nor redirects a request, and reports a refused connection at once.
///
/// The caller decides what to try next, because only it knows whether a request may take effect twice. Host names are
/// resolved for each connection.
public final class SingleAttemptHTTPClient: Sendable {
    /// A complete answer.
    public struct Answer: Sendable {
        public var status: Int
        public var headers: HTTPHeaders
        public var body: [UInt8]
    }

    /// The client for numeric addresses.
    private let http: HTTPClient
    /// Those for host names, by their ``NameLoops``; nil after the shutdown.
    private let named = Mutex<[ObjectIdentifier: HTTPClient]?>([:])
    private let configuration: HTTPClient.Configuration
    private let tls: TLSConfiguration
    /// The servers without TLS that have answered, and not failed since.
    private let plainServers = Mutex<Set<Substring>>([])

    /// Creates a client whose connections are closed when they were unused for `idleTimeout`. Those to numeric addresses run
    /// on `loops`.
    public init(tls: TLSConfiguration, connectTimeout: Duration, idleTimeout: Duration, on loops: any EventLoopGroup) {
        var configuration = HTTPClient.Configuration(
            tlsConfiguration: tls, redirectConfiguration: .disallow,
            timeout: .init(connect: .nanoseconds(connectTimeout.nanosecondsClamped)))
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        configuration.connectionPool.idleTimeout = .nanoseconds(idleTimeout.nanosecondsClamped)
        self.http = HTTPClient(eventLoopGroupProvider: .shared(loops), configuration: configuration)
        self.configuration = configuration
        self.tls = tls
    }

    /// Closes the connections if `shutdown` was not called. (In debug builds the library would crash.)
    deinit {
        for client in takeClients() { client.shutdown { _ in } }
    }

    private func client(for url: String) -> HTTPClient {
        guard let host = ServiceURL(url)?.address.host, let loop = NameLoops.loop(for: host) else { return http }
        return named.withLock { named in
            guard named != nil else { return http }
            let client =
                named?[ObjectIdentifier(loop)]
                ?? HTTPClient(eventLoopGroupProvider: .shared(loop), configuration: configuration)
            named?[ObjectIdentifier(loop)] = client
            return client
        }
    }

    private func takeClients() -> [HTTPClient] {
        [http] + (named.withLock { $0.take() } ?? [:]).values
    }

    /// Whether another client has the same certificates and key.
    public func encrypts(like other: SingleAttemptHTTPClient) -> Bool {
        // `bestEffortEquals` also compares undefined bytes, so it can call equal configurations different.
        tls.certificateChain == other.tls.certificateChain && tls.privateKey == other.tls.privateKey
            && tls.trustRoots == other.tls.trustRoots && tls.additionalTrustRoots == other.tls.additionalTrustRoots
            && tls.certificateVerification == other.tls.certificateVerification
    }

    /// Sends a request and reads the answer, whose body may have `maximumBytes`; nil if the time limit expires.
    public func send(_ request: HTTPClientRequest, maximumBytes: Int, within limit: Duration) async throws -> Answer? {
        let http = client(for: request.url)
        // The library's own time limit ends with the headers, and its clock stops while the host is suspended.
        let answer = try await cancelling(after: limit) { () -> Result<Answer, any Error> in
            do {
                let response = try await http.execute(request, timeout: .nanoseconds(limit.nanosecondsClamped))
                let body = Array(buffer: try await response.body.collect(upTo: maximumBytes))
                return .success(Answer(status: Int(response.status.code), headers: response.headers, body: body))
            } catch {
                return .failure(error)
            }
        }?.get()
        if answer != nil { noteAnswer(from: request.url) }
        return answer
    }

    /// Sends a request whose answer is a stream. There is no time limit: the caller must cancel it.
    public func openStream(_ request: HTTPClientRequest) async throws -> HTTPClientResponse {
        let response = try await client(for: request.url).execute(request, deadline: .distantFuture)
        noteAnswer(from: request.url)
        return response
    }

    /// Like `HTTPFailure(error)`, but a reason that has to do with TLS names the certificate and the setting.
    ///
    /// - Parameter left: the time that the caller has left. A look at the server's certificate may take half of it.
    package func failure(
        _ error: any Error, url: String, tls: ClientTLS, left: Duration
    ) async -> HTTPFailure {
        var failure = HTTPFailure(error)
        guard let address = ServiceURL(url)?.address else { return failure }
        let server = Self.plainServer(url)
        let port = address.port ?? (server == nil ? 443 : 80)
        let limit = min(left / 2, .seconds(2))
        if let trouble = TLSTrouble(error),
            let reason = await tls.reason(for: error, host: address.host, port: port, within: limit)
        {
            return HTTPFailure(trouble, error, reason)
        }
        // The loss of a server that has just worked is reported without delay.
        guard let server, failure.mayBeLackOfTLS, plainServers.withLock({ $0.remove(server) }) == nil,
            await !PresentedCertificates.of(address.host, port: port, within: limit).isEmpty
        else { return failure }
        failure.cause = .tls
        failure.reason = HTTPFailure.tlsMark + tls.reasonOfPlainClient
        return failure
    }

    private func noteAnswer(from url: String) {
        guard let server = Self.plainServer(url) else { return }
        plainServers.withLock {
            if $0.count >= 1000 { $0 = [] }
            $0.insert(server)
        }
    }

    /// Host and port; nil with TLS.
    private static func plainServer(_ url: String) -> Substring? {
        url.hasPrefix("http://") ? url.dropFirst(7).prefix { $0 != "/" } : nil
    }

    /// Closes all connections; running and later requests fail.
    public func shutdown() async {
        // Side by side, because each waits for its attempts to connect.
        await withDiscardingTaskGroup { group in
            // The only possible error is that it was already shut down.
            for client in takeClients() { group.addTask { try? await client.shutdown() } }
        }
    }
}
