import ClusterModel
import PluginInterfaces

/// `backup.json`, the description of a complete backup.
enum BackupRecord {
    static let file = "backup.json"
    /// A file that is written again and again while the backup is being made.
    static let alive = "alive"
    /// After so many seconds without a sign, nothing makes the backup any more. Clocks may differ by less than that.
    static let longestSilence = 600

    static func text(_ backup: BaseBackup) -> String {
        var object: JSONObject = [
            "system_identifier": .string(backup.systemIdentifier), "member": .string(backup.member),
            "postgresql": .integer(Int64(backup.version)), "started": .string(backup.startedAt.iso8601()),
            "timeline": .integer(Int64(backup.timeline.number)), "start_lsn": .string(backup.start.description),
            "end_lsn": .string(backup.end.description), "bytes": .integer(Int64(clamping: backup.bytes)),
            "tablespaces": .array(backup.tablespaces.map(JSONValue.string)),
        ]
        if let time = backup.finishedAt { object["finished"] = .string(time.iso8601()) }
        if let base = backup.base { object["base"] = .string(base) }
        if let bytes = backup.storedBytes { object["stored_bytes"] = .integer(Int64(clamping: bytes)) }
        if backup.isEncrypted { object["encrypted"] = true }
        // Release 0.5.0 would take it for a directory. This way, it finds the backup unreadable, and keeps it and all WAL.
        if backup.isPacked, !backup.isEncrypted { object = ["compressed": .object(object)] }
        return JSONValue.object(object).serialized() + "\n"
    }

    static func decode(_ text: String, name: String, identifier: String) -> BaseBackup? {
        guard let whole = try? JSONValue.parse(text) else { return nil }
        let value = whole["compressed"] ?? whole
        guard value["system_identifier"]?.string == identifier,
            let started = value["started"]?.string.flatMap(WallTime.parse)?.time,
            let finished = value["finished"]?.string.flatMap(WallTime.parse)?.time,
            let timeline = Timeline(stored: value["timeline"]),
            let start = value["start_lsn"]?.string.flatMap({ LSN(text: $0) }),
            let end = value["end_lsn"]?.string.flatMap({ LSN(text: $0) }), let version = value["postgresql"]?.integer
        else { return nil }
        var backup = BaseBackup(name: name, systemIdentifier: identifier)
        backup.member = value["member"]?.string ?? ""
        backup.version = Int(clamping: version)
        backup.startedAt = started
        backup.finishedAt = finished
        backup.timeline = timeline
        backup.start = start
        backup.end = end
        backup.bytes = UInt64(clamping: value["bytes"]?.integer ?? 0)
        backup.base = value["base"]?.string.flatMap { BackupName.time(of: $0) == nil ? nil : $0 }
        backup.isEncrypted = value["encrypted"]?.bool ?? false
        backup.isPacked = backup.isEncrypted || whole["compressed"] != nil
        backup.storedBytes = value["stored_bytes"]?.integer.map { UInt64(clamping: $0) }
        backup.tablespaces = value["tablespaces"]?.array?.compactMap(\.string) ?? []
        return backup
    }

    /// What the file ``alive`` says.
    static func sign(_ backup: BaseBackup) -> String {
        var object: JSONObject = ["member": .string(backup.member)]
        if let base = backup.base { object["base"] = .string(base) }
        return JSONValue.object(object).serialized()
    }
}
