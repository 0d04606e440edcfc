import ClusterModel
import Synchronization

/// The answer to `GET /targets`: the members' REST APIs, in the format of Prometheus's `http_sd_configs`.
final class TargetsDocument: Sendable {
    private let last = Mutex<JSONValue?>(nil)

    /// From the first view that has members, or else the last answer: a store that has lost its data shows none until it
    /// admits them again. Nil if no member is known.
    func make(views: [ClusterView], scope: String) -> JSONValue? {
        let found = views.lazy.compactMap { Self.make(view: $0, scope: scope) }.first
        return last.withLock { last in
            last = found ?? last
            return last
        }
    }

    /// Includes the missing members, so that their scrapes fail until they return or are removed.
    ///
    /// The labels say nothing that changes while a member keeps its address. Prometheus may ask several members, and merges
    /// their targets only if the labels are equal.
    ///
    /// - Returns: nil if the view has no member with an address.
    private static func make(view: ClusterView, scope: String) -> JSONValue? {
        let members =
            view.members.map { (name: $0.name, url: $0.apiURL) }.sorted { $0.name < $1.name }
            + view.missingMembers.map { (name: $0.name, url: $0.apiURL) }
        var addresses: Set<String> = []
        let groups = members.compactMap { member -> JSONValue? in
            guard let url = member.url.flatMap(ServiceURL.init), url.isHTTP,
                addresses.insert("\(url.address)").inserted
            else { return nil }
            let labels: JSONValue = [
                "scope": .string(scope), "__scheme__": .string(url.scheme),
                "__meta_matriarch_name": .string(member.name),
            ]
            return ["targets": [.string("\(url.address)")], "labels": labels]
        }
        return groups.isEmpty ? nil : .array(groups)
    }
}
