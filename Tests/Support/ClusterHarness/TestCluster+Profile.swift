import ClusterModel
import Glibc
import TestServers

/// The production profile, which `Tests/Support/Profile` defines.
extension TestCluster {
    private static let profileFiles = [
        "check.sql", "create.sql", "member.json", "pgbackrest.conf", "profile.sh", "rest.sql", "work.sql",
    ]

    private func profileDirectory(_ member: Member) -> String { "\(member.directory)/profile" }
    private func profileScript(_ member: Member) -> String { "\(profileDirectory(member))/profile.sh" }
    private func tablespace(_ member: Member) -> String { "\(member.volume)/tablespace" }

    // MARK: Files

    /// Gives a member its copy of the profile, with the places that it has now.
    func copyProfile(to member: Member) throws {
        let tests = #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let (copy, repository) = (profileDirectory(member), "\(directory)/repository")
        for path in [copy, repository, tablespace(member)] { try makeDirectory(path, account: environment.account) }
        let places: [String: String] = [
            "@PROFILE@": copy, "@REPOSITORY@": repository, "@DATA@": member.dataDirectory,
            "@PORT@": "\(member.postgresPort)", "@SOCKETS@": member.directory,
        ]
        for name in Self.profileFiles {
            var text = try readFile("/\(tests)/Support/Profile/\(name)")
            for (placeholder, place) in places { text = text.replacing(placeholder, with: place) }
            try writePrivate(text, to: "\(copy)/\(name)", account: environment.account)
        }
        try check(chmod(profileScript(member), 0o700) == 0, "cannot make \(profileScript(member)) executable")
    }

    /// The plan with the settings in a member's copy of the profile. JSON is also YAML.
    func planWithProfile(for member: Member) throws -> ClusterPlan {
        let text = try readFile("\(profileDirectory(member))/member.json")
        let settings = try JSONValue.parse(text)
        guard let bootstrap = settings["bootstrap"]?.object, let postgresql = settings["postgresql"]?.object,
            let dynamic = bootstrap["dcs"]?["postgresql"]?.object, let parameters = postgresql["parameters"]?.object
        else { throw SystemFailure("Tests/Support/Profile/member.json lacks a section") }
        func lines(_ section: JSONObject, indent: Int, without omitted: String = "") -> [String] {
            let blanks = String(repeating: " ", count: indent)
            return section.members.filter { $0.key != omitted }.map { "\(blanks)\($0.key): \($0.value.serialized())" }
        }
        var result = plan
        // These lines follow `use_pg_rewind` directly, so they can continue its section.
        result.dynamicLines = lines(dynamic, indent: 6) + plan.dynamicLines
        result.bootstrapLines += lines(bootstrap, indent: 2, without: "dcs")
        result.postgresqlLines += lines(postgresql, indent: 2, without: "parameters")
        for parameter in parameters.members { result.parameters[parameter.key] = parameter.value.serialized() }
        // The members share a file system, so each needs another directory for the tablespace.
        result.postgresqlLines.append("  basebackup:")
        for other in members where other !== member {
            result.postgresqlLines.append("    - tablespace-mapping: \(tablespace(other))=\(tablespace(member))")
        }
        return result
    }

    // MARK: Starting and auditing

    /// Like `startAll`, for a plan with the profile. It also makes a backup.
    package func startWithProfile() throws {
        // A standby that replayed CREATE TABLESPACE would use the primary's directory. A base backup maps it.
        let first = members[0]
        try start(first)
        try waitUntil("\(first.name) leads", within: 180, every: 0.1) { () throws -> Bool in
            try self.leader() === first
        }
        try runProfile(first, ["create", connectionString(first), tablespace(first)])
        for member in members.dropFirst() { try start(member) }
        try waitUntilHealthy(within: 180)
        for member in members { try runProfile(member, ["alter-system", connectionString(member)]) }
        let primary = try leader()
        try runProfile(primary, ["back-up"])
    }

    /// Starts the profile's load and its reports.
    package func startProfileClients() throws {
        for member in members {
            let client = try LocalProcess(
                "client of \(member.name)", [profileScript(member), "client", connectionString(member)],
                account: environment.account, directory: directory, log: "\(member.directory)/client.log",
                on: network?.outside ?? .loopback)
            profileClients.append(client)
        }
    }

    /// Cancels the report on a standby, which may hold up replay. The next one begins a second later.
    package func cancelReport(on standby: Member) throws {
        _ = try query(
            standby,
            "select count(pg_cancel_backend(pid)) from pg_stat_activity "
                + "where application_name = 'profile client' and pg_is_in_recovery()")
    }

    /// Requires that the profile has been at work, ends its writes, and audits the members and the repository.
    package func auditWithProfile() throws {
        defer { stopProfileClients() }
        for member in members {
            // pg_cron runs its job once a minute.
            try waitUntil("the profile is at work on \(member.name)", within: 120, every: 1) { () throws -> Bool in
                try self.runProfile(member, ["check", self.connectionString(member)])
                return true
            }
        }
        stopProfileClients()
        try waitUntil("the profile's writes end", within: 60, every: 1) { () throws -> Bool in
            let primary = try self.leader()
            try self.runProfile(primary, ["rest", self.connectionString(primary)])
            return true
        }
        let script = profileScript(members[0])
        try audit(["--restore-command", "\(script) fetch %f %p", "--backup-command", "\(script) restore %d %d.spaces"])
    }

    func stopProfileClients() {
        for client in profileClients where client.isRunning {
            // Each leads a process group, which also has its psql.
            kill(-client.pid, SIGKILL)
            try? client.waitForEnd(within: 5)
        }
        profileClients = []
    }

    private func runProfile(_ member: Member, _ words: [String]) throws {
        let result = try CommandResult.run(
            [profileScript(member)] + words, account: environment.account, directory: directory, within: 300,
            environment: ["PGPASSWORD": password])
        try check(result.status == 0, "profile.sh \(words[0]) on \(member.name): \(result.output)")
    }
}
