package import ClusterModel

/// The body of `POST /expired-backups`, with which a command has a member record what it has removed from the archive.
package struct ExpiredBackups: Hashable, Sendable {
    package static let segment = "expired-backups"

    package var names: [String]
    /// Nil if the removal has failed, so that some of the backups may be left.
    package var walFiles: Int?

    package init(names: [String], walFiles: Int?) {
        self.names = names
        self.walFiles = walFiles
    }

    /// Nil unless the body names a backup or counts WAL files.
    package init?(_ body: JSONObject?) {
        guard let names = body?["backups"]?.array?.compactMap(\.string) else { return nil }
        self.init(names: names, walFiles: body?["wal_files"]?.integer.map { Int(clamping: $0) })
        if isEmpty { return nil }
    }

    package var isEmpty: Bool { names.isEmpty && walFiles ?? 0 <= 0 }

    package var body: JSONValue {
        ["backups": .array(names.map(JSONValue.string)), "wal_files": walFiles.map { .integer(Int64($0)) } ?? .null]
    }

    package var text: String {
        let shown = names.prefix(30).map { String(decoding: $0.utf8.prefix(64), as: UTF8.self).printable }
        let list =
            (names.count == 1 ? "the backup " : "the backups ") + shown.joined(separator: ", ")
            + (names.count > shown.count ? " and \(names.count - shown.count) more" : "")
        guard let walFiles else { return "began to remove \(list), and failed" }
        if names.isEmpty { return "removed \(walFiles) WAL files that no backup needs" }
        return "removed \(list)" + (walFiles > 0 ? ", and \(walFiles) WAL files" : "")
    }
}
