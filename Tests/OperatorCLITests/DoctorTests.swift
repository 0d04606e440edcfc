import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PluginInterfaces
import Testing

@testable import OperatorCLI
@testable import PostgresControl

/// The findings of `matriarch doctor` for given facts.
@Suite struct DoctorTests {
    private static let mark = SourceMark(source: "pg1.yml", line: 3, column: 5)

    private static func settings(_ change: (inout Settings) -> Void = { _ in }) -> Settings {
        var settings = Settings(
            scope: "demo", name: "pg1", store: StoreSection(name: "etcd3", node: ConfigurationNode(.map([]), at: mark)))
        settings.postgresql.dataDirectory = "/data/demo"
        settings.stateDirectory = "/data/demo.matriarch"
        settings.restAPI.listen = HostPort(host: "10.0.0.1", port: 8008)
        settings.restAPI.authentication = BasicCredentials(username: "a", password: Secret("b"))
        settings.restAPI.certificateFile = "/etc/server.crt"
        change(&settings)
        return settings
    }

    private static let pg1 = HostPort(host: "pg1", port: 5432)
    private static let open: @Sendable (inout Settings) -> Void = {
        ($0.postgresql.listenAddresses, $0.postgresql.connectAddress) = (["*"], pg1)
    }

    /// A host on which all is well.
    private static func host(_ change: (inout HostFacts) -> Void = { _ in }) -> HostFacts {
        var host = HostFacts(account: 107)
        host.serverVersion = 15
        host.fencing = .ran(lacking: [])
        host.clockSource = "tsc"
        host.isClockSynchronized = true
        host.hasWatchdog = true
        host.places = [
            "/data": .init(kind: .directory, owner: 107, mode: 0o755, device: 1, isWritable: true),
            "/data/demo": .init(kind: .directory, owner: 107, mode: 0o700, device: 1, isWritable: true),
            "/data/demo.matriarch": .init(kind: .directory, owner: 107, mode: 0o700, device: 1, isWritable: true),
            "/etc/pg1.yml": .init(kind: .file, owner: 107, mode: 0o600, device: 2, isWritable: true),
        ]
        host.configurationFiles = ["/etc/pg1.yml"]
        host.archive = archive()
        change(&host)
        return host
    }

    private static let logind = "/etc/systemd/logind.conf"
    private static let vendor = "/usr/lib/systemd/logind.conf"
    private static let keeps = "[Login]\n RemoveIPC = No\n"
    private static let removes = "[Login]\nRemoveIPC=yes\n"

    @Test(
        arguments: [
            (5432, true, [:], true), (1000, true, [:], true), (999, true, [:], false), (5432, false, [:], false),
            (5432, true, [logind: keeps], false), (5432, true, [logind: "[Login]\n#RemoveIPC=no"], true),
            (5432, true, [logind: "RemoveIPC=no"], true), (5432, true, [vendor: keeps], false),
            (5432, true, [logind: "", vendor: keeps], true),
            (5432, true, [logind: keeps, "\(vendor).d/a.conf": removes], true),
            (5432, true, ["\(logind).d/a.conf": keeps, "\(vendor).d/a.conf": removes], false),
            (5432, true, ["\(logind).d/a.conf": keeps, "\(vendor).d/b.conf": removes], true),
            (5432, true, ["\(logind).d/a.conf.old": keeps], true),
            (600, true, ["/etc/login.defs": "SYS_UID_MAX\t499"], true),
            (600, true, ["/etc/login.defs": "#SYS_UID_MAX 499"], false),
        ] as [(UInt32, Bool, [String: String], Bool)])
    func `a user whose shared memory logind removes is reported`(
        user: UInt32, isRunning: Bool, files: [String: String], warns: Bool
    ) {
        let host = Self.host { host in
            host.places["/data/demo"]?.owner = user
            host.loginManager = LoginManager.read(text: { files[$0] }) { directory in
                if directory == "/run/systemd/seats" { return isRunning ? [] : nil }
                return files.keys.filter { $0.hasPrefix(directory + "/") }.map {
                    String($0.dropFirst(directory.count + 1))
                }
            }
        }
        let found = DoctorRules.judge(DoctorFacts(complaints: [], settings: Self.settings(), host: host))
        #expect(found.filter { $0.remedy?.contains("RemoveIPC=no") == true }.map(\.grade) == (warns ? [.warning] : []))
    }

    /// An archive with a backup and the WAL after it.
    private static func archive(_ change: (inout ArchiveFacts) -> Void = { _ in }) -> Result<
        ArchiveFacts, PluginFailure
    > {
        var backup = BaseBackup(name: "20260131T030000Z", systemIdentifier: "7")
        backup.finishedAt = WallTime(seconds: 1)
        var archive = ArchiveFacts(lastCommit: WallTime(seconds: 1_769_853_600))
        archive.content.backups = [backup]
        archive.content.newest = "000000010000000000000007"
        archive.content.directories = ["/mnt/wal"]
        change(&archive)
        return .success(archive)
    }

