import AgentConfiguration
import ClusterModel
import Testing

/// Somebody reads the configuration without credentials, and stores what was shown.
struct MaskedValueTests {
    private static let real: JSONObject = [
        "ttl": 20, "backup": ["command": "push", "schedule": "0 3 * * *"],
        "standby_cluster": ["host": "east", "restore_command": "fetch %f %p"],
        "postgresql": [
            "parameters": ["archive_command": "push %p"], "pg_hba": ["host all all all ldap ldapbindpasswd=x"],
        ],
    ]
    private static let masked = Mask.configuration(real)

    @Test func `the change is refused`() {
        #expect(
            Set(ConfigurationChange(from: Self.real, to: Self.masked).wrong.map(\.key)) == [
                "backup.command", "standby_cluster.restore_command", "postgresql.parameters.archive_command",
                "postgresql.pg_hba",
            ])
    }

    @Test func `a member keeps its last values, and applies the mask in no case`() {
        #expect(DynamicSettings.admit(Self.masked, last: Self.real, source: "config").settings.document == Self.real)
        let first = DynamicSettings.admit(Self.masked, last: nil, source: "config")
        #expect(!Mask.isIn(.object(first.settings.document)) && first.remarks.count >= 4)
        #expect(first.settings.document["standby_cluster"]?["host"] == "east")
    }
}
