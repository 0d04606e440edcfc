/// How to call other members: the `ctl` section, completed from `restapi`.
package struct PeerClientSettings: Hashable, Sendable {
    /// How to verify a server's certificate.
    package enum Verification: Hashable, Sendable {
        case none
        /// It must be signed by the CA; the host name is not checked.
        case chain
        case chainAndHost
    }

    package var username: String?
    /// Never shown.
    package var password: String?
    package var certificatePath: String?
    package var keyPath: String?
    package var keyPassword: String?
    /// The CA that signs the servers' certificates; nil means the system's CAs.
    package var caPath: String?
    package var verification: Verification
    /// Whether to send the password to a member that requires it for reading its decisions (`restapi.protect_decisions`).
    package var readsProtectedDecisions = false
    /// Who makes the changes, and why, for the members' logs.
    package var operatorName: String?
    package var reason: String?

    package init(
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
    package func betweenAgents(insecure: Bool, verifiesHost: Bool = false) -> PeerClientSettings {
        var result = self
        result.verification = insecure || certificatePath == nil && caPath == nil ? .none : .chain
        if verifiesHost, !insecure { result.verification = .chainAndHost }
        return result
    }

    /// The verification for an operator's calls: CA and host name, unless `insecure`. An operator's configuration file need
    /// not say whether the members protect their decisions.
    package func forOperator(insecure: Bool) -> PeerClientSettings {
        var result = self
        result.verification = insecure ? .none : .chainAndHost
        result.readsProtectedDecisions = true
        return result
    }
}

extension PeerClientSettings: CustomStringConvertible, CustomReflectable {
    package var description: String {
        "PeerClientSettings(username: \(username ?? "none"), verification: \(verification))"
    }

    package var customMirror: Mirror { Mirror(self, children: ["description": description]) }
}
