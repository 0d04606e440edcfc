import ClusterModel
import Foundation
import Testing

@testable import PostgresControl

/// Installs sealed data in directories that only look like PostgreSQL's.
struct RestorePlaceTests {
    enum Shape: CaseIterable {
        /// Each directory can be renamed.
        case plain
        /// The configured data directory and the tablespace's location are symbolic links.
        case linked
        /// Only the content of each directory can be moved, as with mount points.
        case fixed
    }

    /// A host with a linked `pg_wal`, a tablespace that a backup has too, and one that it lacks.
    private struct Host {
        let root: String
        let place: RestorePlace
        let layout: PostgresLayout
        var data: String { layout.dataDirectory }

        init(_ shape: Shape) throws {
            root = Files.resolved(try TestServer.makeRoot())
            layout = PostgresLayout(
                dataDirectory: root + "/data", stateDirectory: root, clusterName: "c", memberName: "m")
            for name in ["data", "wal", "space", "newer"] {
                let isLink = shape == .linked && ["data", "space"].contains(name)
                try Files.makeDirectory("\(root)/\(name)" + (isLink ? ".real" : ""), mode: 0o700)
                if isLink { try Files.link("\(root)/\(name)", to: name + ".real") }
                if shape == .fixed {
                    try write("", "\(root)/\(name)/.restore/pgsql_tmp_not_copied/lock")
                    try write("", "\(root)/\(name)/lost+found/file")
                }
            }
            place = RestorePlace(dataDirectory: root + "/data")
            try fill(data, "old", wal: root + "/wal", tablespaces: ["1": root + "/space", "2": root + "/newer"])
        }

        func remove() { try? FileManager.default.removeItem(atPath: root) }

        /// Stages and seals data on timeline 9.
        @discardableResult
        func stage(linksWAL: Bool = true) throws -> String {
            let path = try place.stage()
            let tablespace = try place.stagedTablespace(id: "1", location: "/on/another/host")
            try fill(path, "new", wal: linksWAL ? try place.stagedWAL() : nil, tablespaces: ["1": tablespace])
            try place.seal(id: "first")
            return path
        }

        /// The marks in the data directory, in its WAL and in its tablespaces.
        func marks(_ path: String) throws -> [String?] {
            try ["base", "pg_wal", "pg_tblspc/1", "pg_tblspc/2"].map { try Files.readText("\(path)/\($0)/mark") }
        }
    }

    @Test(arguments: Shape.allCases)
    func `a restore and its undo are completed after an interruption at any step`(_ shape: Shape) throws {
        var isInterrupted = true
        var step = 0
        while isInterrupted {
            step += 1
            let host = try Host(shape)
            defer { host.remove() }
            try host.stage()
            isInterrupted = try install("first", on: host, interruptedAt: step)
            #expect(try host.marks(host.data) == ["new", "new", "new", nil])
            let former = try #require(try host.place.formerData().first)
            #expect(try host.marks(former.data.path) == ["old", "old", "old", "old"])
            #expect(former.data.outside.count == 3)
            #expect(Files.linkTarget(host.data + "/pg_tblspc/1") == host.root + "/space")
            #expect(try Files.list(host.data + "/pg_tblspc") == ["1"])
            #expect(try DataDirectory.content(of: host.root + "/newer").isEmpty && Files.exists(host.root + "/newer"))

            _ = try host.place.stage(former)
            try host.place.seal(id: "undo")
            if try install("undo", on: host, interruptedAt: step) { isInterrupted = true }
            #expect(try host.marks(host.data) == ["old", "old", "old", "old"])
            #expect(try host.place.formerData().map { try host.marks($0.data.path) } == [["new", "new", "new", nil]])
            #expect(Files.linkTarget(host.data + "/pg_wal") == host.root + "/wal")
            #expect(try host.place.staged() == nil)
        }
        #expect(step > 15)
    }

    @Test func `former data precedes the last restore only until another one follows`() throws {
        let host = try Host(.plain)
        defer { host.remove() }
        try host.stage()
        try host.place.install(id: "first")
        let former = try #require(try host.place.formerData().first)
        #expect(try host.place.precedesLastRestore(former, on: Timeline(9)))
        for (history, expected) in [
            ("1\t0/100\tx (matriarch restore)\n9\t0/200\tfailover\n", true),
            ("1\t0/100\tx (matriarch restore)\n9\t0/200\tx (matriarch restore)\n", false),
            ("1\t0/50\tx (matriarch restore)\n", false), ("1\t0/300\tfailover\n", false),
        ] {
            try write(history, host.data + "/pg_wal/0000000A.history")
            #expect(try host.place.precedesLastRestore(former, on: Timeline(10)) == expected, "\(history)")
        }
    }

