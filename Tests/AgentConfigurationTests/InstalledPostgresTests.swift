import ConfigurationTree
import Foundation
import Testing

@testable import AgentConfiguration

struct InstalledPostgresTests {
    @Test(arguments: [
        (["usr/pgsql-17/bin"], "", "", "usr/pgsql-17/bin"),
        (["usr/pgsql-16/bin", "usr/pgsql-17/bin"], "16\n", "", "usr/pgsql-16/bin"),
        (["usr/lib/postgresql/15/bin", "usr/lib/postgresql/17/bin"], "17\n", "", "usr/lib/postgresql/17/bin"),
        // There is a choice, or the data's version is not installed.
        (["usr/pgsql-16/bin", "usr/pgsql-17/bin"], "", "", ""), (["usr/pgsql-17/bin"], "16\n", "", ""),
        // PATH and the configuration come first.
        (["usr/pgsql-17/bin", "path"], "", "", ""), (["usr/pgsql-17/bin"], "", "own", "own"),
    ])
    func `the programs are found if there is no choice`(
        installed: [String], data: String, given: String, expected: String
    ) throws {
        let files = FileManager.default
        let root = files.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { try? files.removeItem(atPath: root) }
        for directory in installed {
            try files.createDirectory(atPath: "\(root)/\(directory)", withIntermediateDirectories: true)
            try #require(
                files.createFile(
                    atPath: "\(root)/\(directory)/postgres", contents: nil, attributes: [.posixPermissions: 0o755]))
        }
        if !data.isEmpty { try data.write(toFile: "\(root)/PG_VERSION", atomically: false, encoding: .utf8) }
        let tree = try YAMLParser.parse(text: "postgresql: {data_dir: '\(root)', bin_dir: '\(given)'}", source: "file")
        let found = InstalledPostgres.completing(tree, path: "\(root)/path", below: root)["postgresql"]?["bin_dir"]?
            .text
        #expect(found?.replacing(root + "/", with: "") == expected)
        guard installed.count == 2, data == "16\n" else { return }
        // Opening a FIFO waits, like a disk that hangs.
        try #require(unlink("\(root)/PG_VERSION") == 0 && mkfifo("\(root)/PG_VERSION", 0o600) == 0)
        defer { close(open("\(root)/PG_VERSION", O_WRONLY | O_NONBLOCK)) }
        #expect(InstalledPostgres.completing(tree, path: "", below: root)["postgresql"]?["bin_dir"]?.text == found)
    }
}
