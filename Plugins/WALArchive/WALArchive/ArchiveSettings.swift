import ConfigurationTree
import PluginInterfaces

/// The section `wal_archive`.
///
/// ```yaml
/// wal_archive:
///   directory: /mnt/wal          # all members reach it; or the two commands below instead
///   compression: zstd            # or none; of WAL and of base backups
///   compression_level: 1         # 1 to 19
///   push_command: rclone copyto %p s3:wal/demo/%f
///   fetch_command: rclone copyto s3:wal/demo/%f %p
///   encryption_key_file: /etc/matriarch/archive.key   # encrypts WAL and base backups. Or a list: the newest key first
///   timeout: 60                  # of each file
///   fetch_ahead: 8               # segments that are fetched before recovery asks for them; 0: none
///   backup_directory: /mnt/base  # for base backups; default: directory
///   backup_max_rate: 100M        # per second, from the member that is copied; default: no limit
/// ```
struct ArchiveSettings: Hashable, Sendable {
    enum Place: Hashable, Sendable {
        case directory(String)
        case commands(push: String, fetch: String)
    }

    var place = Place.directory("")
    var form = FileForm.plain
    var timeout = Duration.seconds(60)
    var fetchAhead = 8
    var backupDirectory: String?
    /// As pg_basebackup has it.
    var maximumRate: String?

    static func read(
        _ section: ConfigurationNode
    ) -> (settings: ArchiveSettings, complaints: [ConfigurationComplaint]) {
        var settings = ArchiveSettings()
        let reader = ConfigurationReader(section, path: "wal_archive")
        let directory = reader.string("directory")
        let push = reader.string("push_command")
        let fetch = reader.string("fetch_command")
        let isCompressed = reader.choice("compression", ["zstd": true, "none": false])
        let level = reader.int("compression_level", in: 1...19, default: 1)
        settings.timeout = reader.duration("timeout", in: .seconds(1) ... .seconds(86_400), default: settings.timeout)
        settings.fetchAhead = reader.int("fetch_ahead", in: 0...64, default: settings.fetchAhead)
        settings.backupDirectory = reader.string("backup_directory")
        if settings.backupDirectory?.hasPrefix("/") == false {
            reader.complain("backup_directory", "expected an absolute path")
        }
        if let rate = reader.string("backup_max_rate") {
            settings.maximumRate = TransferRate(rate)?.argument
            if settings.maximumRate == nil {
                reader.complain("backup_max_rate", "expected a rate \(TransferRate.expectation)")
            }
        }
        settings.form.level = isCompressed ?? true ? level : nil
        for file in reader.stringList("encryption_key_file") ?? [] {
            do throws(PluginFailure) {
                // PostgreSQL calls `matriarch wal` in another directory than the agent's.
                guard file.hasPrefix("/") else { throw PluginFailure("expected an absolute path") }
                settings.form.keys.append(try EncryptionKey(file: file))
            } catch {
                reader.complain("encryption_key_file", error.description)
            }
            if EncryptionKey.isOpen(file) {
                reader.warn("encryption_key_file", "every user of this host can read \(file): chmod o-r it")
            }
        }
        switch (directory, push, fetch) {
        case (let directory?, nil, nil):
            if !directory.hasPrefix("/") { reader.complain("directory", "expected an absolute path") }
            settings.place = .directory(directory)
        case (nil, let push?, let fetch?):
            for (key, command) in [("push_command", push), ("fetch_command", fetch)] where !command.contains("%p") {
                reader.complain(
                    key, "expected a command with %p for the local file, and %f for its name in the archive")
            }
            for key in ["compression", "compression_level"] where reader.has(key) && settings.backupDirectory == nil {
                reader.warn(key, "ignored, because the commands decide how files are kept")
            }
            if !settings.form.keys.isEmpty {
                reader.warn(
                    "encryption_key_file", "encrypts base backups only, because the commands decide how WAL is kept")
            }
            settings.place = .commands(push: push, fetch: fetch)
        default:
            reader.complain(
                at: section.mark, path: "wal_archive",
                "expected either a directory, or push_command and fetch_command")
        }
        return (settings, reader.finish())
    }
}