    /// Returns whether the installation had that many steps.
    private func install(_ id: String, on host: Host, interruptedAt step: Int) throws -> Bool {
        var count = 0
        try? host.place.install(id: id) { () throws(PostgresError) in
            count += 1
            if count == step { throw PostgresError(.cancelled, "interrupted") }
        }
        if Files.exists(host.data + "/PG_VERSION") {
            let marks = try host.marks(host.data)
            #expect(marks == ["old", "old", "old", "old"] || marks == ["new", "new", "new", nil], "step \(step)")
        }
        let restarted = RestorePlace(dataDirectory: host.data)
        if try restarted.installation()?.isComplete == false {
            #expect(throws: PostgresError.self) { try restarted.discard() }
        }
        // The second call must change nothing.
        for _ in 0..<2 { try restarted.install(id: id) }
        return count >= step
    }

    @Test func `data with more slots than the server has room for is refused`() throws {
        let host = try Host(.plain)
        defer { host.remove() }
        let staged = try host.stage(linksWAL: false)
        for name in ["a", "b"] { try write("", "\(staged)/pg_replslot/\(name)/state") }
        var layout = host.layout
        layout.controlledParameters = [ServerSetting("max_replication_slots", "1")]
        let error = #expect(throws: PostgresError.self) { try host.place.prepare(id: "first", layout) }
        #expect(error?.description.contains("max_replication_slots=2") == true)
        layout.controlledParameters = [ServerSetting("max_replication_slots", "2")]
        try host.place.prepare(id: "first", layout)
    }

