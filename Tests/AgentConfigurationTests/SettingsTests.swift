import ClusterModel
import ConfigurationTree
import Glibc
import Testing

@testable import AgentConfiguration

@Suite struct SettingsTests {
    @Test(arguments: [
        ("postgresql.parameters.recovery_target_time", "now"), ("postgresql.parameters_replica.primary_conninfo", "a"),
        ("bootstrap.own", "{command: a, recovery_conf: {recovery_target_action: shutdown}}"),
    ])
    func `a recovery setting that the agent replaces is reported`(key: String, value: String) throws {
        let complaints = Samples.complaints(try Samples.minimal(setting: key, to: value))
        #expect(complaints.count { $0.hasPrefix("warning") && $0.contains(key) } == 1, "\(complaints)")
    }

    @Test func `relative directories are below the agent's working directory`() throws {
        let text = Samples.minimal.replacing("data_dir: /srv/pg1", "data_dir: data/postgresql0")
        let settings = try #require(Samples.load(text).settings)
        let directory = try #require(getcwd(nil, 0))
        defer { free(directory) }
        let here = String(cString: directory)
        #expect(settings.postgresql.dataDirectory == here + "/data/postgresql0")
        #expect(settings.postgresql.configDirectory == here + "/data/postgresql0")
        #expect(settings.stateDirectory == here + "/data/postgresql0.matriarch")
        let other = text.replacing("data/postgresql0", "././data")
        #expect(Samples.load(other).settings?.postgresql.dataDirectory == here + "/data")
    }

    @Test(
        arguments: [
            ("site: east", [:], "east", false), ("site: 2", [:], "2", false),
            ("tags: {zone: east}", [:], "east", false),
            ("site: 2\ntags: {zone: 2}", [:], "2", false), ("site: east\ntags: {zone: west}", [:], "east", true),
            ("site: east", ["PATRONI_SITE": "north"], "north", false), ("site: ''", [:], nil, false),
        ] as [(String, [String: String], String?, Bool)])
    func `the settings site and tags.zone are one`(
        text: String, environment: [String: String], zone: String?, isConflict: Bool
    ) throws {
        let loaded = Samples.load(Samples.minimal + text + "\n", environment)
        #expect(try #require(loaded.settings).tags.zone == zone)
        #expect(loaded.complaints.map(\.path) == (isConflict ? ["site"] : []))
    }

    @Test func `the smallest file gets its defaults`() throws {
        let loaded = Samples.load(Samples.minimal)
        #expect(loaded.complaints.isEmpty)
        let settings = try #require(loaded.settings)
        #expect(settings.scope == "demo")
        #expect(settings.name == "pg1")
        #expect(settings.namespace == "service")
        #expect(settings.stateDirectory == "/srv/pg1.matriarch")
        #expect(settings.store.name == "zookeeper")
        #expect(settings.store.node["hosts"]?.elements.count == 1)
        #expect(settings.bootstrap == nil)
        #expect(settings.restAPI.connectAddress == HostPort(host: "127.0.0.1", port: 8008))
        #expect(settings.postgresql.listenAddresses == ["127.0.0.1"])
        #expect(settings.postgresql.port == 5433)
        #expect(settings.postgresql.connectAddress.description == "127.0.0.1:5433")
        #expect(settings.postgresql.configDirectory == "/srv/pg1")
        #expect(settings.postgresql.createReplicaMethods == ["basebackup"])
        #expect(settings.postgresql.authentication.replication.username == "replicator")
        #expect(settings.postgresql.authentication.replication.password?.value == "rep-pass")
        #expect(settings.postgresql.executable(.pgCtl) == "pg_ctl")
        #expect(settings.watchdog.mode == .automatic)
        #expect(settings.log.level == .info)
    }

