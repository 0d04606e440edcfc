/// A member's published role. The stored words are those of Patroni.
public enum MemberRole: String, Hashable, Sendable, CaseIterable {
    case primary
    case replica
    case standbyLeader = "standby_leader"
    /// Was the leader, and is stopping or has just lost the leader key.
    case demoted
    /// The promotion has started but is not confirmed yet.
    case promoted
    /// Has no usable data directory.
    case uninitialized

    /// Parses the stored word; `master` is the old name of `primary`.
    public init?(stored: String) {
        if stored == "master" {
            self = .primary
        } else if let role = MemberRole(rawValue: stored) {
            self = role
        } else {
            return nil
        }
    }
}

/// A member's published state. The stored words are those of Patroni.
public enum MemberState: String, Hashable, Sendable, CaseIterable {
    case initializing = "initializing new cluster"
    case initdbFailed = "initdb failed"
    case runningBootstrapScript = "running custom bootstrap script"
    case bootstrapScriptFailed = "custom bootstrap failed"
    case creatingReplica = "creating replica"
    case running
    case starting
    case startingAfterBootstrap = "starting after custom bootstrap"
    case startFailed = "start failed"
    case restarting
    case restartFailed = "restart failed"
    case stopping
    case stopped
    case stopFailed = "stop failed"
    case crashed
    case unknown
}

/// How a standby receives its WAL, if known.
public enum ReplicationState: String, Hashable, Sendable {
    case streaming
    case inArchiveRecovery = "in archive recovery"
}

/// What stops a member's PostgreSQL when its lease expires. Published in Matriarch's own field.
public enum GuardCoverage: String, Hashable, Sendable {
    /// The guard stops PostgreSQL, even without the agent.
    case guarded
    /// The guard watches a server that it did not start, so PostgreSQL survives the guard's death.
    case adopted
    /// Nothing stops PostgreSQL: the cluster is paused, or there is no guard.
    case unfenced
}

/// What a member publishes about itself: the key `members/<name>`.
public struct Member: Hashable, Sendable {
    /// A stall of PostgreSQL that has lasted for some seconds.
    public enum Stall: String, Hashable, Sendable {
        case lasting
        /// The whole server has been unable to serve clients for `primary_stall_timeout`.
        case disabling
    }

    public var name: String
    public var connURL: String?
    public var apiURL: String?
    /// The word as stored; see `state`.
    public var stateText: String
    public var role: MemberRole?
    public var version: String?
    public var proxyURL: String?
    /// `false` until the checkpoint after a promotion is complete; absent otherwise.
    public var checkpointAfterPromote: Bool?
    public var tags: Tags
    /// Whether the member publishes its zone as `site`. Such a member prefers the last leader's zone in an election, and honors
    /// the zone of a switchover.
    public var knowsSite = false
    public var pendingRestart: Bool
    public var pendingRestartReason: JSONObject?
    public var xlogLocation: LSN?
    public var receiveLSN: LSN?
    public var replayLSN: LSN?
    public var replicationState: ReplicationState?
    public var timeline: Timeline?
    public var scheduledRestart: JSONObject?
    public var isPaused: Bool
    /// Matriarch only: absent if the member runs Patroni.
    public var guardCoverage: GuardCoverage?
    /// Matriarch only: whether the member, as a leader, wants to know its standbys by ``StandbyLogin/member(_:)``. Otherwise
    /// they log in under their own names, as administrators and their scripts expect.
    public var knowsLogins = false
    /// Matriarch only: why this primary completes commits without waiting for a standby, which rules out a takeover.
    public var localCommits: String?
    /// Matriarch only: the restored timeline toward which the member replays, with data that had not reached the restore's target.
    public var replaysToRestore: Timeline?
    /// Matriarch only: see `PeerStatus.keepsTimeline`.
    package var keepsTimeline = false
    /// Matriarch only: see `PeerStatus.remoteTimeline`. Published only if a member has created a timeline with the same number.
    package var remoteTimeline: Timeline?
    /// Matriarch only: the settings that keep the member from leading because its release does not support them.
    public var keptFromLeadingBy: [String] = []
    /// Matriarch only: how far the new copy is, while the member is creating its replica.
    public var copyProgress: CopyProgress?
    /// Matriarch only: how long a lease of the member lasts. A member that says so also takes part when the standbys end a
    /// silent leader's term (`takeover_after`).
    public var lease: Duration?
    /// Matriarch only: whether the member's release gives the mode `quorum` to a cluster that names none. Such a release also
    /// keeps a ``RememberedCluster``.
    package var knowsDefaultMode = false
    /// Matriarch only: the setting of the member's server that keeps such a cluster from getting that mode.
    package var defaultModeObstacle: String?
    /// Matriarch only: the start time of its running PostgreSQL.
    public var serverStart: String?
    /// Matriarch only: PostgreSQL did not start with the configured settings, so the member uses those of the last start.
    public var usesLastSettings = false
    /// Matriarch only.
    public var outdatedPrograms: [OutdatedProgram] = []
    /// Matriarch only: the WAL that the member has archived, or keeps for the archive.
    public var archive: ArchiveProgress?
    /// Matriarch only: whether backup jobs are configured, and the member's release can run them.
    public var runsBackupJobs = false
    /// Matriarch only: whether the standby does not stream because its replay waits for `recovery_min_apply_delay`.
    package var isDelayed = false
    /// Matriarch only: whether the standby cannot get onto the leader's timeline. The leader then completes its WAL segment.
    package var isStuck = false
    /// Matriarch only: whether the member can make the scheduled backups in `wal_archive`. Nil if there are none, or if its
    /// release does not run them as a job.
    public var makesArchiveBackups: Bool?
    /// Matriarch only: the run that the leader has given to this member.
    public var backup: BackupRun?
    /// Matriarch only: for monitoring that reads only the store. No member decides by it.
    public var stall: Stall?
    /// Matriarch only: the systemd unit of the agent, for messages.
    package var unit: String?
    /// The session that owns the key.
    public var session: SessionID?

