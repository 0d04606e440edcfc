import ChildProcesses
import ConfigurationTree
import Foundation
import Glibc
import InitDBBootstrap
import PluginInterfaces
import TestServers
import Testing

@testable import BaseBackupReplica

@Suite(.timeLimit(.minutes(5)))
struct BaseBackupTests {
    @Test(
        "Progress lines are read whatever their language",
        arguments: [
            ("12345/67890 kB (18%), 0/1 tablespace", 12345, 67890),
            ("    0/22985 kB (0%), 0/1 tablespace (/data/base/1/1255         )", 0, 22985),
            ("22985/22985 kB (100%), 1/1 tablespace", 22985, 22985),
            ("22985/22985 kB (100%), 1/1 Tablespace", 22985, 22985),
            ("  512 kB, 0/1 tablespace", 512, nil),
            ("7/0 kB (100%), 0/1 tablespace", 7, nil),
        ] as [(String, UInt64, UInt64?)])
    func progress(_ line: String, _ done: UInt64, _ total: UInt64?) throws {
        let progress = try #require(BackupProgress(line))
        #expect(progress.doneBytes == done * 1024)
        #expect(progress.totalBytes == total.map { $0 * 1024 })
    }

    @Test(
        "Other lines are no progress",
        arguments: [
            "", "pg_basebackup: checkpoint completed",
            "pg_basebackup: write-ahead log start point: 0/2000028 on timeline 1",
            "12345", "12/x", "/", "99999999999999999999/1 kB (1%), 0/1 tablespace",
            "18446744073709551615/1 kB (1%), 0/1 tablespace",
        ])
    func noProgress(_ line: String) {
        #expect(BackupProgress(line) == nil)
    }

    private let member = Upstream(
        name: "pg2", host: "127.0.0.1", port: 5432, connectionString: "host=127.0.0.1 user=r", passfile: "/run/pass",
        isLeader: true)

