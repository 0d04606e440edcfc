package import ConfigurationTree

/// The `restapi` section, checked.
package struct RESTSettings: Sendable {
    /// Which requests need a client certificate.
    package enum ClientVerification: String, Hashable, Sendable {
        case none
        /// Unsafe requests.
        case optional
        /// All connections.
        case required
    }

    /// The content of the `Server` header.
    package enum ServerTokens: String, Hashable, Sendable {
        case original
        case minimal
        case productOnly = "productonly"
    }

    /// Empty or `*` means all addresses.
    package var listenHost: String
    package var listenPort: Int
    /// The server's certificate chain (PEM); enables TLS.
    package var certificatePath: String?
    /// Nil if the certificate's file contains the key.
    package var keyPath: String?
    package var keyPassword: Secret?
    /// The CAs that sign clients' certificates.
    package var caPath: String?
    package var verifyClient = ClientVerification.none
    /// An OpenSSL cipher list, for TLS 1.2 and older.
    package var ciphers: String?
    package var username: String?
    package var password: Secret?
    /// Such a password does not replace the default check of the client's address.
    package var isPasswordPlaceholder = false
    /// Networks, addresses and host names that may make unsafe requests; empty means all.
    package var allowlist: [String] = []
    /// The hosts of all members are allowed too.
    package var allowlistIncludeMembers = false
    package var httpExtraHeaders: [(name: String, value: String)] = []
    package var httpsExtraHeaders: [(name: String, value: String)] = []
    package var serverTokens = ServerTokens.original
    /// Whether `GET /ui` shows the cluster.
    package var servesPage = true
    /// Whether reading the agent's decisions, callbacks and migration requires the same access as unsafe requests.
    package var protectsDecisions = true
    /// The length of the kernel's accept queue. Below 128, a burst of health checks overflows it, and the affected
    /// clients wait a second before they try again.
    package var backlog = RESTSettings.leastBacklog { didSet { backlog = max(backlog, Self.leastBacklog) } }
    package static let leastBacklog = 128
    package var handshakeTimeout = Duration.seconds(10)
    /// A connection without a request for this time is closed.
    package var idleTimeout = Duration.seconds(10)
    /// The time limit for a request's body.
    package var bodyTimeout = Duration.seconds(10)

    package init(listenHost: String, listenPort: Int) {
        self.listenHost = listenHost
        self.listenPort = listenPort
    }

    package var isTLS: Bool { certificatePath?.isEmpty == false }

    /// The settings that require a new listener if they change.
    var address: String { "\(listenHost) \(listenPort) \(backlog)" }
}
