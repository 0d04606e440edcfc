/// The free space on the disk of a directory that PostgreSQL writes to.
public struct FreeSpace: Hashable, Sendable {
    public var path: String
    public var bytes: UInt64
    /// Whether the WAL is on this disk.
    public var holdsWAL: Bool

    public init(path: String, bytes: UInt64, holdsWAL: Bool = false) {
        self.path = path
        self.bytes = bytes
        self.holdsWAL = holdsWAL
    }

    /// In words: `240 MB`.
    public var size: String { Self.size(bytes) }

    /// A number of bytes in words.
    public static func size(_ bytes: UInt64) -> String {
        bytes >= 10 << 30 ? "\(bytes >> 30) GB" : "\(bytes >> 20) MB"
    }
}
