/// Where a test's members coordinate.
package enum StoreKind: String, CaseIterable, Sendable {
    case embedded
    case zooKeeper
    case etcd
    case consul

    /// Whether a test that does not depend on the store runs on only one store (`MATRIARCH_STORES=one`).
    package static var isOneEnough: Bool { SystemEnvironment.variable("MATRIARCH_STORES") == "one" }
    /// The stores for such a test.
    package static var interchangeable: [StoreKind] { isOneEnough ? [.zooKeeper] : tested }
    /// The stores for any other test: all, or only the one that `MATRIARCH_STORES` names.
    package static var tested: [StoreKind] {
        SystemEnvironment.variable("MATRIARCH_STORES").flatMap(StoreKind.init(rawValue:)).map { [$0] } ?? allCases
    }

    /// Whether it has servers, that can fail.
    package var hasServers: Bool { self != .embedded }
    /// Its name for people.
    package var title: String {
        switch self {
        case .embedded: "embedded store"
        case .zooKeeper: "ZooKeeper"
        case .etcd: "etcd"
        case .consul: "Consul"
        }
    }
}

/// What of a member a fault hits.
package enum Victim: String, Sendable {
    case agent, guardProcess, postmaster
}

/// What a test's cluster is like.
package struct ClusterPlan: Sendable, Hashable {
    package var store: StoreKind
    package var members = 3
    /// The program that the members run as their agent.
    package var agent = "matriarch"
    /// The lease, in seconds.
    package var ttl: Int
    /// A lease that load alone does not make expire. Only a test of its expiry needs a shorter one.
    package static let usualTTL = 10
    /// Servers of the store.
    package var ensemble = 1
    /// Whether the store's servers run as in production: they flush their logs, and Java optimizes their code. That costs
    /// processor time, and matters only where times are measured.
    package var hasProductionStore = false
    /// Whether the members know only the ensemble's followers, so that stopping its leader affects them indirectly.
    package var usesFollowersOnly = true
    /// Whether ZooKeeper's servers can be replaced with `reconfig`.
    package var allowsReconfig = false
    /// Whether every member and every server of the store has a network namespace of its own.
    package var hasNetwork = false
    /// Whether each member reaches the store's servers through proxies that can cut connections, without separate
    /// networks.
    package var hasStoreLinks = false
    /// The size of a separate disk for each member's data and state. Nil if they are on the machine's disk.
    package var diskBytes: UInt64?
    /// Whether that disk is a ``LoopDisk`` instead, which can hang.
    package var hasLoopDisks = false
    /// Whether `state_dir` is outside of the member's disk.
    package var hasStateApart = false
    /// Additional PostgreSQL parameters.
    package var parameters: [String: String] = [:]
    /// Whether the dynamic configuration begins with `failsafe_mode: true`.
    package var hasFailsafe = false
    /// `synchronous_mode` in the dynamic configuration: `true`, `quorum`.
    package var synchronousMode = "false"
    /// Whether the configuration leaves out `use_pg_rewind`, and the two modes where they have their default values.
    package var usesDefaults = false
    /// Whether WAL is archived, by a command that hangs while the file `hang` is in the cluster's directory.
    package var archives = false
    /// Whether the members have the section `wal_archive`, with a directory that they share.
    package var hasBuiltInArchive = false
    /// Whether the members have the production profile of `Tests/Support/Profile`. `startWithProfile` starts such a cluster.
    package var hasProfile = false
    /// `loop_wait` and `retry_timeout`, in seconds.
    package var loopWait = 1
    package var retryTimeout = 1
    /// Whether everything that can have a password has one: the store, the API.
    package var hasSecrets = false
    /// Whether ZooKeeper requires a Kerberos ticket.
    package var hasKerberos = false
    /// The agents' umask.
    package var umask: UInt32?
    /// Whether `bootstrap.pg_hba` is configured.
    package var hasHBA = true
    /// The beginning of the members' names.
    package var prefix = "pg"
    /// The password of all roles; nil: a new one.
    package var password: String?
    /// Further lines of the section `bootstrap.dcs`, indented by four blanks.
    package var dynamicLines: [String] = []
    /// Further items of `bootstrap.initdb`, indented by four blanks.
    package var initdbLines: [String] = []
    /// Further lines of the sections `bootstrap` and `postgresql`, indented by two blanks. `@DIR@` is the member's directory.
    package var bootstrapLines: [String] = []
    package var postgresqlLines: [String] = []
    /// Further sections.
    package var topLines: [String] = []

    package init(_ store: StoreKind, ttl: Int = usualTTL, ensemble: Int = 1) {
        self.store = store
        self.ttl = ttl
        self.ensemble = ensemble
    }
}

extension ClusterPlan {
    /// The part of the dynamic configuration that `usesDefaults` affects.
    package var modeLines: [String] {
        var lines: [String] = []
        if hasFailsafe || !usesDefaults { lines.append("    failsafe_mode: \(hasFailsafe)") }
        if synchronousMode != "quorum" || !usesDefaults { lines.append("    synchronous_mode: \(synchronousMode)") }
        if !usesDefaults { lines += ["    postgresql:", "      use_pg_rewind: true"] }
        return lines
    }
}
