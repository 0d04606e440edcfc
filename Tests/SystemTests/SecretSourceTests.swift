import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A real cluster whose configuration files contain no secret.
@Suite(.serialized) struct SecretSourceTests {
    @Test(
        "Secrets from files, commands and credentials change while the cluster runs, and are shown nowhere",
        .timeLimit(.minutes(30)))
    func rotation() async throws {
        var plan = ClusterPlan(.zooKeeper, ttl: 10)
        plan.members = 2
        plan.hasSecrets = true
        try await TestCluster.with(plan, starts: false) { cluster in
            let site = try SecretSite(cluster)
            let watch = CommandLineWatch(cluster.directory)
            defer { watch.stop() }
            try site.checkStartWithFailingCommand()
            for member in cluster.members {
                try cluster.start(member, environment: ["CREDENTIALS_DIRECTORY": site.directory])
            }
            try cluster.waitUntilHealthy()
            let leader = try cluster.leader()
            let server = leader.postmasterPid
            try site.rotate(leader: leader)
            try site.breakSources()
            try check(try cluster.leader() === leader && leader.postmasterPid == server, "the primary was disturbed")
            watch.stop()
            try site.checkNothingIsShown(commandLines: watch.all)
        }
    }
}

/// The sources of a cluster's secrets, all values that they have had, and all output of commands.
private final class SecretSite {
    let cluster: TestCluster
    let directory: String
    private var values: [String]
    private var output = ""

    private var file: String { cluster.members[0].configuration }

    /// Moves the secrets out of the members' configuration files.
    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        directory = "\(cluster.directory)/secrets"
        values = Array(cluster.secrets.values)
        try makeDirectory(directory, account: cluster.environment.account)
        // The command prints its secret on both streams, also when it fails.
        let command = "cat \(directory)/rewind; cat \(directory)/rewind >&2; test ! -e \(directory)/fail"
        let special = ["rewind": "{command: '\(command)'}", "superuser": "{credential: superuser}"]
        for (purpose, secret) in cluster.secrets {
            let text = purpose == "store" ? "demo:\(secret)" : secret
            try write(text, to: purpose)
            for member in cluster.members {
                let source = special[purpose] ?? "{file: \(directory)/\(purpose)}"
                try writePrivate(
                    (readText(member.configuration) ?? "").replacing("'\(text)'", with: source),
                    to: member.configuration, account: cluster.environment.account)
            }
        }
    }

    func checkStartWithFailingCommand() throws {
        try write("", to: "fail")
        try run(["run", file], fails: true, shows: "authentication.rewind.password: the command exited with status 1")
        unlink("\(directory)/fail")
    }

    /// Changes passwords without a reload.
    func rotate(leader: TestCluster.Member) throws {
        let new = ["replication", "restapi", "store"].map { ($0, "new\(UInt64.random(in: UInt64.max / 2 ... .max))") }
        values += new.map(\.1)
        _ = try cluster.query(leader, "alter role replicator password '\(new[0].1)'")
        for (purpose, secret) in new { try write(purpose == "store" ? "demo:\(secret)" : secret, to: purpose) }
        for member in cluster.members {
            try waitUntil("\(member.name) uses the new values", within: 60) {
                ["replication.password", "restapi.authentication.password", "auth_data.digest"].allSatisfy {
                    readText(member.log)?.contains("\($0): using a new value from the file") == true
                }
            }
        }
        // The command sends the new password of the API, and the standby has to connect with that of its role.
        try run(["edit-config", "-c", file, "--set", "maximum_lag_on_failover=2000000", "--force"])
        let sender = try cluster.query(leader, "select pid from pg_stat_replication")
        _ = try cluster.query(leader, "select pg_terminate_backend(\(sender))")
        try waitUntil("the standby streams again", within: 120) {
            try cluster.query(
                leader, "select count(*) from pg_stat_replication where state = 'streaming' and pid <> \(sender)")
                == "1"
        }
        chmod("\(directory)/store", 0o644)
        try run(["doctor", file], fails: true, shows: "\(directory)/store can be read by all users")
        chmod("\(directory)/store", 0o600)
    }

    /// The agents keep the last values and report the failures. Commands that do not need these secrets still work.
    func breakSources() throws {
        try write("", to: "fail")
        unlink("\(directory)/replication")
        try run(["reload", "-c", file, "demo", "--force"])
        try waitUntil("list reports both sources", within: 60, every: 0.5) {
            let text = try run(["list", "-c", file])
            return text.contains("/replication cannot be read") && text.contains("the command exited with status 1")
        }
        try run(["store", "backup", "-c", file])
        try run(["validate", file], fails: true, shows: "/replication cannot be read")
        try run(["settings", "-c", file], shows: "****** (from the credential superuser)")
        try cluster.waitUntilHealthy()
    }

    func checkNothingIsShown(commandLines: String) throws {
        var texts = ["the command lines": commandLines, "the output of commands": output]
        for member in cluster.members {
            for path in ["/config", "/patroni", "/decisions", "/cluster", "/metrics"] {
                texts["GET \(path) of \(member.name)"] = try LocalHTTP.call("GET", port: member.restPort, path).body
            }
            // PostgreSQL's programs need the password file.
            for entry in Files.all(below: member.directory)
            where entry.isRegular && entry.path != "\(member.directory)/pgpass" {
                try check(!values.contains { Files.holds(entry.path, $0) }, "a secret is in \(entry.path)")
            }
        }
        for (place, text) in texts { try check(!values.contains { text.contains($0) }, "a secret is in \(place)") }
    }

    private func write(_ text: String, to name: String) throws {
        try writePrivate(text + "\n", to: "\(directory)/new", account: cluster.environment.account)
        try check(rename("\(directory)/new", "\(directory)/\(name)") == 0, "cannot replace the file \(name)")
    }

    @discardableResult
    private func run(_ arguments: [String], fails: Bool = false, shows text: String = "") throws -> String {
        let program = [
            "/usr/bin/env", "CREDENTIALS_DIRECTORY=\(directory)", "\(cluster.environment.programs)/matriarch",
        ]
        let result = try CommandResult.run(
            program + arguments, account: cluster.environment.account, directory: cluster.directory, within: 60)
        output += result.output
        try check(
            (result.status != 0) == fails && (text.isEmpty || result.output.contains(text)),
            "matriarch \(arguments): \(result.status) \(result.output)")
        return result.output
    }
}
