public import ClusterModel
public import ConfigurationTree
public import Logging

/// The context in which a store is created.
public struct PluginContext: Sendable {
    /// The root of the cluster's keys: `/<namespace>/<scope>/`.
    public var root: String
    public var memberName: String
    public var scope: String
    /// The agent's own directory, mode 0700, for files that must survive a restart.
    public var stateDirectory: String
    /// `retry_timeout`: how long one operation may take, retries included.
    public var retryTimeout: Duration
    public var logger: Logger

    public init(
        root: String, memberName: String, scope: String, stateDirectory: String, retryTimeout: Duration, logger: Logger
    ) {
        self.root = root
        self.memberName = memberName
        self.scope = scope
        self.stateDirectory = stateDirectory
        self.retryTimeout = retryTimeout
        self.logger = logger
    }
}

/// Makes stores from a top-level section of the configuration.
///
/// ```swift
/// struct MyStoreFactory: StoreFactory {
///     let section = "mystore"
///
///     func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] {
///         let reader = ConfigurationReader(section, path: self.section)
///         _ = reader.requiredString("host", "the server's host:port")
///         return reader.finish()
///     }
/// }
/// ```
public protocol StoreFactory: Sendable {
    /// The section's name, such as `zookeeper`. Its presence selects this store.
    var section: String { get }
    /// Checks the section and returns errors and warnings. Connects to nothing.
    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint]
    /// Creates the store. It connects in the background.
    func makeStore(_ section: ConfigurationNode, _ context: PluginContext) throws(ConfigurationComplaints)
        -> any CoordinationStore
    /// Whether the first use of this store would create it, a file for example. A dry run then leaves it alone.
    ///
    /// Throws if it could not be created.
    func isMissing(_ section: ConfigurationNode) throws(StoreError) -> Bool
    /// Translates `--dcs-url SECTION://...` into the store's section. Connects to nothing.
    ///
    /// By default, `SECTION://HOST:PORT/NAMESPACE` becomes `hosts: [HOST:PORT]`. Implement it if your section has other keys.
    /// Throws if the URL does not name a store of this kind; the error should show one that does.
    func location(of url: StoreURL) throws(PluginFailure) -> StoreLocation
    /// The servers in the section that use TLS, with their ports. Connects to nothing.
    ///
    /// The agent warns before their certificates expire. To see those, it begins a TLS handshake about once an hour.
    func encryptedServers(_ section: ConfigurationNode) -> [HostAddress]
}

extension StoreFactory {
    /// For stores without TLS.
    public func encryptedServers(_ section: ConfigurationNode) -> [HostAddress] { [] }

    /// For stores that have servers: those exist or do not answer.
    public func isMissing(_ section: ConfigurationNode) throws(StoreError) -> Bool { false }

    /// For stores whose section lists the servers under `hosts`.
    public func location(of url: StoreURL) throws(PluginFailure) -> StoreLocation {
        guard let address = url.address else {
            throw PluginFailure("the host is missing: use a URL such as \(section)://HOST:PORT/service")
        }
        return StoreLocation(lists: ["hosts": [address.description]], namespace: url.namespace)
    }
}

/// Makes a bootstrap method from the section `bootstrap.<name>`, which may be absent.
public protocol BootstrapFactory: Sendable {
    var name: String { get }
    func makeMethod(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any BootstrapMethod
}

/// Makes a replica creation method from the section `postgresql.<name>`, which may be absent.
public protocol ReplicaFactory: Sendable {
    var name: String { get }
    func makeMethod(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any ReplicaCreationMethod
}

/// Makes bootstrap and replica creation methods that no other plugin has registered: those with a `command:`.
public protocol CommandFactory: Sendable {
    func makeBootstrapMethod(name: String, _ section: ConfigurationNode?) throws(ConfigurationComplaints)
        -> any BootstrapMethod
    func makeReplicaMethod(name: String, _ section: ConfigurationNode?) throws(ConfigurationComplaints)
        -> any ReplicaCreationMethod
}

/// Makes a callback handler from the section `postgresql.callbacks`; nil if the section names nothing for it.
public protocol CallbackFactory: Sendable {
    /// The name under which `matriarch version` lists the handler. By default, that of the factory's type.
    var displayName: String { get }
    /// It is also called to validate a file, so it does no I/O.
    func makeHandler(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> (any CallbackHandler)?
}

extension CallbackFactory {
    public var displayName: String { String(describing: Self.self) }
}

/// The plugins that a program was built with. The configuration chooses among them.
public struct PluginRegistry: Sendable {
    public private(set) var stores: [any StoreFactory] = []
    public private(set) var bootstraps: [any BootstrapFactory] = []
    public private(set) var replicas: [any ReplicaFactory] = []
    public private(set) var commands: (any CommandFactory)?
    public private(set) var callbacks: [any CallbackFactory] = []
    public private(set) var archive: (any WALArchiveFactory)?
    public private(set) var healthChecks: [any HealthCheckFactory] = []

    public init() {}

    public mutating func register(_ factory: any StoreFactory) { stores.append(factory) }
    public mutating func register(_ factory: any BootstrapFactory) { bootstraps.append(factory) }
    public mutating func register(_ factory: any ReplicaFactory) { replicas.append(factory) }
    public mutating func register(_ factory: any CommandFactory) { commands = factory }
    public mutating func register(_ factory: any CallbackFactory) { callbacks.append(factory) }
    public mutating func register(_ factory: any WALArchiveFactory) { archive = factory }
    public mutating func register(_ factory: any HealthCheckFactory) { healthChecks.append(factory) }

    /// The store with this section. Here and below, if several plugins have the same name, the last one registered
    /// wins.
    public func store(section: String) -> (any StoreFactory)? { stores.last { $0.section == section } }
    public func bootstrap(name: String) -> (any BootstrapFactory)? { bootstraps.last { $0.name == name } }
    public func replica(name: String) -> (any ReplicaFactory)? { replicas.last { $0.name == name } }
    public func healthCheck(name: String) -> (any HealthCheckFactory)? { healthChecks.last { $0.name == name } }
}
