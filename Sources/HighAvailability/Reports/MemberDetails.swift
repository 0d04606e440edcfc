package import ClusterModel

/// What operators' commands and the page need, and members do not tell each other: `details` in `GET /patroni?details=true`.
package struct MemberDetails: Sendable {
    package let json: JSONValue
    /// The number of the last decision that changed something.
    package let decision: Int64?
    /// The free space on all disks of its data together.
    package let freeBytes: UInt64?
    /// The free space on the disk of `pg_wal`; nil in release 0.5.0.
    package let freeForWAL: UInt64?
    /// The disk with the least free space, if that is too little.
    package let shortDisk: FreeSpace?
    /// The physical replication slots without a client.
    package let unusedSlots: [String]
    /// How many more standbys a primary needs to satisfy its `synchronous_standby_names`.
    package let lackingStandbys: Int
    package let backupRuns: [BackupRun]
    /// How far the leader has archived the WAL.
    package let archiveEnd: LSN?
    /// The archive has the leader's commits up to that time.
    package let archivedUntil: WallTime?
    /// When the newest complete backup began.
    package let lastBackup: WallTime?
    /// For how long the store has not responded; nil if it does.
    package let storeSilence: Duration?
    /// The same for each member that does not respond.
    package let silentMembers: [String: Duration]
    package let storeRefusal: String?
    /// Empty if PostgreSQL is not running.
    package let parameters: [ServerParameter]
    package let failedTrials: [FailedTrial]
    /// These change when its PostgreSQL or its REST API may accept a login that it has refused. They have no other meaning.
    package let admission: String?
    package let reloads: Int64?
    /// Whether its `pg_hba.conf` changes with its role; nil if it does not say.
    package let hasRulesByRole: Bool?
    /// How the last callback that told a role has failed; nil if it has not.
    package let failedCallback: String?

    init(_ json: JSONValue) {
        self.json = json
        decision = json["decision"]?.integer
        freeBytes = json["free_bytes"]?.integer.map { UInt64(clamping: $0) }
        freeForWAL = json["wal_free_bytes"]?.integer.map { UInt64(clamping: $0) }
        shortDisk = ReportedHealth.line(json["short_disk"]?["path"]).map {
            FreeSpace(path: $0, bytes: UInt64(clamping: json["short_disk"]?["free_bytes"]?.integer ?? 0))
        }
        let unused = json["slots"]?.array?.filter { $0["physical"]?.bool == true && $0["active"]?.bool == false }
        unusedSlots = unused?.compactMap { $0["name"]?.string } ?? []
        lackingStandbys = Int(clamping: json["lacking_standbys"]?.integer ?? 0)
        backupRuns = BackupRun.all(in: json["archive"]?["jobs"])
        archiveEnd = json["archive"]?["end"]?.string.flatMap { LSN(text: $0) }
        func time(_ key: String) -> WallTime? {
            json["archive"]?[key]?.integer.map { WallTime(seconds: min(max($0 / 1000, 0), 1 << 37)) }
        }
        archivedUntil = time("until_ms")
        lastBackup = time("last_backup_ms")
        parameters = ServerParameter.all(in: json["parameters"])
        failedTrials = FailedTrial.all(in: json["failed_trials"])
        admission = json["admission"]?.string
        reloads = json["reloads"]?.integer
        hasRulesByRole = json["rules_by_role"]?.bool
        failedCallback = ReportedHealth.line(json["failed_callback"])
        storeSilence = Duration(reported: json["store_silent_ms"])
        storeRefusal = ReportedHealth.line(json["store_refusal"])
        let silent = json["silent_ms"]?.object?.members ?? []
        silentMembers = silent.reduce(into: [:]) { $0[$1.key] = Duration(reported: $1.value) }
    }

    package static func document(_ status: AgentStatus, callbacks: CallbackReport = CallbackReport(), now: Instant)
        -> JSONValue
    {
        let sample = status.sample
        let archive = status.archive.report
        let free = status.disks.spaces.map(\.bytes).reduce(0, &+)
        let silent = status.activity.silentMembers.sorted { $0.key < $1.key }
        return [
            "decision": .integer(Int64(clamping: status.decisions.last { $0.weight != .routine }?.sequence ?? 0)),
            "free_bytes": status.disks.spaces.isEmpty ? .null : .integer(Int64(clamping: free)),
            "wal_free_bytes": status.disks.spaces.first(where: \.holdsWAL).map { .integer(Int64(clamping: $0.bytes)) }
                ?? .null,
            "short_disk": (status.disks.short ?? status.disks.full).map {
                ["path": .string($0.path), "free_bytes": .integer(Int64(clamping: $0.bytes))]
            } ?? .null,
            "store_silent_ms": status.storeSilentSince.map { .integer((now - $0).milliseconds) } ?? .null,
            "store_refusal": status.storeRefusal.map(JSONValue.string) ?? .null,
            "silent_ms": .object(JSONObject(silent.map { ($0.key, .integer((now - $0.value).milliseconds)) })),
            "slots": .array(
                (sample?.slots ?? []).map { slot in
                    [
                        "name": .string(slot.name), "physical": .bool(slot.isPhysical), "active": .bool(slot.isActive),
                        "lost": .bool(slot.isLost),
                        "wal_bytes": .integer(Int64(clamping: sample?.extraWALKept(by: slot) ?? 0)),
                    ]
                }),
            "lacking_standbys": .integer(Int64(sample.map(countLackingStandbys) ?? 0)),
            "parameters": ServerParameter.json(of: sample == nil ? [] : status.parameters),
            "failed_trials": .array(status.failedTrials.map(\.json)),
            "admission": status.admission.map(JSONValue.string) ?? .null,
            "reloads": .integer(Int64(status.reloads)),
            "rules_by_role": .bool(status.hasRulesByRole),
            "failed_callback": callbacks.lastFailure.map(JSONValue.string) ?? .null,
            "archive": [
                "known": .bool(archive.isKnown), "waiting": .integer(Int64(archive.waiting)),
                "missing": .integer(Int64(status.archive.missing)), "backup_running": .bool(archive.isBackupRunning),
                "last_backup_ms": status.lastBackupAt.map { .integer($0.microseconds / 1000) } ?? .null,
                "jobs": .array(status.backupRuns.map(\.json)),
                "end": status.archive.end.map { .string($0.description) } ?? .null,
                "until_ms": status.archivedUntil.map { .integer($0.microseconds / 1000) } ?? .null,
            ],
        ]
    }

    /// PostgreSQL has already matched the names. A list with `*` is not parsed, and requires at least one standby.
    private static func countLackingStandbys(_ sample: PostgresSample) -> Int {
        guard !sample.isInRecovery else { return 0 }
        let required = SynchronousNames(sample.synchronousNames)?.number ?? 1
        return max(0, required - sample.senders.count { ["sync", "quorum"].contains($0.syncState) })
    }
}

