import AsyncHTTPClient
import ClusterModel
import ConfigurationTree
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NetworkClients
import PluginInterfaces
import SystemServices

/// Sends HTTP requests to endpoints; never repeats them.
final class GatewayClient: Sendable {
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// A cluster's keys are much smaller; a larger answer is not from etcd.
    private static let maximumAnswer = 64 << 20

    private let http: SingleAttemptHTTPClient
    private let tls: ClientTLS

    private static let remedies = ClientTLS.Remedies(
        serverCertificate: "the server's cert-file",
        otherHost: "use one of those in etcd3.hosts and in its advertise-client-urls, or issue its certificate again",
        plainServer: "correct etcd3.protocol, or the port in etcd3.hosts", plainClient: "set etcd3.protocol to https")

    /// Throws a `TLSFileProblem` if certificates or the key cannot be read.
    init(_ settings: EtcdSettings) throws {
        let files = TLSFiles(
            .init(store: "etcd3"), authority: settings.caPath, certificate: settings.certificatePath,
            key: settings.keyPath)
        tls = try ClientTLS(files, verification: settings.verification, remedies: Self.remedies)
        http = SingleAttemptHTTPClient(
            tls: tls.configuration, connectTimeout: settings.connectTimeout, idleTimeout: .seconds(60), on: Self.loops)
    }

    /// Whether another client has read the same certificates and key.
    func encrypts(like other: GatewayClient) -> Bool { http.encrypts(like: other.http) }

    /// Sends a POST request; returns the JSON object of an answer with status 200.
    func post(
        _ path: String, _ body: JSONValue, at endpoint: Endpoint, token: Secret?, until deadline: Instant
    ) async throws(GatewayFailure) -> JSONObject {
        let request = Self.request(path, body, endpoint, token)
        let (status, bytes) = try await exchange(request, endpoint, until: deadline)
        return try Self.judge(status, bytes, endpoint)
    }

    /// Fetches a document outside of the gateway: `/version`, `/members`.
    func get(_ path: String, at endpoint: Endpoint, until deadline: Instant) async throws(GatewayFailure)
        -> JSONValue
    {
        let request = HTTPClientRequest(url: endpoint.url + path)
        let (status, bytes) = try await exchange(request, endpoint, until: deadline)
        guard status == 200, let value = try? JSONValue.parse(bytes) else {
            throw GatewayFailure(stage: .malformed, message: "\(endpoint)\(path) answered with status \(status)")
        }
        return value
    }

