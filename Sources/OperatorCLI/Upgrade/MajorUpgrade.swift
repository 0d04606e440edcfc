import AgentConfiguration
import ArgumentParser
import ClusterModel
import Glibc
import PostgresControl

/// Makes a cluster of a new major version from old data, in a directory of its own: initdb, then pg_upgrade.
struct MajorUpgrade: Sendable {
    /// How the new cluster gets the old one's files.
    enum Transfer: String, EnumerableFlag, Sendable {
        case copy, clone, link

        static func help(for value: Transfer) -> ArgumentHelp? {
            switch value {
            case .copy: "Copy the files (default)."
            case .clone:
                "Clone the files, on file systems that support it (XFS, Btrfs). Fast, and the old data stays usable."
            case .link:
                "Hard-link the files. Fast, but the old data is unusable once the new server has started, so a rollback needs a replica's old data."
            }
        }
    }

    /// The directories of the old and the new programs, with their versions.
    var old: (directory: String, version: Int)
    var new: (directory: String, version: Int)
    /// Cleanly shut down, or a copy from pg_basebackup.
    var oldData: String
    /// Contains everything that is made, except for tablespaces and external WAL.
    var work: String
    /// Where the old cluster's settings are read from.
    var host: UpgradeHost
    var transfer: Transfer
    var jobs: Int
    /// A copy must not write into the archive.
    var isRehearsal: Bool

    var newData: String { work + "/new" }
    /// Whether the new version has room for half as many locks with the same settings.
    var halvesLocks: Bool {
        old.version < ControlledParameters.locksDoubledIn && new.version >= ControlledParameters.locksDoubledIn
    }
    /// Blocks.
    var hasUnloggedTables: Bool {
        var relations = UnloggedRelations()
        return relations.exist(in: oldData, now: 0)
    }
    private var layout: PostgresLayout { host.layout }

    /// Makes the new cluster. The result is pg_upgrade's script for extensions, if there is any.
    ///
    /// - Parameter slots: the logical slots of the primary.
    func make(_ facts: JSONValue, slots: [UpgradeEffects.Slot]) async throws -> String? {
        try await initialize(facts)
        return try await withConfiguration { settings in
            try await checkConfiguration(settings.directory)
            // pg_upgrade checks that too, but the copy of a rehearsal has no slots.
            for slot in slots where old.version >= 17 {
                let statement = "load \(Quoting.literal(slot.plugin)); select to_jsonb(true) as answer"
                guard (try? await ask(new, newData, settings.new, statement)) == nil else { continue }
                throw CommandFailure(
                    "PostgreSQL \(new.version) cannot load \(slot.plugin), the plugin of the logical slot \(slot.name): install it, or drop the slot"
                )
            }
            let extensions = try await convert(facts, settings)
            try await leaveArchivedTimelines(settings)
            return extensions
        }
    }

    private func convert(_ facts: JSONValue, _ settings: Configuration) async throws -> String? {
        try Files.makeDirectory(work + "/log", mode: 0o700)
        var arguments = [
            "--old-bindir=\(old.directory)", "--new-bindir=\(new.directory)", "--old-datadir=\(oldData)",
            "--new-datadir=\(newData)", "--username=\(facts["owner"]?.string ?? "postgres")",
            "--socketdir=\(settings.directory)",
            "--old-options=-c config_file=\(settings.old) \(harmless)",
            "--new-options=-c config_file=\(settings.new) \(harmless)",
            "--jobs=\(jobs)",
        ]
        if transfer != .copy { arguments.append("--\(transfer.rawValue)") }
        try await upgrade(arguments + ["--check"])
        try await upgrade(arguments)
        return try Files.readText(work + "/log/update_extensions.sql")
    }

    /// Options that prevent side effects: subscriptions must not apply changes, and a rehearsal must not archive WAL,
    /// whose file names equal the cluster's. They go on the command line to override `postgresql.auto.conf`.
    private var harmless: String {
        "-c max_logical_replication_workers=0" + (isRehearsal ? " -c archive_mode=off" : "")
    }

    // MARK: - Configuration

