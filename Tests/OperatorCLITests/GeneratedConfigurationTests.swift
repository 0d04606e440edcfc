import AgentConfiguration
import ClusterModel
import PluginInterfaces
import Testing

@testable import OperatorCLI

/// The file that `generate-config` writes, from which a cluster starts that other members can join.
@Suite struct GeneratedConfigurationTests {
    /// As Debian installs PostgreSQL: for this host only, and without passwords.
    private static let installed = [
        "local all postgres peer", "local all all peer", "host all all 127.0.0.1/32 scram-sha-256",
        "host all all ::1/128 scram-sha-256", "local replication all peer",
        "host replication all 127.0.0.1/32 scram-sha-256", "host replication all ::1/128 scram-sha-256",
    ]

    private func generated(
        _ change: (inout GeneratedConfiguration) -> Void = { _ in }
    ) throws -> (made: GeneratedConfiguration, settings: Settings) {
        var made = GeneratedConfiguration(
            dataDirectory: "/var/lib/postgresql/15/main", port: 5432, superuser: "postgres", host: "db1")
        made.hasSocket = true
        made.rules = Self.installed
        made.roles = [.init(name: "postgres", isSuperuser: true, password: "")]
        made.settings = [
            .init(name: "listen_addresses", value: "localhost", isSet: false),
            .init(name: "config_file", value: "/etc/postgresql/15/main/postgresql.conf", isSet: false),
            .init(name: "wal_level", value: "replica", isSet: false), .init(name: "work_mem", value: "8MB"),
            .init(name: "max_connections", value: "200"),
        ]
        change(&made)
        let loaded = ConfigurationLoader.load(
            text: YAMLText.write(.object(made.document)), source: "pg1.yml", environment: [:],
            knownStores: ["zookeeper"])
        #expect(loaded.complaints.isEmpty, "\(loaded.complaints)")
        return (made, try #require(loaded.settings))
    }

    @Test func otherMembersCanJoin() throws {
        let (made, settings) = try generated()
        let postgresql = settings.postgresql
        #expect(postgresql.listenAddresses == ["*"])
        #expect(postgresql.connectAddress == HostPort(host: "db1", port: 5432))
        #expect(postgresql.usesUnixSocket, "the agent can log in before there are passwords")
        // No other role may replicate.
        #expect(postgresql.authentication.replication.username == "postgres")
        #expect(AccessRules.admit("postgres", for: .replication, in: postgresql.pgHBA ?? []) == true)
        #expect(AccessRules.admit("postgres", for: .queries, in: postgresql.pgHBA ?? []) == true)
        #expect(postgresql.pgHBA?.starts(with: Self.installed) == true)
        #expect(postgresql.parameters["work_mem"] == "8MB")
        #expect(postgresql.parameters["wal_level"] == nil)
        #expect(DoctorRules.replicas(settings, HostFacts()).map(\.grade) == [.fine])
        #expect(
            made.steps == [
                "Replace every change-me. All members need the same passwords, also that of restapi.",
                #"Give postgres a password, which the other members need. In psql: \password postgres"#,
                "Run: matriarch doctor FILE",
                "Mask the unit that has started PostgreSQL, without stopping it: see docs/tasks/adopt.md.",
                "Start the agent, which adopts the running server. Until its next restart, PostgreSQL listens on "
                    + "localhost only: matriarch restart -c FILE db1",
            ])
    }

    @Test func `a delayed standby stays delayed`() throws {
        let (made, _) = try generated { made in
            made.settings += [
                .init(name: "recovery_min_apply_delay", value: "1h"),
                .init(name: "archive_cleanup_command", value: "tidy"),
                .init(name: "primary_conninfo", value: "host=db0 password=secret"),
            ]
        }
        let expected: JSONValue = ["recovery_min_apply_delay": "1h", "archive_cleanup_command": "tidy"]
        #expect(made.document["postgresql"]?["recovery_conf"] == expected)
        #expect(made.steps.contains { $0.contains("nofailover") })
        #expect(!made.text.contains("secret"))
    }

    @Test func `files for authentication stay where they are`() throws {
        let usual = try generated {
            $0.settings.append(.init(name: "hba_file", value: "/etc/postgresql/15/main/pg_hba.conf"))
        }
        #expect(usual.settings.postgresql.parameters["hba_file"] == nil)
        let (made, settings) = try generated { made in
            made.settings += [
                .init(name: "hba_file", value: "/srv/hba"), .init(name: "ident_file", value: "/srv/ident"),
            ]
        }
        #expect(settings.postgresql.parameters["hba_file"] == "/srv/hba")
        #expect(settings.postgresql.parameters["ident_file"] == "/srv/ident")
        #expect(settings.postgresql.pgHBA == nil)
        #expect(made.steps.contains { $0.contains("/srv/hba") })
    }

    @Test func whatIsThereIsUsed() throws {
        let (made, settings) = try generated { made in
            made.settings[0].value = "10.0.0.1, localhost"
            made.roles.append(.init(name: "Standby", isSuperuser: false, password: "md5"))
            made.roles[0].password = "SCR"
            made.rules = ["host all all 10.0.0.0/24 md5", "host all all all reject"]
        }
        #expect(settings.postgresql.listenAddresses == ["10.0.0.1", "localhost"])
        #expect(settings.postgresql.authentication.replication.username == "Standby")
        #expect(
            settings.postgresql.pgHBA == [
                "host all all 10.0.0.0/24 md5", #"host replication "Standby" all md5"#, "host all all all reject",
            ])
        #expect(made.steps.count == 4)
    }

    @Test(
        arguments: [
            (["host replication all 10.0.0.0/24 md5"], true), (["hostssl replication rep samenet cert"], true),
            (["host replication rep 10.0.0.0 255.255.255.0 md5"], true),
            (["host replication rep 10.0.0.0 255.0.0.0 reject"], false),
            (["host db1, replication a,rep all md5 # x"], true), (["host all all all md5"], false),
            (["host replication other all md5"], false), (["host replication rep localhost trust"], false),
            (["# host replication rep all md5"], false), (["local replication all trust"], false),
            (["host replication"], false),
            (["host replication all all reject", "host replication rep all md5"], false),
            (["host replication all 10.9.0.0/16 reject", "host replication rep all md5"], true),
            ([#"host "replication" all all md5"#], false), ([#"host replication "all" all md5"#], false),
            ([#"host replication "rep","o""x" "all" "md5""#], true),
            (["include more.conf"], nil),
            ([], false),
        ] as [([String], Bool?)])
    func rulesForReplicas(lines: [String], isAdmitted: Bool?) {
        #expect(AccessRules.admit("rep", for: .replication, in: lines) == isAdmitted)
    }
}
