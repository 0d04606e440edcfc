import ClusterModel
import SystemServices
import Testing

@testable import PostgresControl

@Suite struct TablespaceRecordsTests {
    private static let size = 1 << 20
    private static let page = 8192

    private static func bytes(_ value: Int, _ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
    }

    private static func record(manager: UInt8, _ body: [UInt8]) -> [UInt8] {
        bytes(24 + body.count, 4) + [UInt8](repeating: 0, count: 12) + [0, manager, 0, 0, 0, 0, 0, 0] + body
    }

    private static func creation(_ location: String) -> [UInt8] {
        record(manager: 5, [255, UInt8(location.utf8.count + 5)] + bytes(16400, 4) + location.utf8 + [0])
    }

    /// Two segments with these records, and the offsets of the last record's bytes.
    private static func wal(_ records: [[UInt8]]) -> (bytes: [UInt8], last: [Int]) {
        var wal: [UInt8] = []
        var offsets: [Int] = []
        for record in records {
            offsets = []
            var rest = record[...]
            while !rest.isEmpty {
                if wal.count % page == 0 {
                    let left = rest.count == record.count ? 0 : rest.count
                    let long = wal.count % size == 0 ? bytes(7, 8) + bytes(size, 4) + bytes(page, 4) : []
                    wal +=
                        [0x10, 0xD1, left > 0 ? 1 : 0, 0] + bytes(1, 4) + bytes(size + wal.count, 8) + bytes(left, 8)
                        + long
                }
                let part = rest.prefix(page - wal.count % page)
                if record.count < page { offsets += wal.count..<wal.count + part.count }
                wal += part
                rest = rest.dropFirst(part.count)
            }
            while wal.count % 8 != 0 { wal.append(0) }
        }
        return (wal + [UInt8](repeating: 0, count: 2 * size - wal.count), offsets)
    }

    @Test(
        "A record is found, and hidden without changing its checksum, wherever the end of a segment cuts it",
        arguments: [8, 16, 24, 32, 40, 200], [true, false])
    func found(_ room: Int, _ hiding: Bool) throws {
        let headers = 40 + (Self.size / Self.page - 1) * 24
        let filler = Self.record(manager: 10, [UInt8](repeating: 5, count: Self.size - headers - room - 24))
        let creation = Self.creation("/mnt/fast disk")
        let (original, offsets) = Self.wal([filler, creation])
        var segments = [Array(original[..<Self.size]), Array(original[Self.size...])]
        var open: TablespaceRecords.OpenRecord?
        let first = try TablespaceRecords.find(in: &segments[0], hiding: hiding, open: &open)
        let second = try TablespaceRecords.find(in: &segments[1], hiding: hiding, open: &open)
        let position = LSN(UInt64(2 * Self.size - room))
        #expect(first + second == [.init(position: position, id: 16400, location: "/mnt/fast disk")])
        let after = segments[0] + segments[1]
        let (record, isUnchanged) = (offsets.map { after[$0] }, after == original)
        #expect(hiding ? record[30] == 0 : isUnchanged)
        #expect(CRC32C.checksum(record) == CRC32C.checksum(creation))
    }

    @Test(
        "A location that is too short to hide, and WAL of an unknown version, are refused",
        arguments: ["/ab", "/mnt/disk"])
    func refused(_ location: String) {
        var segment = Array(Self.wal([Self.creation(location)]).bytes[..<Self.size])
        if location != "/ab" { segment[0] = 0xFF }
        var open: TablespaceRecords.OpenRecord?
        #expect(throws: PostgresError.self) { try TablespaceRecords.find(in: &segment, hiding: true, open: &open) }
    }
}