    /// The main files of the two servers that pg_upgrade starts, and the directory for their sockets.
    private typealias Configuration = (old: String, new: String, directory: String)

    private func withConfiguration<Value>(_ body: (Configuration) async throws -> Value) async throws -> Value {
        let directory = try Files.temporaryDirectory("matriarch-upgrade")
        defer { try? Files.removeTree(directory) }
        let member = try RecoveryHost(host.file)
        let common = try await PrivateConfiguration(.upgrade, member, data: oldData)
        var forOld = common
        var forNew = common
        // What the old server still writes belongs into the archive, should the upgrade be undone.
        for name in isRehearsal ? [] : ["archive_mode", "archive_command", "archive_library"] {
            forOld.overrides[name] = await member.liveSetting(name)
        }
        // Older versions have this limit in max_replication_slots.
        if new.version >= 18 { forNew.overrides["max_active_replication_origins"] = "1000" }
        // Not a site's own value: the members would start with the higher one from the control file.
        if halvesLocks, HostLook.ownLocks(host.settings) == nil {
            forNew.overrides[ControlledParameters.locks] = common.limits[ControlledParameters.locks].map {
                String(2 * $0)
            }
        }
        for name in ["old", "new"] { try Files.makeDirectory("\(directory)/\(name)", mode: 0o700) }
        return try await body(
            (
                try forOld.write(to: directory + "/old", sockets: directory),
                try forNew.write(to: directory + "/new", sockets: directory), directory
            ))
    }

    /// Asks the new server whether it knows all settings in the files that are carried over.
    private func checkConfiguration(_ directory: String) async throws {
        var text = ""
        let base = layout.customConf ?? layout.configBaseName + ".base.conf"
        for path in [
            base.hasPrefix("/") ? base : layout.configDirectory + "/" + base, oldData + "/postgresql.auto.conf",
        ] where Files.exists(path) { text += "include \(Quoting.configuration(path))\n" }
        let path = directory + "/check.conf"
        try Files.replace(path, with: Array(text.utf8), mode: 0o600)
        do {
            _ = try await runProgram(
                new.directory + "/postgres",
                ["-C", "port", "-D", newData, "-c", "config_file=\(path)", "-c", "data_directory=\(newData)"],
                limit: .seconds(60))
        } catch let failure as CommandFailure {
            throw CommandFailure(
                "PostgreSQL \(new.version) does not accept the cluster's own configuration: remove the settings that it "
                    + "reports, then try again\n\(failure)")
        }
    }

    // MARK: - Steps

    /// Throws if this host's directories do not allow the real upgrade.
    static func requirePlaces(_ host: UpgradeHost, from old: Int, to new: Int) throws {
        let data = host.data.path
        var made = [data + "." + UpgradeHost.label(old)]
        if let wal = Files.linkTarget(data + "/pg_wal") {
            guard !Files.isMountPoint(wal) else {
                throw CommandFailure(
                    "pg_wal is the mount point \(wal), so the new WAL directory cannot be created next to it: move the WAL into a directory below it, "
                        + "and link pg_wal to that")
            }
            made += newWAL(of: data, version: new).map { [$0] } ?? []
        }
        for place in made + (try UpgradeHost.tablespaces(of: data, version: new)) where Files.exists(place) {
            throw CommandFailure("\(place) is left from an earlier upgrade: remove it, or move it away")
        }
        for place in made where access(Files.parent(place), W_OK) != 0 {
            throw CommandFailure(
                "the upgrade creates \(place), but this user cannot write to \(Files.parent(place)): allow that")
        }
    }

    /// Recovers the old data if necessary, and reads the options it was created with, and its ``UpgradeEffects``.
    func describe() async throws -> JSONValue {
        // All columns, because their names depend on the version.
        let query =
            "select to_jsonb(d) || jsonb_build_object('encoding_name', pg_encoding_to_char(encoding), "
            + "'owner', (select rolname from pg_authid where oid = 10), 'effects', (\(UpgradeEffects.query))) as answer "
            + "from pg_database d where datname = 'template0'"
        return try await withConfiguration { try await ask(old, oldData, $0.old, query) }
    }

