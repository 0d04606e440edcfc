package import ClusterModel

/// The section `partner` of the dynamic configuration: the other site, which can replace this one or be replaced by it.
///
/// The agents keep their own records in `partner.state`, so that these change in one write with `standby_cluster`.
package struct Partnership: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable {
        case primary, standby
        /// The partner was promoted while this site was the primary site. It follows nothing until an operator decides.
        case replaced
        /// It was promoted as a copy, which neither replaces the partner nor is replaced by it.
        case independent
    }

    /// What an operator accepts for one change of `standby_cluster`.
    package enum Acceptance: String, Hashable, Sendable {
        /// Whatever cannot be verified is refused.
        case nothing
        case loss
        /// A partner that accepts writes is stopped, and what it has not sent is lost.
        case replacement
        case independence
    }

    /// The most addresses of a site.
    package static let mostAddresses = 32
    /// The `standby_cluster` of a replaced site. It brings no WAL, and Patroni obeys it too.
    private static let idleCommand = Mask.idleCommand

    /// `partner.urls`
    var given: [String] = []
    var waitsAtStart = false
    var accepted: Acceptance?
    /// A `standby_cluster` that was stored without the leader's checks, and waits for them.
    var pending: JSONObject?

    package internal(set) var role = Role.primary
    /// The REST APIs and the PostgreSQL servers of the partner's members, as it last reported them.
    var learned: [String] = []
    package internal(set) var servers: [HostAddress] = []
    /// When each site was last promoted to replace the other. The later promotion wins.
    var promotedAt: WallTime?
    var partnerPromotedAt: WallTime?
    /// The member that was the primary when this site was demoted, until the partner has been promoted.
    var lastPrimary: String?
    /// Where that member's WAL ended, once it has recorded that.
    var finalPosition: LSN?
    /// The replication slot through which the partner streams when it is the standby site.
    var partnerSlot: String?
    /// The last `standby_cluster` with which this site followed its partner.
    package internal(set) var section: JSONObject?

    package init(_ configuration: JSONObject?) {
        guard let partner = configuration?["partner"], partner.object != nil else { return }
        given = Self.urls(in: partner["urls"])
        waitsAtStart = partner["wait_at_start"]?.flag == true
        accepted = partner["accept"]?.string.flatMap { Acceptance(rawValue: $0.lowercased()) }
        pending = partner["pending"]?.object
        guard let state = partner["state"] else { return }
        role = state["role"]?.string.flatMap(Role.init) ?? .primary
        learned = Self.urls(in: state["urls"])
        servers = Self.servers(in: state["servers"])
        promotedAt = Self.time(state["promoted_at"])
        partnerPromotedAt = Self.time(state["partner_promoted_at"])
        lastPrimary = state["last_primary"]?.string
        finalPosition = state["final_position"]?.string.flatMap { LSN(text: $0) }
        partnerSlot = state["partner_slot"]?.string
        section = state["standby_cluster"]?.object
    }

    package var urls: [String] { given + learned.filter { !given.contains($0) } }
    package var exists: Bool { !given.isEmpty || !learned.isEmpty }

    /// Whether a report comes from the partner.
    func includes(_ site: SiteReport) -> Bool { site.urls.contains(where: urls.contains) }

    mutating func learn(_ site: SiteReport) {
        learned = site.urls
        servers = site.servers
        partnerPromotedAt = [partnerPromotedAt, site.promotedAt].compactMap(\.self).max()
        if site.isStandby, site.role != .replaced { partnerSlot = site.slot }
    }

    /// The configuration with this state, and without what concerns a single change.
    func stored(in configuration: JSONObject) -> JSONObject {
        var partner = configuration["partner"]?.object ?? [:]
        var state: JSONObject = ["role": .string(role.rawValue)]
        if !learned.isEmpty { state["urls"] = .array(learned.map(JSONValue.string)) }
        if !servers.isEmpty { state["servers"] = .array(servers.map { .string($0.description) }) }
        state["promoted_at"] = promotedAt.map { .string($0.iso8601()) }
        state["partner_promoted_at"] = partnerPromotedAt.map { .string($0.iso8601()) }
        state["last_primary"] = lastPrimary.map(JSONValue.string)
        state["final_position"] = finalPosition.map { .string($0.description) }
        state["partner_slot"] = partnerSlot.map(JSONValue.string)
        state["standby_cluster"] = section.map(JSONValue.object)
        partner["state"] = exists ? .object(state) : nil
        partner["accept"] = nil
        partner["pending"] = nil
        var result = configuration
        result["partner"] = partner.isEmpty ? nil : .object(partner)
        return result
    }

    /// The configuration in which this site has been replaced.
    func replaced(in configuration: JSONObject) -> JSONObject {
        var state = self
        state.role = .replaced
        return state.stored(in: configuration)
            .merging(["standby_cluster": ["restore_command": .string(Self.idleCommand)]])
    }

    /// Whether this is the configuration of a replaced site that no operator has demoted or promoted yet.
    package static func isReplaced(_ configuration: JSONObject?) -> Bool {
        configuration?["standby_cluster"]?["restore_command"]?.string == idleCommand
            && RemoteCluster(configuration: configuration)?.servers.isEmpty == true
    }

    // MARK: - Reading

    private static func words(in value: JSONValue?) -> [String] {
        let all = value?.array?.compactMap(\.string) ?? value?.string?.split(separator: ",").map(String.init) ?? []
        return Array(all.prefix(mostAddresses))
    }

    static func urls(in value: JSONValue?) -> [String] { words(in: value).compactMap(ServiceURL.apiBase(of:)) }

    static func servers(in value: JSONValue?) -> [HostAddress] { words(in: value).compactMap { HostAddress($0) } }

    static func time(_ value: JSONValue?) -> WallTime? { value?.string.flatMap(WallTime.parse)?.time }
}

extension RemoteCluster {
    /// The section `standby_cluster` of a dynamic configuration; nil if it has no effect.
    package init?(configuration: JSONObject?) {
        guard ClusterMode.isStandbyCluster(configuration), let section = configuration?["standby_cluster"] else {
            return nil
        }
        func text(_ key: String) -> String? { section[key].flatMap { $0.string ?? $0.integer.map(String.init) } }
        self.init(host: text("host"), port: text("port"), slot: text("primary_slot_name"))
    }
}
