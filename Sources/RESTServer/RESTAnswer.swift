import ClusterModel
import HighAvailability

/// One answer, independent of the HTTP library.
struct RESTAnswer: Sendable {
    enum Body: Sendable {
        case none
        case text(String)
        /// JSON lines, until the client disconnects.
        case peerStream
    }

    var status: Int
    var contentType: String?
    var body: Body
    var headers: [(name: String, value: String)] = []
    /// Whether to close the connection after the answer, without reading the rest of the request.
    var endsConnection = false
    /// What the request has changed in the dynamic configuration, for the record.
    var changes: SettingChanges?

    /// An answer without a body.
    static func bare(_ status: Int) -> RESTAnswer { RESTAnswer(status: status, contentType: nil, body: .none) }

    static func json(_ value: JSONValue, status: Int = 200) -> RESTAnswer {
        RESTAnswer(status: status, contentType: "application/json", body: .text(value.serialized()))
    }

    /// A text for people, sent as HTML because clients expect that. Text from the request must not become markup.
    static func text(_ text: String, status: Int = 200) -> RESTAnswer {
        RESTAnswer(status: status, contentType: "text/html", body: .text(escaped(text)))
    }

    static func plain(_ text: String) -> RESTAnswer {
        RESTAnswer(status: 200, contentType: "text/plain", body: .text(text))
    }

    private static func escaped(_ text: String) -> String {
        text.replacing("&", with: "&amp;").replacing("<", with: "&lt;").replacing(">", with: "&gt;")
    }

    /// The page for an error without its own text.
    static func errorPage(_ status: Int, _ reason: String? = nil) -> RESTAnswer {
        let reason = escaped(reason ?? Self.reasons[status] ?? "Error")
        let page = """
            <!DOCTYPE html>
            <html><head><title>\(status)</title></head>
            <body><h1>\(status)</h1><p>\(reason)</p></body></html>

            """
        return RESTAnswer(status: status, contentType: "text/html;charset=utf-8", body: .text(page))
    }

    private static let reasons = [
        400: "Bad request", 404: "Not found", 408: "The request's body did not arrive in time", 409: "Conflict",
        411: "The request has no Content-Length", 413: "The request's body is too large", 501: "Unsupported method",
        502: "The store does not answer, or the key does not exist", 503: "Unavailable",
    ]
}

/// One request, independent of the HTTP library.
struct RESTRequest: Sendable {
    var method: String
    /// Without the query.
    var path: String
    var query: QueryItems
    var authorization: String?
    var contentLength: Int?
    var hasContentLength: Bool
    var clientAddress: String?
    var isTLS: Bool
    /// Whether the client presented a verified certificate.
    var hasClientCertificate: @Sendable () async -> Bool
    /// Reads the body, up to a size and within the server's time limit.
    var readBody: @Sendable (_ limit: Int) async throws(BodyProblem) -> [UInt8]
    /// `Cache-Control: no-cache`.
    var wantsFresh = false
    /// The subject of that certificate.
    var certificateName: @Sendable () async -> String? = { nil }
    /// Who the client says that it acts for, and why.
    var operatorName: String?
    var reason: String?
    /// The address to which the client has connected.
    var serverAddress: String?
    let parsedBody = ParsedBody()

    /// A connection to one of this host's own addresses comes from that address.
    var isFromThisHost: Bool {
        guard let clientAddress else { return false }
        return ["127.0.0.0/8", "::1", serverAddress].contains {
            $0.flatMap(IPNetwork.init)?.contains(clientAddress) == true
        }
    }

    /// `patroni` of `/patroni/anything`.
    var firstSegment: String {
        String(path.drop { $0 == "/" }.prefix { $0 != "/" })
    }
}

/// Errors that are found before the body is parsed.
enum BodyProblem: Error, Hashable {
    case tooLarge
    case slow
    case broken
}
