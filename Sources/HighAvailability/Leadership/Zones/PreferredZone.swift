/// `preferred_zone`: where the leader should be.
public struct PreferredZone: Hashable, Sendable {
    public var name: String
    /// How long a member there must have been healthy before the leader gives way to it; 0: it never does.
    public var after: Duration

    public init(_ name: String, after: Duration) {
        self.name = name
        self.after = after
    }
}
