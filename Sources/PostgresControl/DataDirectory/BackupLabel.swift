package import ClusterModel

/// The file `backup_label` of a base backup, or its backup history file in the archive.
package struct BackupLabel: Sendable {
    private let text: String

    package init(_ text: String) { self.text = text }

    /// Nil if the data is no backup. PostgreSQL renames the file when the recovery has begun.
    package init?(dataDirectory: String) throws(PostgresError) {
        let path = dataDirectory + "/backup_label"
        guard let text = try Files.readText(Files.exists(path) ? path : path + ".old") else { return nil }
        self.text = text
    }

    /// The value in a line such as `START WAL LOCATION: 0/2000028 (file 000000010000000000000002)`.
    package subscript(key: String) -> Substring? {
        text.split(separator: "\n").first { $0.hasPrefix(key + ": ") }?.dropFirst(key.count + 2)
    }

    package func position(_ key: String) -> LSN? { self[key].flatMap { LSN(text: $0.prefix { $0 != " " }) } }

    /// Where the recovery starts.
    package var start: LSN? { position("START WAL LOCATION") }
}
