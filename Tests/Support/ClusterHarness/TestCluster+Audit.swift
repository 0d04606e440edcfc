import TestServers

extension TestCluster {
    /// Runs `Tests/Campaigns/Audit/audit.py` on the members whose PostgreSQL is running. No client may write meanwhile.
    ///
    /// - Parameters:
    ///   - options: the audit's options for the archive and the backups. By default it checks only the members.
    ///   - postgres: the directory with PostgreSQL's programs, if the members have been upgraded.
    ///   - variables: what the commands in `options` need in their environment.
    package func audit(
        _ options: [String] = ["--restore-command="], postgres: String? = nil, variables: [String: String] = [:]
    ) throws {
        let tests = #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        // The account may be unable to read the repository, so Python gets the script on its standard input.
        let script = try readFile("/\(tests)/Campaigns/Audit/audit.py")
        var command = ["/usr/bin/python3", "-", "--pg-bin", postgres ?? environment.postgres, "--timeout", "120"]
        command += options
        for member in members where member.postmasterPid != nil {
            command.append("\(member.name)=host=\(member.host.address) port=\(member.postgresPort) user=postgres")
        }
        var variables = variables
        variables["PGPASSWORD"] = password
        let result = try CommandResult.run(
            command, account: environment.account, directory: directory, within: 600, environment: variables,
            input: script)
        try check(result.status == 0, "the audit has failed: \(result.output)")
        tell("The audit has passed.")
    }

    /// The audit of a cluster with the section `wal_archive`.
    ///
    /// - Parameter backups: the archive's directory, or nil if it has no backup that PostgreSQL alone can read.
    package func auditWithArchive(backups: String?) throws {
        let fetch = "\(environment.programs)/matriarch wal fetch -c \(members[0].configuration) %f %p"
        var options = ["--restore-command", fetch]
        if let backups { options += ["--backups", backups] }
        try audit(options)
    }

    /// The audit for tests in which the timing decides whether a former primary must be rewound.
    package func auditIfRewound() throws {
        if members.contains(where: { $0.logText.contains("[rejoin.rewind]") }) { try audit() }
    }
}
