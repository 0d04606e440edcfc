/// How to call other members: the `ctl` section, completed from `restapi`.
public struct PeerClientSettings: Hashable, Sendable {
    /// How to verify a server's certificate.
    public enum Verification: Hashable, Sendable {
        case none
        /// It must be signed by the CA; the host name is not checked.
        case chain
        case chainAndHost
    }

    public var username: String?
    /// Never shown.
    public var password: String?
    public var certificatePath: String?
    public var keyPath: String?
    public var keyPassword: String?
    /// The CA that signs the servers' certificates; nil means the system's CAs.
    public var caPath: String?
    public var verification: Verification
    /// Whether to send the password to a member that requires it for reading its decisions (`restapi.protect_decisions`).
    public var readsProtectedDecisions = false
    /// Who makes the changes, and why, for the members' logs.
    public var operatorName: String?
    public var reason: String?

    public init(
        username: String? = nil, password: String? = nil, certificatePath: String? = nil, keyPath: String? = nil,
        keyPassword: String? = nil, caPath: String? = nil, verification: Verification = .none
    ) {
        self.username = username
        self.password = password
        self.certificatePath = certificatePath
        self.keyPath = keyPath
        self.keyPassword = keyPassword
        self.caPath = caPath
        self.verification = verification
    }

    /// The verification for calls between agents: the CA, if a CA or a client certificate is configured, and not
    /// `insecure`.
    public func betweenAgents(insecure: Bool) -> PeerClientSettings {
        var result = self
        result.verification = insecure || certificatePath == nil && caPath == nil ? .none : .chain
        return result
    }

    /// The verification for an operator's calls: CA and host name, unless `insecure`. An operator's configuration file need
    /// not say whether the members protect their decisions.
    public func forOperator(insecure: Bool) -> PeerClientSettings {
        var result = self
        result.verification = insecure ? .none : .chainAndHost
        result.readsProtectedDecisions = true
        return result
    }
}

extension PeerClientSettings: CustomStringConvertible, CustomReflectable {
    public var description: String {
        "PeerClientSettings(username: \(username ?? "none"), verification: \(verification))"
    }

    public var customMirror: Mirror { Mirror(self, children: ["description": description]) }
}
