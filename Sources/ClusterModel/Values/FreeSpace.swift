/// The free space on the disk of a directory that PostgreSQL writes to.
public struct FreeSpace: Hashable, Sendable {
    public var path: String
    public var bytes: UInt64
    /// Whether the WAL is on this disk.
    public var holdsWAL: Bool
    /// What the temporary files of queries occupy on this disk. It is measured only while space is short.
    public var temporaryBytes: UInt64 = 0

    public init(path: String, bytes: UInt64, holdsWAL: Bool = false) {
        self.path = path
        self.bytes = bytes
        self.holdsWAL = holdsWAL
    }

    /// What is free when the running queries have ended.
    package var bytesAfterQueries: UInt64 { bytes + min(temporaryBytes, .max - bytes) }

    /// In words: `240 MB`.
    public var size: String { Self.size(bytes) }

    /// A number of bytes in words.
    public static func size(_ bytes: UInt64) -> String {
        bytes >= 10 << 30 ? "\(bytes >> 30) GB" : "\(bytes >> 20) MB"
    }
}
