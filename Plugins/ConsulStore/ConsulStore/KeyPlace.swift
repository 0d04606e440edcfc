import PluginInterfaces

/// The location of a cluster's keys in Consul.
struct KeyPlace: Hashable, Sendable {
    /// With a slash at the end but not at the beginning: `service/demo/`.
    let root: String

    /// - Parameter root: as the runtime has it: `/service/demo/`.
    init(root: String) {
        self.root = root.split(separator: "/").map { $0 + "/" }.joined()
    }

    /// Matriarch only: one key for each session, rewritten by later instances and by `resolve`. Hidden from the
    /// core.
    static let anchors = "sessions/"

    func path(_ key: StoreKey) -> String { root + key }

    /// The path of a session's own key.
    func anchor(_ session: String) -> String { root + Self.anchors + session }

    /// The path of another member's question whether a session is still renewed.
    func question(_ session: String) -> String { anchor(session) + ".asked" }

    /// The key of a path below the root; nil for other paths, and for the plugin's own keys.
    func key(_ path: String) -> StoreKey? {
        guard path.utf8.starts(with: root.utf8) else { return nil }
        let key = String(decoding: path.utf8.dropFirst(root.utf8.count), as: UTF8.self)
        return key.isEmpty || key.hasPrefix(Self.anchors) ? nil : key
    }

    /// The tree as part of a URL.
    var tree: String { "/v1/kv/" + ConsulCall.encoded(key: root) }

    /// One key as part of a URL.
    func entry(_ path: String) -> String { "/v1/kv/" + ConsulCall.encoded(key: path) }
}
