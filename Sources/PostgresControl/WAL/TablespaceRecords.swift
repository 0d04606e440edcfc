package import ClusterModel
import SystemServices

/// Finds the `CREATE TABLESPACE` records in WAL segments, one segment at a time.
///
/// Their replay links the data to the location in the record, where the running cluster has the same tablespace. PostgreSQL has
/// no setting that prevents this, and pg_waldump cannot read a record that continues in a segment which is not fetched yet.
///
/// In WAL that is thrown away afterwards, the location can be hidden: its first byte is set to zero, and the next four bytes are
/// changed in such a way that the record's checksum stays the same. PostgreSQL then uses whatever is at `pg_tblspc/OID`.
package enum TablespaceRecords {
    package struct Creation: Hashable, Sendable {
        /// Of the record.
        package var position: LSN
        /// The tablespace's OID.
        package var id: UInt32
        package var location: String
    }

    /// The beginning of a record that may create a tablespace, with its original bytes.
    struct OpenRecord: Hashable {
        var position: LSN
        var length: Int
        var bytes: [UInt8] = []

        /// The offset of the main data; nil if the headers are not complete.
        var dataOffset: Int? {
            var offset = recordHeader
            while offset < bytes.count {
                switch bytes[offset] {
                // The length of the main data, in one byte or in four.
                case 255: return offset + 2
                case 254: return offset + 5
                // A replication origin, and the ID of the top-level transaction.
                case 253: offset += 3
                case 252: offset += 5
                default: return nil
                }
            }
            return nil
        }
    }

    private static let recordHeader = 24
    /// How much of a record is read. A location has at most 1024 bytes.
    private static let longestRecord = 1100
    /// `RM_TBLSPC_ID`. `XLOG_TBLSPC_CREATE` is its record of type 0.
    private static let manager: UInt8 = 5

    /// The records that end in a segment's file. Blocks.
    ///
    /// - Parameter notes: a directory for the beginning of a record that continues in the next segment.
    package static func find(inFile path: String, hiding: Bool, notes: String) throws(PostgresError) -> [Creation] {
        guard var bytes = try Files.read(path, limit: 1 << 30), let start = try start(of: bytes) else { return [] }
        func note(_ position: UInt64) -> String { "\(notes)/record-before-\(position)" }
        var open = try Files.read(note(start)).flatMap { note -> OpenRecord? in
            guard note.count >= 12 else { return nil }
            return OpenRecord(
                position: LSN(number(note, 0, 8)), length: Int(number(note, 8, 4)), bytes: Array(note.dropFirst(8)))
        }
        let creations = try find(in: &bytes, hiding: hiding, open: &open)
        if let open {
            let position = (0..<8).map { UInt8(truncatingIfNeeded: open.position.bytes >> (8 * UInt64($0))) }
            try Files.replace(note(start &+ UInt64(bytes.count)), with: position + open.bytes, mode: 0o600)
        }
        // Not in place: restore_command may have linked the file to the archive's.
        if hiding, open != nil || !creations.isEmpty { try Files.replace(path, with: bytes, mode: 0o600) }
        return creations
    }

    /// The position of a segment; nil if the bytes are not one, as those of a history file.
    private static func start(of bytes: [UInt8]) throws(PostgresError) -> UInt64? {
        guard WALSegment.isSize(UInt64(bytes.count)) else { return nil }
        if WALFormat.isUnknown(bytes) { throw PostgresError(.malformed, WALFormat.complaint) }
        return number(bytes, 32, 4) == bytes.count ? number(bytes, 8, 8) : nil
    }

    /// - Parameter open: the record that continues from the previous segment; afterwards, the one that continues in the next.
    static func find(in bytes: inout [UInt8], hiding: Bool, open: inout OpenRecord?) throws(PostgresError) -> [Creation]
    {
        var creations: [Creation] = []
        guard let start = try start(of: bytes) else { return [] }
        let pageSize = Int(number(bytes, 36, 4))
        guard number(bytes, 0, 2) != 0, pageSize >= 1024, bytes.count % pageSize == 0 else {
            throw PostgresError(.malformed, "the WAL segment at \(LSN(start)) is damaged")
        }
        for page in stride(from: 0, to: bytes.count, by: pageSize) {
            // The rest of a segment is empty after a switch, or left from an earlier use of the file.
            guard number(bytes, page + 8, 8) == start &+ UInt64(page) else {
                open = nil
                break
            }
            var offset = page + (page == 0 ? 40 : 24)
            let end = page + pageSize
            // XLP_FIRST_IS_CONTRECORD: the page begins with the rest of a record.
            var length = bytes[page + 2] & 1 == 0 ? 0 : Int(number(bytes, page + 16, 4))
            if let record = open, record.length - record.bytes.count != length { open = nil }
            while true {
                if let record = open {
                    let range = offset..<min(end, offset + length)
                    open = try take(range, of: &bytes, into: record, hiding: hiding, &creations)
                }
                offset += (length + 7) & ~7
                guard offset < end else { break }
                length = Int(number(bytes, offset, 4))
                guard length >= recordHeader else { break }
                let isOther = offset + 17 < end && bytes[offset + 17] != manager
                open = isOther ? nil : OpenRecord(position: LSN(start &+ UInt64(offset)), length: length)
            }
        }
        return creations
    }

    /// Adds bytes to a record, and hides its location. Returns the record if more of it is needed.
    private static func take(
        _ range: Range<Int>, of bytes: inout [UInt8], into record: OpenRecord, hiding: Bool,
        _ creations: inout [Creation]
    ) throws(PostgresError) -> OpenRecord? {
        var record = record
        let known = record.bytes.count
        record.bytes += bytes[range].prefix(longestRecord)
        let unfinished = record.bytes.count < min(record.length, longestRecord) ? record : nil
        guard record.bytes.count >= recordHeader else { return unfinished }
        guard record.bytes[17] == manager, record.bytes[16] & 0xF0 == 0 else { return nil }
        // The location follows the OID.
        guard let field = record.dataOffset.map({ $0 + 4 }), field < record.bytes.count else { return unfinished }
        // Such a tablespace is inside the data directory, or its location is hidden already.
        if record.bytes[field] == 0 { return nil }
        if hiding {
            guard field + 5 <= record.length else {
                throw PostgresError(
                    .refused,
                    "the tablespace that is created at \(record.position) has a location of fewer than four characters, "
                        + "which cannot be redirected: use a backup that was taken after it")
            }
            // The first byte turns itself into zero. A CRC is linear, so its effect on the CRC cancels it out.
            let effect = CRC32C.checksum([record.bytes[field]]) ^ CRC32C.checksum([0])
            let mask = [record.bytes[field]] + (0..<4).map { UInt8(truncatingIfNeeded: effect >> (8 * UInt32($0))) }
            for (index, bits) in zip(field..<record.bytes.count, mask) where index >= known {
                bytes[range.lowerBound + index - known] ^= bits
            }
        }
        guard unfinished == nil else { return unfinished }
        creations.append(
            Creation(
                position: record.position, id: UInt32(number(record.bytes, field - 4, 4)),
                location: String(decoding: record.bytes[field...].prefix { $0 != 0 }, as: UTF8.self)))
        return nil
    }

    /// A little-endian number.
    private static func number(_ bytes: [UInt8], _ offset: Int, _ count: Int) -> UInt64 {
        var value = UInt64(0)
        var index = offset + count
        while index > offset {
            index -= 1
            value = value << 8 | UInt64(bytes[index])
        }
        return value
    }
}
