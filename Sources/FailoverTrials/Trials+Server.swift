import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The parameters of the local server, and the archive that it would use as the primary.
extension Trials {
    mutating func tryServer() async {
        if let error = subject.loginRefusal {
            let other =
                error.sqlState == nil && !error.isOfPassword ? "the server's certificate" : "the role on the primary"
            let failure = FailedTrial(
                "PostgreSQL refuses the login of \(subject.layout.superuser.user), so the agent could not manage it after its "
                    + "next start: \(error.reason.prefix(300))",
                remedy:
                    "correct postgresql.authentication.superuser on this member, or \(other); then run `matriarch reload`"
            )
            await note("the local login", .found([failure]))
        }
        guard let server = subject.server else { return }
        let expiring = server.expiringRoles.filter { _ in subject.isLeader }.map { role in
            FailedTrial(
                "the password of the role \(role), and the members cannot log in with an expired password",
                remedy: "on the primary, give that role a later VALID UNTIL")
        }
        await note("passwords", .found(expiring))
        await note("rewind parameters", .found(subject.postgresql.usesPgRewind ? rewindParameters(server) : []))
        // A backup may be using the last ones, and the members do not all change a parameter at the same moment.
        let passing = roomForCopy(server) + archiving(server)
        await attempt("parameters", given: SystemClock.now()) { passing.isEmpty ? .found([]) : .doubtful(passing) }
    }

    private func rewindParameters(_ server: ServerSurvey) -> [FailedTrial] {
        var found: [FailedTrial] = []
        if server["wal_log_hints"] == "off", server["data_checksums"] == "off" {
            found.append(
                FailedTrial(
                    "use_pg_rewind is on, but pg_rewind cannot rewind this member without wal_log_hints or data checksums",
                    remedy: "restart the member; if you have turned the parameter wal_log_hints off, turn it on first"))
        }
        if subject.mayLead, ["off", "false"].contains(subject.primaryValue("full_page_writes")?.lowercased()) {
            found.append(
                FailedTrial(
                    "use_pg_rewind is on, but pg_rewind cannot rewind others from this member while full_page_writes is off",
                    remedy: "set the parameter full_page_writes to on"))
        }
        return found
    }

    /// A standby that is copied again has left one WAL sender, and needs another one and a temporary slot for its WAL.
    private func roomForCopy(_ server: ServerSurvey) -> [FailedTrial] {
        guard subject.isLeader, subject.replicaMethods.contains("basebackup") else { return [] }
        return [("max_wal_senders", server.freeSenders), ("max_replication_slots", server.freeSlots)].filter { $1 < 1 }
            .map { name, _ in
                FailedTrial(
                    "\(name) is used up, so a base backup of this member would fail",
                    remedy: "increase \(name) in the dynamic configuration, and restart the members")
            }
    }

    /// Each member's own files may say how it archives.
    private func archiving(_ server: ServerSurvey) -> [FailedTrial] {
        func has(_ name: String) -> Bool {
            leader?.parameters.contains { $0.name == name && $0.value != "off" } == true
        }
        guard subject.mayLead, has("archive_mode"), has("archive_command") || has("archive_library") else { return [] }
        let command = subject.primaryValue("archive_command") ?? subject.primaryValue("archive_library")
        guard server["archive_mode"] == "off" || command == nil else { return [] }
        let cause = server["archive_mode"] == "off" ? "archive_mode is off" : "archive_command is not set"
        return [
            FailedTrial(
                "the leader archives its WAL, but this member would not after a promotion, because \(cause)",
                remedy: "give it the leader's settings for archiving; a change of archive_mode needs a restart")
        ]
    }

    // MARK: The directory of `wal_archive`

    mutating func tryArchive() async {
        guard let section = subject.configuration.local.tree["wal_archive"], section["directory"] != nil,
            let factory = subject.plugins.archive, let identifier = subject.view?.systemIdentifier
        else { return }
        let scope = subject.configuration.local.scope
        let isUsed = subject.primaryValue("archive_command")?.filter { $0 != "'" }.contains("wal push") == true
        let hasWAL = isUsed && subject.view?.status?.archive?.archived.isEmpty == false
        let directories = ["directory", "backup_directory"].compactMap { section[$0]?.text }.map { root in
            "\(root)/\(scope)/\(identifier)"
        }
        let keys = section["encryption_key_file"].map { ([$0] + $0.elements).compactMap(\.text) } ?? []
        await attempt("archive", given: section.json, hasWAL, subject.isLeader) { [mayLead = subject.mayLead] in
            let reason = await withDeadline(Self.hostPatience * 4) { () -> String? in
                do {
                    let archive = try await blocking { () throws(ConfigurationComplaints) in
                        try factory.makeArchive(section, scope: scope) { _, _ in .notStarted("a trial runs no command")
                        }
                    }
                    try await Self.read(archive, of: identifier, hasWAL: hasWAL)
                } catch {
                    return "cannot be read: \(error)"
                }
                guard mayLead else { return nil }
                let obstacle = await blocking { directories.compactMap(TrialSubject.obstacle(toWritingIn:)).first }
                return obstacle.map { "is not writable: \($0)" }
            }
            guard let reason = reason ?? "does not respond" else { return .found([]) }
            return .doubtful([
                FailedTrial(
                    "a promotion or a restore would lack the WAL archive, which on this host \(reason)",
                    remedy: "mount the same archive as on the other members, writable for the user that runs PostgreSQL"
                        + (keys.isEmpty ? "" : ", and use the same keys"))
            ])
        }
    }

    /// Lists the archive, and restores its newest WAL file into a temporary directory, which also tries the keys.
    private static func read(_ archive: any WALArchive, of identifier: String, hasWAL: Bool) async throws {
        guard let newest = try await archive.overview(of: identifier, on: nil).newest else {
            if hasWAL { throw PluginFailure("it has no WAL of this cluster, although the leader has archived some") }
            return
        }
        // Without room for the file, nothing is known about the archive.
        guard
            let scratch = try? await blocking({ () throws(PostgresError) in
                try Files.temporaryDirectory("matriarch-trial")
            })
        else { return }
        var failure: PluginFailure?
        do throws(PluginFailure) {
            _ = try await archive.copy(newest, of: identifier, to: "\(scratch)/\(newest)")
        } catch {
            if !error.description.contains(scratch) { failure = error }
        }
        try? await blocking { () throws(PostgresError) in try Files.removeTree(scratch) }
        if let failure { throw failure }
    }
}
