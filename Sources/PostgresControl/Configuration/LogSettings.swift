/// Where a server writes its log.
package struct LogSettings: Hashable, Sendable {
    /// The logging collector's directory, whether or not the collector is on.
    package let directory: String
    package let hasCollector: Bool
    /// The program name under which syslog gets the log, if nothing else gets it.
    package let onlySyslog: String?
    /// The path of ``directory`` relative to the data directory; nil if it is outside, or is one of PostgreSQL's own.
    package let nameInData: String?

    private static let ownDirectories: Set<Substring> = [
        "base", "global", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_multixact", "pg_notify", "pg_replslot",
        "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_tblspc", "pg_twophase", "pg_wal",
        "pg_xact",
    ]

    /// Reads the configuration. Blocks.
    package init(_ layout: PostgresLayout) {
        let values = ConfiguredValues(layout)
        directory = SiteConfiguration.path(values["log_directory"] ?? "log", in: layout.dataDirectory)
        hasCollector = values["logging_collector"].flatMap(SettingText.bool) == true
        let destinations = values.list("log_destination")?.map { $0.lowercased() }
        onlySyslog = destinations == ["syslog"] ? values["syslog_ident"] ?? "postgres" : nil
        let start = SiteConfiguration.path(".", in: layout.dataDirectory) + "/"
        let name = directory.hasPrefix(start) ? String(directory.dropFirst(start.count)) : nil
        nameInData = name.flatMap { Self.ownDirectories.contains($0.prefix { $0 != "/" }) ? nil : $0 }
    }
}
