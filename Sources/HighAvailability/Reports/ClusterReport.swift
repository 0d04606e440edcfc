public import ClusterModel

/// A cluster as `GET /cluster` describes it, with the report of each member that was asked.
package struct ClusterReport: Sendable {
    /// The role for people, which follows from the leader key and `/sync`.
    package enum Role: String, Sendable {
        case leader, replica
        case standbyLeader = "standby_leader"
        case synchronous = "sync_standby"
        case quorum = "quorum_standby"

        /// What `GET /cluster` calls a leader whose promotion has begun.
        static let promoted = MemberRole.promoted.rawValue
    }

    /// A position as text, which may be `unknown`, and how many bytes it is behind the leader.
    package struct Position: Sendable {
        package let text: String?
        package let lag: Int64?
    }

    package struct Member: Sendable {
        /// The entry as it was received.
        package let json: JSONObject
        package var name: String
        package var role: Role
        /// A ``MemberState``, or the ``ReplicationState`` of a running standby.
        package var state: String
        package var base: String?
        package let host: String?
        package let port: Int?
        /// The tags as they are stored.
        package let tags: JSONObject
        /// The member's key, as far as the entry shows it.
        package var key: ClusterModel.Member
        package let received: Position
        package let replayed: Position
        /// The only position that Patroni had before 4.1.
        package let position: Position
        /// Nil if the member was not asked, or did not respond.
        package var status: MemberReport? { didSet { wasAsked = true } }
        package private(set) var wasAsked = false
        /// Why it did not respond.
        package var failure: String?
        package var activity: MemberActivity?
        /// Parameters that have to be as high as in the cluster that this one follows, with the values there. Lower ones are
        /// configured, but no restart brings them into effect.
        package private(set) var imposed: [(name: String, value: Int64)] = []

        fileprivate init?(_ json: JSONObject) {
            guard let name = json["name"]?.string else { return nil }
            self.json = json
            self.name = name
            role =
                json["role"] == .string(Role.promoted) ? .leader : json["role"]?.string.flatMap(Role.init) ?? .replica
            let state = json["state"]?.string ?? MemberState.unknown.rawValue
            self.state = state
            base = json["api_url"]?.string.flatMap(ServiceURL.apiBase(of:))
            host = json["host"]?.string
            port = json["port"]?.lenientInteger.map(Int.init)
            tags = json["tags"]?.object ?? [:]
            func read(_ prefix: String) -> Position {
                Position(text: json[prefix + "lsn"]?.string, lag: json[prefix + "lag"]?.lenientInteger)
            }
            // The old position describes the receiver while it streams, and otherwise the replay.
            let isOld = json["receive_lsn"] == nil && json["replay_lsn"] == nil
            position = read("")
            received = isOld && state == "streaming" ? position : read("receive_")
            replayed = isOld && state != "streaming" ? position : read("replay_")
            let bytes = Array(JSONValue.object(json).serialized().utf8)
            key = ClusterModel.Member.read(name: name, value: bytes, session: nil).member
            key.role = role == .leader || role == .standbyLeader ? .primary : .replica
            key.replicationState = ReplicationState(rawValue: state)
            if key.replicationState != nil { key.state = .running }
        }

        /// Moves the parameters that the remote cluster imposes from the pending restart reasons to `imposed`.
        fileprivate mutating func setImposedApart() {
            for name in key.lowered where key.isHeldUp(name) {
                imposed.append((name, key.value("old_value", of: name) ?? 0))
                key.pendingRestartReason?[name] = nil
            }
            if !imposed.isEmpty, key.pendingRestartReason?.isEmpty == true { key.pendingRestart = false }
        }
    }

    /// What the loss of a zone would cause; see ``ZoneLoss``.
    package struct Zone: Sendable {
        package let text: String
        package let isHarmless: Bool
    }

    package struct Switchover: Sendable {
        package var at: String
        package var from: String?
        package var to: String?
        package var site: String?
    }

    package var scope: String?
    package var members: [Member]
    package var isPaused: Bool
    /// The store is unreachable, and the leader keeps its role because the other members confirm it (failsafe mode).
    package var isFailsafeActive: Bool
    /// The store is unreachable, and this is what a member last knew.
    package var isOutdated: Bool
    /// What the store refuses to the member that has answered. It is not among the members if its own key is refused.
    package var refusalAtSource: (member: String, text: String)?
    package var scheduledSwitchover: Switchover?
    package var zones: [Zone]
    /// In asynchronous mode, the only members that may lead, if logical replication clients wait for them.
    package var awaited: AwaitedStandbys?
    /// The key `sync` in the synchronous modes. Patroni does not report it.
    package var sync: SyncState?
    package var slotWarnings: [SlotWarning]
    package var crashFailover: CrashFailover?
    package var missingMembers: [Roster.Entry]
    /// The in-place restore that has not ended.
    package var restore: RestoreRecord?
    package var rollingRestart: RollingRestartRecord?
    /// A demotion of the site waits for its leader's checks.
    package var isDemotionPending: Bool
    package var migration: MigrationMark.State?
    /// The announcement of a ``DefaultMode``.
    package var defaultMode: String?
    /// The leader that lost its key during a pause, if the election waits for it.
    package var unfencedLeader: String?
    /// The dynamic configuration, if it was read.
    package var configuration: JSONObject?
    /// The store's keys, if the report was made from them.
    package private(set) var view: ClusterView?
    /// The REST API that has answered; nil if the store has.
    package var source: String?
    /// What the user calls the cluster, if that may not be its scope.
    package var givenName: String?
    package var storedIdentifier: String?

    package static let identifierKey = "database_system_identifier"

    /// The system identifier, if a member reported it or the store has it.
    package var systemIdentifier: String? {
        members.lazy.compactMap { $0.status?.systemIdentifier }.first ?? storedIdentifier
    }

    /// From an answer to `GET /cluster`; nil if it is something else.
    package init?(_ document: JSONValue) {
        guard let object = document.object, object["members"]?.array != nil else { return nil }
        self.init(document: object, view: nil)
    }

    /// From what the store has.
    package init(_ view: ClusterView, scope: String? = nil) {
        self.init(document: ClusterDocument.make(view: view, scope: scope), view: view)
    }

    private init(document object: JSONObject, view: ClusterView?) {
        let own = object[ClusterModel.Member.ownField]
        self.view = view
        configuration = view?.configuration
        scope = object["scope"]?.string
        members = (object["members"]?.array ?? []).compactMap { $0.object.flatMap(Member.init) }
        isPaused = object["pause"]?.bool ?? false
        isFailsafeActive = object["failsafe_mode_is_active"]?.bool ?? false
        isOutdated = own?["outdated"]?.bool == true
        if let member = own?["store_refusal"]?["member"]?.string,
            let text = ReportedHealth.line(own?["store_refusal"]?["text"])
        {
            refusalAtSource = (member, text)
        }
        scheduledSwitchover = object["scheduled_switchover"]?.object.map {
            Switchover(
                at: $0["at"]?.string ?? "", from: $0["from"]?.string, to: $0["to"]?.string, site: $0["site"]?.string)
        }
        zones = (own?["zones"]?.array ?? []).map {
            Zone(text: $0["text"]?.string ?? "", isHarmless: $0["harmless"]?.bool == true)
        }
        awaited = own?["awaited"].flatMap(AwaitedStandbys.init(json:))
        sync = own?["sync"]?.object.map { SyncState.read(Array(JSONValue.object($0).serialized().utf8)).state }
        slotWarnings = SlotWarning.all(in: own?["slot_warnings"])
        crashFailover = own?["crash_failover"].flatMap(CrashFailover.init(json:))
        missingMembers = Roster.Entry.all(in: own?["missing_members"])
        restore = RestoreRecord(json: own?["restore"])
        rollingRestart = own?["rolling_restart"].flatMap(RollingRestartRecord.init(json:))
        isDemotionPending = own?["demotion_pending"]?.bool == true
        migration = own?["migration"]?.string.flatMap(MigrationMark.State.init)
        defaultMode = own?["default_mode"]?.string?.printable
        unfencedLeader = own?["unfenced_leader"]?.string
        storedIdentifier = object[Self.identifierKey]?.string
        for index in members.indices {
            if let key = view?.member(members[index].name) { members[index].key = key }
            if leader?.role == .standbyLeader { members[index].setImposedApart() }
        }
    }

    package var leader: Member? { members.first(where: \.isLeader) }

    package func isNamed(_ word: String) -> Bool { word == scope || word == givenName }

    package func member(_ name: String) -> Member? { members.first { $0.name == name } }
}

