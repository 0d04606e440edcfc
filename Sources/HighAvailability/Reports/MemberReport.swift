package import ClusterModel

/// What a member says about itself: the body of `GET /patroni`, of health checks, and of the members' stream.
///
/// It also has the fields of ``PeerStatus``, which are those that other members decide by.
@dynamicMemberLookup
package struct MemberReport: Sendable {
    /// The document as it was received.
    package let json: JSONObject
    package let peer: PeerStatus
    /// Nil if the member runs Patroni.
    package let release: String?
    package let patroniVersion: String?
    package let serverVersion: Int64?
    package let serverStart: String?
    package let replayedPosition: LSN?
    /// The time of the last commit that was replayed.
    package let replayedCommit: WallTime?
    /// The application names of the standbys that it sends WAL to.
    package let receivers: [String]
    package let pendingRestartReason: JSONObject?
    /// Whether it publishes its zone as `site`.
    package let knowsSite: Bool
    package let knowsLeader: Bool
    package let isFailsafeActive: Bool
    package let storeLastSeen: WallTime?
    package let job: String?
    package let progress: CopyProgress?
    package let health: ReportedHealth
    /// The server's own value.
    package let synchronousCommit: SynchronousCommit
    package let logicalReplication: LogicalReplicationStatus
    /// Disks, slots and recovery commands. Those about the archive are among them, and also by themselves.
    package let storageWarnings: [String]
    package let archiveWarnings: [String]
    /// Whether WAL is missing from the archive, or unconfirmed there.
    package let isArchiveBroken: Bool
    /// Settings that are not in effect.
    package let configurationWarnings: [String]
    /// What a leader knows of the partner site.
    package let partner: Partner?
    /// Only with `?site=true`.
    package let site: SiteReport?
    /// Only with `?details=true`.
    package let details: MemberDetails?

    package struct Partner: Sendable {
        package let text: String
        package let isHealthy: Bool
    }

    package subscript<Value>(dynamicMember path: KeyPath<PeerStatus, Value>) -> Value { peer[keyPath: path] }

    /// Reads a document from Matriarch or Patroni. Missing and invalid fields are unknown.
    package init(_ json: JSONObject, name: String = "") {
        func texts(_ value: JSONValue?) -> [String] { value?.array?.compactMap(\.string) ?? [] }
        let own = json[Member.ownField]
        self.json = json
        peer = PeerStatus.read(name: name, document: json, askedAt: .distantPast)
        release = own.map { $0["version"]?.string ?? "?" }
        patroniVersion = json["patroni"]?["version"]?.string
        serverVersion = json["server_version"]?.lenientInteger
        serverStart = json["postmaster_start_time"]?.string
        replayedPosition = LSN(stored: json["xlog"]?["replayed_location"])
        replayedCommit = json["xlog"]?["replayed_timestamp"]?.string.flatMap(WallTime.parse)?.time
        receivers = json["replication"]?.array?.compactMap { $0["application_name"]?.string } ?? []
        pendingRestartReason = json["pending_restart_reason"]?.object
        knowsSite = json["site"] != nil
        knowsLeader = json["cluster_unlocked"] == nil
        isFailsafeActive = json["failsafe_mode_is_active"]?.bool == true
        storeLastSeen = json["dcs_last_seen"]?.integer.map { WallTime(seconds: min(max($0, 0), 1 << 40)) }
        job = own?["job"]?.string
        progress = CopyProgress(own?["progress"])
        health = ReportedHealth(own)
        synchronousCommit = own?["synchronous_commit"]?.string.flatMap(SynchronousCommit.init(setting:)) ?? .on
        logicalReplication = LogicalReplicationStatus(json: own?["logical_replication"])
        storageWarnings = texts(own?["storage_warnings"])
        let archive = own?["archive"]
        archiveWarnings = texts(archive?["warnings"])
        isArchiveBroken = archive?["missing"]?.integer ?? 0 > 0 || !texts(archive?["unconfirmed"]).isEmpty
        configurationWarnings = texts(own?["configuration_warnings"])
        partner = own?["partner"]?["text"]?.string.map {
            Partner(text: $0, isHealthy: own?["partner"]?["healthy"]?.bool == true)
        }
        site = SiteReport(json: own?["site"])
        details = json["details"].map(MemberDetails.init)
    }
}

// MARK: - Writing

extension MemberReport {
    package static func document(status: AgentStatus, now: Instant) -> JSONObject {
        document(of: LiveStatus(status, now: now))
    }

