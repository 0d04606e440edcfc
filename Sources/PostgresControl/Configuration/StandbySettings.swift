import ClusterModel

/// The replication settings of a standby.
package struct StandbySettings: Hashable, Sendable {
    /// The upstream; nil if the standby does not stream (`nostream`, or detached).
    package var upstream: ServerEndpoint?
    /// The standby's slot on the upstream.
    package var slotName: String?
    /// From `standby_cluster`; overrides the user's `recovery_conf`. Empty texts count as absent.
    package var restoreCommand: String?
    package var archiveCleanupCommand: String?
    package var recoveryMinApplyDelay: String?
    /// If there are several hosts, stream from the one that accepts writes.
    package var requiresWritableUpstream: Bool
    /// Whether this member is the leader of a standby cluster.
    package var isStandbyLeader = false
    /// The commands that the standby does without, by the names of their settings.
    package var leftOut: Set<String> = []
    /// Whether it does without `restore_command` for a switchover.
    package var bypassesArchive = false
    /// The setting that says so, to an operator and to an agent that restarts meanwhile.
    static let bypassSetting = "matriarch.restore_command_suspended"
    /// Whether it grants queries no delay while it catches up, and the setting that says so.
    package var suspendsArchiveDelay = false
    static let delaySetting = "matriarch.archive_delay_suspended"
    /// On the command line of a standby that recovers a primary's crash, so that it lasts as long as that postmaster.
    static let crashSetting = "matriarch.recovered_as_standby"
    /// The path of the ``RestoreFilter``'s list; nil if `restore_command` is to run without that filter.
    package var hiddenWALList: String?
    /// The name under which the standby logs in to its upstream; nil: the member's own.
    package var applicationName: String?

    package init(
        upstream: ServerEndpoint?, slotName: String? = nil, restoreCommand: String? = nil,
        archiveCleanupCommand: String? = nil, recoveryMinApplyDelay: String? = nil,
        requiresWritableUpstream: Bool = false
    ) {
        self.upstream = upstream
        self.slotName = slotName
        self.restoreCommand = restoreCommand
        self.archiveCleanupCommand = archiveCleanupCommand
        self.recoveryMinApplyDelay = recoveryMinApplyDelay
        self.requiresWritableUpstream = requiresWritableUpstream
    }

    /// Settings that control recovery; only these are removed from `postgresql.auto.conf`.
    package static let recoverySettingNames: Set<String> = [
        "archive_cleanup_command", "primary_conninfo", "primary_slot_name", "promote_trigger_file", "trigger_file",
        "recovery_end_command", "recovery_min_apply_delay", "recovery_target", "recovery_target_action",
        "recovery_target_inclusive", "recovery_target_lsn", "recovery_target_name", "recovery_target_time",
        "recovery_target_timeline", "recovery_target_xid", "restore_command", "standby_mode",
    ]

    /// Resets the recovery targets of an earlier recovery, or of a copied configuration.
    static let noRecoveryTarget =
        ["", "_name", "_time", "_xid", "_lsn"].map { ServerSetting("recovery_target" + $0, "") } + [
            ServerSetting("recovery_target_timeline", "latest")
        ]

    /// The `primary_conninfo` for an upstream. The role's password is in the password file instead.
    package func primaryConnInfo(_ layout: PostgresLayout) -> String? {
        guard let upstream else { return nil }
        var login = layout.replication
        if requiresWritableUpstream {
            // With that default, libpq would take the primary for a standby.
            login.options += [.writableServer, ServerSetting("options", "-c default_transaction_read_only=off")]
        }
        let text = ConnectionTarget(
            endpoint: upstream, database: layout.database, login: login,
            applicationName: applicationName ?? layout.memberName,
            isReplication: true
        ).connectionString(passfile: layout.replication.password == nil ? nil : layout.passfile)
        // There is no separate file for the key's password, and the configuration file has mode 0600.
        guard let password = login.sslPassword else { return text }
        return text + " sslpassword=" + Quoting.connectionValue(password.reveal())
    }

    /// The recovery settings for `postgresql.conf`.
    package func settings(_ layout: PostgresLayout) -> [ServerSetting] {
        var settings: [String: ServerSetting] = [:]
        func put(_ name: String, _ value: String) { settings[name] = ServerSetting(name, value) }
        for setting in Self.noRecoveryTarget { put(setting.name, setting.value) }
        for setting in layout.recoveryConf {
            let name = setting.name.lowercased()
            if name.hasPrefix("recovery_target") { continue }
            if ["primary_conninfo", "primary_slot_name", "standby_mode"].contains(name) { continue }
            put(name == "trigger_file" ? "promote_trigger_file" : name, setting.value)
        }
        if let restoreCommand, !restoreCommand.isEmpty { put("restore_command", restoreCommand) }
        if let archiveCleanupCommand, !archiveCleanupCommand.isEmpty {
            put("archive_cleanup_command", archiveCleanupCommand)
        }
        if let recoveryMinApplyDelay, !recoveryMinApplyDelay.isEmpty {
            put("recovery_min_apply_delay", recoveryMinApplyDelay)
        }
        if let hiddenWALList,
            let command = (settings["restore_command"] ?? layout.defaults.first { $0.name == "restore_command" })?
                .value, !command.isEmpty
        {
            put("restore_command", RestoreFilter.command(command, list: hiddenWALList))
        }
        for name in leftOut { put(name, "") }
        if bypassesArchive {
            put("restore_command", "")
            put(Self.bypassSetting, "on")
        }
        if suspendsArchiveDelay {
            put("max_standby_archive_delay", "0")
            put(Self.delaySetting, "on")
        }
        put("primary_conninfo", primaryConnInfo(layout) ?? "")
        put("primary_slot_name", upstream == nil ? "" : slotName ?? "")
        return settings.values.sorted { $0.name < $1.name }
    }
}

extension PostgresLayout {
    /// The configured `restore_command`, wherever that is set.
    package var restoreCommand: ServerSetting? {
        (recoveryConf + (asReplica?.parameters ?? []) + parameters + defaults).first {
            $0.name.lowercased() == "restore_command"
        }
    }
}
