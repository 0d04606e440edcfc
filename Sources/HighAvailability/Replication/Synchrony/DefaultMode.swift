package import ClusterModel

/// The coming change of a cluster that names no `synchronous_mode` to `quorum`.
///
/// The mode is written into the store, because Patroni and release 0.5.0 take a missing key for "off".
package struct DefaultMode: Hashable, Sendable {
    package static let key = "synchronous_mode"
    /// How long nothing must have held the change up.
    static let delay: Duration = .seconds(600)
    /// How often the leader reads the members' keys until then.
    static let readInterval: Duration = .seconds(30)
    package static let remedy =
        "to stay asynchronous, run `matriarch edit-config -s synchronous_mode=false`; to change now, set it to quorum"

    /// What holds the change up; nil if nothing does.
    let obstacle: String?
    /// The standbys for which commits will wait.
    private let standbys: [String]
    /// The slots whose logical replication clients will wait for these standbys.
    private let slots: [String]
    /// The settings that have had no effect so far, and must not get one by this change.
    let dormant: [String]

    /// Nil if the cluster names a mode, or if no member's release would set one.
    init?(_ view: ClusterView, operations: [ClusterOperation: ClusterOperation.Stage]) {
        guard let configuration = view.configuration, !Self.isNamed(in: configuration),
            view.status?.hasNamedMode != true, view.members.contains(where: \.knowsDefaultMode)
        else { return nil }
        obstacle = Self.obstacle(view, operations)
        let able = view.members.filter { $0.name != view.leader?.name && $0.canBeSynchronous }
        let electable = able.filter { !$0.tags.isNoFailover }
        standbys = (electable.isEmpty ? able : electable).map(\.name).sorted()
        slots = configuration["manage_synchronized_standby_slots"]?.flag == nil ? view.status?.failoverSlots ?? [] : []
        let switches = ["synchronous_mode_strict", "synchronous_zone_strict", "takeover_after", "primary_stop_timeout"]
        let count = "synchronous_node_count"
        dormant =
            switches.filter { name in configuration[name].map { !$0.isNull && $0.flag != false } ?? false }
            + (configuration[count]?.lenientInteger ?? 1 > 1 ? [count] : [])
    }

    /// All conditions of the change.
    private static func obstacle(_ view: ClusterView, _ operations: [ClusterOperation: ClusterOperation.Stage])
        -> String?
    {
        let mode = ClusterMode(view: view)
        if mode.isStandbyCluster { return "this is a standby cluster" }
        if mode.isPaused { return "the cluster is paused" }
        if Partnership(view.configuration).pending != nil { return "a demotion of this site is pending" }
        if let why = ClusterOperation.defaultMode.obstacle(among: operations) { return why }
        if let missing = view.missingMembers.first { return "\(missing.name) is missing" }
        guard let leader = view.leaderMember else { return "the cluster has no leader" }
        for member in view.members.sorted(by: { $0.name < $1.name }) {
            if !member.knowsDefaultMode {
                return "\(member.name) runs \(member.isMatriarch ? "an older release" : "Patroni")"
            }
            if let why = member.defaultModeObstacle { return "\(member.name) \(why)" }
            let follows = member.replicationState == .streaming || member.isDelayed || member.tags.isNoStream
            let works = member.name == leader.name ? member.role == .primary : follows
            if member.state != .running || member.stall != nil || !works { return "\(member.name) is not healthy" }
        }
        return nil
    }

    /// What the log, `list` and `doctor` say.
    var announcement: String {
        let delay = "\(Self.delay.milliseconds / 60_000) minutes"
        let when =
            obstacle.map { "That is held up, because \($0)" }
            ?? "That happens once the cluster has been healthy for \(delay)"
        let sentences = ["synchronous_mode is not set, so the leader will set it to quorum", when] + effects
        return sentences.joined(separator: ". ").printable
    }

    var effects: [String] {
        var effects = [
            standbys.isEmpty
                ? "Commits will wait for a standby once there is one"
                : "Commits will wait for a standby (\(standbys.joined(separator: ", ")))"
        ]
        if !slots.isEmpty {
            effects.append("So will the clients of the logical slots \(slots.joined(separator: ", "))")
        }
        if !dormant.isEmpty { effects.append("The same change turns off \(dormant.joined(separator: ", "))") }
        return effects
    }

    package static func isNamed(in configuration: JSONObject?) -> Bool { configuration?[key]?.isNull == false }

    /// A configuration that replaces the stored one keeps its mode, unless it mentions the key.
    package static func keepingMode(of stored: JSONObject?, in replacement: JSONObject) -> JSONObject {
        var result = replacement
        result[key] = replacement[key] ?? stored?[key]
        return result
    }
}
