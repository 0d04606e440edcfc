import ConfigurationTree

/// The address of a Consul agent or server's HTTP API.
struct ConsulEndpoint: Hashable, Sendable, CustomStringConvertible {
    var isEncrypted = false
    /// A name or an address, without brackets.
    var host: String
    var port: Int

    static let defaultPort = 8500

    /// The beginning of the URL: `https://[::1]:8501`.
    var description: String {
        "\(isEncrypted ? "https" : "http")://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }
}

/// The consistency of reads that only affect speed: those of the watch and of glimpses.
///
/// Reads that a decision or deadline depends on always use `?consistent`.
enum ConsulConsistency: Hashable, Sendable {
    /// The leader's answer; for a moment this may be a deposed leader.
    case usual
    case consistent
    /// Any server's answer.
    case stale

    /// The query's flag, if it needs one.
    var flag: String? {
        switch self {
        case .usual: nil
        case .consistent: "consistent"
        case .stale: "stale"
        }
    }
}

/// The files and options of a TLS connection.
struct ConsulEncryption: Hashable, Sendable {
    /// If false, any certificate is accepted.
    var verifies = true
    var authorityPath: String?
    var certificatePath: String?
    var keyPath: String?
}

/// What to register in Consul's catalogue about the member.
struct ConsulServiceSettings: Hashable, Sendable {
    var tags: [String] = []
    var checkInterval: String = "5s"
    var checkServerName: String?
}

/// The `consul` section, checked.
struct ConsulSettings: Hashable, Sendable {
    /// At least one; the first one that answers is used.
    var endpoints: [ConsulEndpoint]
    var encryption = ConsulEncryption()
    var token: Secret?
    var datacenter: String?
    var consistency: ConsulConsistency = .usual
    /// Health checks of the node that end the session when they fail. If empty, the session depends only on
    /// renewals.
    var checks: [String] = []
    /// Nil: the service is not registered.
    var service: ConsulServiceSettings?
}
