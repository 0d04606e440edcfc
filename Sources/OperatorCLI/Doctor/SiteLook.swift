import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PostgresControl
import SystemServices

/// This site and its partner.
struct PartnerFacts: Hashable, Sendable {
    var own: JSONObject
    /// The partner's dynamic configuration; nil if none of its members returned it.
    var theirs: JSONObject?
    /// The partner's servers that refuse this member's replication login, each with the reason.
    var refusedLogins: [String] = []
}

/// Collects the facts about the partner site, and about the zones of the store's servers.
enum SiteLook {
    static func partner(_ view: ClusterView, _ settings: Settings) async -> PartnerFacts? {
        let partner = Partnership(view.configuration)
        guard partner.exists, let own = view.configuration else { return nil }
        var facts = PartnerFacts(own: own)
        if let api = try? RESTClusterAPI(ControlConfiguration(node: settings.tree)) {
            let answers = await api.get("/config", fromEach: partner.urls, within: .seconds(2))
            facts.theirs = answers.compactMap { $0?.answer?.document?.object }.first
            await api.close()
        }
        for server in partner.servers where facts.theirs != nil {
            do throws(PostgresError) {
                _ = try await self.server(server, settings).inspect(within: .seconds(3))
            } catch {
                if error.kind == .notAuthorized { facts.refusedLogins.append("\(server): \(error)") }
            }
        }
        return facts
    }

    static func server(_ address: HostAddress, _ settings: Settings) -> RemoteServer {
        RemoteServer(
            endpoint: ServerEndpoint(host: address.host, port: address.port ?? 5432), layout: HostLook.layout(settings))
    }

    /// The addresses of each store server in the configuration, and of the members in each zone.
    static func addresses(_ view: ClusterView, _ settings: Settings) async -> (
        store: [[String]], zones: [String: [String]]
    ) {
        func resolved(_ host: String) async -> [String] {
            await blocking(within: .seconds(2)) { (try? HostLookup.addresses(of: host)) ?? [] } ?? []
        }
        var zones: [String: [String]] = [:]
        for member in view.members {
            guard let zone = member.tags.zone, let url = member.connURL.flatMap(ServiceURL.init) else { continue }
            zones[zone, default: []] += await resolved(url.address.host)
        }
        let hosts = zones.count > 1 ? settings.store.node["hosts"]?.json : nil
        let words = hosts?.array?.compactMap(\.string) ?? hosts?.string?.split(separator: ",").map(\.trimmed) ?? []
        var store: [[String]] = []
        for word in words.prefix(Partnership.mostAddresses) {
            guard let url = ServiceURL(word.contains("://") ? word : "tcp://" + word) else { continue }
            store.append(await resolved(url.address.host))
        }
        return (store, zones)
    }
}
