import ChildProcesses
package import ConfigurationTree
package import PluginInterfaces

/// Registers the replica creation method `basebackup`, the default.
///
/// Its section, `postgresql.basebackup`, contains additional long options of pg_basebackup, as a list or a mapping:
/// ```yaml
/// basebackup:
///   - max-rate: 100M
///   - waldir: /wal/demo
///   - tablespace-mapping: /disk2/demo=/disk5/demo
/// ```
package struct BaseBackupReplicaFactory: ReplicaFactory {
    package let name = "basebackup"

    /// Options that the agent sets itself, and options that do not create a plain data directory.
    static let forbidden: Set<String> = [
        "pgdata", "format", "wal-method", "xlog-method", "gzip", "version", "dbname", "host", "port", "username",
        "password", "target", "incremental", "help",
    ]

    package init() {}

    /// Never fails: invalid options are ignored, with a warning for each copy, because a new member matters more than
    /// an option.
    package func makeMethod(_ section: ConfigurationNode?) throws(ConfigurationComplaints)
        -> any ReplicaCreationMethod
    {
        let path = "postgresql.basebackup"
        var (options, complaints) = CommandOptions.read(
            section, path: path, tool: "pg_basebackup", forbidden: Self.forbidden)
        for compress in options.options where compress.name == "compress" {
            // pg_basebackup can compress on the client only in tar format, not in plain format.
            if compress.value?.hasPrefix("server") == true { continue }
            complaints.append(
                ConfigurationComplaint(
                    at: section.flatMap { Self.mark(of: "compress", in: $0) } ?? SourceMark(source: path),
                    path: "\(path).compress",
                    "only compression by the server works here; use server-gzip, server-lz4 or "
                        + "server-zstd (PostgreSQL 15 and later), or remove it"))
        }
        for (index, rate) in options.options.enumerated() where rate.name == "max-rate" {
            if let known = rate.value.flatMap(TransferRate.init) {
                options.options[index].value = known.argument
                continue
            }
            complaints.append(
                ConfigurationComplaint(
                    at: section.flatMap { Self.mark(of: "max", in: $0) } ?? SourceMark(source: path),
                    path: "\(path).max-rate",
                    "'\(rate.value ?? "")' is not a rate \(TransferRate.expectation); this copy is not limited"))
        }
        options.options.removeAll { $0.name == "max-rate" && $0.value.flatMap(TransferRate.init) == nil }
        options.options.removeAll { $0.name == "compress" && $0.value?.hasPrefix("server") != true }
        return BaseBackupReplica(options: options, leftOut: complaints)
    }

    private static func mark(of key: String, in section: ConfigurationNode) -> SourceMark? {
        if let pair = section.pairs.last(where: { $0.key.hasPrefix(key) }) { return pair.value.mark }
        for element in section.elements.reversed() {
            if let pair = element.pairs.first(where: { $0.key.hasPrefix(key) }) { return pair.value.mark }
            if element.text?.hasPrefix(key) == true { return element.mark }
        }
        return nil
    }
}
