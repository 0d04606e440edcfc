public import ClusterModel

/// The kind of cluster, according to the dynamic configuration.
public struct ClusterMode: Hashable, Sendable {
    /// The whole cluster follows another one.
    public var isStandbyCluster: Bool
    public var isSynchronous: Bool
    /// Synchronous, by quorum.
    public var isQuorum: Bool
    /// Commits wait while no standby is synchronous.
    package var isStrict: Bool
    package var isPaused: Bool
    /// `failsafe_mode` is on.
    public var isFailsafe: Bool

    public init(view: ClusterView?) {
        self.init(configuration: view?.configuration)
    }

    /// Reads a dynamic configuration.
    public init(configuration: JSONObject?) {
        self.isStandbyCluster = ClusterMode.isStandbyCluster(configuration)
        let mode = configuration?["synchronous_mode"]
        self.isQuorum = mode?.string?.lowercased() == "quorum"
        // With a wrong value, the leader may have the mode on. If it has not, `/sync` is empty and keeps nobody from leading.
        self.isSynchronous = mode.map { !$0.isNull && $0.flag != false } ?? false
        self.isStrict =
            isSynchronous && !isStandbyCluster
            && ["synchronous_mode_strict", "synchronous_zone_strict"].contains { configuration?[$0]?.flag == true }
        self.isPaused = configuration?["pause"]?.flag == true
        self.isFailsafe = configuration.map(ClusterMode.isFailsafe) ?? false
    }

    /// Whether the section `standby_cluster` of a dynamic configuration has any effect.
    static func isStandbyCluster(_ configuration: JSONObject?) -> Bool {
        guard let standby = configuration?["standby_cluster"]?.object else { return false }
        return ["host", "port", "restore_command"].contains { name in
            switch standby[name] {
            case nil, .null?: false
            case .string(let text)?: !text.isEmpty
            case .integer(let number)?: number != 0
            default: true
            }
        }
    }

    /// Whether a dynamic configuration turns the failsafe on.
    static func isFailsafe(_ configuration: JSONObject) -> Bool {
        configuration["failsafe_mode"]?.flag == true
    }

    /// Whether a dynamic configuration lets a majority be enough in failsafe mode.
    static func wantsMajority(_ configuration: JSONObject) -> Bool {
        configuration["failsafe_majority"]?.flag == true
    }
}
