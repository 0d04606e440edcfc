// swift-tools-version: 6.2
import PackageDescription

// A separate package, so that nobody builds this with the main package: everything here is instrumented.
// `Tests/run.sh fuzz` builds and runs it.
let strict: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

let package = Package(
    name: "matriarch-fuzzing",
    dependencies: [.package(name: "matriarch", path: "../../..")],
    targets: [
        .target(
            name: "FuzzTargets",
            dependencies: [
                .product(name: "MatriarchMain", package: "matriarch"),
                .product(name: "BuiltInPlugins", package: "matriarch"),
            ],
            path: "Targets", exclude: ["CorpusTests.swift"], swiftSettings: strict),
        // The package manager needs this main function; libFuzzer has its own.
        .executableTarget(
            name: "fuzz", dependencies: ["FuzzTargets"], path: "Fuzzer",
            swiftSettings: strict + [.unsafeFlags(["-parse-as-library"])]),
    ],
    swiftLanguageModes: [.v6]
)
