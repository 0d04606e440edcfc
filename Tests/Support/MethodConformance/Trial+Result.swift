import Glibc
import LocalCluster
import PluginInterfaces
import SystemServices

/// Judges a data directory by doing with it what the agent would do next.
extension Trial {
    /// The method must have returned, with a complete data directory.
    func requireSuccess(_ outcome: Outcome, _ situation: String) async throws {
        if let failure = outcome.failure { throw RuleViolation(.completeness, "\(situation), it threw: \(failure)") }
        try await requireCompleteData(situation, by: .completeness)
    }

    /// The method must have thrown, unless it has found another way to a complete data directory.
    func requireHonesty(_ outcome: Outcome, _ situation: String) async throws {
        if outcome.failure == nil { try await requireCompleteData(situation, by: .failure) }
    }

    private func requireCompleteData(_ situation: String, by rule: RuleViolation.Rule) async throws {
        let data = site.dataDirectory
        if let process = await blocking({ Self.process(using: data) }) {
            throw RuleViolation(
                .completeness, "\(situation), it returned while process \(describeProcess(process)) still used \(data)")
        }
        await site.installation.handOver(site.directory)
        chmod(data, 0o700)
        // A copy of the source's file would name a process of this machine.
        unlink("\(data)/postmaster.pid")
        let server = try CaseServer(data: data, directory: "\(site.directory)/result", site.installation)
        do {
            guard access("\(data)/global/pg_control", F_OK) == 0 else {
                throw SystemFailure("\(data) has no global/pg_control")
            }
            switch subject {
            case .bootstrap(let method): try await checkPrimary(server, method)
            case .replica: try await checkStandby(server)
            }
            await server.stop()
        } catch let problem as SystemFailure {
            await server.stop()
            throw RuleViolation(rule, "\(situation), it returned, but \(problem)")
        }
    }

    private func checkPrimary(_ server: CaseServer, _ method: any BootstrapMethod) async throws {
        var settings: [String: String] = [:]
        switch method.recovery {
        case .none: try leaveSignal(nil)
        case .asWritten: break
        case .settings(let given):
            settings = given
            try leaveSignal("recovery.signal")
        }
        settings["recovery_target_action"] = "promote"
        try await server.start(settings, within: site.timeout)
        try await server.wait(
            for: "SELECT NOT pg_is_in_recovery()", otherwise: "PostgreSQL does not end its recovery",
            within: site.timeout)
        try await server.query(["CREATE ROLE conformance_role"])
        try await checkFiles(server)
        if method.isRestored, try await site.startedSource != nil { try await checkRows(server) }
    }

    private func checkStandby(_ server: CaseServer) async throws {
        let source = try await site.source()
        try leaveSignal("standby.signal")
        try await server.start(["primary_conninfo": source.upstream.connectionString], within: site.timeout)
        guard try await server.query(["SELECT system_identifier FROM pg_control_system()"]) == source.systemIdentifier
        else { throw SystemFailure("the data belongs to another cluster than the source's") }
        let mark = try await source.query("INSERT INTO conformance_marks DEFAULT VALUES RETURNING id")
        let position = try await source.query("SELECT pg_current_wal_lsn()")
        try await server.wait(
            for:
                "SELECT pg_last_wal_replay_lsn() >= '\(position)' FROM pg_stat_wal_receiver WHERE status = 'streaming'",
            otherwise: "the standby does not stream from the source", within: site.timeout)
        guard try await server.query(["SELECT max(id) FROM conformance_marks"]) == mark else {
            throw SystemFailure("the standby lacks a row that it should have replayed")
        }
        try await checkFiles(server)
        try await checkRows(server)
    }

    /// PostgreSQL starts without the files of most tables, and notices that only when it reads them.
    private func checkFiles(_ server: CaseServer) async throws {
        let missing = try await server.query([
            """
            SELECT string_agg(relname, ', ') FROM pg_class, pg_relation_filepath(oid) AS path
            WHERE relpersistence = 'p' AND path IS NOT NULL AND (pg_stat_file(path, true)).size IS NULL
            """
        ])
        guard missing.isEmpty else { throw SystemFailure("the files of these relations are missing: \(missing)") }
    }

    private func checkRows(_ server: CaseServer) async throws {
        guard try await server.query([SourceServer.hasAllRows]) == "t" else {
            throw SystemFailure("the table conformance_rows does not have the source's rows")
        }
    }

    /// Leaves this signal file in the data directory, and no other.
    private func leaveSignal(_ name: String?) throws {
        for old in ["standby.signal", "recovery.signal"] { unlink("\(site.dataDirectory)/\(old)") }
        if let name { try writePrivate("", to: "\(site.dataDirectory)/\(name)", account: site.installation.account) }
    }

    /// A process that works in a directory, as a server does, or has one of its files open. Blocks.
    private static func process(using directory: String) -> Int32? {
        // The links in /proc lead to the real path.
        guard let resolved = realpath(directory, nil) else { return nil }
        defer { free(resolved) }
        let prefix = String(cString: resolved) + "/"
        return (SystemFiles.processIDs() ?? []).first { process in
            let links = ["cwd"] + (SystemFiles.names(in: "/proc/\(process)/fd") ?? []).map { "fd/\($0)" }
            return process != getpid()
                && links.compactMap { linkTarget("/proc/\(process)/\($0)") }.contains { ($0 + "/").hasPrefix(prefix) }
        }
    }
}
