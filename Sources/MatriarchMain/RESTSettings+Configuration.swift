import AgentConfiguration
import ConfigurationTree
import RESTServer

extension RESTSettings {
    /// The server's settings from the configuration's `restapi` section.
    init(_ section: RESTAPISettings) {
        self.init(listenHost: section.listen.host, listenPort: section.listen.port)
        certificatePath = section.certificateFile
        keyPath = section.keyFile
        keyPassword = section.keyFilePassword
        caPath = section.caFile
        verifyClient =
            switch section.clientVerification {
            case .none: .none
            case .optional: .optional
            case .required: .required
            }
        ciphers = section.ciphers
        username = section.authentication?.username
        password = section.authentication?.password
        isPasswordPlaceholder = Settings.placeholders.contains { password?.value.contains($0) == true }
        allowlist = section.allowlist
        allowlistIncludeMembers = section.allowlistIncludesMembers
        httpExtraHeaders = section.httpExtraHeaders.map { ($0.name, $0.value) }
        httpsExtraHeaders = section.httpsExtraHeaders.map { ($0.name, $0.value) }
        serverTokens =
            switch section.serverTokens {
            case .original: .original
            case .minimal: .minimal
            case .productOnly: .productOnly
            }
        servesPage = section.servesPage
        protectsDecisions = section.protectsDecisions
        backlog = section.requestQueueSize
        handshakeTimeout = section.handshakeTimeout
        // Other members reuse a connection that has been idle for up to 4 s.
        idleTimeout = max(section.requestTimeout, .seconds(5))
        bodyTimeout = section.requestTimeout
    }
}
