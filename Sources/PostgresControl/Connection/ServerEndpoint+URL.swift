import ClusterModel

extension ServerEndpoint {
    /// Reads a member's `conn_url`.
    package init?(url text: String) {
        guard let url = ServiceURL(text), ["postgres", "postgresql"].contains(url.scheme) else { return nil }
        self.init(host: url.address.host, port: url.address.port ?? 5432)
    }
}
