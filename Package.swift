// swift-tools-version: 6.2
import PackageDescription

let strict: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

// The rules and their simulator compute for minutes in the tests; optimized, a fraction of that. A flag of this kind would
// keep other packages from depending on this one, so the tests' script asks for it.
let isOptimized = Context.environment["MATRIARCH_OPTIMIZED_RULES"] != nil
let computing = strict + (isOptimized ? [.unsafeFlags(["-O"])] : [])
// Optimizing a module takes five times as long as compiling it. These only wait for people and servers. For the same
// reason as above, the scripts ask for it.
let isLean = Context.environment["MATRIARCH_LEAN_BUILD"] != nil
let waiting = strict + (isLean ? [.unsafeFlags(["-Onone"], .when(configuration: .release))] : [])

let argumentParserPackage = Package.Dependency.package(
    url: "https://github.com/apple/swift-argument-parser", from: "1.8.0")
let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let httpClient = Target.Dependency.product(name: "AsyncHTTPClient", package: "async-http-client")
let httpTypes = Target.Dependency.product(name: "HTTPTypes", package: "swift-http-types")
let hummingbirdCore = Target.Dependency.product(name: "HummingbirdCore", package: "hummingbird")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioTLS = Target.Dependency.product(name: "NIOTLS", package: "swift-nio")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")
let serviceLifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let systemPackage = Target.Dependency.product(name: "SystemPackage", package: "swift-system")
let subprocess = Target.Dependency.product(name: "Subprocess", package: "swift-subprocess")

func module(
    _ name: String, _ dependencies: [Target.Dependency] = [], settings: [SwiftSetting] = strict
) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

func plugin(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: name,
        dependencies: ["ClusterModel", "ConfigurationTree", "PluginInterfaces", "SystemServices", logging]
            + dependencies,
        path: "Plugins/\(name)/\(name)", swiftSettings: strict)
}

func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .testTarget(name: name, dependencies: dependencies, swiftSettings: strict)
}

// The model, the rules, the simulator and their tests. They need no server, and no library for networks.
let core: [Target] = [
    .target(name: "CLeaseGuard"),
    // The version, in C because the guard needs it too.
    .target(name: "CVersion"),
    module("ClusterModel", settings: computing),
    module("HighAvailability", ["ClusterModel", "CVersion"], settings: computing),
    module("Simulation", ["ClusterModel", "HighAvailability", "CLeaseGuard"], settings: computing),
    .target(
        name: "SimulatedCampaigns", dependencies: ["ClusterModel", "HighAvailability", "Simulation", "CLeaseGuard"],
        path: "Tests/Campaigns/Simulator/SimulatedCampaigns", swiftSettings: strict),
    .executableTarget(
        name: "matriarch-simulate",
        dependencies: ["SimulatedCampaigns", "Simulation", "ClusterModel", "HighAvailability", argumentParser],
        path: "Tests/Campaigns/Simulator/matriarch-simulate", swiftSettings: strict),
    tests("ClusterModelTests", ["ClusterModel"]),
    tests("HighAvailabilityTests", ["HighAvailability", "ClusterModel", "Simulation", "SimulatedCampaigns"]),
    tests("SimulationTests", ["SimulatedCampaigns", "Simulation", "HighAvailability", "ClusterModel"]),
]