    private static func request(
        _ path: String, _ body: JSONValue, _ endpoint: Endpoint, _ token: Secret?
    ) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: endpoint.url + path)
        request.method = .POST
        request.headers.add(name: "content-type", value: "application/json")
        request.headers.add(name: "user-agent", value: "Matriarch")
        if let token { request.headers.add(name: "authorization", value: token.value) }
        request.body = .bytes(ByteBuffer(string: body.serialized()))
        return request
    }

    private func exchange(
        _ request: HTTPClientRequest, _ endpoint: Endpoint, until deadline: Instant
    ) async throws(GatewayFailure) -> (status: Int, body: [UInt8]) {
        let limit = deadline - SystemClock.now()
        guard limit > .zero else {
            throw GatewayFailure(
                stage: .notSent, message: "no time was left to ask \(endpoint)", isTimeout: true)
        }
        do {
            if let answer = try await http.send(request, maximumBytes: Self.maximumAnswer, within: limit) {
                return (answer.status, answer.body)
            }
        } catch {
            throw await explained(error, endpoint, left: deadline - SystemClock.now())
        }
        throw GatewayFailure(stage: .unknown, message: "\(endpoint) did not answer in time", isTimeout: true)
    }

    // MARK: Streams

    /// Sends a request whose answer is a stream, and passes each piece to `receive` until the stream ends or the
    /// task is cancelled. The first piece must arrive within `start`.
    ///
    /// Returns why the stream ended. `receive` can end it by returning false.
    func stream(
        _ path: String, _ body: JSONValue, at endpoint: Endpoint, token: Secret?, headers: [(String, String)],
        start: Duration, receive: @escaping @Sendable ([UInt8]) -> Bool
    ) async -> GatewayFailure {
        var request = Self.request(path, body, endpoint, token)
        for (name, value) in headers { request.headers.add(name: name, value: value) }
        let http = http
        let finalRequest = request
        let (began, beginning) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        return await withTaskGroup(of: GatewayFailure?.self) { group in
            group.addTask {
                do {
                    let response = try await http.openStream(finalRequest)
                    guard response.status == .ok else {
                        let body = try await response.body.collect(upTo: 1 << 20)
                        _ = try Self.judge(Int(response.status.code), Array(buffer: body), endpoint)
                        return GatewayFailure(stage: .malformed, message: "\(endpoint) did not start a stream")
                    }
                    for try await piece in response.body {
                        beginning.yield()
                        guard receive(Array(buffer: piece)) else { break }
                    }
                    return GatewayFailure(stage: .unknown, message: "\(endpoint) ended the watch")
                } catch {
                    return await self.explained(error, endpoint, left: start)
                }
            }
            group.addTask {
                let hasBegun = await cancelling(after: start) { await began.contains { _ in true } }
                if hasBegun != nil { return nil }
                return GatewayFailure(
                    stage: .unknown, message: "\(endpoint) did not start the watch in time", isTimeout: true)
            }
            var end: GatewayFailure?
            while end == nil, let next = await group.next() { end = next }
            group.cancelAll()
            return end ?? GatewayFailure(stage: .unknown, message: "\(endpoint): cancelled")
        }
    }

    // MARK: Parsing answers

    static func judge(
        _ status: Int, _ bytes: [UInt8], _ endpoint: Endpoint
    ) throws(GatewayFailure) -> JSONObject {
        let object = (try? JSONValue.parse(bytes))?.object
        if let object, let refusal = refusal(status, object) { throw refusal.failure(at: endpoint) }
        guard status == 200 else {
            throw Refusal(status: status, code: nil, message: plain(status, bytes)).failure(at: endpoint)
        }
        guard let object else {
            throw GatewayFailure(stage: .malformed, message: "\(endpoint) sent an answer that is not JSON")
        }
        return object
    }

    /// An error that is not JSON, from a proxy or from etcd before the request reaches its gateway.
    private static func plain(_ status: Int, _ bytes: [UInt8]) -> String {
        let text = String(decoding: bytes.prefix(200), as: UTF8.self)
        let isText =
            !text.isEmpty && text.unicodeScalars.allSatisfy { $0.value >= 32 || $0.properties.isWhitespace }
        let shown =
            text.contains("<") || !isText
            ? "" : ", " + text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        return "HTTP status \(status)\(shown)"
    }

    /// The error in an object, in the formats of all versions of the gateway; nil if there is none.
    ///
    /// `{"error": text, "code": n}` and, since 3.6, `{"message": text, "code": n}`; in a stream
    /// `{"error": {"grpc_code": n, "message": text}}`.
    static func refusal(_ status: Int, _ object: JSONObject) -> Refusal? {
        if let inner = object["error"]?.object {
            let code = inner["grpc_code"]?.integer ?? inner["code"]?.integer
            return Refusal(
                status: status, code: code.flatMap { Int(exactly: $0) },
                message: inner["message"]?.string ?? "no reason")
        }
        guard let text = object["error"]?.string ?? object["message"]?.string else { return nil }
        return Refusal(status: status, code: object["code"]?.integer.flatMap { Int(exactly: $0) }, message: text)
    }

    private func explained(_ error: any Error, _ endpoint: Endpoint, left: Duration) async -> GatewayFailure {
        if let error = error as? GatewayFailure { return error }
        let failure = await http.failure(error, url: endpoint.url, tls: tls, left: left)
        if failure.cause == .shutDown { return GatewayFailure(stage: .notSent, message: "the store was closed") }
        return GatewayFailure(
            stage: failure.mayHaveBeenSent ? .unknown : .notSent,
            message: "\(endpoint): \(failure.reason)",
            isTimeout: failure.cause == .connectTimeout || failure.cause == .answerTimeout)
    }
}
