public import ClusterModel

/// The document of `GET /cluster`, also what the operator's `list` prints.
public enum ClusterDocument {
    /// Renders a view of the store, with `scope` if it is given.
    public static func make(view: ClusterView, scope: String? = nil) -> JSONObject {
        let mode = ClusterMode(view: view)
        let optime = view.status?.optime
        var document = JSONObject()
        document["members"] = .array(
            view.members.sorted { $0.name < $1.name }.map { member in
                .object(entry(of: member, view: view, mode: mode, optime: optime))
            })
        if let scope { document["scope"] = .string(scope) }
        if view.isPaused { document["pause"] = true }
        let zones = ZoneLoss.all(in: view)
        var own = JSONObject()
        if !zones.isEmpty { own["zones"] = .array(zones.map(\.json)) }
        if !mode.isStandbyCluster, let awaited = view.awaitedStandbys { own["awaited"] = awaited.json }
        if let warnings = view.status?.slotWarnings, !warnings.isEmpty {
            own["slot_warnings"] = .array(warnings.map(\.json))
        }
        let missing = view.missingMembers
        if !missing.isEmpty { own["missing_members"] = .array(missing.map(\.json)) }
        if let restore = view.promotions.restore, restore.remark != nil { own["restore"] = restore.json }
        if Partnership(view.configuration).pending != nil { own["demotion_pending"] = true }
        own["rolling_restart"] = view.rollingRestart?.storedValue()
        if !own.isEmpty { document[Member.ownField] = .object(own) }
        if let request = view.failover, let scheduled = request.scheduledAt {
            var switchover: JSONObject = ["at": .string(request.scheduledText ?? scheduled.iso8601())]
            if let leader = request.leader { switchover["from"] = .string(leader) }
            if let candidate = request.candidate { switchover["to"] = .string(candidate) }
            if let zone = request.zone { switchover["site"] = .string(zone) }
            document["scheduled_switchover"] = .object(switchover)
        }
        return document
    }

    /// The role for people. It follows from the leader key and `/sync`, and is never stored.
    public static func role(of member: Member, view: ClusterView) -> String {
        role(of: member, view: view, mode: ClusterMode(view: view))
    }

    private static func role(of member: Member, view: ClusterView, mode: ClusterMode) -> String {
        if member.name == view.leader?.name { return mode.isStandbyCluster ? "standby_leader" : "leader" }
        if mode.isSynchronous, view.sync.standbys.contains(where: { $0.lowercased() == member.name.lowercased() }) {
            return mode.isQuorum ? "quorum_standby" : "sync_standby"
        }
        return "replica"
    }

    private static func entry(of member: Member, view: ClusterView, mode: ClusterMode, optime: LSN?) -> JSONObject {
        let role = role(of: member, view: view, mode: mode)
        let isLeader = member.name == view.leader?.name
        var entry: JSONObject = ["name": .string(member.name), "role": .string(role)]
        let replication = role == "leader" ? nil : member.replicationState
        entry["state"] = .string(replication?.rawValue ?? member.stateText)
        if let apiURL = member.apiURL { entry["api_url"] = .string(apiURL) }
        if let server = member.connURL.flatMap({ ServiceURL($0)?.address }) {
            entry["host"] = .string(server.host)
            entry["port"] = .integer(Int64(server.port ?? 5432))
        }
        if let timeline = member.timeline { entry["timeline"] = .integer(Int64(timeline.number)) }
        if member.pendingRestart {
            entry["pending_restart"] = true
            if let reason = member.pendingRestartReason { entry["pending_restart_reason"] = .object(reason) }
        }
        if let scheduled = member.scheduledRestart { entry["scheduled_restart"] = .object(scheduled) }
        let tags = member.tags.values
        if !tags.isEmpty { entry["tags"] = .object(tags) }
        if member.knowsSite, let zone = member.tags.zone { entry["site"] = .string(zone) }
        if !isLeader {
            for (prefix, position) in [
                ("receive_", member.receiveLSN), ("replay_", member.replayLSN), ("", member.xlogLocation),
            ] {
                guard let position else {
                    entry[prefix + "lag"] = "unknown"
                    entry[prefix + "lsn"] = "unknown"
                    continue
                }
                entry[prefix + "lag"] = .integer(Int64(clamping: (optime ?? .zero).bytes(aheadOf: position)))
                entry[prefix + "lsn"] = .string(position.description)
            }
        }
        if let own = member.own { entry[Member.ownField] = .object(own) }
        return entry
    }
}

/// The kind of cluster, according to the dynamic configuration.
public struct ClusterMode: Hashable, Sendable {
    /// The whole cluster follows another one.
    public var isStandbyCluster: Bool
    public var isSynchronous: Bool
    /// Synchronous, by quorum.
    public var isQuorum: Bool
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
