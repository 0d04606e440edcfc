import ClusterModel
import ConfigurationTree
import PluginInterfaces

/// Decides who may make unsafe requests: checks the allowlist, then the certificate, then the password.
///
/// If the settings have none of these, only this host, the members and the partner site are admitted.
struct AccessControl: Sendable {
    /// Whether the client is a member, or with `orPartner` any host of this cluster or of its partner site; nil if unknown.
    typealias Membership = @Sendable (_ client: String, _ orPartner: Bool) async -> Bool?

    private var networks: [IPNetwork]
    private var hasAllowlist: Bool
    private var includesMembers: Bool
    private var wantsCertificate: Bool
    /// The base64 of `user:password`.
    private var credentials: [UInt8]?
    /// Whether everybody knows that password.
    private var isPasswordKnown = false
    /// The user whom these credentials admit.
    private(set) var user: String?
    /// See ``RESTSettings/protectsDecisions``.
    private(set) var protectsDecisions = true

    /// Rejects everyone; used until the settings are loaded.
    static let closed = AccessControl(
        networks: [], hasAllowlist: true, includesMembers: false, wantsCertificate: false, credentials: nil)

    /// Resolves the host names in the list once, when the configuration is loaded. An unresolvable name admits no
    /// client.
    static func make(
        _ settings: RESTSettings, resolve: @Sendable (String) async -> [String]
    ) async -> (control: AccessControl, problems: [String]) {
        var networks: [IPNetwork] = []
        var problems: [String] = []
        for entry in settings.allowlist {
            if let network = IPNetwork(entry) {
                networks.append(network)
                continue
            }
            let addresses = await resolve(entry).compactMap(IPNetwork.init)
            if addresses.isEmpty {
                problems.append("restapi.allowlist: '\(entry)' is neither a network nor a resolvable host name")
            }
            networks += addresses
        }
        let control = AccessControl(
            networks: networks, hasAllowlist: !settings.allowlist.isEmpty,
            includesMembers: settings.allowlistIncludeMembers,
            wantsCertificate: settings.isTLS && settings.verifyClient != .none,
            credentials: settings.username.flatMap { user in
                settings.password.map { Array(Base64.encode("\(user):\($0.value)".utf8).utf8) }
            }, isPasswordKnown: settings.isPasswordPlaceholder,
            user: settings.password == nil ? nil : settings.username, protectsDecisions: settings.protectsDecisions)
        return (control, problems)
    }

    /// Whether the settings protect nothing.
    var isDefault: Bool {
        !hasAllowlist && !includesMembers && !wantsCertificate && (credentials == nil || isPasswordKnown)
    }

    /// Returns nil if the request is allowed.
    ///
    /// `isMember` is called only if needed. It returns nil if the members are unknown, as after an agent's start
    /// without the store. Then only the requests of failsafe mode are allowed.
    func refusal(
        of request: RESTRequest, isFailsafe: Bool = false, isMember: Membership
    ) async -> RESTAnswer? {
        // A member behind NAT has an unknown address, and a refusal of its requests would stop the primary.
        if isDefault, !isFailsafe, !request.isFromThisHost {
            guard let client = request.clientAddress, await isMember(client, true) == true else {
                return .text(DefaultAccess.refusal(of: request.clientAddress), status: 403)
            }
        }
        if hasAllowlist || includesMembers {
            var admitted = false
            if let client = request.clientAddress {
                admitted = networks.contains { $0.contains(client) }
                if !admitted, includesMembers {
                    admitted = await isMember(client, false) ?? (isFailsafe && !hasAllowlist)
                }
            }
            if !admitted { return .text("Access is denied", status: 403) }
        }
        if wantsCertificate, request.isTLS, await !request.hasClientCertificate() {
            return .text("client certificate required", status: 403)
        }
        if let credentials {
            let given = Self.basicCredentials(request.authorization)
            guard let given else { return Self.unauthorized("no auth header received") }
            guard Self.isEqual(given, credentials) else { return Self.unauthorized("not authenticated") }
        }
        return nil
    }

    private static func unauthorized(_ text: String) -> RESTAnswer {
        var answer = RESTAnswer.text(text, status: 401)
        answer.headers = [("WWW-Authenticate", "Basic realm=\"Patroni\"")]
        return answer
    }

    /// The credentials after `Basic `; with another scheme the comparison fails.
    private static func basicCredentials(_ header: String?) -> [UInt8]? {
        guard let header else { return nil }
        let parts = header.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, parts[0].lowercased() == "basic" else { return [] }
        return Array(parts[1].utf8).filter { $0 != UInt8(ascii: " ") }
    }

    /// Compares in constant time.
    static func isEqual(_ given: [UInt8], _ wanted: [UInt8]) -> Bool {
        var difference = UInt64(bitPattern: Int64(given.count ^ wanted.count))
        for index in wanted.indices {
            difference |= UInt64(wanted[index] ^ (index < given.count ? given[index] : ~wanted[index]))
        }
        return difference == 0
    }
}
