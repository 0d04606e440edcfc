public import ClusterModel

/// What a member tells another site about its own: the object `site` in `GET /patroni?site=true`.
public struct SiteReport: Hashable, Sendable {
    package var scope: String
    package var systemIdentifier: String?
    package var leader: String?
    /// The REST APIs and the PostgreSQL servers of the site's members.
    package var urls: [String]
    package var servers: [HostAddress] = []
    package var isStandby = false
    /// Whether it is a standby cluster that has a host to stream from, and through which slot.
    package var isMeantToStream = false
    package var slot: String?
    /// Why this member cannot stream from that host.
    package var trouble: String?
    /// Where this member's WAL ends; nil while it may accept writes, or has not read all of it.
    package var end: LSN?

    /// The members of its partner; empty if it has a partner that it has never reached, and nil if it has none.
    package var partnerURLs: [String]?
    package var role = Partnership.Role.primary
    package var promotedAt: WallTime?
    package var lastPrimary: String?
    package var finalPosition: LSN?
    /// Whether the member has lost its store, so that the site may have changed since.
    package var isOutdated = false

    package init(scope: String, urls: [String]) {
        self.scope = scope
        self.urls = urls
    }

    /// Nil before the member has read the store.
    package init?(_ status: AgentStatus, isOutdated: Bool) {
        guard let view = status.view, let configuration = view.configuration else { return nil }
        self.init(scope: status.scope, urls: view.memberURLs)
        systemIdentifier = view.systemIdentifier
        self.isOutdated = isOutdated
        leader = isOutdated ? nil : view.leader?.name
        servers = view.members.sorted { $0.name < $1.name }.compactMap { $0.connURL.flatMap(ServiceURL.init)?.address }
        let remote = RemoteCluster(configuration: configuration)
        isStandby = remote != nil
        isMeantToStream = remote?.servers.isEmpty == false
        slot = remote?.slot
        trouble = status.upstreamTrouble
        end = status.endOfWAL
        let partner = Partnership(configuration)
        guard partner.exists else { return }
        partnerURLs = partner.learned
        role = partner.role
        promotedAt = partner.promotedAt
        lastPrimary = partner.lastPrimary
        finalPosition = partner.finalPosition
    }

    package var json: JSONValue {
        var object: JSONObject = [
            "scope": .string(scope), "urls": .array(urls.map(JSONValue.string)),
            "servers": .array(servers.map { .string($0.description) }), "standby": .bool(isStandby),
            "meant_to_stream": .bool(isMeantToStream), "role": .string(role.rawValue), "outdated": .bool(isOutdated),
        ]
        for (key, text) in [
            ("system_identifier", systemIdentifier), ("leader", leader), ("slot", slot), ("trouble", trouble),
            ("end", end?.description), ("promoted_at", promotedAt?.iso8601()), ("last_primary", lastPrimary),
            ("final_position", finalPosition?.description),
        ] {
            object[key] = text.map(JSONValue.string)
        }
        object["partner_urls"] = partnerURLs.map { .array($0.map(JSONValue.string)) }
        return .object(object)
    }

    package init?(json: JSONValue?) {
        func text(_ key: String) -> String? { json?[key]?.string.map { String($0.prefix(300)) } }
        guard let json, let scope = text("scope") else { return nil }
        self.init(scope: scope, urls: Partnership.urls(in: json["urls"]))
        servers = Partnership.servers(in: json["servers"])
        isStandby = json["standby"]?.bool == true
        isMeantToStream = json["meant_to_stream"]?.bool == true
        systemIdentifier = text("system_identifier")
        leader = text("leader")
        slot = text("slot")
        trouble = text("trouble")
        lastPrimary = text("last_primary")
        end = text("end").flatMap { LSN(text: $0) }
        finalPosition = text("final_position").flatMap { LSN(text: $0) }
        isOutdated = json["outdated"]?.bool == true
        partnerURLs = json["partner_urls"].map(Partnership.urls(in:))
        role = text("role").flatMap(Partnership.Role.init) ?? .primary
        promotedAt = Partnership.time(json["promoted_at"])
    }
}

/// The response of a member of another site.
public enum SiteAnswer: Hashable, Sendable {
    case member(PeerStatus, SiteReport)
    /// There is no usable response, and why.
    case none(String)
}

extension ClusterView {
    /// The REST APIs of the members, including the missing ones, in an order that does not depend on which are missing.
    var memberURLs: [String] {
        let urls = self.members.compactMap(\.apiURL) + missingMembers.compactMap(\.apiURL)
        return Set(urls.compactMap(ServiceURL.apiBase(of:))).sorted()
    }
}