/// What an agent is doing, or why it does nothing: `now` in `GET /decisions`, which `restapi.protect_decisions` protects.
package struct MemberActivity: Sendable {
    package var rule = ""
    package var text = ""
    package var weight = Decision.Weight.routine
    /// Why the last job has failed, such as a start of PostgreSQL, and how long it is until the next attempt.
    package var failure: String?
    package var retryIn: Duration?
    /// What the running job is doing, such as the script that it waits for.
    package var step: String?
    /// Why the standby cannot use its upstream.
    package var upstreamTrouble: String?
    package var storeTrouble: String?
    /// Whether a reinitialization has failed that an operator has requested, and the old data can still start.
    package var mayCancelCopy = false

    /// The same as the machine has it, without ages.
    struct Source: Sendable {
        var activity = MemberActivity()
        var retryAt = Instant.distantPast
        var silentMembers: [String: Instant] = [:]
    }

    package static func document(_ status: AgentStatus, now: Instant) -> JSONValue {
        let activity = status.activity.activity
        let retryAt = status.activity.retryAt
        var object: JSONObject = [
            "rule": .string(activity.rule), "text": .string(activity.text), "weight": .string(activity.weight.rawValue),
        ]
        object["failure"] = activity.failure.map(JSONValue.string)
        object["step"] = activity.step.map(JSONValue.string)
        if retryAt > now { object["retry_ms"] = .integer((retryAt - now).milliseconds) }
        object["upstream_trouble"] = activity.upstreamTrouble.map(JSONValue.string)
        object["store_trouble"] = activity.storeTrouble.map(JSONValue.string)
        if activity.mayCancelCopy { object["may_cancel_copy"] = true }
        return .object(object)
    }
}

extension MemberActivity {
    /// Reads a response to `GET /decisions`; nil for Patroni.
    package init?(decisions: JSONValue?) {
        guard let json = decisions?["now"], let rule = json["rule"]?.string else { return nil }
        let line = ReportedHealth.line
        self.init(
            rule: rule, text: line(json["text"]) ?? "",
            weight: json["weight"]?.string.flatMap(Decision.Weight.init) ?? .routine, failure: line(json["failure"]),
            retryIn: Duration(reported: json["retry_ms"]), step: line(json["step"]),
            upstreamTrouble: line(json["upstream_trouble"]),
            storeTrouble: line(json["store_trouble"]), mayCancelCopy: json["may_cancel_copy"]?.bool == true)
    }
}

extension HAMachine {
    var activity: MemberActivity.Source {
        var activity = MemberActivity(failure: world.jobs.lastFailure, storeTrouble: world.store.trouble)
        activity.mayCancelCopy = world.hasFailedRequestedCopy
        activity.step = world.job?.progress?["step"]?.string
        if let verdict = lastVerdict {
            activity.rule = verdict.rule.description
            activity.text = verdict.text
            activity.weight = verdict.weight
        }
        if case .some(.some(let upstream)) = world.server.receiving.upstream {
            activity.upstreamTrouble = world.server.receiving.check.answer(of: upstream)?.trouble
        }
        return MemberActivity.Source(activity: activity, retryAt: world.jobs.nextAt, silentMembers: world.peers.late)
    }
}

extension Duration {
    /// Milliseconds from another program, limited to a year.
    init?(reported value: JSONValue?) {
        guard let milliseconds = value?.integer else { return nil }
        self = .milliseconds(min(max(milliseconds, 0), 366 * 86_400_000))
    }
}