    /// Runs statements whose result is the JSON column `answer`. Uses single-user mode, so that no client can connect.
    private func ask(
        _ programs: (directory: String, version: Int), _ data: String, _ configuration: String, _ query: String,
        options: String = ""
    ) async throws -> JSONValue {
        let lines = try await runProgram(
            "/bin/sh",
            [
                "-c", #"printf '%s\n' "$1" | "$2" --single -D "$3" -c config_file="$4" $5 template1 2>&1"#, "sh",
                query.replacing("\n", with: " "), programs.directory + "/postgres", data, configuration,
                "\(harmless) \(options)",
            ])
        for line in lines {
            guard let start = line.firstRange(of: "answer = \""), let end = line.ranges(of: "\"\t(typeid").last,
                start.upperBound <= end.lowerBound
            else { continue }
            if let value = try? JSONValue.parse(String(line[start.upperBound..<end.lowerBound])) { return value }
        }
        throw CommandFailure("cannot query the data in \(data): \(lines.suffix(5).joined(separator: "\n"))")
    }

    /// pg_upgrade starts again with timeline 1. If the archive of the site's own commands has the old cluster's history files,
    /// every standby and every recovery would try to follow those. So the new data is promoted to a higher timeline.
    private func leaveArchivedTimelines(_ settings: Configuration) async throws {
        let member = try RecoveryHost(host.file)
        // The built-in archive has a directory for each system identifier.
        guard member.site == nil else { return }
        let highest = try await member.highestTimeline(from: Timeline(1))
        if highest == Timeline(1) { return }
        try await TimelineNumbers.leaveOut(dataDirectory: newData, from: Timeline(1), to: highest.next)
        try Files.replace(newData + "/recovery.signal", with: [], mode: 0o600)
        // Without archive_command, the history file waits for the archiver of the cluster's server.
        _ = try await ask(
            new, newData, settings.new, "select to_jsonb(true) as answer",
            options: "-c restore_command=false -c recovery_target_timeline=current -c archive_mode=on")
    }

    private func initialize(_ facts: JSONValue) async throws {
        guard let (control, geometry) = try await ControlFile.load(dataDirectory: oldData) else {
            throw CommandFailure("\(oldData) has no control file")
        }
        func fact(_ name: String) -> String? { facts[name]?.string }
        var arguments = [
            "--pgdata=\(newData)", "--username=\(fact("owner") ?? "postgres")", "--auth=reject", "--no-sync",
            "--encoding=\(fact("encoding_name") ?? "UTF8")", "--wal-segsize=\(geometry.walSegmentSize >> 20)",
        ]
        for (option, name) in [("lc-collate", "datcollate"), ("lc-ctype", "datctype")] {
            if let value = fact(name) { arguments.append("--\(option)=\(value)") }
        }
        if control.hasChecksums {
            arguments.append("--data-checksums")
        } else if new.version >= 18 {
            arguments.append("--no-data-checksums")
        }
        if new.version >= 15 {
            let locale = fact("datlocale") ?? fact("daticulocale")
            switch fact("datlocprovider") {
            case "i":
                arguments += ["--locale-provider=icu"] + (locale.map { ["--icu-locale=\($0)"] } ?? [])
                if let rules = fact("daticurules") { arguments.append("--icu-rules=\(rules)") }
            case "b": arguments += ["--locale-provider=builtin"] + (locale.map { ["--builtin-locale=\($0)"] } ?? [])
            default: arguments.append("--locale-provider=libc")
            }
        }
        if Files.facts(layout.dataDirectory)?.mode == 0o750 { arguments.append("--allow-group-access") }
        if let place = newWAL { arguments.append("--waldir=\(place)") }
        _ = try await runProgram(new.directory + "/initdb", arguments, limit: .seconds(600))
    }

    /// The new cluster's external WAL directory, beside the old one's; nil if the old one has its WAL inside.
    private var newWAL: String? { Self.newWAL(of: oldData, version: new.version) }

    private static func newWAL(of data: String, version: Int) -> String? {
        Files.linkTarget(data + "/pg_wal").map { _ in Files.resolved(data + "/pg_wal") + ".\(version)" }
    }

