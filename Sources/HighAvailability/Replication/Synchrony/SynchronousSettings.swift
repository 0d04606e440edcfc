import ClusterModel

/// What the dynamic configuration says about synchronous replication.
public struct SynchronousSettings: Hashable, Sendable {
    /// `synchronous_mode`.
    public enum Mode: Hashable, Sendable {
        case off
        /// Each commit waits for certain standbys, and each of those may lead after the primary.
        case on
        /// Each commit waits for any so many standbys, and a new leader needs votes.
        case quorum
    }

    public var mode: Mode
    /// `synchronous_mode_strict`: without a standby, commits wait instead of being acknowledged by the primary alone.
    public var isStrict: Bool
    /// `synchronous_zone_strict`, or `remote_only` in strict mode: standbys in the leader's zone are not enough, even if there are
    /// no others. It implies ``isStrict``.
    public var isZoneStrict = false {
        didSet { if isZoneStrict { isStrict = true } }
    }
    /// `synchronous_cross_site`.
    package var zones = ZoneChoice.spread
    /// `synchronous_node_count`: for how many standbys a commit waits.
    public var count: Int
    /// `maximum_lag_on_syncnode`: how many bytes a synchronous standby may be behind the furthest one; nil: any number.
    public var maximumLag: UInt64?

    public init(mode: Mode = .off, isStrict: Bool = false, count: Int = 1, maximumLag: UInt64? = nil) {
        self.mode = mode
        self.isStrict = isStrict
        self.count = count
        self.maximumLag = maximumLag
    }

    public var isOn: Bool { mode != .off }

    /// The value with which every commit waits.
    var blocking: SynchronousNames {
        SynchronousNames(1, of: [SynchronousNames.placeholder], isQuorum: mode == .quorum)
    }

    /// Whether a leader that has a zone completes commits in strict mode with only this standby.
    func suffices(isElsewhere: Bool) -> Bool { (isZoneStrict ? .remoteOnly : zones).admits(isElsewhere: isElsewhere) }
}