    @Test func `a full file is read key by key`() throws {
        let loaded = Samples.load(
            """
            scope: demo
            name: pg-1
            namespace: /db/service/
            thread_pool_size: 5
            state_dir: /var/lib/matriarch
            log: {type: json, level: debug, traceback_level: WARN, format: [asctime, {levelname: level}], mode: 0640,
                  static_fields: {app: db, n: 5}, loggers: {pg.main: ERROR}, file_size: 25MB, dir: /var/log/db}
            restapi:
              listen: '[::1]:8008'
              connect_address: db1.example.com:8008
              authentication: {username: admin, password: 'p:w'}
              certfile: /etc/ssl/db.crt
              cafile: /etc/ssl/ca.crt
              verify_client: optional
              allowlist: 10.0.0.0/8, localhost
              allowlist_include_members: yes
              http_extra_headers: {X-Frame-Options: DENY}
              server_tokens: ProductOnly
            ctl: {insecure: on, certfile: /etc/ssl/ctl.crt}
            bootstrap:
              dcs: {ttl: 20, loop_wait: 5, retry_timeout: 5, postgresql: {parameters: {max_connections: 200}}}
              method: pitr
              pitr: {command: /usr/local/bin/pitr.sh, keep_existing_recovery_conf: true}
              initdb: [{encoding: UTF8}, data-checksums]
              pg_hba: ['host all all 0.0.0.0/0 scram-sha-256']
              post_init: /usr/local/bin/post.sh
            embedded: {path: /var/lib/store.db}
            postgresql:
              listen: '10.0.0.1,[::1]:5432'
              connect_address: 10.0.0.1
              proxy_address: 10.0.0.9:6432
              data_dir: /srv/pg1/
              config_dir: /etc/pg1
              bin_dir: /usr/lib/postgresql/15/bin
              bin_name: {pg_ctl: my_ctl, postgres: /opt/pg/postgres}
              pgpass: /run/pgpass
              authentication:
                superuser: {username: postgres, password: sup, sslmode: verify-ca, sslpassword: x}
                replication: {username: rep, password: 0123}
                rewind: {username: rew}
              parameters: {archive_mode: on, archive_command: "cp %p /a/%f", work_mem: 8MB, log_file_mode: 0640,
                           jit: 'off', max_files_per_process: 1_000}
              pg_hba: ["local all all peer", "host db1,db2 all 10.0.0.0/8 md5"]
              pg_ident: |
                m u p

                m v q
              callbacks: {on_role_change: /bin/cb.sh, timeout: 60, newer_event_waits: 5s, retries: 2}
              create_replica_methods: [pgbackrest, basebackup]
              pgbackrest: {command: restore.sh, keep_data: true, no_params: true}
              wal_e: {command: wal_e.sh}
              basebackup: [{max-rate: 100M}, checkpoint: fast, verbose]
              use_pg_rewind: true
              recovery_conf: {restore_command: cp /a/%f %p}
              pre_promote: /bin/pre.sh
              pg_ctl_timeout: 2min
            watchdog: {mode: off, safety_margin: -1}
            tags: {nofailover: no, clonefrom: true, zone: '2', weight: 2, ratio: 1.4}
            guard: {executable: /usr/libexec/guard}
            """)
        #expect(
            loaded.complaints.map(\.path) == ["log.traceback_level", "log.loggers.pg.main"], "not supported")
        let settings = try #require(loaded.settings)
        #expect(settings.namespace == "db/service")
        #expect(settings.stateDirectory == "/var/lib/matriarch")
        #expect(settings.log.kind == .json)
        #expect(settings.log.level == .debug)
        #expect(settings.log.tracebackLevel == .warning)
        #expect(settings.log.fileMode == 0o640)
        #expect(settings.log.fileSize == 26_214_400)
        #expect(settings.log.loggers == [.init(name: "pg.main", level: .error)])
        #expect(settings.log.staticFields["n"] == 5)
        #expect(settings.restAPI.listen == HostPort(host: "::1", port: 8008))
        #expect(settings.restAPI.listen.description == "[::1]:8008")
        #expect(settings.restAPI.authentication?.password.value == "p:w")
        #expect(settings.restAPI.allowlist == ["10.0.0.0/8", "localhost"])
        #expect(settings.restAPI.clientVerification == .optional)
        #expect(settings.restAPI.serverTokens == .productOnly)
        #expect(settings.restAPI.usesTLS)
        #expect(settings.control.isInsecure)
        #expect(settings.control.authentication?.username == "admin", "taken from restapi")
        #expect(settings.control.caFile == "/etc/ssl/ca.crt", "taken from restapi")
        let bootstrap = try #require(settings.bootstrap)
        #expect(bootstrap.method == "pitr")
        #expect(bootstrap.methods["pitr"]?["command"]?.text == "/usr/local/bin/pitr.sh")
        #expect(bootstrap.initdb.map(\.description) == ["--encoding=UTF8", "--data-checksums"])
        #expect(bootstrap.postBootstrap == "/usr/local/bin/post.sh")
        #expect(bootstrap.dynamic["ttl"] == 20)
        #expect(settings.store == StoreSection(name: "embedded", node: settings.store.node))
        let postgresql = settings.postgresql
        #expect(postgresql.listenAddresses == ["10.0.0.1", "::1"])
        #expect(postgresql.connectAddress == HostPort(host: "10.0.0.1", port: 5432))
        #expect(postgresql.proxyAddress == HostPort(host: "10.0.0.9", port: 6432))
        #expect(postgresql.executable(.pgCtl) == "/usr/lib/postgresql/15/bin/my_ctl")
        #expect(postgresql.executable(.postgres) == "/opt/pg/postgres")
        #expect(postgresql.authentication.superuser.options == [NamedText(name: "sslmode", value: "verify-ca")])
        #expect(postgresql.authentication.replication.password?.value == "0123")
        #expect(postgresql.authentication.rewind?.username == "rew")
        #expect(
            postgresql.parameters.map(\.value) == ["on", "cp %p /a/%f", "8MB", "0640", "off", "1000"])
        #expect(postgresql.pgHBA?.last == "host db1,db2 all 10.0.0.0/8 md5")
        #expect(postgresql.pgIdent == ["m u p", "m v q"])
        #expect(postgresql.callbacksNode?["on_role_change"] != nil)
        #expect(postgresql.callbacks.newerEventWaits == .seconds(5))
        #expect(postgresql.callbacks.retries == 2)
        #expect(postgresql.createReplicaMethods == ["pgbackrest", "basebackup"])
        #expect(Set(postgresql.methods.keys) == ["pgbackrest", "wal_e", "basebackup"])
        #expect(
            postgresql.basebackup.map(\.description) == ["--max-rate=100M", "--checkpoint=fast", "--verbose"])
        #expect(postgresql.pgCtlTimeout == .seconds(120))
        #expect(settings.watchdog.mode == .off)
        #expect(
            settings.tags.values.members.map(\.value) == [
                .bool(false), .bool(true), .string("2"), .integer(2), .number(1.4),
            ])
        #expect(settings.guardProcess.executable == "/usr/libexec/guard")
    }

    @Test(arguments: [
        ("127.0.0.1, 10.0.0.1:5433", ["127.0.0.1", "10.0.0.1"], 5433),
        (" localhost , 10.0.0.1 : 5433 ", ["localhost", "10.0.0.1"], 5433),
        ("[::1],[fe80::1]:5433", ["::1", "fe80::1"], 5433), ("[::1], 10.0.0.1", ["::1", "10.0.0.1"], 5432),
        ("10.0.0.1,[::1]", ["10.0.0.1", "::1"], 5432), ("localhost,", ["localhost"], 5432),
    ])
    func `blanks between addresses do not matter`(text: String, hosts: [String], port: Int) throws {
        let loaded = Samples.load(Samples.minimal.replacing("127.0.0.1:5433", with: "'\(text)'"))
        let settings = try #require(loaded.settings, "\(loaded.complaints)")
        #expect(settings.postgresql.listenAddresses == hosts)
        #expect(settings.postgresql.port == port)
    }

    @Test func `a blank within an address is a mistake`() {
        let text = Samples.minimal.replacing("127.0.0.1:5433", with: "'10.0.0.1 10.0.0.2:5433'")
        #expect(
            Samples.complaints(text) == [
                "error c.yml:8:11: postgresql.listen: a host name cannot contain spaces; write host:port"
            ])
    }

    @Test func `an empty file gives an error for every missing key`() {
        #expect(
            Samples.complaints("") == [
                "error c.yml:1:1: name: missing; this member's name, unique in the cluster",
                "error c.yml:1:1: scope: missing; the cluster's name, the same on all members",
                "error c.yml:1:1: no store is configured; add one of these sections: zookeeper, embedded",
                "error c.yml:1:1: restapi: missing; add a section with at least listen: host:port",
                "error c.yml:1:1: postgresql: missing; add a section with at least listen, data_dir and authentication",
            ])
    }

    @Test(arguments: [
        // Whole file.
        (
            "[a]",
            [
                "error c.yml:1:1: expected a mapping (name: value), found a list"
            ]
        ),
        // Stores.
        (
            "\(Samples.minimal)embedded: {path: x}",
            [
                "error c.yml:12:1: embedded: there is already a store section 'zookeeper' (c.yml:5:1); a cluster has exactly one store, so remove one of them"
            ]
        ),
        ("\(Samples.minimal)embedded:", []),
        (
            "\(Samples.minimal)etcd3: {host: x}",
            [
                "error c.yml:12:1: etcd3: there is already a store section 'zookeeper' (c.yml:5:1); a cluster has exactly one store, so remove one of them"
            ]
        ),
        (
            "\(Samples.minimal.replacing("zookeeper:", "consul:"))",
            [
                "error c.yml:5:1: consul: this program was built without this store; it has: zookeeper, embedded. Build it again with the trait Consul (swift build --traits Consul), or without --traits, which includes every store"
            ]
        ),
        (
            "\(Samples.minimal.replacing("zookeeper:", "kubernetes:"))",
            ["error c.yml:5:1: kubernetes: this store is not supported; use one of: zookeeper, embedded"]
        ),
        (
            "\(Samples.minimal)  callbacks: {on_rolechange: x, journal: {file: /x}}",
            [
                "warning c.yml:12:15: postgresql.callbacks.on_rolechange: unknown key, ignored; did you mean 'on_role_change'?"
            ]
        ),
        (
            "\(Samples.minimal.replacing("zookeeper:", "zoekeeper:"))",
            [
                "error c.yml:1:1: no store is configured; add one of these sections: zookeeper, embedded",
                "warning c.yml:5:1: zoekeeper: unknown key, ignored; did you mean 'zookeeper'?",
            ]
        ),
        // Top level.
        (
            Samples.minimal.replacing("name: pg1", "name: a/b"),
            [
                "error c.yml:2:7: name: a member's name cannot contain slashes or control characters"
            ]
        ),
        (
            Samples.minimal.replacing("name: pg1", "name: __patroni_strict_sync_replica_placeholder__"),
            [
                "error c.yml:2:7: name: '__patroni_strict_sync_replica_placeholder__' is reserved; choose another name"
            ]
        ),
        (
            "\(Samples.minimal)ttl: 30",
            [
                "warning c.yml:12:6: ttl: can only be set in the dynamic configuration (bootstrap.dcs for a new cluster); ignored here"
            ]
        ),
        // restapi
        (
            Samples.minimal.replacing("127.0.0.1:8008", "0.0.0.0:8008"),
            [
                "warning c.yml:4:3: restapi.connect_address: is not set, and listen '0.0.0.0:8008' is not an address that other hosts can connect to; using 127.0.0.1:8008, so only members on this host can join"
            ]
        ),
        (
            Samples.minimal.replacing("127.0.0.1:8008", "localhost"),
            [
                "error c.yml:4:11: restapi.listen: 'localhost' has no port; write host:port"
            ]
        ),
        (
            Samples.minimal.replacing("127.0.0.1:8008", "localhost:http"),
            [
                "error c.yml:4:11: restapi.listen: 'http' is not a port; write host:port with a port from 1 to 65535"
            ]
        ),
        (
            Samples.minimal(under: "restapi", "  authentication: {username: me}\n  verify_client: allways"),
            [
                "error c.yml:4:19: restapi.authentication.password: missing; give both username and password, or neither",
                "warning c.yml:5:18: restapi.verify_client: 'allways' is not one of none, optional or required; using optional",
                "warning c.yml:5:18: restapi.verify_client: has no effect without certfile, because the API does not use TLS",
            ]
        ),
        (
            Samples.minimal(under: "restapi", "  certfile: a\n  verify_client: required"),
            [
                "warning c.yml:5:18: restapi.verify_client: no client certificate is accepted without cafile; set it to the CA that signs the clients' certificates"
            ]
        ),
        (
            Samples.minimal(under: "restapi", "  http_extra_headers: {'X Y': z}"),
            [
                "warning c.yml:4:23: restapi.http_extra_headers: 'X Y' is not a valid header: the name cannot contain spaces, and the value must be on one line; ignored"
            ]
        ),
        // postgresql
        (
            Samples.minimal.replacing("127.0.0.1:5433", "'*:5433'"),
            [
                "warning c.yml:8:3: postgresql.connect_address: is not set, and listen '*:5433' is not an address that other hosts can connect to; using 127.0.0.1:5433, so only members on this host can join"
            ]
        ),
        (
            Samples.minimal.replacing("data_dir: /srv/pg1", "data_dri: /srv/pg1"),
            [
                "error c.yml:8:3: postgresql.data_dir: missing; PostgreSQL's data directory",
                "warning c.yml:9:3: postgresql.data_dri: unknown key, ignored; did you mean 'data_dir'?",
            ]
        ),
        (
            Samples.minimal.replacing("replication:", "replicator:"),
            [
                "error c.yml:11:5: postgresql.authentication.replication: missing; standbys connect as this role: {username: ..., password: ...}",
                "warning c.yml:11:5: postgresql.authentication.replicator: unknown key, ignored; did you mean 'replication'?",
            ]
        ),
        (
            Samples.minimal(
                under: "postgresql",
                "  parameters: {max_connections: 5, Port: 1, shared_preload_libraries: [a, b], 'x y': 1}"),
            [
                "warning c.yml:8:16: postgresql.parameters.max_connections: must be the same on all members, so it can only be set in the dynamic configuration; ignored here",
                "warning c.yml:8:36: postgresql.parameters.Port: is set by the agent from listen and scope; ignored here",
                "error c.yml:8:71: postgresql.parameters.shared_preload_libraries: expected a single value, found a list; write a list as one string: 'a, b'",
                "warning c.yml:8:79: postgresql.parameters.x y: is not the name of a PostgreSQL setting; ignored",
            ]
        ),
        (
            Samples.minimal(under: "postgresql", "  parameters: [a]"),
            [
                "error c.yml:8:15: postgresql.parameters: expected a mapping (name: value), found a list"
            ]
        ),
        (
            Samples.minimal(under: "postgresql", "  pg_hba: []\n  use_slots: false\n  use_pg_rewind: perhaps"),
            [
                "warning c.yml:8:11: postgresql.pg_hba: is empty; ignored, because no client could connect",
                "warning c.yml:9:14: postgresql.use_slots: can only be set in the dynamic configuration, for the whole cluster; ignored in a local file",
                "warning c.yml:10:18: postgresql.use_pg_rewind: 'perhaps' is not true or false; using false",
            ]
        ),
        (
            Samples.minimal(under: "postgresql", "  basebackup: [{pgdata: /x}, verbose]\n  pgbackrset: {comand: x}"),
            [
                "warning c.yml:8:17: postgresql.basebackup[0]: option 'pgdata' of pg_basebackup is set by the agent and cannot be configured; ignored",
                "warning c.yml:9:3: postgresql.pgbackrset: unknown key, ignored",
            ]
        ),
        (
            Samples.minimal(
                under: "postgresql",
                "  recovery_conf: {primary_conninfo: x, recovery_target_name: y, restore_command: z}"),
            [
                "warning c.yml:8:18: postgresql.recovery_conf: 'primary_conninfo' is set by the agent; ignored here",
                "warning c.yml:8:18: postgresql.recovery_conf: 'recovery_target_name' is set by the agent; ignored here",
            ]
        ),
        // bootstrap
        (
            "\(Samples.minimal)bootstrap: {initdb: [pwfile: x], users: {a: {}}, dcs: {ttl: soon, loop_wiat: 3}}",
            [
                "warning c.yml:12:22: bootstrap.initdb[0]: option 'pwfile' of initdb is set by the agent and cannot be configured; ignored",
                "warning c.yml:12:41: bootstrap.users: is no longer supported since Patroni 4.0; create roles in post_bootstrap; ignored",
                "error c.yml:12:61: bootstrap.dcs.ttl: 'soon' is not a whole number of seconds, 2 or more",
                "warning c.yml:12:67: bootstrap.dcs.loop_wiat: unknown key, ignored; did you mean 'loop_wait'?",
            ]
        ),
        (
            "\(Samples.minimal)bootstrap: {dcs: {ttl: 20, postgresql: {parameters: {max_connections: 500ABC}}}}",
            [
                "warning c.yml:12:24: bootstrap.dcs.ttl: loop_wait 10 + 2 * retry_timeout 10 exceeds ttl 20; using loop_wait 1, retry_timeout 9",
                "warning c.yml:12:71: bootstrap.dcs.postgresql.parameters.max_connections: '500ABC' is not a whole number; using the default 100",
            ]
        ),
        // watchdog, tags, log
        (
            "\(Samples.minimal)watchdog: {mode: sometimes}",
            [
                "warning c.yml:12:18: watchdog.mode: 'sometimes' is not one of off, automatic or required; using off"
            ]
        ),
        (
            "\(Samples.minimal)tags: {nofailover: true, failover_priority: 1, nosync: no, sync_priority: x}",
            [
                "warning c.yml:12:45: tags.failover_priority: Conflicting configuration between nofailover: True and failover_priority: 1. Defaulting to nofailover: True",
                "warning c.yml:12:75: tags.sync_priority: is not a whole number; using 1",
            ]
        ),
        (
            "\(Samples.minimal)log: {level: LOUD, loggers: {a: b}, fil_num: 3}",
            [
                "error c.yml:12:14: log.level: 'LOUD' is not one of DEBUG, INFO, WARNING, ERROR or CRITICAL",
                "error c.yml:12:33: log.loggers.a: 'b' is not one of DEBUG, INFO, WARNING, ERROR or CRITICAL",
                "warning c.yml:12:37: log.fil_num: unknown key, ignored; did you mean 'file_num'?",
            ]
        ),
    ])
    func `each complaint has its exact place`(text: String, expected: [String]) {
        let loaded = Samples.load(text)
        #expect(loaded.complaints.map { "\($0.severity) \($0)" } == expected)
        #expect((loaded.settings == nil) == loaded.complaints.containsError)
    }
}

extension String {
    /// For spoiling samples.
    func replacing(_ old: String, _ new: String) -> String {
        var result = "", rest = self[...]
        while let range = rest.firstRange(of: old) {
            result += rest[..<range.lowerBound] + new
            rest = rest[range.upperBound...]
        }
        return result + rest
    }
}
