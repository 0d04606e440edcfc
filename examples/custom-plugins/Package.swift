// swift-tools-version: 6.2
import PackageDescription

// Matriarch with plugins of one's own. The guide is PluginsOfYourOwn.md in Sources/PluginInterfaces.

// The git URL of Matriarch, and the commit, tag or branch to build on. As they stand, they name the last commit of the
// clone that contains this example. Change both in your copy.
let repository = "/" + Context.packageDirectory.split(separator: "/").dropLast(2).joined(separator: "/")
let revision = "HEAD"

// SwiftPM names a dependency after the last part of its URL.
let matriarch = String(repository.split(separator: "/").last ?? "").replacing(#/\.git$/#, with: "")

let package = Package(
    name: "our-matriarch",
    dependencies: [
        // Add `traits: ["Etcd"]` to build only the built-in stores that you name.
        .package(url: repository, revision: revision)
    ],
    targets: [
        .target(
            name: "OurPlugins",
            dependencies: [
                .product(name: "PluginInterfaces", package: matriarch),
                .product(name: "ChildProcesses", package: matriarch),
            ]),
        .executableTarget(
            name: "our-matriarch",
            dependencies: [
                "OurPlugins",
                .product(name: "MatriarchMain", package: matriarch),
                .product(name: "BuiltInPlugins", package: matriarch),
            ]),
        .testTarget(
            name: "OurPluginsTests",
            dependencies: [
                "OurPlugins",
                .product(name: "BuiltInPlugins", package: matriarch),
                .product(name: "StoreConformance", package: matriarch),
                .product(name: "MethodConformance", package: matriarch),
            ]),
    ]
)
