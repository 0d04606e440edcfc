package import ClusterModel
import PluginInterfaces

extension RemoteServer {
    /// The server's slots with these names, except for failover slots.
    package func slots(_ names: [String], within time: Duration) async throws(PostgresError) -> [ReplicationSlot] {
        let rows = try await rows(Self.slotRows, names, within: time)
        return rows.compactMap { row in
            (row.first ?? nil).flatMap { try? JSONValue.parse($0) }.flatMap(PostgresMonitor.slot)
        }
    }

    private static let slotRows = """
        SELECT json_build_object('name', slot_name, 'type', slot_type, 'active', active, 'restart', restart_lsn, 'wal',
          wal_status, 'database', database, 'plugin', plugin, 'confirmed', confirmed_flush_lsn, 'catalog_xmin', catalog_xmin)::text
        FROM pg_replication_slots s WHERE slot_name = ANY ($1::text[]) AND \(isNoFailoverSlot)
        """

    /// The state of the logical slots with these names, as the server has it on disk.
    package func logicalSlotFiles(_ names: [String], within time: Duration) async throws(PostgresError)
        -> [LogicalSlotFile]
    {
        try await rows(Self.slotFiles, names, within: time).compactMap { row in
            guard row.count == 3, let name = row[0], ReplicationSlot.isValid(name), let digits = row[2] else {
                return nil
            }
            return LogicalSlotFile(name: name, restartLSN: row[1].flatMap { LSN(text: $0) }, hexadecimal: digits)
        }
    }

    /// PostgreSQL copies a failover slot itself. The column exists from version 17 on.
    private static let isNoFailoverSlot = "to_jsonb(s)->>'failover' IS DISTINCT FROM 'true'"

    private static let slotFiles = """
        SELECT slot_name, restart_lsn::text, encode(pg_read_binary_file('pg_replslot/' || slot_name || '/state'), 'hex')
        FROM pg_replication_slots s WHERE slot_type = 'logical' AND NOT temporary AND slot_name = ANY ($1::text[])
          AND confirmed_flush_lsn IS NOT NULL AND \(isNoFailoverSlot)
        """

    /// The snapshots with which the server's logical slots go on decoding. Without them, a copy of a slot would begin later,
    /// and skip what was committed in between.
    package func logicalSnapshots(within time: Duration) async throws(PostgresError) -> [LogicalSnapshot] {
        try await rows(Self.snapshotFiles, [], within: time).compactMap { row in
            guard row.count == 2, let name = row[0], let digits = row[1] else { return nil }
            return LogicalSnapshot(name: name, hexadecimal: digits)
        }
    }

    private static let snapshotFiles = """
        SELECT name, encode(pg_read_binary_file('pg_logical/snapshots/' || name, 0, 1048576, true), 'hex')
        FROM pg_ls_dir('pg_logical/snapshots', true, false) AS name
        WHERE name ~ '^[0-9A-F]+-[0-9A-F]+[.]snap$' AND $1::text[] IS NOT NULL LIMIT 1000
        """

    private func rows(
        _ statement: String, _ names: [String], within time: Duration
    ) async throws(PostgresError) -> [[String?]] {
        let until = SystemClock.now() + time
        let list = "{" + names.filter(ReplicationSlot.isValid).joined(separator: ",") + "}"
        return try await query(statement, [list], until).rows
    }
}

/// A file in `pg_logical/snapshots`: which transactions were running at a position.
package struct LogicalSnapshot: Hashable, Sendable {
    var name: String
    var content: [UInt8]

    init?(name: String, hexadecimal digits: String) {
        guard name.hasSuffix(".snap"), name.dropLast(5).allSatisfy({ $0.isHexDigit || $0 == "-" }),
            let content = LogicalSlotFile.bytes(digits, atMost: 1 << 20)
        else { return nil }
        self.name = name
        self.content = content
    }

    /// Writes it into a data directory whose server is down, unless it is there.
    package func write(dataDirectory: String) throws(PostgresError) {
        let path = dataDirectory + "/pg_logical/snapshots/" + name
        if !Files.exists(path) { try Files.replace(path, with: content, mode: 0o600) }
    }
}

/// The state of a logical slot on disk. Servers of the same major version have the same format.
package struct LogicalSlotFile: Hashable, Sendable {
    package var name: String
    package var restartLSN: LSN?
    var content: [UInt8]

    /// The size is below 300 bytes in all versions.
    private static let longest = 4096

    init?(name: String, restartLSN: LSN?, hexadecimal digits: String) {
        guard let content = Self.bytes(digits, atMost: Self.longest) else { return nil }
        self.name = name
        self.restartLSN = restartLSN
        self.content = content
    }

    static func bytes(_ digits: String, atMost longest: Int) -> [UInt8]? {
        let digits = Array(digits.utf8)
        guard digits.count % 2 == 0, digits.count <= 2 * longest, !digits.isEmpty else { return nil }
        var content = [UInt8](repeating: 0, count: digits.count / 2)
        var index = 0
        while index < content.count {
            guard let high = value(of: digits[2 * index]), let low = value(of: digits[2 * index + 1]) else {
                return nil
            }
            content[index] = high << 4 | low
            index += 1
        }
        return content
    }

    private static func value(of digit: UInt8) -> UInt8? {
        if digit >= 0x30, digit <= 0x39 { return digit - 0x30 }
        return digit >= 0x61 && digit <= 0x66 ? digit - 0x61 + 10 : nil
    }

    /// Writes the slot into a data directory whose server is down. Returns false if the WAL that the slot needs is not
    /// there.
    package func write(dataDirectory: String) throws(PostgresError) -> Bool {
        guard try Self.hasWAL(from: restartLSN, dataDirectory: dataDirectory) else { return false }
        let directory = "\(dataDirectory)/pg_replslot/\(name)"
        if Files.exists(directory) {
            try Files.replace(directory + "/state", with: content, mode: 0o600)
            return true
        }
        // PostgreSQL does not start with a slot that has no state, and removes directories with this ending.
        try Files.makeDirectory(directory + ".tmp", mode: 0o700)
        try Files.replace(directory + ".tmp/state", with: content, mode: 0o600)
        try Files.move(directory + ".tmp", to: directory)
        return true
    }

    /// Whether a data directory has the WAL segment with this position, on whatever timeline.
    package static func hasWAL(from position: LSN?, dataDirectory: String) throws(PostgresError) -> Bool {
        guard let position, let read = try ControlFile.read(dataDirectory: dataDirectory),
            read.geometry.walSegmentSize >= 1 << 20
        else { return false }
        let name = WALSegment(position, Timeline(1), size: UInt64(read.geometry.walSegmentSize)).name.dropFirst(8)
        return try Files.list(dataDirectory + "/pg_wal")?.contains { $0.utf8.count == 24 && $0.hasSuffix(name) }
            ?? false
    }
}