extension ClusterReport.Member {
    package var isLeader: Bool { role == .leader || role == .standbyLeader }
    package var isSynchronous: Bool { role == .synchronous || role == .quorum }
    package var zone: String? { key.tags.zone }
    /// Nil if the member does not run Matriarch.
    package var fence: GuardCoverage? { status?.guardCoverage ?? key.guardCoverage }
    package var health: ReportedHealth { status?.health ?? ReportedHealth(nil) }
}

// MARK: - Writing

/// The document of `GET /cluster`.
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
        if mode.isSynchronous { own["sync"] = view.sync.storedValue() }
        if let warnings = view.status?.slotWarnings, !warnings.isEmpty {
            own["slot_warnings"] = .array(warnings.map(\.json))
        }
        own["crash_failover"] = view.status?.crashFailover?.json
        let missing = view.missingMembers
        if !missing.isEmpty { own["missing_members"] = .array(missing.map(\.json)) }
        if let restore = view.promotions.restore, restore.remark != nil { own["restore"] = restore.json }
        if Partnership(view.configuration).pending != nil { own["demotion_pending"] = true }
        if let mark = view.migration, mark.isUnderWay || mark.state == .moved {
            own["migration"] = .string(mark.state.rawValue)
        }
        own["rolling_restart"] = view.rollingRestart?.storedValue()
        own["default_mode"] = DefaultMode(view, operations: view.operations).map { .string($0.announcement) }
        if view.leader == nil, !mode.isSynchronous || view.sync.isEmpty || view.status?.hasLocalCommits == true {
            own["unfenced_leader"] = view.status?.unfenced.map { .string($0.name) }
        }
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

    /// What a member knows although the store does not respond: its last view, or else only itself.
    package static func outdated(_ status: AgentStatus) -> JSONObject {
        let own: JSONValue = ["name": .string(status.name), "role": "replica", "state": .string(status.state.rawValue)]
        let document = status.view.map { make(view: $0) } ?? ["members": [own]]
        return addingRefusal(of: status, to: document).merging([
            "scope": .string(status.scope), Member.ownField: ["outdated": true],
        ])
    }

    package static func addingRefusal(of status: AgentStatus, to document: JSONObject) -> JSONObject {
        guard let text = status.storeRefusal else { return document }
        return document.merging([
            Member.ownField: ["store_refusal": ["member": .string(status.name), "text": .string(text)]]
        ])
    }

    /// The role for people. It follows from the leader key and `/sync`, and is never stored.
    public static func role(of member: Member, view: ClusterView) -> String {
        role(of: member, view: view, mode: ClusterMode(view: view))
    }

    private static func role(of member: Member, view: ClusterView, mode: ClusterMode) -> String {
        if member.name == view.leader?.name {
            return mode.isStandbyCluster
                ? "standby_leader" : member.role == .promoted ? ClusterReport.Role.promoted : "leader"
        }
        if mode.isSynchronous, view.sync.standbys.contains(where: { $0.lowercased() == member.name.lowercased() }) {
            return mode.isQuorum ? "quorum_standby" : "sync_standby"
        }
        return "replica"
    }

    private static func entry(of member: Member, view: ClusterView, mode: ClusterMode, optime: LSN?) -> JSONObject {
        let role = role(of: member, view: view, mode: mode)
        let isLeader = member.name == view.leader?.name
        var entry: JSONObject = ["name": .string(member.name), "role": .string(role)]
        let replication = isLeader && !mode.isStandbyCluster ? nil : member.replicationState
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