    private func upgrade(_ arguments: [String]) async throws {
        do {
            _ = try await runProgram(
                new.directory + "/pg_upgrade", arguments, in: work + "/log", echoes: !arguments.contains("--check"),
                environment: ["PGOPTIONS": SessionDefaults.programOptions(majorVersion: old.version)])
        } catch let failure as CommandFailure {
            throw CommandFailure("\(failure)" + complaints().map { "\n  \($0)" }.joined())
        }
    }

    /// What pg_upgrade's files say: its lists of what it cannot upgrade, and the errors in its logs.
    private func complaints() -> [String] {
        var lines: [String] = []
        func look(_ directory: String) {
            for name in (try? Files.list(directory)) ?? [] {
                let path = directory + "/" + name
                if Files.facts(path, followingLinks: false)?.isDirectory == true {
                    look(path)
                    continue
                }
                guard name.hasSuffix(".txt") || name.hasSuffix(".log"), let text = try? Files.readText(path) else {
                    continue
                }
                var found = text.split(separator: "\n").map(String.init)
                if name.hasSuffix(".log") {
                    found = found.filter { line in ["ERROR:", "FATAL:", "error:"].contains { line.contains($0) } }
                }
                if !found.isEmpty { lines += ["\(name):"] + found.suffix(40).map { "  \($0)" } }
            }
        }
        // Release 15 and later write into the new data directory.
        for place in [work + "/log", newData + "/pg_upgrade_output.d"] { look(place) }
        return lines
    }

    /// Copies the files that belong to the agent and the operator: configuration, certificates, rules for clients.
    func carryOver() async throws {
        let made = Set(try Files.list(newData) ?? [])
        let changed: Set = ["pg_hba.conf", "pg_ident.conf", "pg_hosts.conf", "postgresql.auto.conf"]
        let left: Set = [
            "postmaster.pid", "postmaster.opts", "current_logfiles", "log", "lost+found", "promote", "standby.signal",
            "recovery.signal",
        ]
        let names = (try Files.list(oldData) ?? []).filter { name in
            changed.contains(name)
                || !made.contains(name) && !left.contains(name)
                    && !["pg_", "backup_", "tablespace_map"].contains { name.hasPrefix($0) }
        }
        if !names.isEmpty {
            try await runProgram(
                "/bin/cp", ["-a", "--"] + names.map { "\(oldData)/\($0)" } + [newData], limit: .seconds(600))
        }
        // The new server has run without syncing anything.
        let places =
            [newData] + (newWAL.map { [$0] } ?? []) + (try UpgradeHost.tablespaces(of: oldData, version: new.version))
        try await runProgram("/bin/sync", ["-f"] + places, limit: .seconds(3600))
    }

    // MARK: - Cleaning up

    /// Removes what a failed or rehearsed upgrade has made, also in a task that was cancelled.
    func remove() async {
        await Task {
            do {
                for (programs, data) in [(old, oldData), (new, newData)] {
                    // pg_upgrade leaves its server running if it is killed.
                    guard let server = Postmaster.running(dataDirectory: data) else { continue }
                    kill(server.processID, SIGINT)
                    if try await !Postmaster.waitForExit(of: server, within: .seconds(60)) {
                        throw CommandFailure(
                            "PostgreSQL \(programs.version) is still running on \(data) (process \(server.processID))")
                    }
                }
                try UpgradeHost.restoreControlFile(of: oldData)
                // Once the new data has taken its place, its tablespaces are in use.
                let made = Files.exists(newData) ? try outside() : []
                _ = try await runProgram("/bin/rm", ["-rf", "--", work] + made, limit: .seconds(3600))
            } catch {
                CommandEnvironment.current.complain("warning: cannot remove \(work): \(error)")
            }
        }.value
    }

    /// The new cluster's directories in tablespaces, and its external WAL.
    private func outside() throws -> [String] {
        let wal = newWAL.map { Files.exists($0) ? [$0] : [] } ?? []
        return wal + (try UpgradeHost.tablespaces(of: oldData, version: new.version))
    }
}
