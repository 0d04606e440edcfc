import AgentConfiguration
import ClusterModel
package import ConfigurationTree

/// How commands reach a cluster: the addresses of the members' APIs, and the credentials.
package struct ControlConfiguration: Hashable, Sendable {
    /// The cluster's name, if the configuration has one.
    package var scope: String?
    /// The addresses to start with; the first member that answers knows the others.
    package var bases: [String] = []
    package var username: String?
    /// Never printed.
    package var password: String?
    /// Do not verify the servers' certificates.
    package var isInsecure = false
    package var caFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    /// Never printed.
    package var keyPassword: String?
    /// The sources of `password` and `keyPassword`, which are read only when a client is created.
    var unreadPassword: SourcedSecret?
    var unreadKeyPassword: SourcedSecret?
    /// Why the operator makes a change.
    var reason: String?
    /// The store that answers if no member does.
    var store: StorePlace?
    /// The name that the user gave, if it is an error for the cluster to have another.
    var expectedScope: String?
    var selection = CommandSubject.Selection()

    package init() {}

    /// Extracts what commands need from an agent's or an operator's configuration.
    ///
    /// Credentials come from `ctl`, else from `restapi`; so does the CA file.
    package init(node: ConfigurationNode) {
        scope = node["scope"]?.scalarText
        let api = node["restapi"]
        let control = node["ctl"]
        let scheme = (api?["certfile"]?.scalarText ?? "").isEmpty ? "http" : "https"
        if let address = api?["connect_address"]?.scalarText ?? api?["listen"]?.scalarText.map(Self.reachable) {
            bases = ["\(scheme)://\(address)"]
        }
        let credentials = control?["authentication"] ?? api?["auth"] ?? api?["authentication"]
        if let text = credentials?.scalarText, let colon = text.firstIndex(of: ":") {
            username = String(text[..<colon])
            password = String(text[text.index(after: colon)...])
        } else {
            username = credentials?["username"]?.scalarText
            password = credentials?["password"]?.scalarText
        }
        isInsecure = ["true", "on", "yes", "1"].contains(control?["insecure"]?.scalarText?.lowercased())
        caFile = control?["cacert"]?.scalarText ?? api?["cafile"]?.scalarText
        certificateFile = control?["certfile"]?.scalarText
        keyFile = control?["keyfile"]?.scalarText
        keyPassword = control?["keyfile_password"]?.scalarText
        let unread = node.sourcedSecrets.filter { $0.value == nil }
        let section = control?["authentication"] == nil ? "restapi" : "ctl"
        if password == nil { unreadPassword = unread.first { $0.path == [section, "authentication", "password"] } }
        unreadKeyPassword = unread.first { $0.path == ["ctl", "keyfile_password"] }
    }

    /// Turns a listen address into one to connect to: a wildcard address becomes this host.
    static func reachable(_ listen: String) -> String {
        guard let colon = listen.lastIndex(of: ":") else { return listen }
        let host = listen[..<colon]
        let port = listen[listen.index(after: colon)...]
        return ["", "*", "0.0.0.0", "::", "[::]"].contains(host) ? "127.0.0.1:\(port)" : listen
    }
}

extension ConfigurationNode {
    /// A scalar as text; nil if it is empty or not a scalar.
    var scalarText: String? {
        if case .scalar(let text, _) = content, !text.isEmpty { return text }
        return nil
    }
}
