import ClusterModel
import HighAvailability
import Synchronization

/// Recognises members by the hosts of their published REST addresses.
///
/// If a name cannot be resolved, its last addresses stay valid: DNS may fail together with the store.
final class MemberHosts: Sendable {
    private let known = Mutex<[String: [IPNetwork]]>([:])
    private let resolve: @Sendable (String) async -> [String]

    init(resolve: @escaping @Sendable (String) async -> [String]) {
        self.resolve = resolve
    }

    /// Whether the client's address belongs to a member. Nil if unknown, because no member is known or a member's host
    /// was never resolved.
    ///
    /// - Parameters:
    ///   - orPartner: also admits the hosts of the members' servers, of missing members and of the partner site.
    ///   - resolves: whether names are looked up. Otherwise their last addresses count.
    func contains(_ client: String, _ view: ClusterView?, orPartner: Bool = false, resolves: Bool = true) async -> Bool?
    {
        // A member whose key expired may still be in the key `failsafe`.
        var urls = (view?.members ?? []).compactMap(\.apiURL) + Array((view?.failsafe ?? [:]).values)
        if orPartner, let view {
            urls += view.members.compactMap(\.connURL) + view.missingMembers.compactMap(\.apiURL)
            urls += Partnership(view.configuration).urls
        }
        // The sites become partners only with their first swap, which the primary site's operator orders.
        let remote = orPartner ? RemoteCluster(configuration: view?.configuration)?.servers.map(\.host) : nil
        let hosts = Set(urls.compactMap { ServiceURL($0)?.address.host } + (remote ?? []))
        let resolve: @Sendable (String) async -> [String] = { [resolve] in resolves ? await resolve($0) : [$0] }
        let found = await withTaskGroup(of: (String, [IPNetwork]).self) { group in
            for host in hosts { group.addTask { (host, await resolve(host).compactMap(IPNetwork.init)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        let networks = known.withLock { known in
            known = found.merging(known.filter { hosts.contains($0.key) }) { new, old in new.isEmpty ? old : new }
            return known
        }
        if networks.values.contains(where: { $0.contains { $0.contains(client) } }) { return true }
        return networks.isEmpty || networks.values.contains(where: \.isEmpty) ? nil : false
    }
}
