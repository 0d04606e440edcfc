// swift-tools-version: 6.2
import PackageDescription

// Matriarch with plugins of one's own. The guide is PluginsOfYourOwn.md in Sources/PluginInterfaces.
let package = Package(
    name: "our-matriarch",
    dependencies: [
        // In a repository of your own, with the stores that you use:
        // .package(url: "https://git.example.org/matriarch", .upToNextMinor(from: "0.4.0"), traits: ["Etcd"]),
        .package(name: "matriarch", path: "../..")
    ],
    targets: [
        .target(
            name: "OurPlugins",
            dependencies: [
                .product(name: "PluginInterfaces", package: "matriarch"),
                .product(name: "ChildProcesses", package: "matriarch"),
            ]),
        .executableTarget(
            name: "our-matriarch",
            dependencies: [
                "OurPlugins",
                .product(name: "MatriarchMain", package: "matriarch"),
                .product(name: "BuiltInPlugins", package: "matriarch"),
            ]),
        .testTarget(
            name: "OurPluginsTests",
            dependencies: ["OurPlugins", .product(name: "StoreConformance", package: "matriarch")]),
    ]
)
