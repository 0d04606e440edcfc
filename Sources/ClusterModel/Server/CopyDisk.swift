/// A disk that a new copy of the data needs.
public struct CopyDisk: Hashable, Sendable {
    /// A directory on it.
    public var path: String
    public var needed: UInt64
    public var free: UInt64
    /// What the old data occupies there.
    public var old: UInt64

    public init(path: String, needed: UInt64, free: UInt64, old: UInt64 = 0) {
        self.path = path
        self.needed = needed
        self.free = free
        self.old = old
    }
}
