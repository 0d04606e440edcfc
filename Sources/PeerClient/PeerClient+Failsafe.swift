import AsyncHTTPClient
package import ClusterModel
import HighAvailability
import NIOCore
import NIOHTTP1
import NetworkClients
import PluginInterfaces

/// A member's answer to `POST /failsafe`.
package struct FailsafeReply: Hashable, Sendable {
    package var status: Int
    package var body: String
    /// The header `lsn`: the last position that it has received.
    package var position: LSN?
    /// The duration of the grant, from Matriarch's own header; nil from other agents, which grant their `ttl`.
    package var lasts: Duration?
    /// The member and the cluster that Matriarch's own headers name, as they are encoded there.
    private var name: String?
    private var scope: String?

    package init(
        status: Int, body: String, position: LSN? = nil, lasts: Duration? = nil, name: String? = nil,
        scope: String? = nil
    ) {
        self.status = status
        self.body = body
        self.position = position
        self.lasts = lasts
        self.name = name
        self.scope = scope
    }

    /// Why the answer is not from this member of this cluster; nil if nothing says so.
    package func mismatch(withName wanted: String, scope ours: String) -> String? {
        Responder(name: name, scope: scope)
            .mismatch(withName: Responder.headerValue(wanted), scope: Responder.headerValue(ours))
    }
}

extension PeerClient {
    /// Matriarch's own header with the duration of a grant, in milliseconds.
    package static let grantHeader = "matriarch-granted-ms"

    /// Asks a member for a failsafe grant, or to refuse further grants. If the connection was just being closed, it asks again, which is harmless.
    package func postFailsafe(
        _ body: JSONValue, to apiURL: String, path: String = "/failsafe", within limit: Duration
    ) async -> Result<FailsafeReply, PeerError> {
        let deadline = SystemClock.now() + limit
        for attempt in 0..<2 {
            do throws(PeerError) {
                var request = request("POST", try PeerURL(apiURL).with(path: path))
                request.headers.replaceOrAdd(name: "content-type", value: "application/json")
                request.body = .bytes(ByteBuffer(string: body.serialized()))
                let answer = try await execute(request, within: max(deadline - SystemClock.now(), .milliseconds(1)))
                return .success(
                    FailsafeReply(
                        status: answer.status, body: String(decoding: answer.body, as: UTF8.self),
                        position: answer.headers.first(name: "lsn").flatMap { LSN(stored: .string($0)) },
                        lasts: answer.headers.first(name: Self.grantHeader)
                            .flatMap { Decimal.number($0, as: Int64.self) }.map { .milliseconds($0).believable },
                        name: answer.headers.first(name: Responder.nameHeader),
                        scope: answer.headers.first(name: Responder.scopeHeader)))
            } catch {
                if case .unreachable = error, attempt == 0, SystemClock.now() < deadline { continue }
                return .failure(error)
            }
        }
        return .failure(.timedOut(limit))
    }
}
