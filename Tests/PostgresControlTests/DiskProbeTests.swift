import Foundation
import Testing

@testable import PostgresControl

/// Where the file of the test write lies, and that it is in nobody's way.
@Suite struct DiskProbeTests {
    private func withDirectory(holding names: [String], _ body: (String) throws -> Void) throws {
        let root = NSTemporaryDirectory() + "/probe-\(UUID().uuidString)"
        try Files.makeDirectory(root, mode: 0o700)
        defer { try? Files.removeTree(root) }
        for name in names {
            try Files.makeParents(of: root + "/" + name)
            try Files.replace(root + "/" + name, with: [], mode: 0o600)
        }
        try body(root)
    }

    @Test(arguments: [
        (["PG_VERSION", "global/pg_control"], "global/pgsql_tmp_matriarch"),
        (["archive_status/x"], "pgsql_tmp_matriarch"), (["PG_15_202209061/1"], "pgsql_tmp_matriarch"),
    ])
    func `the write goes to a file with a name that PostgreSQL's programs skip`(names: [String], file: String) throws {
        try withDirectory(holding: names) { directory throws in
            #expect(DiskProbe.write(in: directory, with: nil).0 == .written)
            #expect(try Files.read(directory + "/" + file)?.count == 4096)
        }
    }

    @Test func `an empty directory stays empty`() throws {
        try withDirectory(holding: []) { directory throws in
            #expect(DiskProbe.write(in: directory, with: nil).0 != .written)
            #expect(try Files.list(directory) == [])
        }
    }

    @Test func `a removed file is created again, but not at once`() throws {
        try withDirectory(holding: ["archive_status/x"]) { directory throws in
            var probe = DiskProbe.write(in: directory, with: nil).1
            DiskProbe.removeFile(in: directory)
            for _ in 0...DiskProbe.patience {
                #expect(try Files.list(directory) == ["archive_status"])
                let (outcome, next) = DiskProbe.write(in: directory, with: probe)
                #expect(outcome == .written)
                probe = next
            }
            #expect(try Files.list(directory) == ["archive_status", DiskProbe.name])
        }
    }

    @Test func `what a dropped tablespace has left counts as empty, and goes before a copy`() throws {
        try withDirectory(holding: [DiskProbe.name]) { directory throws in
            #expect(try DataDirectory(directory).state() == .empty)
            #expect(try DataDirectory.moveAside(leftIn: [directory], "diverged").isEmpty)
            #expect(try Files.list(directory) == [])
        }
    }
}