let package = Package(
    name: "matriarch",
    products: [
        .executable(name: "matriarch", targets: ["matriarch"]),
        .executable(name: "matriarch-guard", targets: ["matriarch-guard"]),
        .library(name: "ClusterModel", targets: ["ClusterModel"]),
        .library(name: "HighAvailability", targets: ["HighAvailability"]),
        .library(name: "PluginInterfaces", targets: ["PluginInterfaces", "ConfigurationTree", "ClusterModel"]),
        .library(name: "SystemServices", targets: ["SystemServices"]),
        .library(name: "NetworkClients", targets: ["NetworkClients"]),
        .library(name: "ChildProcesses", targets: ["ChildProcesses"]),
        .library(name: "MatriarchMain", targets: ["MatriarchMain"]),
        .library(name: "BuiltInPlugins", targets: ["BuiltInPlugins"]),
        .library(name: "StoreConformance", targets: ["StoreConformance"]),
        .library(name: "MethodConformance", targets: ["MethodConformance"]),
    ],
    traits: [
        .trait(name: "ZooKeeper", description: "The ZooKeeper store; needs libzookeeper_mt and MIT Kerberos."),
        .trait(name: "Etcd", description: "The etcd store, over its v3 JSON gateway."),
        .trait(name: "Consul", description: "The Consul store."),
        .default(enabledTraits: ["ZooKeeper", "Etcd", "Consul"]),
    ],
    dependencies: [
        argumentParserPackage,
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.14.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0", traits: []),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0", traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-system", from: "1.5.0"),
        .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2", traits: []),
    ],
    targets: core + [
        // C: system libraries and the few Linux calls that Swift cannot spell.
        .systemLibrary(
            name: "CLibPQ", path: "Sources/CLibPQ", pkgConfig: "libpq", providers: [.apt(["libpq-dev"])]),
        .systemLibrary(
            name: "CLibYAML", path: "Sources/CLibYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        .target(name: "CLocalCluster", path: "Sources/CLocalCluster"),

        // The product, from the configuration to what a person sees.
        module("ConfigurationTree"),
        module("SystemServices", ["ClusterModel"]),
        // Apart from `SystemServices`, so that what needs no TLS or HTTP need not compile NIO and BoringSSL.
        module("NetworkClients", ["ClusterModel", "SystemServices", httpClient, nioCore, nioHTTP, nioPosix, nioSSL]),
        module("PluginInterfaces", ["ClusterModel", "ConfigurationTree", "SystemServices", logging]),
        module(
            "AgentConfiguration",
            ["ClusterModel", "SystemServices", "ConfigurationTree", "HighAvailability", "CLibYAML"],
            settings: waiting),
        module("ClusterStore", ["ClusterModel", "PluginInterfaces"]),
        module(
            "ChildProcesses",
            [
                "ClusterModel", "SystemServices", "ConfigurationTree", "PluginInterfaces", subprocess, systemPackage,
                logging,
            ]),
        module("PostgresControl", ["ClusterModel", "SystemServices", "PluginInterfaces", "CLibPQ", logging]),
        module(
            "PeerClient",
            [
                "ClusterModel", "HighAvailability", "SystemServices", "NetworkClients", "PluginInterfaces", httpClient,
                nioCore, nioHTTP, nioPosix, nioSSL, logging,
            ]),
        module(
            "FailoverTrials",
            [
                "ClusterModel", "SystemServices", "HighAvailability", "PluginInterfaces", "AgentConfiguration",
                "ConfigurationTree", "PostgresControl", "ChildProcesses", "PeerClient", nioSSL,
            ], settings: waiting),
        module("LeaseGuard", ["ClusterModel", "SystemServices", "CLeaseGuard", logging]),
        // Processes and store servers on one machine: for `matriarch demo` and the tests.
        module("LocalCluster", ["ClusterModel", "SystemServices", "CLocalCluster"], settings: waiting),
        // Plain C. The flag keeps the linker from adding Swift's runtime, which would cost the guard its small locked memory.
        .executableTarget(
            name: "matriarch-guard", dependencies: ["CLeaseGuard", "CVersion"], path: "Sources/matriarch-guard",
            linkerSettings: [.unsafeFlags(["-enable-experimental-feature", "Embedded"])]),
        module(
            "AgentRuntime",
            [
                "ClusterModel", "SystemServices", "HighAvailability", "PluginInterfaces", "AgentConfiguration",
                "ClusterStore", "PostgresControl", "ChildProcesses", "PeerClient", "LeaseGuard", "FailoverTrials",
                logging, serviceLifecycle,
            ]),
        .target(
            name: "RESTServer",
            dependencies: [
                "ClusterModel", "SystemServices", "HighAvailability", "ConfigurationTree", "PluginInterfaces",
                "NetworkClients", hummingbirdCore, httpTypes, nioCore, nioEmbedded, nioHTTP, nioPosix, nioSSL, nioTLS,
                logging,
                serviceLifecycle,
            ], resources: ["html", "css", "js"].map { .embedInCode("Page/page.\($0)") }, swiftSettings: strict),
        // What the members report, explained for operators: the page's back end, the rule codes and what-if.
        module(
            "ClusterReports",
            [
                "ClusterModel", "HighAvailability", "Simulation", "AgentConfiguration", "ChildProcesses", "PeerClient",
                "PluginInterfaces",
            ], settings: waiting),
        module(
            "OperatorCLI",
            [
                "ClusterModel", "SystemServices", "HighAvailability", "Simulation", "AgentConfiguration",
                "ConfigurationTree", "ClusterStore", "ChildProcesses", "LeaseGuard", "LocalCluster", "PluginInterfaces",
                "PeerClient", "PostgresControl", "ClusterReports", "FailoverTrials", argumentParser, logging,
            ], settings: waiting),
        module(
            "MatriarchMain",
            [
                "ClusterModel", "SystemServices", "HighAvailability", "PluginInterfaces", "AgentConfiguration",
                "ClusterStore", "PostgresControl", "PeerClient", "LeaseGuard", "AgentRuntime", "RESTServer",
                "OperatorCLI", "ChildProcesses", "ClusterReports", argumentParser, logging, serviceLifecycle,
            ]),
        .executableTarget(
            name: "matriarch", dependencies: ["MatriarchMain", "BuiltInPlugins"], swiftSettings: strict),

        // Plugins: nothing above knows them, the executable aside.
        .systemLibrary(
            name: "CZooKeeper", path: "Plugins/ZooKeeperStore/CZooKeeper",
            providers: [.apt(["libzookeeper-mt-dev"])]),
        .systemLibrary(
            name: "CKerberos", path: "Plugins/ZooKeeperStore/CKerberos", providers: [.apt(["libkrb5-dev"])]),
        .target(name: "CZooKeeperLock", path: "Plugins/ZooKeeperStore/CZooKeeperLock"),
        .systemLibrary(
            name: "CSQLite", path: "Plugins/EmbeddedStore/CSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"])]),
        plugin(
            "ZooKeeperStore",
            [
                .target(name: "CZooKeeper", condition: .when(traits: ["ZooKeeper"])),
                .target(name: "CZooKeeperLock", condition: .when(traits: ["ZooKeeper"])),
                .target(name: "CKerberos", condition: .when(traits: ["ZooKeeper"])), "NetworkClients", nioCore,
                nioPosix, nioSSL, nioTLS,
            ]),
        plugin("ConsulStore", ["NetworkClients", httpClient, nioCore, nioHTTP, nioPosix, nioSSL]),
        plugin("EmbeddedStore", ["CSQLite"]),
        .systemLibrary(name: "CResolver", path: "Plugins/EtcdStore/CResolver"),
        plugin("EtcdStore", ["CResolver", "NetworkClients", httpClient, nioCore, nioHTTP, nioPosix, nioSSL]),
        .systemLibrary(
            name: "CZstandard", path: "Plugins/WALArchive/CZstandard", pkgConfig: "libzstd",
            providers: [.apt(["libzstd-dev"])]),
        .systemLibrary(
            name: "CSodium", path: "Plugins/WALArchive/CSodium", pkgConfig: "libsodium",
            providers: [.apt(["libsodium-dev"])]),
        plugin("WALArchive", ["ChildProcesses", "CSodium", "CZstandard"]),
        plugin("InitDBBootstrap", ["ChildProcesses"]),
        plugin("BaseBackupReplica", ["ChildProcesses"]),
        plugin("ScriptHooks", ["ChildProcesses"]),
        .target(
            name: "BuiltInPlugins",
            dependencies: [
                "PluginInterfaces", .target(name: "ZooKeeperStore", condition: .when(traits: ["ZooKeeper"])),
                .target(name: "EtcdStore", condition: .when(traits: ["Etcd"])),
                .target(name: "ConsulStore", condition: .when(traits: ["Consul"])), "EmbeddedStore", "InitDBBootstrap",
                "BaseBackupReplica", "ScriptHooks", "WALArchive",
            ],
            path: "Plugins/BuiltIn", swiftSettings: strict),

        // Tests, one folder per target.
        tests(
            "AgentConfigurationTests",
            ["AgentConfiguration", "ConfigurationTree", "ClusterModel", "HighAvailability", "Simulation"]),
        tests("SystemServicesTests", ["SystemServices", "ClusterModel"]),
        tests("ClusterStoreTests", ["ClusterStore", "ClusterModel", "PluginInterfaces"]),
        tests("ChildProcessesTests", ["ChildProcesses", "PluginInterfaces", "TestServers", logging]),
        tests("LeaseGuardTests", ["LeaseGuard", "ClusterModel", "CLeaseGuard", "TestServers", logging]),
        tests(
            "PostgresControlTests", ["PostgresControl", "ClusterModel", "PluginInterfaces", "TestServers", logging]),
        tests("PeerClientTests", ["PeerClient", "ClusterModel", "RESTServer", "HighAvailability", logging]),
        tests(
            "RESTServerTests",
            [
                "RESTServer", "ClusterModel", "ConfigurationTree", "HighAvailability", "PeerClient", "PluginInterfaces",
                "AgentRuntime", "ClusterReports", "OperatorCLI", "TestServers", logging, nioSSL, serviceLifecycle,
            ]),
        tests("ClusterReportsTests", ["ClusterReports", "ClusterModel", "HighAvailability"]),
        tests(
            "OperatorCLITests",
            [
                "OperatorCLI", "AgentConfiguration", "ClusterModel", "ClusterStore", "ConfigurationTree",
                "HighAvailability", "LocalCluster", "PluginInterfaces", "PostgresControl", "ClusterReports",
                "MatriarchMain", "Simulation", "WALArchive", argumentParser,
            ]),
        // What every store must do: a product, for the tests of stores that are not ours.
        .target(
            name: "StoreConformance", dependencies: ["ClusterModel", "PluginInterfaces", "TestNetwork"],
            path: "Tests/Support/StoreConformance", swiftSettings: strict),
        tests(
            "StoreTests",
            [
                "StoreConformance", "PluginInterfaces", "ClusterModel", "ConfigurationTree", "ZooKeeperStore",
                "EtcdStore", "ConsulStore", "EmbeddedStore", "TestServers", logging,
            ]),
        // The same for bootstrap and replica methods.
        .target(
            name: "MethodConformance",
            dependencies: [
                "ClusterModel", "SystemServices", "PluginInterfaces", "ChildProcesses", "LocalCluster", logging,
            ], path: "Tests/Support/MethodConformance", swiftSettings: strict),
        tests(
            "PluginTests",
            [
                "PluginInterfaces", "ClusterModel", "ConfigurationTree", "InitDBBootstrap", "BaseBackupReplica",
                "ScriptHooks", "WALArchive", "ChildProcesses", "MethodConformance", "TestServers", logging,
            ]),
        tests(
            "AgentRuntimeTests",
            [
                "AgentConfiguration", "AgentRuntime", "ClusterHarness", "ClusterModel", "ConfigurationTree",
                "HighAvailability", "LeaseGuard", "PeerClient",
                "PluginInterfaces", "PostgresControl", "ScriptHooks", "TestServers", logging,
            ]),
        tests("FailoverTrialsTests", ["FailoverTrials", "ClusterModel", "HighAvailability", "PostgresControl"]),
        tests("SystemTests", ["ClusterHarness", "ClusterModel", "TestServers"]),
        // An agent that the system tests can crash at a given step of a store migration, and its queue of callbacks.
        .executableTarget(
            name: "crash-test-agent",
            dependencies: [
                "MatriarchMain", "BuiltInPlugins", "AgentConfiguration", "AgentRuntime", "ClusterModel", "ClusterStore",
                "ConfigurationTree", "HighAvailability", "PluginInterfaces", logging,
            ],
            path: "Tests/Support/CrashTestAgent", swiftSettings: strict),
        // The idle members of many clusters, for Tests/Campaigns/Benchmarks/fleet.py.
        .executableTarget(
            name: "fleet-members",
            dependencies: [
                "ClusterModel", "ClusterStore", "ConfigurationTree", "HighAvailability", "PluginInterfaces",
                "ZooKeeperStore", logging,
            ],
            path: "Tests/Campaigns/Benchmarks/FleetMembers", swiftSettings: strict),
        tests("FaultTests", ["fault-campaign", "ClusterHarness", "ClusterModel", "TestServers"]),

        // What `StoreConformance` needs of the rest: a proxy that simulates a bad network, and waiting.
        .target(
            name: "TestNetwork", dependencies: ["ClusterModel", "LocalCluster", "PluginInterfaces"],
            path: "Tests/Support/TestNetwork",
            swiftSettings: strict),
        // The servers that only tests need.
        .target(name: "CClusterHarness", path: "Tests/Support/CClusterHarness"),
        .target(
            name: "TestServers",
            dependencies: ["ClusterModel", "PluginInterfaces", "CClusterHarness", "LocalCluster", "TestNetwork"],
            path: "Tests/Support/TestServers", swiftSettings: strict),

        // Real clusters, and what is done to them.
        .target(
            name: "ClusterHarness", dependencies: ["ClusterModel", "CLibPQ", "CClusterHarness", "TestServers"],
            path: "Tests/Support/ClusterHarness", swiftSettings: strict),
        .executableTarget(
            name: "fault-campaign",
            dependencies: ["ClusterHarness", "ClusterModel", "HighAvailability", "TestServers", argumentParser],
            path: "Tests/Campaigns/FaultCampaign", exclude: ["README.md"], swiftSettings: strict),
        // The fuzzing targets over the inputs that are kept; `Tests/Campaigns/Fuzzing` is a package of its own beside that.
        .testTarget(
            name: "CorpusTests",
            dependencies: [
                "ClusterModel", "HighAvailability", "ConfigurationTree", "PluginInterfaces", "AgentConfiguration",
                "ClusterStore", "ChildProcesses", "PostgresControl", "PeerClient", "LeaseGuard", "CLeaseGuard",
                "AgentRuntime", "RESTServer", "OperatorCLI", "CLibPQ", "ZooKeeperStore", "EtcdStore", "ConsulStore",
                "EmbeddedStore", "ClusterReports",
                "BaseBackupReplica", "ScriptHooks", logging,
            ], path: "Tests/Campaigns/Fuzzing/Targets", swiftSettings: strict),
    ],
    swiftLanguageModes: [.v6]
)

// `Tests/run.sh rules` and the planted faults build only the core.
if Context.environment["MATRIARCH_CORE_ONLY"] != nil {
    package.products = []
    package.traits = []
    package.dependencies = [argumentParserPackage]
    package.targets = core
}
