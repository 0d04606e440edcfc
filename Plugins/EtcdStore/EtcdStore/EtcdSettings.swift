import ClusterModel
import ConfigurationTree
import NIOSSL

/// A domain whose SRV records name the servers.
struct ServiceDomain: Hashable, Sendable {
    var name: String
    /// Distinguishes several clusters of one domain: `_etcd-client-<suffix>._tcp.<domain>`.
    var suffix: String?
}

/// The `etcd3` section, checked.
struct EtcdSettings: Hashable, Sendable {
    /// The configured servers; empty only if there is a domain.
    var endpoints: [Endpoint]
    var domain: ServiceDomain?
    /// The endpoints are proxies, so the cluster's own members are not used.
    var usesProxies = false
    var username: String?
    var password: Secret?
    /// The CA that signed the servers' certificates; nil means the system's CAs.
    var caPath: String?
    var verification = CertificateVerification.fullVerification
    var certificatePath: String?
    /// Nil if the certificate's file contains the key.
    var keyPath: String?
    /// How long a server may take to accept a connection, including the TLS handshake, before the next one is
    /// used.
    var connectTimeout: Duration = .seconds(1)
    /// How often to fetch the list of members while nothing fails.
    var memberInterval: Duration = .seconds(300)
    /// How long another store must have replaced ours, and ours must not have answered, before the new one is
    /// accepted.
    var replacementDelay: Duration = .seconds(10)
    /// The DNS server for SRV records; nil means those in /etc/resolv.conf.
    var nameServers: [NameServer]?

    /// Whether to use only TLS, which is the case as soon as one endpoint is secure.
    var requiresTLS: Bool { endpoints.contains { $0.isSecure } }
}