    package static func document(of live: LiveStatus, withSite: Bool = false) -> JSONObject {
        let status = live.status
        var document: JSONObject = ["state": .string(live.state.rawValue)]
        if let sample = live.sample, !sample.postmasterStartTime.isEmpty {
            document["postmaster_start_time"] = .string(sample.postmasterStartTime)
        }
        document["role"] = .string(live.role.rawValue)
        if let sample = live.recentSample { put(sample, live: live, into: &document) }
        if status.isPaused { document["pause"] = true }
        if live.isUnlocked { document["cluster_unlocked"] = true }
        if status.isFailsafeActive { document["failsafe_mode_is_active"] = true }
        if let seen = status.storeLastSeen { document["dcs_last_seen"] = .integer(seen.seconds) }
        let tags = status.tags.published
        if !tags.isEmpty { document["tags"] = .object(tags) }
        if let zone = status.tags.zone { document["site"] = .string(zone) }
        if let identifier = status.systemIdentifier ?? live.sample?.systemIdentifier {
            document["database_system_identifier"] = .string(identifier)
        }
        if let reason = live.pendingRestart {
            document["pending_restart"] = true
            if !reason.isEmpty { document["pending_restart_reason"] = .object(reason) }
        }
        if status.watchdogFailed { document["watchdog_failed"] = true }
        document["patroni"] = .object([
            "version": .string(advertisedVersion), "scope": .string(status.scope), "name": .string(status.name),
        ])
        if var scheduled = status.scheduledRestart {
            scheduled["postmaster_start_time"] = nil
            document["scheduled_restart"] = .object(scheduled)
        }
        var own = own(live)
        if withSite {
            own["site"] = SiteReport(status, isOutdated: live.view == nil && live.sample?.isInRecovery != false)?.json
        }
        document[Member.ownField] = .object(own)
        return document
    }

    private static func put(_ sample: PostgresSample, live: LiveStatus, into document: inout JSONObject) {
        document["server_version"] = .integer(Int64(sample.serverVersion))
        if sample.isInRecovery {
            document["xlog"] = .object([
                "received_location": .integer(Int64(clamping: live.receivedPosition.bytes)),
                "replayed_location": .integer(Int64(clamping: live.replayedPosition.bytes)),
                "replayed_timestamp": sample.replayTimestamp.map(JSONValue.string) ?? .null,
                "paused": .bool(sample.isReplayPaused),
            ])
        } else {
            document["xlog"] = .object(["location": .integer(Int64(clamping: sample.position.bytes))])
        }
        if live.isSyncStandby { document["sync_standby"] = true }
        if live.isQuorumStandby { document["quorum_standby"] = true }
        document["timeline"] = sample.timeline.number == 0 ? .null : .integer(Int64(sample.timeline.number))
        if let state = sample.replicationState { document["replication_state"] = .string(state.rawValue) }
        guard !sample.senders.isEmpty else { return }
        document["replication"] = .array(
            sample.senders.map { sender in
                [
                    "usename": .string(sender.user),
                    "application_name": .string(StandbyLogin.memberName(sender.applicationName)),
                    "client_addr": sender.clientAddress.map(JSONValue.string) ?? .null,
                    "state": .string(sender.state), "sync_state": .string(sender.syncState),
                    "sync_priority": .integer(Int64(sender.syncPriority)),
                ]
            })
    }

    /// Fields that only Matriarch members read.
    private static func own(_ live: LiveStatus) -> JSONObject {
        let status = live.status
        var own = status.peer.ownFields
        own["version"] = .string(matriarchVersion)
        if !status.instance.isEmpty { own["instance"] = .string(status.instance) }
        if let term = status.term { own["term"] = .string(term.description) }
        if let sample = live.recentSample { own["position"] = .integer(Int64(clamping: sample.position.bytes)) }
        if let wait = live.recentSample?.replayWait { own["replay_wait"] = wait.json }
        if status.isSampleOld, let sample = live.sample { own["was_in_recovery"] = .bool(sample.isInRecovery) }
        if let value = live.sample?.synchronousCommit, value != "on" { own["synchronous_commit"] = .string(value) }
        let logical = status.logicalReplication.json
        if !logical.isEmpty { own["logical_replication"] = .object(logical) }
        ReportedHealth.put(status, into: &own)
        // If slots are the cause, they are named with the remedy.
        let warnings =
            (status.tightSlots.isEmpty ? status.disks.warnings : status.tightSlots.map(\.text))
            + [status.lackOfRoom, status.recoveryWarning, status.unfencedWarning].compactMap(\.self)
            + status.archive.warnings
        if !warnings.isEmpty { own["storage_warnings"] = .array(warnings.map(JSONValue.string)) }
        if !status.archive.warnings.isEmpty {
            own["archive"] = [
                "warnings": .array(status.archive.warnings.map(JSONValue.string)),
                "missing": .integer(Int64(status.archive.missing)),
                "unconfirmed": .array(status.archive.unconfirmed.map(JSONValue.string)),
            ]
        }
        if !status.configurationRemarks.isEmpty {
            own["configuration_warnings"] = .array(status.configurationRemarks.map(JSONValue.string))
        }
        own["partner"] = status.partner?.json
        if let job = status.job { own["job"] = .string(job) }
        if let progress = status.progress { own["progress"] = .object(progress) }
        return own
    }
}
