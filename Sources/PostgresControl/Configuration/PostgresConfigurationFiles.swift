import Glibc
import SystemServices

/// Writes `postgresql.conf`, `pg_hba.conf`, `pg_ident.conf` and the signal files of a server.
///
/// Files are replaced atomically and durably, and only if their content changes.
package struct PostgresConfigurationFiles: Hashable, Sendable {
    /// The role of the server.
    package enum Role: Hashable, Sendable {
        case primary
        case standby(StandbySettings)
    }

    /// The result of writing.
    package struct Outcome: Hashable, Sendable {
        /// The names of the changed files.
        package var changed: [String] = []
        /// Warnings for the log, about settings that were omitted or adjusted.
        package var warnings: [String] = []
    }

    package var layout: PostgresLayout
    package var catalog: SettingsCatalog?
    /// nil: the agent does not maintain that parameter.
    package var standbySlots: StandbySlotsValue?

    /// A group that may read the data (`initdb --allow-group-access`) may read the configuration too.
    var mode: UInt32 {
        Files.facts(layout.dataDirectory).map { $0.mode & 0o050 == 0o050 ? 0o640 : 0o600 } ?? 0o600
    }

    /// Without a catalog, settings are not checked.
    package init(layout: PostgresLayout, catalog: SettingsCatalog?) {
        self.layout = layout
        self.catalog = catalog
    }

    /// Writes all configuration files for a role, for a running or stopped server. Does not change signal files.
    package func write(_ role: Role, synchronousStandbyNames: String? = nil) async throws(PostgresError) -> Outcome {
        try await blocking { () throws(PostgresError) in
            try writeNow(role, synchronousStandbyNames: synchronousStandbyNames)
        }
    }

    /// Writes everything for a start in a role: configuration and signal files. Also removes recovery settings from
    /// `postgresql.auto.conf`. A standby's signal file is durable when this returns.
    package func prepareStart(
        as role: Role, synchronousStandbyNames: String? = nil
    ) async throws(PostgresError) -> Outcome {
        try await blocking { () throws(PostgresError) in
            try Postmaster.requireNone(on: layout.dataDirectory)
            // Do this first: if a later step fails, the next start is still in recovery.
            if case .standby = role { try signalStandby() }
            var outcome = try writeNow(role, synchronousStandbyNames: synchronousStandbyNames, isStarting: true)
            if try stripAutomaticSettings() { outcome.changed.append("postgresql.auto.conf") }
            if case .primary = role {
                try Files.remove(layout.dataDirectory + "/standby.signal")
                try Files.remove(layout.dataDirectory + "/recovery.signal")
            }
            try Files.remove(layout.dataDirectory + "/promote")
            return outcome
        }
    }

    /// Writes everything for the first start of restored data, which recovers from an archive before it becomes a primary.
    ///
    /// - Parameter recovery: the recovery settings; nil if the restore has written them, and the signal file.
    package func prepareRecovery(_ recovery: [ServerSetting]?) async throws(PostgresError) -> Outcome {
        try await blocking { () throws(PostgresError) in
            var outcome = try writeNow(.primary, synchronousStandbyNames: nil, isStarting: true)
            try Files.remove(layout.dataDirectory + "/promote")
            guard let recovery else { return outcome }
            _ = try stripAutomaticSettings()
            let text = lines(for: recovery, warnings: &outcome.warnings)
            let main = try Files.readText(layout.mainConfigFile) ?? ""
            _ = try Files.replaceIfChanged(layout.mainConfigFile, with: main + "\n# recovery\n" + text, mode: mode)
            try Files.remove(layout.dataDirectory + "/standby.signal")
            try Files.replace(layout.dataDirectory + "/recovery.signal", with: [], mode: mode)
            return outcome
        }
    }

    /// Ensures that the next start is in recovery; durable when this returns.
    package func markStandby() async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in try signalStandby() }
    }

    /// Removes the signal files before single-user recovery, which cannot run as a standby.
    package func unmarkStandby() async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in
            StandbyStamp(layout).remove()
            try Files.remove(layout.dataDirectory + "/standby.signal")
            try Files.remove(layout.dataDirectory + "/recovery.signal")
        }
    }

    // MARK: - Texts

    static let header = "# Written by Matriarch. Do not edit: changes are lost at the next write.\n"

    /// The text of `postgresql.conf`.
    func mainText(_ role: Role, synchronousStandbyNames: String?) -> (text: String, warnings: [String]) {
        // Use an index, because a configuration may have many settings.
        var named: [String: ServerSetting] = [:]
        var moved: [ServerSetting] = []
        var warnings: [String] = []
        func put(_ setting: ServerSetting) {
            named[setting.name.lowercased()] = setting
        }
        for setting in layout.parameters + (overrides(role)?.parameters ?? []) {
            if StandbySettings.recoverySettingNames.contains(setting.name.lowercased()) {
                moved.append(setting)
            } else {
                put(setting)
            }
        }
        if let synchronousStandbyNames {
            put(ServerSetting("synchronous_standby_names", synchronousStandbyNames))
        }
        if let standbySlots, catalog.map({ $0.majorVersion >= 17 }) == true {
            put(ServerSetting(StandbySlotsValue.name, standbySlots.text))
        }
        if layout.copiesLogicalSlots {
            put(ServerSetting("hot_standby_feedback", "on"))
            if catalog.map({ $0.majorVersion >= 17 }) == true { put(ServerSetting("sync_replication_slots", "on")) }
        }
        for setting in layout.controlledParameters { put(setting) }
        put(ServerSetting("listen_addresses", layout.listenAddresses))
        put(ServerSetting("port", String(layout.port)))
        put(ServerSetting("cluster_name", layout.clusterName))
        if let url = layout.apiURL { put(ServerSetting(PostgresLayout.apiSetting, url)) }
        var files = ["hba_file": "pg_hba.conf", "ident_file": "pg_ident.conf"]
        if layout.hostsLines != nil, (catalog?.majorVersion ?? 0) >= 19 { files["hosts_file"] = "pg_hosts.conf" }
        for (name, file) in files {
            if let given = layout.parameter(name) {
                put(ServerSetting(name, given.hasPrefix("/") ? given : layout.configDirectory + "/" + given))
            } else {
                put(ServerSetting(name, layout.configDirectory + "/" + file))
            }
        }
        var text = Self.header
        for setting in layout.defaults { text += "\(setting.name) = \(Quoting.configuration(setting.value))\n" }
        text += "include \(Quoting.configuration(layout.customConf ?? layout.configBaseName + ".base.conf"))\n\n"
        text += lines(for: named.values.sorted { $0.name < $1.name }, warnings: &warnings)
        if case .standby(var standby) = role {
            var layout = layout
            // Recovery settings among the parameters are treated as if they were in `recovery_conf`.
            layout.recoveryConf = moved + layout.recoveryConf
            if standby.restoreCommand?.isEmpty == true { standby.restoreCommand = nil }
            text += "\n# recovery\n" + lines(for: standby.settings(layout), warnings: &warnings)
        }
        return (text, warnings)
    }

    /// A line for each setting that PostgreSQL accepts, sorted by name.
    private func lines(for settings: [ServerSetting], warnings: inout [String]) -> String {
        let checked = catalog?.admitted(settings) ?? (settings: settings, warnings: [])
        warnings += checked.warnings
        return checked.settings.sorted { $0.name < $1.name }
            .map { "\($0.name) = \(Quoting.configuration($0.value))\n" }.joined()
    }

    private func overrides(_ role: Role) -> PostgresLayout.Overrides? {
        switch role {
        case .primary: layout.asPrimary
        case .standby(let settings): settings.isStandbyLeader ? layout.asStandbyLeader : layout.asReplica
        }
    }

    // MARK: - On a thread that may block

    private func writeNow(
        _ role: Role, synchronousStandbyNames: String?, isStarting: Bool = false
    ) throws(PostgresError) -> Outcome {
        var outcome = Outcome()
        if let warning = try keepOriginal() { outcome.warnings.append(warning) }
        if isStarting { outcome.warnings += provideRequiredFiles() }
        var (text, warnings) = fittedToSite().mainText(role, synchronousStandbyNames: synchronousStandbyNames)
        if role == .primary, !isStarting { text += try keptRecoveryTargets(warnings: &warnings) }
        outcome.warnings += warnings
        // Write the password file first: a standby reads it as soon as it has the new upstream.
        if !Passfile.entries(layout).isEmpty, try Passfile.write(layout) { outcome.changed.append("pgpass") }
        let own = overrides(role)
        if managesFile("hba_file"), try writeRules("pg_hba", own?.hbaLines, ofAll: layout.hbaLines) {
            outcome.changed.append("pg_hba.conf")
        }
        if managesFile("ident_file"), try writeRules("pg_ident", own?.identLines, ofAll: layout.identLines) {
            outcome.changed.append("pg_ident.conf")
        }
        if managesFile("hosts_file"), try writeRules("pg_hosts", nil, ofAll: layout.hostsLines) {
            outcome.changed.append("pg_hosts.conf")
        }
        if layout.hostsLines != nil, let catalog, catalog.majorVersion < 19 {
            outcome.warnings.append("postgresql.pg_hosts has no effect before PostgreSQL 19")
        }
        for file in ["pg_hba.conf", "pg_ident.conf"] {
            let path = layout.configDirectory + "/" + file
            if Files.exists(path) { continue }
            // A separate configuration directory is empty at first, because initdb writes into the data directory.
            var bytes = try Files.read(layout.dataDirectory + "/" + file)
            if bytes == nil { bytes = try Files.read(layout.dataDirectory + "/" + file + ".backup") }
            if bytes == nil, file == "pg_hba.conf" {
                outcome.warnings.append("\(path) was missing: created one that requires passwords")
                let rules = ClientAuthentication.strictRules(layout).map { $0 + "\n" }.joined()
                bytes = Array((Self.header + rules).utf8)
            }
            try Files.replace(path, with: bytes ?? [], mode: mode)
            outcome.changed.append(file)
        }
        // `primary_conninfo` may have the password of a key.
        let hasSecret = text.contains("sslpassword")
        if try Files.replaceIfChanged(layout.mainConfigFile, with: text, mode: hasSecret ? 0o600 : mode) {
            outcome.changed.append(layout.configBaseName + ".conf")
        }
        // PostgreSQL reads that file last, so an upstream in it would override the agent's.
        var isStripped = false
        if case .standby = role {
            isStripped = try stripAutomaticSettings()
            StandbyStamp(layout).write(mode: mode)
        } else {
            StandbyStamp(layout).remove()
        }
        if synchronousStandbyNames != nil, try stripAutomaticSettings(["synchronous_standby_names"]) {
            isStripped = true
        }
        if isStripped { outcome.changed.append("postgresql.auto.conf") }
        return outcome
    }

    /// The same files, with what the site's own configuration files require.
    func fittedToSite() -> PostgresConfigurationFiles {
        var files = self
        let site = SiteConfiguration(layout).values
        // It would override the option -D, and may be the path on another host.
        if site["data_directory"] != nil || layout.parameter("data_directory") != nil {
            files.layout.controlledParameters.append(ServerSetting("data_directory", layout.dataDirectory))
        }
        // PostgreSQL archives nothing if there is both a library and a command.
        if site["archive_library"] != nil {
            files.layout.defaults.removeAll { $0.name == "archive_command" }
        }
        // The default would be written again, with the filter, behind the site's command.
        if site["restore_command"] != nil { files.layout.defaults.removeAll { $0.name == "restore_command" } }
        if standbySlots?.overridesSite == false, site[StandbySlotsValue.name] != nil {
            files.standbySlots = nil
        }
        return files
    }

    /// A promoted server has read a standby's recovery targets, which only a restart can change. If they left the file, each
    /// reload would log an error, and `pg_settings` would show a pending restart.
    private func keptRecoveryTargets(warnings: inout [String]) throws(PostgresError) -> String {
        var targets = lines(for: StandbySettings.noRecoveryTarget, warnings: &warnings)
        let present = Set(try Files.readText(layout.mainConfigFile)?.split(separator: "\n") ?? [])
        guard present.isSuperset(of: targets.split(separator: "\n")) else { return "" }
        // PostgreSQL 13 reads that setting only when it starts, too.
        if catalog?.majorVersion == 13,
            let line = present.first(where: { $0.hasPrefix("restore_command = 'while read") })
        {
            targets += line + "\n"
        }
        return "\n# without effect since the promotion\n" + targets
    }

    func managesFile(_ parameter: String) -> Bool { layout.parameter(parameter) == nil }

    /// Renames the original configuration once, so that the agent's file can include it. Returns a warning.
    private func keepOriginal() throws(PostgresError) -> String? {
        try makeConfigDirectory()
        guard layout.customConf == nil, !Files.exists(layout.baseConfigFile) else { return nil }
        if let text = try Files.readText(layout.mainConfigFile), !text.hasPrefix(Self.header) {
            try Files.move(layout.mainConfigFile, to: layout.baseConfigFile)
            return nil
        }
        // The copy of an earlier base file, or the file that initdb or a clone left in the data directory.
        for source in ["\(layout.configBaseName).base.conf.backup", "postgresql.base.conf", "postgresql.conf"] {
            guard let bytes = try Files.read(layout.dataDirectory + "/" + source),
                !bytes.starts(with: Self.header.utf8)
            else { continue }
            try Files.replace(layout.baseConfigFile, with: bytes, mode: mode)
            return nil
        }
        try Files.replace(layout.baseConfigFile, with: [], mode: mode)
        return "\(layout.baseConfigFile) was missing: created an empty one, so PostgreSQL's defaults apply"
    }

    private func signalStandby() throws(PostgresError) {
        let path = layout.dataDirectory + "/standby.signal"
        if !Files.exists(path) {
            try Files.replace(path, with: [], mode: mode)
        } else {
            try Files.syncDirectory(layout.dataDirectory)
        }
        try Files.remove(layout.dataDirectory + "/recovery.signal")
    }

    /// Removes settings, normally those of recovery, from the file that `ALTER SYSTEM` writes; returns whether there were
    /// any.
    func stripAutomaticSettings(
        _ names: Set<String> = StandbySettings.recoverySettingNames
    ) throws(PostgresError) -> Bool {
        let path = layout.dataDirectory + "/postgresql.auto.conf"
        guard let text = try Files.readText(path) else { return false }
        let stripped = Self.stripping(names, from: text)
        guard stripped != text else { return false }
        try Files.replace(path, with: Array(stripped.utf8), mode: mode)
        return true
    }

    static func stripping(_ names: Set<String>, from text: String) -> String {
        var lines: [Substring] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            let name = line.trimmed.prefix { $0 == "_" || $0 == "." || $0.isLetter || $0.isNumber }
            if !names.contains(name.lowercased()) { lines.append(line) }
        }
        return lines.joined(separator: "\n")
    }
}