    @Test(
        arguments: [
            ("/mnt/wal", "", "/mnt/wal"), ("/mnt/wal/demo", "", "/mnt/wal"), ("/mnt/wal", "/mnt", "/mnt/wal"),
            ("/mnt/wal", "/mnt/wal", nil), ("/mnt/wal/demo", "/mnt/wal/demo", nil), ("/mnt/wal2", "", nil),
            ("/old", "", nil), ("/my wal", "", "/my wal"), ("/my wal", #"/my\040wal"#, nil),
        ] as [(String, String, String?)])
    func anUnmountedArchiveIsFound(directory: String, mounted: String, expected: String?) {
        let fstab = #"""
            /dev/sda1 / ext4 defaults 0 1
            /dev/sda2 none swap sw 0 0
            nas:/wal   /mnt/wal/ nfs defaults 0 0
            #nas:/old /old nfs defaults 0 0
            nas:/my /my\040wal nfs defaults 0 0
            """#
        let mounts = "/dev/sda1 / ext4 rw 0 0\n" + (mounted.isEmpty ? "" : "nas:/x \(mounted) nfs rw 0 0\n")
        #expect(ArchiveLook.unmounted(for: directory, fstab: fstab, mounts: mounts) == expected)
    }

    private static func store(_ change: (inout StoreFacts) -> Void = { _ in }) -> StoreFacts {
        var store = StoreFacts(section: "etcd3", took: .milliseconds(4), keys: 7, leader: "pg1")
        store.lease = .init(
            asked: .seconds(30), granted: .seconds(30), wishedInterval: .milliseconds(7500), intervalsBehind: 0,
            outage: .seconds(10))
        store.stalls = StallFacts(outlook: .replaced(mayLoseCommits: false))
        store.risks = [FailoverRisk("the client of the logical slot s is protected in a failover")]
        change(&store)
        return store
    }

    @Test func `a standby whose cluster is not in the store is reported`() {
        func judge(
            streams: Bool = true, isStandby: Bool = true, wasInStandbyCluster: Bool? = nil,
            _ change: (inout StoreFacts) -> Void = { _ in }
        ) -> [DoctorFinding] {
            var host = Self.host { ($0.isStandby, $0.streamsFrom) = (isStandby, streams ? "10.0.0.2:5432" : nil) }
            host.wasInStandbyCluster = wasInStandbyCluster
            let store = Self.store {
                $0.view = ClusterView(revision: StoreRevision(number: 1), requestedAt: .distantPast)
                change(&$0)
            }
            return DoctorRules.judge(DoctorFacts(complaints: [], settings: Self.settings(), host: host, store: store))
                .filter { $0.area == .cluster }
        }
        let found = judge()
        #expect(found.map(\.grade) == [.error])
        #expect(found.first?.text.contains("streams from 10.0.0.2:5432") == true)
        #expect(found.first?.remedy?.hasPrefix("start the primary's agent first") == true)
        #expect(found.first?.remedy?.contains("From etcd's v2 API") == true)
        let inConsul = judge { $0.section = "consul" }
        #expect(inConsul.first?.remedy?.contains("etcd") == false)
        #expect(judge(streams: false).map(\.grade) == [.warning])

        #expect(judge(streams: false, isStandby: false).isEmpty)
        let registered = judge { $0.view?.initialize = .identifier("7", EntryVersion(created: 1, number: 0)) }
        #expect(registered.isEmpty)
        #expect(judge { ($0.view, $0.error) = (nil, "connection refused") }.isEmpty)
        var remote = StandbyClusterSettings()
        remote.host = "10.0.0.2"
        var dynamic = DynamicSettings()
        dynamic.standbyCluster = remote
        #expect(judge { $0.dynamic = dynamic }.isEmpty)
        // `bootstrap.dcs` still describes a standby cluster that has been promoted since.
        let promoted = judge(wasInStandbyCluster: false) { $0.dynamic = dynamic }
        #expect(promoted.map(\.grade) == [.error])
    }

    @Test func whereAllIsWellNothingIsComplainedOf() {
        let found = DoctorRules.judge(
            DoctorFacts(complaints: [], settings: Self.settings(), host: Self.host(), store: Self.store()))
        #expect(found.filter { $0.grade != .fine } == [])
        // The areas one after another, each with at least one finding.
        let areas = found.map(\.area)
        let order = DoctorFinding.Area.allCases
        #expect(areas.map { order.firstIndex(of: $0) ?? 0 } == areas.map { order.firstIndex(of: $0) ?? 0 }.sorted())
        #expect(
            Set(areas) == Set(order).subtracting([.cluster, .zones, .partner]), "these are judged only where they exist"
        )
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var settings: @Sendable (inout Settings) -> Void = { _ in }
        var host: @Sendable (inout HostFacts) -> Void = { _ in }
        var store: @Sendable (inout StoreFacts) -> Void = { _ in }
        var area: DoctorFinding.Area
        var grade: StoreFinding.Grade
        var says: String
        var remedy: String?
    }

    static let rows: [Row] = [
        // The cost of a crash, and of a lost host
        Row(
            testDescription: "a long crash recovery",
            host: { $0.crashRecovery = CrashRecovery(files: 60_000, walBytes: 400 << 20, syncMethod: "fsync") },
            store: { ($0.isSynchronous, $0.risks) = (true, []) }, area: .failover, grade: .fine,
            says: "about 7.7 s now: it must sync 60000 files",
            remedy: "-p recovery_init_sync_method=syncfs"),
        Row(
            testDescription: "a crash recovery that takes longer than a failover should",
            host: { $0.crashRecovery = CrashRecovery(files: 1000, walBytes: 8000 << 20, syncMethod: "syncfs") },
            store: { ($0.isSynchronous, $0.risks) = (true, []) }, area: .failover, grade: .fine,
            says: "recovery from a crash", remedy: "-s primary_start_timeout=15"),
        Row(
            testDescription: "every crash causes a failover",
            host: { $0.crashRecovery = CrashRecovery(files: 1000, walBytes: 0, syncMethod: "syncfs") },
            store: { ($0.primaryStartTimeout, $0.isSynchronous) = (.zero, true) }, area: .failover, grade: .warning,
            says: "even the crash of one backend causes a failover", remedy: "-s primary_start_timeout=15"),
        Row(
            testDescription: "a crash during a pause",
            host: { $0.crashRecovery = CrashRecovery(files: 1000, walBytes: 0, syncMethod: "syncfs") },
            store: { ($0.primaryStartTimeout, $0.isPaused, $0.risks) = (.zero, true, []) }, area: .failover,
            grade: .fine,
            says: "there is no failover"),
        Row(
            testDescription: "a crash that causes an asynchronous failover",
            host: { $0.crashRecovery = CrashRecovery(files: 60_000, walBytes: 400 << 20, syncMethod: "syncfs") },
            store: { ($0.primaryStartTimeout, $0.risks) = (.seconds(1), []) }, area: .failover, grade: .fine,
            says: "after 1 s (primary_start_timeout), which can lose the last commits"),
        Row(
            testDescription: "a crash that loses local commits",
            host: { $0.crashRecovery = CrashRecovery(files: 1000, walBytes: 400 << 20, syncMethod: "syncfs") },
            store: { ($0.primaryStartTimeout, $0.isSynchronous, $0.commitsLocally) = (.seconds(1), true, true) },
            area: .failover, grade: .warning, says: "can lose the last commits", remedy: "raise primary_start_timeout"),
        Row(
            testDescription: "a lost host without takeovers", area: .lease, grade: .fine,
            says: "stops writes for up to 31 s", remedy: "takeover_after=2s"),
        Row(
            testDescription: "a lost host with takeovers",
            store: { $0.takeover = TakeoverFacts(after: .seconds(2), timeout: .seconds(2)) }, area: .lease,
            grade: .fine, says: "stops writes for about 5 s"),
        // The archive
        Row(
            testDescription: "no backup", host: { $0.archive = archive { $0.content.backups = [] } }, area: .archive,
            grade: .warning, says: "there is no base backup", remedy: "matriarch backup create"),
        Row(
            testDescription: "missing WAL",
            host: { $0.archive = archive { $0.content.missing = ["000000010000000000000005"] } }, area: .archive,
            grade: .error, says: "000000010000000000000005 is missing", remedy: "new backup"),
        Row(
            testDescription: "the end of the archive", area: .archive, grade: .fine,
            says: "possible up to 2026-01-31 10:00:00 UTC"),
        Row(
            testDescription: "no commit since the backup",
            host: { $0.archive = archive { $0.lastCommit = WallTime(seconds: 0) } }, area: .archive, grade: .fine,
            says: "no later commit has been archived"),
        Row(
            testDescription: "an unknown last commit", host: { $0.archive = archive { $0.lastCommit = nil } },
            area: .archive, grade: .fine, says: "up to the end of the WAL file 000000010000000000000007"),
        Row(
            testDescription: "an empty mount point",
            host: { $0.archive = archive { ($0.content.backups, $0.content.newest) = ([], nil) } }, area: .archive,
            grade: .warning, says: "/mnt/wal has no files of this cluster: its file system is not mounted"),
        Row(
            testDescription: "WAL that went to the mount point",
            host: { $0.archive = archive { ($0.content.backups, $0.unmounted) = ([], "/mnt/wal") } }, area: .archive,
            grade: .error, says: "is not mounted", remedy: "mount /mnt/wal"),
        Row(
            testDescription: "an archive that cannot be read",
            host: { $0.archive = .failure(PluginFailure("cannot reach it")) }, area: .archive, grade: .error,
            says: "cannot reach it"),
        Row(
            testDescription: "WAL that waits",
            host: { host in
                host.waitingWAL = 5
                host.waitingFor = .seconds(600)
            }, area: .archive, grade: .warning,
            says: "5 WAL files are waiting for archive_command, the oldest for 10 min"),
        Row(
            testDescription: "the window of several backups",
            host: { host in
                host.archive = archive { facts in
                    var older = facts.content.backups[0]
                    (older.name, older.end, older.finishedAt) = ("older", .zero, WallTime(seconds: 0))
                    facts.content.backups.insert(older, at: 0)
                }
            }, area: .archive, grade: .fine, says: "The earliest target is 1970-01-01 00:00:00 UTC"),
        // Files
        Row(
            testDescription: "a full disk", host: { $0.freeForWAL = 0 }, area: .files, grade: .error, says: "is full",
            remedy: "free some space"),
        Row(
            testDescription: "data directory of another user", host: { $0.places["/data/demo"]?.owner = 33 },
            area: .files, grade: .error, says: "/data/demo belongs to user 33", remedy: "chown"),
        Row(
            testDescription: "data directory open to others", host: { $0.places["/data/demo"]?.mode = 0o755 },
            area: .files, grade: .warning, says: "mode 0755", remedy: "chmod 0700 /data/demo"),
        Row(
            testDescription: "data directory's group may read", host: { $0.places["/data/demo"]?.mode = 0o750 },
            area: .files, grade: .fine, says: "the data directory /data/demo, mode 0750"),
        Row(
            testDescription: "state directory's group may read",
            host: { $0.places["/data/demo.matriarch"]?.mode = 0o750 },
            area: .files, grade: .warning, says: "the state directory", remedy: "chmod 0700"),
        Row(
            testDescription: "state directory without write permission",
            host: { $0.places["/data/demo.matriarch"] = .init(kind: .directory, owner: 107, mode: 0o500, device: 1) },
            area: .files, grade: .error, says: "/data/demo.matriarch is not writable", remedy: "chmod 0700"),
        Row(
            testDescription: "as root, with a read-only file system",
            host: {
                $0.account = 0
                $0.places["/data/demo"]?.isMountedReadOnly = true
            }, area: .files, grade: .error, says: "/data/demo is on a read-only file system", remedy: "read-write"),
        Row(
            testDescription: "missing directories on a read-only file system",
            host: {
                $0.places["/data/demo"] = nil
                $0.places["/data"]?.isMountedReadOnly = true
            }, area: .files, grade: .error, says: "/data/demo is on a read-only file system"),
        Row(
            testDescription: "missing directories that can be created", host: { $0.places["/data/demo"] = nil },
            area: .files,
            grade: .fine, says: "/data/demo does not exist yet"),
        Row(
            testDescription: "missing directories that cannot be created",
            host: {
                $0.places["/data/demo"] = nil
                $0.places["/data"]?.isWritable = false
            }, area: .files, grade: .error, says: "/data/demo cannot be created",
            remedy: "create /data/demo with mode 0700"),
        Row(
            testDescription: "missing parent directory",
            host: {
                $0.places["/data/demo"] = nil
                $0.places["/data"] = nil
                $0.places["/"] = .init(kind: .directory, owner: 0, mode: 0o755, device: 1, isWritable: false)
            }, area: .files, grade: .error, says: "because / is not writable"),
        Row(
            testDescription: "missing parent directories that the agent creates",
            settings: { $0.postgresql.dataDirectory = "/data/15/main/pg" }, area: .files, grade: .fine,
            says: "/data/15/main/pg does not exist yet"),
        Row(
            testDescription: "a file in its place", host: { $0.places["/data/demo"]?.kind = .file }, area: .files,
            grade: .error, says: "is not a directory"),
        Row(
            testDescription: "data directory is a mount point", host: { $0.places["/data/demo"]?.device = 9 },
            area: .files, grade: .warning, says: "is a mount point", remedy: "below the mount point"),
        Row(
            testDescription: "no room for a second copy",
            host: { $0.copyRoom = .afterOldData("the new copy does not fit: 5 bytes are missing") }, area: .files,
            grade: .warning, says: "5 bytes are missing", remedy: "remove_data_directory_if_copy_does_not_fit"),
        Row(
            testDescription: "the directory above does not belong to this user",
            host: { $0.places["/data"]?.isWritable = false }, area: .files, grade: .warning,
            says: "/data is not writable"),
        Row(
            testDescription: "state directory inside the data directory",
            settings: { $0.stateDirectory = "/data/demo/state" },
            area: .files, grade: .error, says: "is inside the data directory"),
        Row(
            testDescription: "as root", host: { $0.account = 0 }, area: .files, grade: .warning, says: "runs as root"),
        Row(
            testDescription: "as root, with root's directories",
            host: {
                $0.account = 0
                $0.places["/data/demo"]?.owner = 0
            }, area: .files, grade: .error, says: "belongs to root"),
        // Secrets
        Row(
            testDescription: "any user can log in as the superuser",
            host: {
                $0.hbaFile = "/data/demo/pg_hba.conf"
                $0.trustingLines = [.init(number: 2, text: "local all all trust")]
            }, area: .secrets, grade: .warning,
            says: "/data/demo/pg_hba.conf lets clients in as PostgreSQL's superuser without a password: line 2",
            remedy: "remove that line from /data/demo/pg_hba.conf"),
        Row(
            testDescription: "all users can read the passwords", host: { $0.places["/etc/pg1.yml"]?.mode = 0o644 },
            area: .secrets, grade: .error, says: "/etc/pg1.yml can be read by all users",
            remedy: "chmod 0600 /etc/pg1.yml"),
        Row(
            testDescription: "all users can change the passwords", host: { $0.places["/etc/pg1.yml"]?.mode = 0o606 },
            area: .secrets, grade: .error, says: "can be changed by all users"),
        Row(
            testDescription: "the group can change them", host: { $0.places["/etc/pg1.yml"]?.mode = 0o660 },
            area: .secrets, grade: .warning, says: "can be changed by its group"),
        Row(
            testDescription: "the group can read them", host: { $0.places["/etc/pg1.yml"]?.mode = 0o640 },
            area: .secrets,
            grade: .fine, says: "only their owner can read"),
        Row(
            testDescription: "a private key that all users can read",
            host: {
                $0.secretFiles = ["/etc/a.key"]
                $0.places["/etc/a.key"] = .init(kind: .file, owner: 107, mode: 0o444, device: 2)
            }, area: .secrets, grade: .error, says: "the secret file /etc/a.key"),
        // The guard
        Row(
            testDescription: "as root, no guard",
            host: {
                $0.account = 0
                $0.fencing = .failed("no such file")
            }, area: .fencing, grade: .error, says: "the guard does not run: no such file"),
        Row(
            testDescription: "as root, the guard refuses",
            host: {
                $0.account = 0
                $0.fencing = .failed("cannot run as root")
            }, area: .fencing, grade: .warning, says: "the guard was not tested", remedy: "as the user"),
        Row(
            testDescription: "no guard", host: { $0.fencing = .failed("no such file") }, area: .fencing, grade: .error,
            says: "the guard does not run: no such file", remedy: "guard.executable"),
        Row(
            testDescription: "a guard that may be swapped out",
            host: { $0.fencing = .ran(lacking: ["its memory is not locked"]) }, area: .fencing, grade: .warning,
            says: "its memory is not locked", remedy: "LimitMEMLOCK"),
        Row(
            testDescription: "a running guard that may be swapped out",
            host: { $0.fencing = .running(lacking: ["its memory is not locked"]) }, area: .fencing, grade: .warning,
            says: "the agent's guard is running, but its memory is not locked", remedy: "the host denies them"),
        Row(
            testDescription: "no watchdog",
            host: {
                $0.hasWatchdog = false
                $0.watchdogFailure = "No such file or directory"
            }, area: .fencing, grade: .fine, says: "there is no /dev/watchdog"),
        Row(testDescription: "a watchdog", area: .fencing, grade: .fine, says: "/dev/watchdog can be used"),
        Row(
            testDescription: "a watchdog that may not be used", host: { $0.watchdogFailure = "Permission denied" },
            area: .fencing, grade: .warning, says: "/dev/watchdog is not used: Permission denied", remedy: "write to it"
        ),
        Row(
            testDescription: "a required watchdog that may not be used", settings: { $0.watchdog.mode = .required },
            host: { $0.watchdogFailure = "Permission denied" }, area: .fencing, grade: .error,
            says: "this member cannot become leader", remedy: "softdog"),
        // Replicas
        Row(
            testDescription: "PostgreSQL listens on localhost, but is announced with another address",
            settings: { $0.postgresql.connectAddress = pg1 }, area: .replicas, grade: .error,
            says: "no replica can join: postgresql.listen is 127.0.0.1, but connect_address is pg1:5432",
            remedy: "'*:5432'"),
        Row(
            testDescription: "PostgreSQL has not been restarted since it should listen for others",
            settings: open, host: { $0.listening = ["localhost"] }, area: .replicas, grade: .error,
            says: "until its next restart, PostgreSQL listens on localhost only",
            remedy: "matriarch restart pg1"),
        Row(
            testDescription: "no role for replication", settings: open, host: { $0.replicationRole = .missing },
            area: .replicas, grade: .error, says: "PostgreSQL has no role replicator",
            remedy: "CREATE ROLE replicator LOGIN REPLICATION"),
        Row(
            testDescription: "a role that may not replicate", settings: open, host: { $0.replicationRole = .unable },
            area: .replicas, grade: .error, says: "the role replicator may not replicate", remedy: "ALTER ROLE"),
        Row(
            testDescription: "no rule for replicas on other hosts", settings: open,
            host: {
                $0.accessRules = AccessSource(
                    place: "/data/demo/pg_hba.conf", lines: ["host replication all 127.0.0.1/32 trust"])
            }, area: .replicas, grade: .error,
            says: "no pg_hba.conf rule allows replicator to replicate from other hosts",
            remedy: "'host replication replicator all scram-sha-256' to /data/demo/pg_hba.conf"),
        Row(
            testDescription: "values of an example",
            settings: { $0.tree = ConfigurationNode(.scalar(text: "change-me", isPlain: true), at: mark) },
            area: .secrets, grade: .warning, says: "a value still contains change-me: pg1.yml:3:5",
            remedy: "replace the placeholder"),
        // The API
        Row(
            testDescription: "an open API", settings: { $0.restAPI.authentication = nil }, area: .api, grade: .warning,
            says: "every user of a member's host can restart", remedy: "restapi.authentication"),
        Row(
            testDescription: "an API for this host",
            settings: {
                $0.restAPI.authentication = nil
                $0.restAPI.listen.host = "127.0.0.1"
            }, area: .api, grade: .fine, says: "listens on 127.0.0.1:8008 only"),
        Row(
            testDescription: "an API with an allowlist",
            settings: {
                $0.restAPI.authentication = nil
                $0.restAPI.allowlist = ["10.0.0.0/24"]
            }, area: .api, grade: .fine, says: "requires authentication"),
        Row(
            testDescription: "a password without TLS", settings: { $0.restAPI.certificateFile = nil }, area: .api,
            grade: .warning, says: "without TLS", remedy: "restapi.certfile"),
        // Ports
        Row(
            testDescription: "a port that is taken", host: { $0.apiPortFailure = "Address already in use" },
            area: .ports, grade: .error, says: "10.0.0.1:8008: Address already in use", remedy: "ss -ltnp"),
        Row(
            testDescription: "a port that the agent itself uses",
            host: {
                $0.apiPortFailure = "Address already in use"
                $0.isAgentRunning = true
            }, area: .ports, grade: .fine, says: "is used by the agent"),
        Row(
            testDescription: "PostgreSQL's port is taken",
            host: {
                $0.serverPortFailures = ["127.0.0.1:5432": "Address already in use"]
                $0.isAgentRunning = true
            }, area: .ports, grade: .error, says: "127.0.0.1:5432"),
        Row(
            testDescription: "PostgreSQL's port is used by our PostgreSQL",
            host: {
                $0.serverPortFailures = ["127.0.0.1:5432": "Address already in use"]
                $0.isServerRunning = true
            }, area: .ports, grade: .fine, says: "is used by PostgreSQL"),
        // The clock
        Row(
            testDescription: "a slow clock", host: { $0.clockSource = "hpet" }, area: .clock, grade: .warning,
            says: "clock source is hpet", remedy: "clocksource"),
        Row(
            testDescription: "a clock that drifts", host: { $0.isClockSynchronized = false }, area: .clock,
            grade: .warning, says: "not synchronized", remedy: "chrony"),
        // Stalls
        Row(
            testDescription: "stalls only warn", store: { $0.stalls?.setting = Duration.zero }, area: .stalls,
            grade: .warning, says: "a stalled primary is reported, but not replaced",
            remedy: "primary_stall_timeout=null"),
        Row(
            testDescription: "two failovers for a stall", store: { $0.stalls?.recentFailovers = 2 }, area: .stalls,
            grade: .warning, says: "so the stall timeout is temporarily 80 s", remedy: "explain --rule stall"),
        // Store and lease
        Row(
            testDescription: "no store", store: { $0.error = "no server answers (unreachable)" }, area: .store,
            grade: .error, says: "etcd3 cannot be read: no server answers", remedy: "no member can become the leader"),
        Row(
            testDescription: "a slow store", store: { $0.took = .milliseconds(1800) }, area: .store, grade: .warning,
            says: "was read in 1800 ms", remedy: "retry_timeout"),
        Row(
            testDescription: "no leader", store: { $0.leader = nil }, area: .store, grade: .fine,
            says: "no leader"),
        Row(
            testDescription: "a missing member",
            store: { store in
                let missing: JSONValue = ["missing_members": [Roster.Entry(name: "pg4").json]]
                store.cluster = ClusterReport(["members": [], "x_matriarch": missing]).map(DoctorRules.cluster) ?? []
            },
            area: .store, grade: .warning, says: "pg4 is missing", remedy: "matriarch remove-member pg4"),
        Row(
            testDescription: "the plugin's own findings",
            store: { $0.findings = [StoreFinding(.warning, "etcd 3.4.23 is old", remedy: "upgrade")] }, area: .store,
            grade: .warning, says: "etcd 3.4.23 is old", remedy: "upgrade"),
        Row(
            testDescription: "no session", store: { $0.sessionError = "not allowed" }, area: .lease, grade: .error,
            says: "cannot open a session: not allowed"),
        Row(
            testDescription: "a corrected ttl", store: { $0.timingComplaints = ["ttl: raised"] },
            area: .lease, grade: .warning, says: "ttl: raised"),
        Row(
            testDescription: "the deadlines", area: .lease, grade: .fine,
            says:
                "ttl is 30 s (the defaults); the store grants 30 s, renewed every 7.5 s; without a renewal PostgreSQL "
                + "gets a fast shutdown after 26.7 s, SIGQUIT after 27.7 s, SIGKILL after 29.5 s"),
        Row(
            testDescription: "a certificate that ends soon",
            host: { $0.endingCertificates = ["the certificate /etc/api.crt expires on 2026-12-31"] }, area: .secrets,
            grade: .warning, says: "/etc/api.crt expires on 2026-12-31", remedy: "renew the file"),
        Row(
            testDescription: "a line that PostgreSQL refuses",
            host: {
                $0.refusedSettings = [
                    "/data/postgresql.base.conf, line 7: nosuch: unrecognized configuration parameter"
                ]
            },
            area: .configuration, grade: .error,
            says: "refuses its configuration: /data/postgresql.base.conf, line 7: nosuch",
            remedy: "correct the line"),
        Row(
            testDescription: "the deadlines through a follower",
            store: {
                $0.lease?.wishedInterval = .seconds(5)
                $0.lease?.intervalsBehind = 2
            }, area: .lease, grade: .fine, says: "renewed every 5 s (counted from 2 renewals before the last)"),
        Row(
            testDescription: "a session that is too short for retry_timeout",
            store: {
                $0.lease?.granted = .seconds(10)
                $0.lease?.wishedInterval = .milliseconds(2500)
                $0.lease?.outage = .seconds(10)
            }, area: .lease, grade: .warning,
            says: "with a lease of 10 s, an outage of the store that is longer than 3.9 s can end the lease",
            remedy: "grant sessions of 30 s"),
        Row(
            testDescription: "a follower whose tickTime is not known",
            store: {
                $0.section = "zookeeper"
                $0.lease = .init(
                    asked: .seconds(30), granted: .seconds(30), wishedInterval: .seconds(5), intervalsBehind: 2,
                    shortestInterval: .milliseconds(4525), outage: .seconds(14))
            }, area: .lease, grade: .warning, says: "follower, an outage of the store that is longer than 10.4 s",
            remedy: "zookeeper.tick_time"),
        Row(
            testDescription: "a server of the store on the member's disk",
            host: { $0.storeDisks = [StoreDisk(server: "etcd", processID: 7, directories: ["/data"])] }, area: .store,
            grade: .warning, says: "the etcd server on this host (process 7) keeps its data on the same disk as /data",
            remedy: "disks or hosts of their own"),
        Row(
            testDescription: "a longer lease than requested",
            store: {
                $0.lease?.asked = .seconds(3)
                $0.lease?.granted = .seconds(4)
                $0.lease?.wishedInterval = .seconds(1)
            }, area: .lease, grade: .warning, says: "grants 4 s instead of the ttl of 3 s",
            remedy: "minimum session timeout"),
        Row(
            testDescription: "a shorter ttl is possible",
            store: {
                $0.shortest = .init(
                    asked: .seconds(3), granted: .seconds(4), wishedInterval: .seconds(1), intervalsBehind: 0)
            }, area: .lease, grade: .fine,
            says:
                "the shortest ttl that this store allows is 4: the loss of the leader's host would then stop writes for about 5 s instead of 31 s. "
                + "The leader would renew its lease 65 times a minute instead of 8, each time with a majority of the "
                + "store's servers, and would stop PostgreSQL after a store outage of 2.8 s instead of 26.7 s",
            remedy: "ttl=4 -s loop_wait=1 -s retry_timeout=1"),
        Row(
            testDescription: "a shorter ttl that gains nothing",
            store: {
                $0.shortest = .init(
                    asked: .seconds(3), granted: .seconds(4), wishedInterval: .seconds(1), intervalsBehind: 0)
                $0.takeover = TakeoverFacts(after: .seconds(1), timeout: .seconds(1))
            }, area: .lease, grade: .fine, says: "lowering ttl would not help: takeover_after"),
        Row(
            testDescription: "a shorter ttl that gains a little",
            store: {
                $0.shortest = .init(
                    asked: .seconds(3), granted: .seconds(4), wishedInterval: .seconds(1), intervalsBehind: 0)
                $0.takeover = TakeoverFacts(after: .seconds(9), timeout: .seconds(9))
            }, area: .lease, grade: .fine, says: "about 5 s instead of 15 s", remedy: "ttl=4"),
        Row(
            testDescription: "a takeover that is slower than the lease",
            store: { $0.takeover = TakeoverFacts(after: .seconds(40), timeout: .seconds(40)) }, area: .lease,
            grade: .fine, says: "stops writes for up to 31 s", remedy: "about 5 s"),
        Row(
            testDescription: "servers that tick too slowly for the sessions that they grant",
            store: {
                $0.shortest = .init(
                    asked: .seconds(3), granted: .seconds(3), wishedInterval: .milliseconds(1050), intervalsBehind: 0)
            }, area: .lease, grade: .fine, says: "the shortest ttl that this store allows is 4:"),
        Row(
            testDescription: "a store that grants no shorter lease",
            store: {
                $0.lease?.granted = .seconds(10)
                $0.lease?.wishedInterval = .milliseconds(2500)
                $0.shortest = $0.lease
            }, area: .lease, grade: .fine, says: "with this store, a lease cannot be shorter than 10 s"),
        Row(
            testDescription: "a lease that is too short for renewals",
            store: {
                $0.lease?.granted = .milliseconds(500)
                $0.lease?.wishedInterval = .milliseconds(125)
            }, area: .lease, grade: .error, says: "a lease of 500 ms leaves"),
    ]

    @Test(arguments: rows) func aFaultIsSeenAndItsRemedyTold(_ row: Row) throws {
        let facts = DoctorFacts(
            complaints: [], settings: Self.settings(row.settings), host: Self.host(row.host),
            store: Self.store(row.store))
        let found = DoctorRules.judge(facts).filter { $0.area == row.area }
        let finding = try #require(found.first { $0.text.contains(row.says) }, "\(found.map(\.text))")
        #expect(finding.grade == row.grade, "\(finding)")
        if let remedy = row.remedy { #expect(finding.remedy?.contains(remedy) == true, "\(finding)") }
        if finding.grade != .fine, row.area != .lease { #expect(finding.remedy != nil) }
    }

    @Test func aClusterThatReplicasCanJoin() {
        let host = Self.host {
            $0.listening = ["*"]
            $0.replicationRole = .able
            $0.accessRules = AccessSource(place: "x", lines: ["host replication replicator 10.0.0.0/24 scram-sha-256"])
        }
        #expect(DoctorRules.replicas(Self.settings(Self.open), host).map(\.grade) == [.fine])
        // On one host, initdb's rules are enough.
        let one = Self.host { $0.accessRules = AccessSource(place: "x", lines: []) }
        #expect(DoctorRules.replicas(Self.settings(), one).map(\.grade) == [.fine])
    }

    @Test func whatAClusterHasAndThisReleaseDoesNotCarryOutIsNamed() throws {
        let mark = Self.mark
        func node(_ text: String) throws -> ConfigurationNode {
            ConfigurationNode(try JSONValue.parse(text), at: mark)
        }
        let settings = Self.settings { settings in
            settings.tree = (try? node(#"{"thread_pool_size":7}"#)) ?? settings.tree
            settings.bootstrap = BootstrapSettings()
            settings.bootstrap?.dynamicNode = try? node(#"{"synchronous_mode":true}"#)
        }
        // The cluster is run by Patroni, with another configuration than this file has for a new one.
        let inStore = ConfigurationComplaint(
            .warning, at: Self.mark, path: "postgresql.pg_hosts", "not supported by this release: it is left out")
        let store = Self.store { $0.unsupported = [inStore] }
        let complaint = ConfigurationComplaint(.warning, at: Self.mark, path: "x", "is unknown")
        let facts = DoctorFacts(
            complaints: UnsupportedSetting.findings(in: settings) + [complaint], settings: settings, host: Self.host(),
            store: store)
        let found = DoctorRules.judge(facts).filter { $0.area == .configuration }
        #expect(found.map(\.grade) == [.warning, .warning, .warning])
        #expect(
            found.contains { $0.text.contains("postgresql.pg_hosts: not supported") },
            "\(found)")
        #expect(!found.contains { $0.text.contains("synchronous_mode") }, "there is a cluster already")
    }

    @Test func `a section citus is an error only for doctor`() throws {
        let tree = ConfigurationNode(try JSONValue.parse(#"{"citus":{"group":0}}"#), at: Self.mark)
        let complaints = UnsupportedSetting.findings(in: Self.settings { $0.tree = tree })
        #expect(complaints.map(\.severity) == [.warning])
        #expect(DoctorRules.judge(DoctorFacts(complaints: complaints)).map(\.grade) == [.error])
    }

    @Test func `a narrow terminal does not break a command`() async {
        let fake = FakeCluster(width: 60, files: ["pg1.yml": ""])
        fake.facts = DoctorFacts(complaints: [], settings: Self.settings(), host: Self.host(), store: Self.store())
        #expect(await fake.run("doctor", "pg1.yml") == 0)
        #expect(fake.output.contains("matriarch edit-config -c pg1.yml -s takeover_after=2s\n"))
    }

    @Test func complaintsOfTheConfigurationAreFindings() {
        let complaints = [
            ConfigurationComplaint(.error, at: Self.mark, path: "ttl", "is no number"),
            ConfigurationComplaint(.warning, at: Self.mark, path: "x", "is unknown"),
        ]
        let found = DoctorRules.judge(DoctorFacts(complaints: complaints))
        #expect(found.map(\.grade) == [.error, .warning])
        #expect(found[0].text == "pg1.yml:3:5: ttl: is no number")
    }

    @Test(arguments: [
        ("/a/b", "/a"), ("/a/b/", "/a"), ("/a", "/"), ("a", "."), ("a/b", "a"),
    ]) func parents(_ path: String, _ parent: String) {
        #expect(DoctorRules.parent(of: path) == parent)
    }

    @Test(arguments: [
        (#"{"postgresql":{"authentication":{"superuser":{"password":"x"}}}}"#, true),
        (#"{"consul":{"token":"x"}}"#, true), (#"{"consul":{"token":""}}"#, false),
        (#"{"a":[{"auth_data":{"u":"p"}}]}"#, true), (#"{"scope":"demo","tags":{"clonefrom":true}}"#, false),
    ]) func secretsAreKnownByTheirNames(_ text: String, _ isThere: Bool) throws {
        let node = ConfigurationNode(try JSONValue.parse(text), at: Self.mark)
        #expect(HostLook.holdsSecrets(node) == isThere)
    }

    @Test func theCommandPrintsAndItsStatusTells() async throws {
        let fake = FakeCluster(files: ["pg1.yml": ""])
        fake.facts = DoctorFacts(
            complaints: [], settings: Self.settings { $0.restAPI.authentication = nil }, host: Self.host(),
            store: Self.store())
        #expect(await fake.run("doctor", "pg1.yml") == 0)
        #expect(fake.output.contains("ok       lease          ttl is 30 s"))
        #expect(
            fake.output.contains(
                """
                warning  api            every user of a member's host can restart, switch over and reconfigure this cluster
                                        -> set restapi.authentication
                """))
        #expect(fake.output.hasSuffix("pg1.yml: 0 errors, 1 warning\n"))
        let quiet = FakeCluster(files: ["pg1.yml": ""])
        quiet.facts = DoctorFacts(
            complaints: [], settings: Self.settings(), host: Self.host { $0.fencing = .failed("gone") },
            store: Self.store())
        #expect(await quiet.run("doctor", "-q", "--format", "json", "pg1.yml") == 1)
        let rows = try #require(try JSONValue.parse(quiet.output).array)
        #expect(rows.map { $0["grade"]?.string } == ["error"])
        #expect(rows.map { $0["area"]?.string } == ["guard"])
        #expect(quiet.complaints == "error: pg1.yml: 1 error, 0 warnings\n")
        #expect(await FakeCluster().run("doctor", "none.yml") == 1)
        #expect(await FakeCluster().run("doctor") == 2)
    }
}
