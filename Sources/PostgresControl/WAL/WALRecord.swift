package import ClusterModel

/// Finds the end of a WAL record, which shows whether a former primary wrote its last record before or after a
/// switchpoint.
package enum WALRecord {
    /// The end of the record at a position, from the data directory's own WAL; nil if that segment cannot be read.
    package static func end(
        of position: LSN, timeline: Timeline, dataDirectory: String, geometry: ControlFile.Geometry
    ) -> LSN? {
        let segment = UInt64(geometry.walSegmentSize)
        guard segment >= 1 << 20, geometry.walBlockSize >= 1024 else { return nil }
        let path = "\(dataDirectory)/pg_wal/\(WALSegment(position, timeline, size: segment).name)"
        guard !WALFormat.isUnknown(file: path),
            let bytes = Files.read(path, at: Int64(position.bytes % segment), count: 4)
        else { return nil }
        let length = bytes.enumerated().reduce(UInt64(0)) { $0 | UInt64($1.element) << (8 * UInt64($1.offset)) }
        // A record has a header of 24 bytes. One longer than a segment cannot be a shutdown checkpoint.
        guard length >= 24, length < segment else { return nil }
        return end(from: position, length: length, blockSize: UInt64(geometry.walBlockSize), segmentSize: segment)
    }

    /// The start of the record before this one, if this one is the first of its segment; nil if it is not, or cannot be
    /// read. PostgreSQL changes the segment before it stops if it archives WAL.
    static func lastBeforeSwitch(
        to position: LSN, timeline: Timeline, dataDirectory: String, geometry: ControlFile.Geometry
    ) -> LSN? {
        let segment = WALSegment(position, timeline, size: UInt64(geometry.walSegmentSize))
        let path = "\(dataDirectory)/pg_wal/\(segment.name)"
        // The first page of a segment has a header of 40 bytes.
        guard position.bytes - segment.start.bytes == 40, !WALFormat.isUnknown(file: path),
            let bytes = Files.read(path, at: 40, count: 16)
        else { return nil }
        let before = LSN(bytes.dropFirst(8).reversed().reduce(0) { $0 << 8 | UInt64($1) })
        return before < segment.start && segment.start.bytes - before.bytes <= segment.size ? before : nil
    }

    /// Skips a record's bytes, and the header of each page that starts inside it.
    static func end(from position: LSN, length: UInt64, blockSize: UInt64, segmentSize: UInt64) -> LSN {
        var place = position.bytes
        var left = length
        // A damaged control file may contain a position at the very end of the WAL's range.
        func step(_ bytes: UInt64) {
            let (sum, isBeyond) = place.addingReportingOverflow(bytes)
            place = isBeyond ? .max : sum
        }
        while true {
            let room = blockSize - place % blockSize
            if left <= room {
                step((left + 7) / 8 * 8)
                return LSN(place)
            }
            left -= room
            step(room)
            if place == .max { return LSN(place) }
            // The first page of a segment has a longer header.
            step(place % segmentSize == 0 ? 40 : 24)
        }
    }
}
