import ClusterModel
import Glibc
import Testing

@testable import PostgresControl

/// What the files of a stopped server show.
struct StoppedServerTests {
    private func withLayout(_ body: (PostgresLayout, _ root: String) throws -> Void) throws {
        let root = try Files.temporaryDirectory("matriarch-stopped")
        defer { try? Files.removeTree(root) }
        try Files.makeDirectory(root + "/data", mode: 0o700)
        var layout = PostgresLayout(
            dataDirectory: root + "/data", stateDirectory: root, clusterName: "c", memberName: "m")
        layout.parameters = [ServerSetting("unix_socket_directories", root)]
        try body(layout, root)
    }

    private func write(_ text: String, _ path: String) throws {
        try Files.makeParents(of: path)
        try Files.replace(path, with: Array(text.utf8), mode: 0o600)
    }

    @Test(arguments: [("", 2), ("\0\0\0", 2), ("\(getpid())\n", 1), ("2147483646\n", 0)])
    func `a lock file is stale if it names no process, and the socket's also if it names another program`(
        content: String, count: Int
    ) throws {
        try withLayout { layout, root in
            let files = [root + "/data/postmaster.pid", "\(root)/.s.PGSQL.\(layout.port).lock"]
            for file in files { try write(content, file) }
            #expect(LockFiles.stale(layout) == Array(files.suffix(count)))
        }
    }

    @Test func `the lock file of a socket on which a process listens stays`() throws {
        try withLayout { layout, root in
            let path = "\(root)/.s.PGSQL.\(layout.port)"
            try write("", path + ".lock")
            var address = sockaddr_un()
            address.sun_family = sa_family_t(AF_UNIX)
            withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
            let listener = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            defer { close(listener) }
            let status = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    bind(listener, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
                }
            }
            try #require(status == 0 && listen(listener, 1) == 0)
            #expect(LockFiles.stale(layout).isEmpty)
        }
    }

    @Test(
        arguments: [("log", "log"), ("./pg_log/", "pg_log"), ("pg_wal", nil), (".", nil), ("/var/log", nil)]
            as [(String, String?)])
    func `only a directory of its own counts as the log in the data directory`(value: String, name: String?) throws {
        try withLayout { layout, root in
            try write("logging_collector = 'on'\nlog_directory = '\(value)'\n", root + "/data/postgresql.auto.conf")
            let settings = LogSettings(layout)
            #expect(settings.hasCollector && settings.nameInData == name)
        }
    }

    @Test(arguments: ["base/5", "pg_tblspc/16384/PG_15_202209061/5"])
    func `unlogged relations are found by their forks`(directory: String) throws {
        try withLayout { layout, _ in
            var relations = UnloggedRelations()
            try write("", "\(layout.dataDirectory)/\(directory)/16390")
            let now = Int64(time(nil))
            let before = relations.exist(in: layout.dataDirectory, now: now)
            try write("", "\(layout.dataDirectory)/\(directory)/16390_init")
            let after = relations.exist(in: layout.dataDirectory, now: now)
            #expect(!before && after)
        }
    }
}
