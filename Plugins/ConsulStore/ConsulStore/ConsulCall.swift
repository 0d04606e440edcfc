import ClusterModel
import PluginInterfaces

/// One request of Consul's HTTP API.
struct ConsulCall: Sendable {
    var method: String
    /// Starts with `/v1/`; percent-encoded where necessary.
    var path: String
    /// In order; a name without a value is a flag.
    var query: [(name: String, value: String?)] = []
    /// JSON.
    var body: String?
    /// A short description for messages.
    var purpose: String
    /// Whether this is the watch's own call, so that its timeout must not restart the watch.
    var isWatch = false

    static func get(_ path: String, _ query: [(name: String, value: String?)] = [], for purpose: String)
        -> ConsulCall
    {
        ConsulCall(method: "GET", path: path, query: query, purpose: purpose)
    }

    static func put(
        _ path: String, _ query: [(name: String, value: String?)] = [], body: String? = nil, for purpose: String
    ) -> ConsulCall {
        ConsulCall(method: "PUT", path: path, query: query, body: body, purpose: purpose)
    }

    /// The path with its query.
    var target: String {
        var text = path
        for (index, item) in query.enumerated() {
            text += (index == 0 ? "?" : "&") + item.name
            if let value = item.value { text += "=" + Self.encoded(value, keeping: "") }
        }
        return text
    }

    /// A key as part of a path; slashes are preserved.
    static func encoded(key: String) -> String { encoded(key, keeping: "/") }

    private static func encoded(_ text: String, keeping kept: String) -> String {
        let plain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~" + kept
        return PercentEncoding.encode(text.utf8, uppercase: true) { plain.utf8.contains($0) }
    }
}

/// Consul's answer with any status.
struct ConsulAnswer: Hashable, Sendable {
    var status: Int
    /// `X-Consul-Index`.
    var index: UInt64?
    /// `X-Consul-KnownLeader`: whether the server knew a leader.
    var knowsLeader: Bool?
    /// `X-Consul-LastContact`: how long ago the server had contact with its leader.
    var lastContact: Duration?
    var body: [UInt8]
    /// Who has answered, if the calls that follow begin with another host.
    var endpoint: ConsulEndpoint?

    /// The text of an error, short and on one line.
    var text: String {
        let line = String(decoding: body.prefix(300), as: UTF8.self)
            .map { $0.isNewline ? " " : String($0) }.joined()
        return line.isEmpty ? "status \(status)" : line
    }
}

/// There was no answer: the reason, and whether the request may have taken effect.
struct ConsulFailure: Error, Hashable, Sendable {
    /// What is certain about the request.
    enum Stage: Hashable, Sendable {
        /// It certainly had no effect.
        case notSent
        case unknown
    }

    var stage: Stage
    var error: StoreError

    init(_ stage: Stage, _ code: StoreError.Code, _ message: String) {
        self.stage = stage
        error = StoreError(code, message)
    }
}