    public init(name: String, state: MemberState = .unknown) {
        self.name = name
        self.stateText = state.rawValue
        self.tags = Tags()
        self.pendingRestart = false
        self.isPaused = false
    }

    public var state: MemberState {
        get { MemberState(rawValue: stateText) ?? .unknown }
        set { stateText = newValue.rawValue }
    }

    /// Whether the member runs Matriarch: it publishes a fence state.
    public var isMatriarch: Bool { guardCoverage != nil }

    /// The position for comparing members: the highest of written, received and replayed.
    public var position: LSN? { [xlogLocation, receiveLSN, replayLSN].compactMap { $0 }.max() }

    /// Whether the member runs on the history of a restored timeline, or on the way to it.
    package func follows(restored: Timeline) -> Bool {
        replaysToRestore == restored || timeline ?? Timeline(0) >= restored
    }

    /// The name of Matriarch's own field in the member's value.
    public static let ownField = "x_matriarch"

    /// The content of Matriarch's own field; nil if the member runs Patroni.
    public var own: JSONObject? {
        guard let guardCoverage else { return nil }
        var own: JSONObject = ["fence": .string(guardCoverage.rawValue)]
        // Release 0.5.0 turns each of these features off unless the members announce it. Later releases do not read them.
        for flag in ["slots", "majority", "acknowledged", "restore_by_copy", "rolling_restart"] { own[flag] = true }
        if knowsLogins { own["logins"] = true }
        if let localCommits { own["local_commits"] = .string(localCommits) }
        if let replaysToRestore { own["replays_to_restore"] = .integer(Int64(replaysToRestore.number)) }
        if keepsTimeline { own["keeps_timeline"] = true }
        if let remoteTimeline { own["remote_timeline"] = .integer(Int64(remoteTimeline.number)) }
        if !keptFromLeadingBy.isEmpty {
            own["kept_from_leading_by"] = .array(keptFromLeadingBy.map(JSONValue.string))
        }
        if let copyProgress { own["progress"] = .object(copyProgress.object) }
        if let lease { own["lease_ms"] = .integer(lease.milliseconds) }
        if knowsDefaultMode { own["default_mode"] = true }
        own["default_mode_obstacle"] = defaultModeObstacle.map(JSONValue.string)
        if let serverStart { own["server_start"] = .string(serverStart) }
        if usesLastSettings { own["last_settings"] = true }
        if !outdatedPrograms.isEmpty { own["outdated"] = .array(outdatedPrograms.map { .string($0.rawValue) }) }
        own["archive"] = archive?.json
        if isDelayed { own["delayed"] = true }
        if isStuck { own["stuck"] = true }
        if runsBackupJobs { own["backup_jobs"] = true }
        own["archive_backups"] = makesArchiveBackups.map(JSONValue.bool)
        own["backup"] = backup?.json
        own["stall"] = stall.map { .string($0.rawValue) }
        own["unit"] = unit.map(JSONValue.string)
        return own
    }

    /// The member's value as stored.
    public func storedValue() -> JSONValue {
        var object = JSONObject()
        if let connURL { object["conn_url"] = .string(connURL) }
        if let apiURL { object["api_url"] = .string(apiURL) }
        object["state"] = .string(stateText)
        if let role { object["role"] = .string(role.rawValue) }
        if let version { object["version"] = .string(version) }
        if let proxyURL { object["proxy_url"] = .string(proxyURL) }
        if checkpointAfterPromote == false { object["checkpoint_after_promote"] = false }
        let tags = self.tags.published
        if !tags.isEmpty { object["tags"] = .object(tags) }
        if knowsSite, let zone = self.tags.zone { object["site"] = .string(zone) }
        if pendingRestart {
            object["pending_restart"] = true
            if let pendingRestartReason { object["pending_restart_reason"] = .object(pendingRestartReason) }
        }
        func put(_ key: String, _ lsn: LSN?) {
            if let lsn, lsn > .zero { object[key] = .integer(Int64(clamping: lsn.bytes)) }
        }
        put("xlog_location", xlogLocation)
        put("replay_lsn", replayLSN)
        put("receive_lsn", receiveLSN)
        if let replicationState { object["replication_state"] = .string(replicationState.rawValue) }
        if let timeline, timeline.number > 0 { object["timeline"] = .integer(Int64(timeline.number)) }
        if let scheduledRestart { object["scheduled_restart"] = .object(scheduledRestart) }
        if isPaused { object["pause"] = true }
        if let own { object[Self.ownField] = .object(own) }
        return .object(object)
    }

