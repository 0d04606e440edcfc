package import ClusterModel
import SystemServices

/// The WAL that the copy of a logical slot needs, and that precedes a standby's own. A base backup begins in a new segment, so a
/// new standby always lacks some until the slot's client has advanced.
package struct EarlierWAL: Sendable {
    private var directory: String
    private var size: UInt64
    /// From the start of the slot's first segment to the start of the standby's first one.
    private var range: Range<LSN>

    /// The standby's start waits for the transfer.
    private static let limit: UInt64 = 64 << 20
    private static let chunk = 1 << 20

    /// nil if no WAL before the standby's is needed, or too much. Reads files.
    package init?(from position: LSN?, dataDirectory: String) throws(PostgresError) {
        guard let position, let control = try ControlFile.read(dataDirectory: dataDirectory) else { return nil }
        let first = WALSegment(position, Timeline(1), size: UInt64(control.geometry.walSegmentSize))
        let own = try Files.list(dataDirectory + "/pg_wal")?.compactMap {
            WALSegment(named: $0, size: first.size)?.start
        }
        guard let oldest = own?.min(), first.start < oldest, oldest.bytes(aheadOf: first.start) <= Self.limit else {
            return nil
        }
        directory = dataDirectory + "/pg_wal"
        size = first.size
        range = first.start..<oldest
    }

    /// Copies the newest segment first, so that a failure leaves no gap.
    package func fetch(from server: RemoteServer, within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        let names = try await server.query(Self.segmentNames, [], until).rows.compactMap { $0.first ?? nil }
        let segments = names.compactMap { WALSegment(named: $0, size: size) }.filter { range.contains($0.start) }
        for segment in segments.sorted(by: { ($0.start, $0.timeline) > ($1.start, $1.timeline) }) {
            var content: [UInt8] = []
            while content.count < size {
                let digits = try await server.query(Self.part, [segment.name, String(content.count)], until).value
                let bytes = await blocking { Self.bytes(digits) }
                guard let bytes else {
                    throw PostgresError(
                        .malformed, "the leader returned an invalid part of the WAL segment \(segment.name)")
                }
                content += bytes
            }
            let whole = content
            try await blocking { () throws(PostgresError) in
                // The leader archives it. A second attempt after a promotion could fail for ever.
                try Files.replace("\(directory)/archive_status/\(segment.name).done", with: [], mode: 0o600)
                try Files.replace("\(directory)/\(segment.name)", with: whole, mode: 0o600)
            }
        }
    }

    /// The query leaves out the zeros at the end, which make up most of a segment that was switched early.
    private static func bytes(_ digits: String?) -> [UInt8]? {
        guard let digits,
            let bytes = LogicalSlotFile.bytes(digits + (digits.utf8.count % 2 == 0 ? "00" : "0"), atMost: chunk + 1)
        else { return nil }
        return bytes.count > chunk ? bytes.dropLast() : bytes + [UInt8](repeating: 0, count: chunk - bytes.count)
    }

    private static let segmentNames = "SELECT name FROM pg_ls_dir('pg_wal', true, false) AS name"

    private static let part = """
        SELECT rtrim(encode(content, 'hex'), '0')
        FROM pg_read_binary_file('pg_wal/' || $1, $2::bigint, \(chunk), false) AS content WHERE length(content) = \(chunk)
        """
}
