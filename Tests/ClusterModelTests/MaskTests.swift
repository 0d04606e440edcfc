import ClusterModel
import Testing

struct MaskTests {
    private func document(_ key: String, _ value: JSONValue) -> JSONObject {
        key.split(separator: "/").reversed().reduce(value) { .object(JSONObject([(key: String($1), value: $0)])) }
            .object ?? [:]
    }

    @Test(
        arguments: [
            ("postgresql/parameters/archive_command", "KEY=x push %p"),
            ("postgresql/parameters_replica/Restore_Command", "fetch"),
            ("postgresql/recovery_conf/restore_command", "fetch"), ("postgresql/recovery_conf/primary_conninfo", "x"),
            ("postgresql/parameters/app.jwt", "abc"), ("postgresql/parameters/app.pin", 1234),
            ("postgresql/callbacks/on_start", "/notify x"), ("postgresql/pre_promote", "fence x"),
            ("postgresql/wal_g/command", "fetch"), ("postgresql/wal_g/bucket", "s3://u:x@host"),
            ("postgresql/wal_g/password", 1234), ("postgresql/basebackup", [["dbname": "password=x"]]),
            ("postgresql/pg_hba", ["host all all all ldap ldapbindpasswd=x"]),
            ("postgresql/pg_hba", ["host all all all radius radiussecrets=x"]),
            ("standby_cluster/restore_command", "fetch"), ("partner/pending/restore_command", "fetch"),
            ("partner/state/standby_cluster/restore_command", "fetch"), ("backup/command", "push"),
            ("backup/jobs/full/command", "push"), ("of_a_script", "x"), ("partner/urls", ["http://op:x@east:8008"]),
            ("postgresql/parameters/archive_comand", "push x"), ("postgresql/pg_hba", ["# the password is x"]),
        ] as [(String, JSONValue)])
    func `what can hold a secret is masked`(key: String, value: JSONValue) {
        let masked = Mask.configuration(document(key, value))
        #expect(Mask.paths(in: masked) == [key.split(separator: "/").map(String.init)])
    }

    @Test(arguments: [
        ("pg2 lags: 17 MB", "pg2 lags: 17 MB"),
        (
            "pre_switchover exited with status 1: x",
            "pre_switchover exited with status 1; its output is in the leader's log"
        ),
    ])
    func `a refusal of a switchover loses only a hook's output`(refusal: String, shown: String) {
        let key = "x_matriarch/refused_switchover"
        #expect(Mask.report(document(key, .string(refusal))) == document(key, .string(shown)))
    }

    @Test(
        arguments: [
            ("ttl", 30), ("synchronous_mode", "quorum"), ("takeover_after", "2s"), ("pause", true),
            ("postgresql/parameters/shared_buffers", "1GB"), ("postgresql/parameters/password_encryption", "md5"),
            ("postgresql/parameters/pg_stat_statements.max", 5000),
            ("postgresql/parameters/auto_explain.log_analyze", "on"),
            ("postgresql/pg_hba", ["host all all all password"]), ("postgresql/create_replica_methods", ["basebackup"]),
            ("slots/events/plugin", "pgoutput"), ("slots/events/type", "logical"), ("standby_cluster/host", "east"),
            ("standby_cluster/primary_slot_name", "west"), ("partner/state/urls", ["http://east:8008"]),
            ("ignore_slots", [["name": "x"]]), ("postgresql/parameters/shared_preload_libraries", "a, b"),
            ("standby_cluster/restore_command", .string(Mask.idleCommand)),
        ] as [(String, JSONValue)])
    func `the rest stays readable`(key: String, value: JSONValue) {
        #expect(Mask.configuration(document(key, value)) == document(key, value))
    }
}
