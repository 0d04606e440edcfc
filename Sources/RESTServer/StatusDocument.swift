public import ClusterModel
public import HighAvailability

/// The status document: the body of `GET /patroni`, of health checks, and of the members' stream.
public enum StatusDocument {
    public static func make(status: AgentStatus, now: Instant) -> JSONObject {
        make(LiveStatus(status, now: now))
    }

    static func make(_ live: LiveStatus, withSite: Bool = false) -> JSONObject {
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
        var own: JSONObject = [
            "fence": .string(status.guardCoverage.rawValue), "silent": .bool(status.acceptsNoWrites),
            "version": .string(matriarchVersion),
        ]
        if !status.instance.isEmpty { own["instance"] = .string(status.instance) }
        if status.isAccepting { own["accepting"] = true }
        if status.hasLetGo { own["let_go"] = true }
        if let ballot = status.ballot { own["ballot"] = .string(ballot.description) }
        if let term = status.silentTerm { own["silent_term"] = .string(term.description) }
        if let silences = silences(status.silences) { own["leader_silences"] = .object(silences) }
        if status.hasUnprovenSlots { own["unproven_slots"] = true }
        own["ready_slots"] = .array(status.readySlots.map(JSONValue.string))
        if let why = status.refusedSwitchover { own["refused_switchover"] = .string(why) }
        if let notice = status.handover { own["handover"] = notice.json }
        if let report = status.candidacy { own["candidacy"] = report.json }
        if let term = status.term { own["term"] = .string(term.description) }
        if let timeline = status.timeline { own["timeline"] = .integer(Int64(timeline.number)) }
        if status.newestFence > .none { own["newest_term"] = .string(status.newestFence.description) }
        if let list = status.failsafeList { own["failsafe_list"] = .string(list.description) }
        if status.removals > 0 { own["removals"] = .integer(status.removals) }
        if let grant = status.grant {
            own["failsafe_granted_to"] = .string(grant.holder)
            own["failsafe_grant_ms"] = .integer(grant.lasts.milliseconds)
        }
        if !status.keptFromLeadingBy.isEmpty {
            own["kept_from_leading_by"] = .array(status.keptFromLeadingBy.map(JSONValue.string))
        }
        if let sample = live.recentSample { own["position"] = .integer(Int64(clamping: sample.position.bytes)) }
        if let wait = live.recentSample?.replayWait { own["replay_wait"] = wait.json }
        if !status.walClients.isEmpty { own["wal_clients"] = .array(status.walClients.map(\.json)) }
        if status.isSampleOld, let sample = live.sample { own["was_in_recovery"] = .bool(sample.isInRecovery) }
        if let value = live.sample?.synchronousCommit, value != "on" { own["synchronous_commit"] = .string(value) }
        let logical = status.logicalReplication.json
        if !logical.isEmpty { own["logical_replication"] = .object(logical) }
        put(status.health, into: &own)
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

    private static func put(_ health: HealthStatus, into own: inout JSONObject) {
        if let stall = health.stall {
            var object: JSONObject = [
                "reason": .string(stall.reason), "since": .string(stall.since.iso8601(fractionDigits: 0)),
                "exceeded": .bool(stall.isExceeded), "own_check": .bool(stall.isOwnCheck),
            ]
            object["stays"] = stall.stays.map(JSONValue.string)
            own["stall"] = .object(object)
        }
        if let last = health.shortStalls.last {
            own["short_stalls"] = [
                "last_days": .integer(Int64(health.shortStalls.count)),
                "longest_ms": .integer(health.shortStalls.map(\.lasted.milliseconds).max() ?? 0),
                "last_at": .string(last.at.iso8601(fractionDigits: 0)),
            ]
        }
        if let check = health.ownCheck {
            own["health_check"] = [
                "passing": .bool(check.failure == nil), "failures": .integer(Int64(check.failures)),
                "result": .string(check.failure ?? "passed"),
            ]
        }
    }

    /// What only the page and `matriarch restore` need, and members do not tell each other.
    static func details(_ status: AgentStatus, now: Instant) -> JSONValue {
        let sample = LiveStatus(status, now: now).sample
        let archive = status.archive.report
        let free = status.disks.spaces.map(\.bytes).reduce(0, &+)
        return [
            "decision": .integer(Int64(clamping: status.decisions.last { $0.weight != .routine }?.sequence ?? 0)),
            "free_bytes": status.disks.spaces.isEmpty ? .null : .integer(Int64(clamping: free)),
            "slots": .array(
                (sample?.slots ?? []).map { slot in
                    [
                        "name": .string(slot.name), "physical": .bool(slot.isPhysical), "active": .bool(slot.isActive),
                        "lost": .bool(slot.isLost),
                        "wal_bytes": .integer(Int64(clamping: sample?.walKept(by: slot) ?? 0)),
                    ]
                }),
            "archive": [
                "known": .bool(archive.isKnown), "waiting": .integer(Int64(archive.waiting)),
                "missing": .integer(Int64(status.archive.missing)), "backup_running": .bool(archive.isBackupRunning),
                "last_backup_ms": archive.lastBackupAt.map { .integer($0.microseconds / 1000) } ?? .null,
            ],
        ]
    }

    /// How often this member did not hear the leader, for `matriarch list`.
    private static func silences(_ report: SilenceReport) -> JSONObject? {
        guard let last = report.latest.last else { return nil }
        return [
            "last_days": .integer(Int64(report.latest.count)),
            "false_alarms": .integer(Int64(report.latest.count(where: \.wasFalseAlarm))),
            "takeovers": .integer(Int64(report.latest.count(where: \.wasEnough))),
            "last_at": .string(last.at.iso8601(fractionDigits: 0)),
        ]
    }
}
