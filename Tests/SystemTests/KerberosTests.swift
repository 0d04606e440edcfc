import ClusterHarness
import TestServers
import Testing

/// Members that log in to each other with a Kerberos ticket.
@Suite(.serialized) struct KerberosTests {
    @Test(
        .timeLimit(.minutes(30)),
        .enabled(if: KerberosRealm.isInstalled, "krb5-kdc, krb5-admin-server and krb5-user are not installed"))
    func `a replica is copied and streams with a ticket instead of a password`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.hasHBA = false
        // PostgreSQL finds the key by its environment.
        plan.parameters["krb_server_keyfile"] = "''"
        plan.postgresqlLines = [
            "  krbsrvname: pgsvc", "  pg_ident: [agents agent replicator, agents agent rewinder]", "  pg_hba:",
            "    - local all all scram-sha-256", "    - host all postgres 127.0.0.1/32 scram-sha-256",
            "    - host all all 127.0.0.1/32 gss include_realm=0 map=agents",
            "    - host replication all 127.0.0.1/32 gss include_realm=0 map=agents",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let realm = try KerberosRealm(
                services: ["pgsvc/127.0.0.1"], directory: "\(cluster.directory)/realm",
                account: cluster.environment.account)
            defer { realm.stop() }
            for member in cluster.members { try cluster.start(member, environment: realm.environment) }
            try cluster.waitUntilHealthy(within: 120)
            let principals = """
                select string_agg(distinct g.principal, ',') from pg_stat_replication join pg_stat_gssapi g using (pid)
                """
            try check(try cluster.query(try cluster.leader(), principals) == "agent@TEST", "the replica has no ticket")
        }
    }
}
