import ClusterModel
import Glibc
import TestServers

/// The checks of `Tests/Support/Python/final_checks`: bounded, back to normal, and back in time.
extension TestCluster {
    /// Describes the cluster before its first fault.
    package func recordNormal() throws { try finalCheck("record") }

    /// Requires that the cluster becomes what ``recordNormal()`` has seen.
    package func checkBackToNormal() throws {
        // Even without its ballast, a small disk has too little room to end a shortage.
        for member in members where plan.diskBytes != nil {
            let result = try CommandResult.run(["mount", "-o", "remount,size=2g", member.volume], directory: directory)
            try check(result.status == 0, "cannot enlarge \(member.volume): \(result.output)")
        }
        try finalCheck("normal")
    }

    /// Requires that the retained WAL, `state_dir` and the keys are within their bounds.
    package func checkBounded() throws { try finalCheck("bounded") }

    /// Reverts the members and the store's servers to a cold snapshot, but not the archive, and compares the members' rows.
    package func checkBackInTime() throws {
        if !plan.hasProfile, !plan.hasBuiltInArchive { try addArchive() }
        try finalCheck("prepare")
        try whileStopped { try finalCheck("snapshot") }
        try finalCheck("continue")
        try whileStopped { try finalCheck("revert") }
        try finalCheck("reverted")
    }

    /// It is in use after the next start.
    private func addArchive() throws {
        let archive = "\(directory)/final-archive"
        try makeDirectory(archive, account: environment.account)
        let (file, draft) = ("\(archive)/%f", "\(archive)/new.$$")
        let command = "if test -f \(file); then cmp %p \(file); else cp %p \(draft) && mv \(draft) \(file); fi"
        let parameters: JSONValue = ["archive_mode": "on", "archive_command": .string(command)]
        let recovery: JSONValue = ["restore_command": .string("cp \(file) %p")]
        try set(["postgresql": ["parameters": parameters, "recovery_conf": recovery]])
    }

    private func whileStopped(_ work: () throws -> Void) throws {
        try stopAll()
        for server in storeServers { server.kill() }
        try work()
        if store.hasServers { try startTogether(storeServers) }
        for member in members { try start(member) }
    }

    private func finalCheck(_ step: String) throws {
        let tests = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let variables = ["PGPASSWORD": password, "PYTHONPATH": "\(tests)/Support/Python"]
        let result = try CommandResult.run(
            ["/usr/bin/python3", "-B", "-m", "final_checks", step], directory: directory, within: 900,
            environment: variables.merging(kerberosVariables) { own, _ in own }, input: finalPlan.serialized())
        try check(result.status == 0, result.output)
        for line in result.output.split(separator: "\n") { tell(String(line)) }
    }

    private var finalPlan: JSONValue {
        var command = ["\(environment.programs)/matriarch"]
        if let account = environment.account {
            command = ["setpriv", "--reuid=\(account)", "--regid=\(account)", "--init-groups", "--"] + command
        }
        var places = members.map(\.volume) + storeServers.map(\.dataDirectory)
        if plan.hasStateApart { places += members.map(\.stateDirectory) }
        let entries = members.map { member -> JSONValue in
            [
                "name": .string(member.name), "address": .string(member.host.address),
                "port": .integer(Int64(member.postgresPort)), "rest_port": .integer(Int64(member.restPort)),
                "directory": .string(member.directory), "file": .string(member.configuration),
                "data": .string(member.dataDirectory), "state": .string(member.stateDirectory),
            ]
        }
        return [
            "psql": .string("\(environment.postgres)/psql"), "matriarch": .array(command.map(JSONValue.string)),
            "notes": .string("\(directory)/final-checks"), "places": .array(places.map(JSONValue.string)),
            "members": .array(entries),
        ]
    }
}