    /// Runs the method with a script in the place of pg_basebackup.
    private func run(
        _ playground: Playground, _ body: String, _ options: Yaml? = nil, tries: Int = 2,
        log: Collected<String> = Collected(), progress: Collected<JobProgress> = Collected()
    ) async throws {
        let script = try playground.script("pg_basebackup", body)
        var method = try #require(
            try BaseBackupReplicaFactory().makeMethod(options?.node) as? BaseBackupReplica)
        method.tries = tries
        method.pause = .milliseconds(10)
        try await method.createReplica(
            playground.context(upstream: member, progress: progress, log: log, binary: { _ in script }))
    }

    @Test("pg_basebackup gets exactly these arguments")
    func arguments() async throws {
        let playground = try Playground()
        let print =
            "for word; do printf '%s\\n' \"$word\"; done > '\(playground.path)/words'; echo $PGPASSFILE >> '\(playground.path)/words'"
        try await run(playground, print, ["no-slot", ["label": "a b"]])
        let start = """
            --pgdata=\(playground.path)/data
            -X
            stream
            --dbname=host=127.0.0.1 user=r
            --progress
            --verbose

            """
        #expect(playground.read("words") == start + "--checkpoint=fast\n--no-slot\n--label=a b\n/run/pass\n")
        try await run(playground, print, ["checkpoint": "spread"])
        #expect(playground.read("words") == start + "--label=matriarch standby\n--checkpoint=spread\n/run/pass\n")
        await playground.remove()
    }

    @Test(
        "Options that are the agent's are left out, and told",
        arguments: [
            "pgdata", "format", "wal-method", "xlog-method", "gzip", "version", "dbname", "host", "port", "username",
            "password",
        ])
    func forbidden(_ name: String) async throws {
        let playground = try Playground()
        let pair = Yaml.map([(name, Yaml.plain("x"))])
        for yaml in [pair, Yaml.list([Yaml.plain(name), "no-slot"]), Yaml.list([pair, "no-slot"])] {
            let log = Collected<String>()
            try await run(playground, "echo \"$*\" > '\(playground.path)/words'", yaml, log: log)
            #expect(playground.read("words")?.contains("=x") == false)
            if case .list = yaml { #expect(playground.read("words")?.hasSuffix(" --no-slot\n") == true) }
            let told = log.all.first { $0.hasPrefix("warning ignoring an option: test.yml:1:") }
            #expect(told?.contains("'\(name)' may not be given to pg_basebackup") == true)
        }
        await playground.remove()
    }

    @Test("Only compression by the server is accepted")
    func compression() throws {
        for text in ["server", "server-gzip", "server-zstd:level=3"] {
            let yaml: Yaml = ["compress": .plain(text)]
            let method = try BaseBackupReplicaFactory().makeMethod(yaml.node) as? BaseBackupReplica
            #expect(method?.options.arguments == ["--compress=\(text)"])
            #expect(method?.leftOut == [])
        }
        for yaml in [["compress": "9"], [["compress": "client-gzip"]], ["compress"]] as [Yaml] {
            let method = try BaseBackupReplicaFactory().makeMethod(yaml.node) as? BaseBackupReplica
            #expect(method?.options.arguments == [])
            let text = method?.leftOut.first?.description
            #expect(text?.hasPrefix("test.yml:1:") == true)
            #expect(text?.contains("postgresql.basebackup.compress: only compression by the server") == true)
        }
    }

    @Test("A failed attempt is cleaned up and repeated once")
    func retry() async throws {
        let playground = try Playground()
        let body = """
            mkdir -p '\(playground.path)/data'
            if [ -e '\(playground.path)/tried' ]; then
                [ -z "$(ls -A '\(playground.path)/data')" ] || { echo 'not empty' >&2; exit 2; }
                touch '\(playground.path)/data/PG_VERSION'
                exit 0
            fi
            touch '\(playground.path)/tried'
            mkdir '\(playground.path)/data/base'
            touch '\(playground.path)/data/base/1' '\(playground.path)/data/.hidden'
            exit 1
            """
        let log = Collected<String>()
        try await run(playground, body, log: log)
        #expect(playground.exists("data/PG_VERSION"))
        #expect(
            log.all.contains { $0.hasPrefix("warning pg_basebackup from pg2 exited with status 1; next attempt in") })
        await playground.remove()
    }

    @Test("An existing slot is used, and the retry does not count as an attempt")
    func existingSlot() async throws {
        let playground = try Playground()
        let body = """
            case "$*" in
            *--create-slot*) echo 'could not send replication command "CREATE_REPLICATION_SLOT"' >&2; exit 1 ;;
            *--slot=pg2*) touch '\(playground.path)/copied' ;;
            esac
            """
        try await run(playground, body, ["create-slot", "slot=pg2"], tries: 1)
        #expect(playground.exists("copied"))
        await playground.remove()
    }

    @Test("After the last attempt the error has the last lines without progress, and nothing is left behind")
    func failure() async throws {
        let playground = try Playground()
        let body = """
            echo x >> '\(playground.path)/tries'
            mkdir -p '\(playground.path)/data'
            touch '\(playground.path)/data/PG_VERSION'
            echo '1/100 kB (1%), 0/1 tablespace' >&2
            echo 'pg_basebackup: error: the connection broke' >&2
            exit 1
            """
        let progress = Collected<JobProgress>()
        let failure = await #expect(throws: PluginFailure.self) { try await run(playground, body, progress: progress) }
        #expect(
            failure?.description
                == "pg_basebackup from pg2 exited with status 1: pg_basebackup: error: the connection broke")
        #expect(playground.read("tries") == "x\nx\n")
        #expect(playground.exists("data") && !playground.exists("data/PG_VERSION"))
        #expect(
            progress.all.contains(JobProgress(step: "pg_basebackup from pg2", doneBytes: 1024, totalBytes: 102_400)))
        await playground.remove()
    }

    @Test("Existing files are not touched, and a missing program is not tried twice")
    func careful() async throws {
        let playground = try Playground()
        mkdir("\(playground.path)/data", 0o777)
        _ = try playground.write("data/precious", "x")
        await #expect(throws: PluginFailure.self) { try await run(playground, "exit 1") }
        #expect(playground.read("data/precious") == "x")
        let log = Collected<String>()
        let method = try BaseBackupReplicaFactory().makeMethod(nil)
        await #expect(throws: PluginFailure.self) {
            try await method.createReplica(
                playground.context(upstream: member, log: log, binary: { _ in "/nonexistent/program" }))
        }
        await #expect(throws: PluginFailure.self) { try await method.createReplica(playground.context()) }
        await playground.remove()
    }

    @Test("WAL and tablespaces are written to the places that the agent names")
    func outside() async throws {
        let playground = try Playground()
        let options: Yaml = [
            ["waldir": "/wal/pg 2"], ["tablespace-mapping": "/disk=1/a=/disk2/a"], ["tablespace-mapping": "/b/=/c"],
            ["max_rate": "100 MB/s"],
        ]
        let method = try BaseBackupReplicaFactory().makeMethod(options.node)
        #expect(
            method.outsideDirectories(for: ["/disk", "/b", "/d"])
                == OutsideDirectories(tablespaces: ["/disk": "/disk", "/b": "/c", "/d": "/d"], wal: "/wal/pg 2"))
        let script = try playground.script(
            "pg_basebackup", "for word; do printf '%s\\n' \"$word\"; done > '\(playground.path)/words'")
        var context = playground.context(upstream: member, binary: { _ in script })
        context.outside = OutsideDirectories(tablespaces: ["/b": "/c.clone", "/d": "/d=.clone"], wal: "/wal.clone")
        try await method.createReplica(context)
        #expect(
            playground.read("words")?.components(separatedBy: "--checkpoint=fast\n").last == """
                --label=matriarch standby
                --tablespace-mapping=/disk=1/a=/disk2/a
                --max-rate=100M
                --waldir=/wal.clone
                --tablespace-mapping=/b=/c.clone
                --tablespace-mapping=/d=/d\\=.clone

                """)
        await playground.remove()
    }

    @Test(
        "A rate that pg_basebackup would refuse is named, and left out",
        arguments: ["fast", "100X", "10k", "2G", "-5M", ""])
    func rate(_ text: String) throws {
        let yaml: Yaml = ["max-rate": .plain(text)]
        let method = try BaseBackupReplicaFactory().makeMethod(yaml.node) as? BaseBackupReplica
        #expect(method?.options.arguments == [])
        #expect(
            method?.leftOut.first?.description.contains(
                "postgresql.basebackup.max-rate: '\(text)' is not a rate from 32 kB to 1 GB per second") == true)
    }

    // MARK: Against a real primary

    /// A primary that asks for a password.
    private struct Server {
        let postgres: PostgresServer
        let passfile: String

        init(_ playground: Playground) async throws {
            let options: Yaml = ["no-sync", ["auth-host": "scram-sha-256"], ["locale": "C"]]
            let password = try playground.write("password", "secret\n")
            try await InitDBBootstrapFactory().makeMethod(options.node)
                .createDataDirectory(playground.context(data: "primary", passwordFile: password))
            postgres = try PostgresServer(data: "\(playground.path)/primary")
            passfile = try playground.write("pass", "127.0.0.1:\(postgres.port):*:postgres:secret\n")
            try postgres.start()
        }

        func stop() { postgres.stop() }

        func upstream(passfile: String?) -> Upstream {
            Upstream(
                name: "pg0", host: "127.0.0.1", port: postgres.port,
                connectionString:
                    "host=127.0.0.1 port=\(postgres.port) user=postgres dbname=postgres connect_timeout=5",
                passfile: passfile, isLeader: true)
        }
    }

    @Test("A real primary is copied; a wrong password is reported; a cancelled copy ends at once")
    func real() async throws {
        let playground = try Playground()
        let server = try await Server(playground)

        let progress = Collected<JobProgress>()
        let log = Collected<String>()
        try await BaseBackupReplicaFactory().makeMethod((["no-sync"] as Yaml).node).createReplica(
            playground.context(
                data: "replica", upstream: server.upstream(passfile: server.passfile), progress: progress, log: log))
        #expect(playground.read("replica/PG_VERSION") == "\(PostgresServer.majorVersion)\n")
        #expect(playground.exists("replica/backup_label"))
        let last = try #require(progress.all.last { $0.doneBytes != nil })
        #expect(last.totalBytes.map { $0 > 10_000_000 } == true)
        #expect(last.doneBytes == last.totalBytes)
        #expect(log.all.contains { $0.contains("pg_basebackup: base backup completed") }, "\(log.all)")

        let wrong = try playground.write("wrong", "127.0.0.1:*:*:postgres:other\n")
        var method = try #require(try BaseBackupReplicaFactory().makeMethod(nil) as? BaseBackupReplica)
        method.pause = .milliseconds(10)
        let failure = await #expect(throws: PluginFailure.self) {
            try await method.createReplica(
                playground.context(data: "refused", upstream: server.upstream(passfile: wrong)))
        }
        let text = failure?.description ?? ""
        #expect(text.contains("password authentication failed"), "\(text)")
        #expect(!text.contains("secret") && !text.contains("other"))

        // At this rate the copy would outlast the time limit of the test.
        let slow = Collected<JobProgress>()
        let task = Task {
            try await BaseBackupReplicaFactory().makeMethod((["max-rate": "32k"] as Yaml).node).createReplica(
                playground.context(
                    data: "cancelled", upstream: server.upstream(passfile: server.passfile), progress: slow))
        }
        #expect(
            await eventually(within: .seconds(60)) {
                playground.exists("cancelled/PG_VERSION") || playground.exists("cancelled/backup_label")
            })
        task.cancel()
        let cancelled = await #expect(throws: PluginFailure.self) { try await task.value }
        #expect(cancelled?.description.contains("was cancelled") == true)
        #expect(!playground.exists("cancelled/PG_VERSION") && !playground.exists("cancelled/base"))

        server.stop()
        await playground.remove()
    }
}
