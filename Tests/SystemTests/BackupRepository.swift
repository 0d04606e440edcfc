import ClusterHarness
import Glibc
import TestServers

/// The repository of a backup tool in a test cluster's directory.
protocol BackupRepository {
    /// Settings of the server that is backed up first.
    var settings: String { get }
    /// Tells the audit how to get the WAL and the oldest backup.
    var auditOptions: [String] { get }
    /// What tells the tool its configuration file, so that its commands are those of an administrator.
    func environment(_ member: TestCluster.Member) -> [String: String]
    func backUp(_ old: OldServer) throws
    func backUp(_ leader: TestCluster.Member) throws
    /// Returns once the repository has all WAL up to now.
    func archive(_ old: OldServer) throws
    func archive(_ leader: TestCluster.Member) throws
    /// Ends its processes.
    func end() throws
}

/// pgBackRest with one stanza, in which the restored cluster goes on.
struct PgBackRestRepository: BackupRepository {
    private let cluster: TestCluster
    private let directory: String
    private var configuration: String { "\(directory)/pgbackrest.conf" }

    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        directory = "\(cluster.directory)/pgbackrest"
        try makeDirectory(directory, account: cluster.environment.account)
        try writePrivate(
            """
            [global]
            repo1-path=\(directory)/repo
            log-path=\(directory)
            lock-path=\(directory)/lock
            spool-path=\(directory)/spool
            start-fast=y
            [demo]
            pg1-path=/nonexistent

            """, to: configuration, account: cluster.environment.account)
    }

    var settings: String {
        """
        archive_mode = on
        archive_command = 'PGBACKREST_PG1_PATH=$PWD pgbackrest --config=\(configuration) --stanza=demo archive-push %p'
        """
    }

    var auditOptions: [String] {
        let oldest = "$(ls \(directory)/repo/backup/demo | head -n 1)"
        return [
            "--restore-command", "pgbackrest --stanza=demo archive-get %f %p", "--backup-command",
            "pgbackrest --stanza=demo --pg1-path=%d --set=\(oldest) restore",
        ]
    }

    func environment(_ member: TestCluster.Member) -> [String: String] {
        environment(member.dataDirectory, member.postgresPort, member.directory)
    }

    private func environment(_ data: String, _ port: Int, _ socket: String) -> [String: String] {
        [
            "PGBACKREST_CONFIG": configuration, "PGBACKREST_PG1_PATH": data, "PGBACKREST_PG1_PORT": "\(port)",
            "PGBACKREST_PG1_SOCKET_PATH": socket, "PGBACKREST_PG1_USER": "postgres",
        ]
    }

    private func run(_ command: String, _ environment: [String: String]) throws {
        let result = try CommandResult.run(
            [programPath("pgbackrest"), "--stanza=demo", command], account: cluster.environment.account,
            directory: directory, within: 60,
            environment: environment.merging(["PGPASSWORD": cluster.password]) { $1 })
        try check(result.status == 0, "pgbackrest \(command): \(result.output)")
    }

    func backUp(_ old: OldServer) throws {
        let environment = environment("\(old.directory)/data", old.port, old.directory)
        try run("stanza-create", environment)
        try run("backup", environment)
    }

    func backUp(_ leader: TestCluster.Member) throws { try run("backup", environment(leader)) }

    /// `stop` archives the rest.
    func archive(_ old: OldServer) throws { try old.sql("select pg_switch_wal()") }

    func archive(_ leader: TestCluster.Member) throws { _ = try cluster.query(leader, "select pg_switch_wal()") }

    func end() {}
}

/// Barman, which receives the WAL of the old server `old` and of the cluster `demo`.
final class BarmanRepository: BackupRepository {
    private let cluster: TestCluster
    private let home: String
    private var receiver: LocalProcess?

    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        home = "\(cluster.directory)/barman"
        for place in [home, "\(home)/servers"] { try makeDirectory(place, account: cluster.environment.account) }
        try writePrivate(
            """
            [barman]
            barman_user = \(cluster.environment.account ?? environmentVariable("USER") ?? "")
            barman_home = \(home)
            configuration_files_directory = \(home)/servers
            log_file = \(home)/log
            path_prefix = \(cluster.environment.postgres)
            backup_method = postgres
            immediate_checkpoint = true
            streaming_archiver = on
            slot_name = barman
            create_slot = auto

            """, to: "\(home)/.barman.conf", account: cluster.environment.account)
    }

    let settings = ""
    /// Barman has ended before the audit. `Tests/run.sh archive` audits its repository.
    let auditOptions = ["--restore-command="]

    func environment(_ member: TestCluster.Member) -> [String: String] { ["HOME": home] }

    private func barman(_ words: String...) throws {
        let result = try CommandResult.run(
            [programPath("barman")] + words, account: cluster.environment.account, directory: home, within: 60,
            environment: ["HOME": home])
        try check(result.status == 0, "barman \(words.joined(separator: " ")): \(result.output)")
    }

    private func backUp(
        _ server: String, _ way: String, _ replication: String, _ query: (String) throws -> String
    ) throws {
        try writePrivate(
            """
            [\(server)]
            description = \(server)
            conninfo = \(way) dbname=postgres
            streaming_conninfo = \(replication) dbname=postgres

            """, to: "\(home)/servers/\(server).conf", account: cluster.environment.account)
        try end()
        receiver = try LocalProcess(
            "barman receive-wal", [programPath("barman"), "receive-wal", server], account: cluster.environment.account,
            directory: home, log: "\(home)/receive-wal.log", environment: ["HOME": home])
        try waitUntil("Barman's slot is used", within: 60) {
            try query("select count(*) from pg_replication_slots where slot_name = 'barman' and active") == "1"
        }
        try archive(server, query)
        try barman("backup", server)
        try archive(server, query)
    }

    /// The newest file stays with the receiver, so there must be WAL after the one that is wanted.
    private func archive(_ server: String, _ query: (String) throws -> String) throws {
        let file = try query("select pg_walfile_name(pg_switch_wal())")
        _ = try query("select pg_create_restore_point('archived')")
        try waitUntil("Barman has \(file)", within: 60, every: 0.2) {
            try barman("archive-wal", server)
            return readText("\(home)/\(server)/wals/\(file.prefix(16))/\(file)") != nil
        }
    }

    func backUp(_ old: OldServer) throws {
        let way = "host=\(old.directory) port=\(old.port) user=postgres"
        try backUp("old", way, way, old.value)
    }

    func backUp(_ leader: TestCluster.Member) throws {
        let ports = cluster.members.map { "\($0.postgresPort)" }.joined(separator: ",")
        let way = "host=127.0.0.1,127.0.0.1 port=\(ports) password=\(cluster.password) target_session_attrs=read-write"
        try backUp("demo", "\(way) user=postgres", "\(way) user=replicator") { try cluster.query(leader, $0) }
    }

    func archive(_ old: OldServer) throws { try archive("old", old.value) }

    func archive(_ leader: TestCluster.Member) throws { try archive("demo") { try cluster.query(leader, $0) } }

    func end() throws {
        guard let receiver else { return }
        // Any other signal leaves its pg_receivewal behind.
        receiver.send(SIGINT)
        try receiver.waitForEnd(within: 60)
        self.receiver = nil
    }
}
