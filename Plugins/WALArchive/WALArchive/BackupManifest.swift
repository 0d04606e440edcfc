import CSodium
import ClusterModel
import PluginInterfaces

/// PostgreSQL's `backup_manifest`, which has a line for each file of a backup, and then the WAL that the backup needs.
struct BackupManifest {
    struct File: Hashable {
        var size: UInt64
        /// CRC-32C, which pg_basebackup asks for by default.
        var checksum: UInt32
    }

    struct WALRange: Hashable, Sendable {
        var timeline: Timeline
        var start: LSN
        var end: LSN
    }

    static let name = "backup_manifest"

    private let bytes: [UInt8]
    /// The newest timeline comes first. There is at least one.
    let ranges: [WALRange]

    /// Throws unless the text has the checksum that its last line states.
    init(_ bytes: [UInt8]) throws(PluginFailure) {
        let last = bytes.dropLast().lastIndex(of: 10).map { $0 + 1 } ?? 0
        var digest = [UInt8](repeating: 0, count: 32)
        crypto_hash_sha256(&digest, bytes, UInt64(last))
        let stated = (try? JSONValue.parse(Array("{".utf8) + bytes[last...]))?["Manifest-Checksum"]
        guard Self.bytes(stated) == digest,
            let ranges = Self.ranges(inEnd: String(decoding: bytes.suffix(1 << 16), as: UTF8.self))
        else { throw PluginFailure("its manifest is missing or damaged") }
        self.bytes = bytes
        self.ranges = ranges
    }

    /// Throws unless these are the files of the manifest, by their paths. `pg_wal` is checked by reading its WAL.
    func require(_ found: [[UInt8]: File]) throws(PluginFailure) {
        var unlisted = found
        for line in bytes.split(separator: 10) where line.starts(with: "{ \"".utf8) {
            guard let entry = try? JSONValue.parse(line.last == UInt8(ascii: ",") ? line.dropLast() : line),
                let path = entry["Path"]?.string.map({ Array($0.utf8) }) ?? Self.bytes(entry["Encoded-Path"]),
                !Self.isWAL(path)
            else { continue }
            var name: String { String(decoding: path, as: UTF8.self) }
            guard let file = unlisted.removeValue(forKey: path) else { throw PluginFailure("\(name) is missing") }
            guard entry["Size"]?.integer == Int64(clamping: file.size),
                Self.bytes(entry["Checksum"]) == withUnsafeBytes(of: file.checksum.littleEndian, Array.init)
            else { throw PluginFailure("\(name) does not have the size and the checksum that the manifest states") }
        }
        if let path = unlisted.keys.first {
            throw PluginFailure("\(String(decoding: path, as: UTF8.self)) is not in the manifest")
        }
    }

    /// Throws unless these segments have all the WAL that the backup needs.
    func require(_ segments: [WALSegment]) throws(PluginFailure) {
        var reached = ranges.map(\.start).min() ?? .zero
        for segment in segments.sorted(by: { $0.start < $1.start }) where segment.start <= reached {
            reached = max(reached, segment.end)
        }
        if ranges.contains(where: { $0.end > reached }) { throw PluginFailure("its WAL is missing from \(reached) on") }
    }

    static func isWAL(_ path: [UInt8]) -> Bool { path.starts(with: "pg_wal/".utf8) }

    /// From the end of a manifest: `"WAL-Ranges": [{ "Timeline": 1, "Start-LSN": ..., ...`. Nil if there are none.
    static func ranges(inEnd manifest: String) -> [WALRange]? {
        guard let key = manifest.firstRange(of: "\"WAL-Ranges\":"),
            let open = manifest[key.upperBound...].firstIndex(of: "["),
            let close = manifest[open...].firstIndex(of: "]"),
            let entries = (try? JSONValue.parse(String(manifest[open...close])))?.array
        else { return nil }
        let ranges = entries.compactMap { entry -> WALRange? in
            guard let timeline = Timeline(stored: entry["Timeline"]),
                let start = entry["Start-LSN"]?.string.flatMap({ LSN(text: $0) }),
                let end = entry["End-LSN"]?.string.flatMap({ LSN(text: $0) })
            else { return nil }
            return WALRange(timeline: timeline, start: start, end: end)
        }
        return ranges.isEmpty || ranges.count < entries.count ? nil : ranges
    }

    /// Of a string of hexadecimal digits.
    private static func bytes(_ value: JSONValue?) -> [UInt8]? {
        value?.string.flatMap { Hexadecimal.bytes($0) }
    }
}