    @Test func `the host's configuration and layout stay in force`() throws {
        let host = try Host(.plain)
        defer { host.remove() }
        let staged = try host.stage(linksWAL: false)
        let own = ["postgresql.auto.conf", "pg_hba.conf", "server.key", "conf.d/site.conf", "tls/root.pem"]
        for name in own { try write("current", host.data + "/" + name) }
        for name in own + ["conf.d/removed.conf"] { try write("outdated", staged + "/" + name) }
        for name in ["standby.signal", "matriarch.standby", "log/old.log"] { try write("", host.data + "/" + name) }
        try Files.link(host.data + "/audit", to: host.root)
        try write("1\t0/1\t\(TimelineNumbers.reason)\n", staged + "/pg_wal/00000008.history")
        try write("1\t0/9000000\tno recovery target specified\n", host.data + "/pg_wal/00000008.history")

        let (seal, ancestry) = try host.place.prepare(id: "first", host.layout)
        try host.place.install(id: "first")

        #expect(seal.parent == Timeline(1) && seal.fork == LSN(0x3000000) && seal.timeline == Timeline(9))
        #expect(ancestry.hasRestore(after: Timeline(8)) && !ancestry.hasRestore(after: Timeline(9)))
        for name in own { #expect(try Files.readText(host.data + "/" + name) == "current", "\(name)") }
        for name in ["conf.d/removed.conf", "standby.signal", "matriarch.standby", "log/old.log"] {
            #expect(!Files.exists(host.data + "/" + name), "\(name)")
        }
        #expect(Files.linkTarget(host.data + "/audit") == host.root)
        #expect(Files.linkTarget(host.data + "/pg_wal") == host.root + "/wal")
        #expect(try Files.readText(host.root + "/wal/mark") == "new")
        #expect(try UnarchivedWAL.files(dataDirectory: host.data, includesLast: false) == ["00000009.history"])
        #expect(try Files.readText(host.data + "/pg_wal/00000008.history")?.contains("0/9000000") == true)
    }

    @Test(arguments: Shape.allCases) func `discarding removes staged data, but never former data`(_ shape: Shape) throws
    {
        let host = try Host(shape)
        defer { host.remove() }
        let parts = try [host.stage()] + [host.place.stagedWAL()].compactMap(\.self)
        try host.place.discard()
        #expect(!parts.contains(where: Files.exists))
        #expect(throws: PostgresError.self) { try host.place.install(id: "first") }

        try host.stage()
        try host.place.install(id: "first")
        let former = try #require(try host.place.formerData().first)
        try write("", former.data.path + "/pg_wal/archive_status/000000010000000000000007.ready")
        #expect(try host.place.unarchivedFormerWAL().map(\.file) == ["000000010000000000000007"])
        _ = try host.place.stage(former)
        try host.place.discard()
        #expect(try host.marks(former.data.path) == ["old", "old", "old", "old"])
        // It may have been promoted to a timeline that must not reach the archive.
        #expect(try host.place.unarchivedFormerWAL().isEmpty)

        let control = try #require(try ControlFile.readAsData(dataDirectory: host.data))
        let obstacle = try RewindCommand.obstacle(
            in: DataDirectory(host.data), control: control, source: TimelineAncestry(timeline: Timeline(9)))
        #expect((obstacle?.contains("would remove") == true) == (shape == .fixed))
    }

    @Test func `data is refused that could harm the live data`() throws {
        let host = try Host(.plain)
        defer { host.remove() }
        let staged = try host.stage()
        func refusal(_ id: String = "first") -> String {
            #expect(throws: PostgresError.self) { try host.place.install(id: id) }?.message ?? ""
        }
        #expect(refusal("another").contains("is not sealed for restore another"))

        try Files.link(staged + "/pg_tblspc/2", to: host.root + "/newer")
        #expect(refusal().contains("which the running cluster uses"))

        let dropped = try host.place.stagedTablespace(id: "3", location: host.root + "/dropped")
        for directory in [dropped, host.root + "/dropped"] { try write("", directory + "/file") }
        try Files.link(staged + "/pg_tblspc/2", to: dropped)
        #expect(refusal().contains("contains other files"))

        try write("", host.data + "/inner/file")
        try Files.link(host.data + "/pg_tblspc/4", to: host.data + "/inner")
        #expect(refusal().contains("is not inside"))

        try Files.replace(
            staged + "/global/pg_control", with: ControlFileTests.synthetic(version: 1300, state: 6), mode: 0o600)
        #expect(refusal().contains("shut down cleanly"))
        #expect(try host.marks(host.data) == ["old", "old", "old", "old"])
    }

    @Test func `a base backup that is moved into a mount point leaves former data alone`() throws {
        let host = try Host(.fixed)
        defer { host.remove() }
        try host.stage()
        try host.place.install(id: "first")
        let (mountPoint, copy) = (host.root + "/newer", host.root + "/newer/.clone")
        try write("copied", copy + "/mark")
        try Files.makeDirectory(copy + "/.restore", mode: 0o700)
        try DataDirectory.move(copy, into: mountPoint)
        #expect(try Files.readText(mountPoint + "/mark") == "copied" && !Files.exists(copy))
        #expect(try host.place.formerData().map { try host.marks($0.data.path) } == [["old", "old", "old", "old"]])
    }

    @Test func `only one command holds the lock`() throws {
        let host = try Host(.plain)
        defer { host.remove() }
        let lock = try host.place.lock()
        defer { lock.release() }
        #expect(throws: PostgresError.self) { try host.place.lock() }
    }
}

private func write(_ text: String, _ path: String) throws {
    try Files.makeParents(of: path)
    try Data(text.utf8).write(to: URL(fileURLWithPath: path))
}

/// Creates data that has been shut down on timeline 9.
private func fill(_ path: String, _ mark: String, wal: String?, tablespaces: [String: String]) throws {
    try write("15\n", path + "/PG_VERSION")
    try write(mark, path + "/base/mark")
    for name in ["global", "pg_tblspc"] { try Files.makeDirectory(path + "/" + name, mode: 0o700) }
    try Data(ControlFileTests.synthetic(version: 1300, state: 1)).write(
        to: URL(fileURLWithPath: path + "/global/pg_control"))
    let walDirectory = wal ?? path + "/pg_wal"
    try write(mark, walDirectory + "/mark")
    try write("1\t0/3000000\tbefore 2026-01-01 10:00:00+00\n", walDirectory + "/00000009.history")
    try Files.makeDirectory(walDirectory + "/archive_status", mode: 0o700)
    if let wal { try FileManager.default.createSymbolicLink(atPath: path + "/pg_wal", withDestinationPath: wal) }
    for (id, location) in tablespaces {
        try write(mark, location + "/mark")
        try FileManager.default.createSymbolicLink(atPath: path + "/pg_tblspc/" + id, withDestinationPath: location)
    }
}
