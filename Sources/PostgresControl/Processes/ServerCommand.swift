package import ClusterModel

/// The arguments and environment for starting `postgres`.
package struct ServerCommand: Hashable, Sendable {
    package var executable: String
    package var arguments: [String]
    /// Additional environment variables; nil removes one.
    package var environment: [String: String] = [:]
    package var workingDirectory: String
    /// The file for the server's standard output and error; if nil, the agent's own.
    package var logFile: String?

    /// The command that starts the server of a layout.
    ///
    /// Controlled parameters are on the command line, so that `ALTER SYSTEM` cannot override them. For a start in
    /// recovery, `control` raises those that must not be lower than on the primary.
    package static func start(
        _ layout: PostgresLayout, scope: ListeningScope = .configured, asStandby: Bool, control: ControlData?,
        isBaseBackup: Bool = false
    ) -> ServerCommand {
        var settings: [ServerSetting] = []
        switch scope {
        case .configured:
            settings.append(ServerSetting("listen_addresses", layout.listenAddresses))
        case .privateSocket(let directory):
            settings.append(ServerSetting("listen_addresses", ""))
            settings.append(ServerSetting("unix_socket_directories", directory))
            settings.append(ServerSetting("unix_socket_permissions", "0700"))
            settings.append(ServerSetting("hba_file", directory + "/pg_hba.conf"))
        }
        settings.append(ServerSetting("port", String(layout.port)))
        settings.append(ServerSetting("cluster_name", layout.clusterName))
        settings += controlled(layout, asStandby: asStandby, control: control)
        // The control file of a base backup is a running primary's too, but its recovery is no crash recovery.
        if asStandby, !isBaseBackup, let state = control?.state,
            ![.shutDown, .shutDownInRecovery, .inArchiveRecovery].contains(state)
        {
            settings.append(ServerSetting(StandbySettings.crashSetting, "on"))
        }
        if scope == .configured {
            for setting in layout.startOverrides {
                settings.removeAll { $0.name == setting.name }
                settings.append(raised(setting, asStandby: asStandby, control: control))
            }
        }
        return ServerCommand(
            executable: layout.programPath("postgres") ?? layout.program("postgres"),
            arguments: ["-D", layout.dataDirectory, "--config-file=\(layout.mainConfigFile)"]
                + settings.map { "--\($0.name)=\($0.value)" },
            workingDirectory: layout.dataDirectory)
    }

    /// The values of the controlled parameters.
    static func controlled(_ layout: PostgresLayout, asStandby: Bool, control: ControlData?) -> [ServerSetting] {
        layout.controlledParameters.compactMap { setting in
            // Not on the command line, because it can be changed without a restart.
            if setting.name.hasPrefix("wal_keep_") { return nil }
            return raised(setting, asStandby: asStandby, control: control)
        }
    }

    /// A standby needs at least what the primary had when it logged the WAL.
    private static func raised(_ setting: ServerSetting, asStandby: Bool, control: ControlData?) -> ServerSetting {
        guard asStandby, let floor = control?.settings[setting.name], let value = Int64(setting.value), value < floor
        else { return setting }
        return ServerSetting(setting.name, String(floor))
    }

    /// Recovers a crashed data directory in single-user mode and stops, because pg_rewind needs a clean shutdown.
    ///
    /// Keeps all WAL. The recovery that pg_rewind would run itself ends with a checkpoint that recycles what pg_rewind reads next.
    package static func crashRecovery(_ layout: PostgresLayout) -> ServerCommand {
        ServerCommand(
            executable: layout.programPath("postgres") ?? layout.program("postgres"),
            arguments: [
                "--single", "-D", layout.dataDirectory, "-c", "config_file=\(layout.mainConfigFile)", "-c",
                "wal_keep_size=1000TB", "-c", "synchronous_standby_names=", "template1",
            ], workingDirectory: layout.dataDirectory)
    }
}