    /// Parses a stored value. Unreadable fields are omitted and listed in `problems`; it never fails.
    public static func read(name: String, value: [UInt8], session: SessionID?) -> (member: Member, problems: [String]) {
        var member = Member(name: name)
        member.session = session
        let text = String(decoding: value, as: UTF8.self)
        var problems: [String] = []
        func restURL(_ text: String?) -> String? {
            guard let text else { return nil }
            if ServiceURL(text)?.isHTTP == true { return text }
            // The text before an @ may be a password.
            let shown = text.split(separator: "@", omittingEmptySubsequences: false).last?.prefix(80) ?? ""
            problems.append(
                "members/\(name): api_url: '\(shown)' is not the URL of a REST API; this member will not be contacted")
            return nil
        }
        if text.hasPrefix("postgres") {
            // The format of very old releases: a URL with the API's URL as a query parameter.
            let parts = text.split(separator: "?", maxSplits: 1)
            member.connURL = parts.first.map(String.init)
            if parts.count == 2 {
                for pair in parts[1].split(separator: "&") where pair.hasPrefix("application_name=") {
                    member.apiURL = restURL(PercentEncoding.decodeQuery(pair.dropFirst("application_name=".count)))
                }
            }
            return (member, problems)
        }
        let parsed: JSONValue
        do {
            parsed = try JSONValue.parse(value)
        } catch {
            return (member, ["members/\(name): not valid JSON: \(error)"])
        }
        guard let object = parsed.object else { return (member, ["members/\(name): not a JSON object"]) }
        func position(_ key: String) -> LSN? {
            guard let value = object[key] else { return nil }
            guard let position = LSN(stored: value) else {
                problems.append("members/\(name): \(key): not a position: \(value.excerpt)")
                return nil
            }
            return position == .zero ? nil : position
        }
        member.connURL = object["conn_url"]?.string
        member.apiURL = restURL(object["api_url"]?.string)
        member.stateText = object["state"]?.string ?? MemberState.unknown.rawValue
        if let role = object["role"]?.string {
            member.role = MemberRole(stored: role)
            if member.role == nil { problems.append("members/\(name): role: '\(role)' is unknown") }
        }
        member.version = object["version"]?.string
        member.proxyURL = object["proxy_url"]?.string
        member.checkpointAfterPromote = object["checkpoint_after_promote"]?.bool
        member.tags = Tags(describedBy: object)
        member.knowsSite = Tags.zoneName(object["site"]) != nil
        member.pendingRestart = object["pending_restart"]?.bool ?? false
        member.pendingRestartReason = object["pending_restart_reason"]?.object
        member.xlogLocation = position("xlog_location")
        member.receiveLSN = position("receive_lsn")
        member.replayLSN = position("replay_lsn")
        member.replicationState = object["replication_state"]?.string.flatMap(ReplicationState.init(rawValue:))
        member.timeline = Timeline(stored: object["timeline"])
        member.scheduledRestart = object["scheduled_restart"]?.object
        member.isPaused = object["pause"]?.bool ?? false
        let own = object[Self.ownField]
        member.guardCoverage = own?["fence"]?.string.flatMap(GuardCoverage.init(rawValue:))
        member.knowsLogins = own?["logins"]?.bool ?? false
        member.localCommits = own?["local_commits"]?.string
        member.replaysToRestore = Timeline(stored: own?["replays_to_restore"])
        member.copyProgress = CopyProgress(own?["progress"])
        member.lease = own?["lease_ms"]?.integer.flatMap { $0 > 0 ? Duration.milliseconds($0).believable : nil }
        member.knowsDefaultMode = own?["default_mode"]?.bool ?? false
        member.defaultModeObstacle = own?["default_mode_obstacle"]?.string
        member.serverStart = own?["server_start"]?.string
        member.usesLastSettings = own?["last_settings"]?.bool ?? false
        member.outdatedPrograms = OutdatedProgram.all(in: own?["outdated"])
        member.archive = own?["archive"].flatMap(ArchiveProgress.init(json:))
        member.isDelayed = own?["delayed"]?.bool ?? false
        member.isStuck = own?["stuck"]?.bool ?? false
        member.runsBackupJobs = own?["backup_jobs"]?.bool ?? false
        member.makesArchiveBackups = own?["archive_backups"]?.bool
        member.backup = own?["backup"].flatMap(BackupRun.init(json:))
        member.stall = own?["stall"]?.string.flatMap(Stall.init)
        member.unit = own?["unit"]?.string
        member.keepsTimeline = own?["keeps_timeline"]?.bool ?? false
        member.remoteTimeline = Timeline(stored: own?["remote_timeline"])
        member.keptFromLeadingBy = own?["kept_from_leading_by"]?.array?.compactMap(\.string) ?? []
        return (member, problems)
    }
}
