import HighAvailability
import Testing

@testable import OperatorCLI

/// The version is defined in `CVersion.h`. The documents that name it agree.
@Suite struct VersionTests {
    private static let root = "\(#filePath)".replacing("Tests/OperatorCLITests/VersionTests.swift", with: "")

    @Test func theNewestChangesAreThoseOfThisVersion() throws {
        let text = try CommandEnvironment.live.readFile(Self.root + "CHANGELOG.md")
        let newest = try #require(text.split(separator: "\n").first { $0.hasPrefix("## ") && $0 != "## Unreleased" })
        #expect(newest.split(separator: " ")[1] == matriarchVersion)
    }

    @Test func theManualNamesIt() throws {
        let text = try CommandEnvironment.live.readFile(Self.root + "README.md")
        let short = matriarchVersion.split(separator: ".").prefix(2).joined(separator: ".")
        #expect(text.contains("\nVersion \(short), for PostgreSQL"))
    }
}
