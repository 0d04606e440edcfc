package import ClusterModel
package import HighAvailability

/// The text of `GET /metrics`, in Prometheus format. Matriarch's own metrics have their own prefix.
package enum MetricsDocument {
    /// - Parameter certificateEnd: when the REST API's certificate expires; nil without TLS.
    package static func make(
        status: AgentStatus, callbacks: CallbackReport = CallbackReport(), certificateEnd: WallTime? = nil, now: Instant
    ) -> String {
        let live = LiveStatus(status, now: now)
        var page = Page(labels: "{scope=\"\(escaped(status.scope))\",name=\"\(escaped(status.name))\"}")
        let sample = live.sample
        let isPrimary = live.role == .primary
        page.gauge(
            "patroni_version", "Patroni version that this API is compatible with, without periods.", paddedVersion)
        page.flag("patroni_postgres_running", "1 if PostgreSQL runs.", live.isRunning)
        page.gauge(
            "patroni_postmaster_start_time", "Epoch seconds since PostgreSQL started.",
            epoch(sample?.postmasterStartTime))
        page.flag("patroni_primary", "1 if this member is the primary.", isPrimary)
        // Patroni 4 no longer has this name, but public alert rules use it, and never fire without it.
        page.flag("patroni_master", "The old name of patroni_primary.", isPrimary)
        page.counter(
            "patroni_xlog_location", "Position of the primary's WAL, 0 on a standby.",
            sample?.isInRecovery == false ? sample?.position : nil)
        page.flag("patroni_standby_leader", "1 if this member is the standby leader.", live.role == .standbyLeader)
        page.flag("patroni_replica", "1 if this member is a replica.", live.role == .replica)
        page.flag("patroni_sync_standby", "1 if this member is a synchronous standby.", live.isSyncStandby)
        page.flag("patroni_quorum_standby", "1 if this member is a quorum standby.", live.isQuorumStandby)
        let isStandby = sample?.isInRecovery == true
        page.counter(
            "patroni_xlog_received_location", "Position of the WAL received, 0 on a primary.",
            isStandby ? live.receivedPosition : nil)
        page.counter(
            "patroni_xlog_replayed_location", "Position of the WAL replayed, 0 on a primary.",
            isStandby ? live.replayedPosition : nil)
        page.gauge(
            "patroni_xlog_replayed_timestamp", "Epoch seconds of the last transaction replayed, 0 if none.",
            isStandby ? epoch(sample?.replayTimestamp) : "0")
        page.flag("patroni_xlog_paused", "1 if replay is paused.", isStandby && sample?.isReplayPaused == true)
        if sample != nil {
            page.flag(
                "patroni_postgres_streaming", "1 if the standby streams.", live.replicationState == .streaming)
            page.flag(
                "patroni_postgres_in_archive_recovery", "1 if the standby reads its WAL from the archive.",
                live.replicationState == .inArchiveRecovery)
        }
        page.gauge(
            "patroni_postgres_server_version", "Version of PostgreSQL, 0 if it does not respond.",
            String(sample?.serverVersion ?? 0))
        page.flag("patroni_cluster_unlocked", "1 if the cluster has no leader.", live.isUnlocked)
        page.flag(
            "patroni_failsafe_mode_is_active", "1 if the failsafe mode is active.", status.isFailsafeActive)
        page.flag("patroni_failsafe_mode_enabled", "1 if the failsafe mode is configured.", live.mode.isFailsafe)
        page.flag(
            "patroni_failsafe_member", "1 if this member is in the key 'failsafe'.",
            live.view?.failsafe?[status.name] != nil)
        page.gauge(
            "patroni_postgres_timeline", "PostgreSQL's timeline, 0 if unknown.",
            String(sample?.timeline.number ?? 0))
        page.gauge(
            "patroni_dcs_last_seen", "Epoch seconds when the store (DCS) last responded.",
            String(status.storeLastSeen?.seconds ?? 0))
        page.flag("patroni_pending_restart", "1 if PostgreSQL has to be restarted.", live.pendingRestart != nil)
        page.series(
            "matriarch_program_outdated", "1 if the running program differs from the installed one.", ["program"],
            OutdatedProgram.allCases.map { ([$0.rawValue], status.outdatedPrograms.contains($0) ? "1" : "0") })
        page.flag(
            "matriarch_rolling_restart_stopped", "1 if the last rolling restart has failed or was cancelled.",
            status.view?.rollingRestart?.state == .stopped)
        page.flag("patroni_is_paused", "1 if the cluster is paused.", status.isPaused)
        page.gauge(
            "patroni_postgres_state",
            "State of PostgreSQL as a number: " + stateCodes.map { "\($0.code) \($0.state)" }.joined(separator: ", ")
                + ".",
            String(stateCodes.first { $0.state == live.state.rawValue }?.code ?? -1))
        page.gauge(
            "patroni_failover_priority", "Failover priority of this member, 0 if it cannot be promoted.",
            String(status.tags.failoverPriority))
        if let certificateEnd {
            page.gauge(
                "patroni_restapi_certificate_expiry", "Epoch seconds at which the certificate in use expires.",
                String(certificateEnd.seconds))
        }
        addOwn(&page, live, callbacks, now)
        addHealth(&page, live)
        if let partner = status.partner { add(partner, &page) }
        return page.text
    }

    private static func add(_ partner: PartnerStatus, _ page: inout Page) {
        page.flag("matriarch_partner_reachable", "1 if the partner site responds.", partner.isReachable)
        page.flag("matriarch_partner_healthy", "1 if one site follows the other as it should.", partner.problem == nil)
        page.series(
            "matriarch_partner_role", "The role that the partner site last reported.", ["role"],
            [([partner.role?.rawValue ?? "unknown"], "1")])
        if let bytes = partner.bytesAtRisk {
            page.gauge("matriarch_partner_at_risk_bytes", "WAL that only the primary site has.", String(bytes))
        }
        if let time = partner.timeAtRisk {
            page.gauge(
                "matriarch_partner_at_risk_seconds", "Age of the oldest WAL that only the primary site has.",
                String(Double(time.milliseconds) / 1000))
        }
    }

    private static func addHealth(_ page: inout Page, _ live: LiveStatus) {
        func seconds(_ duration: Duration) -> String { String(Double(max(0, duration.milliseconds)) / 1000) }
        let health = live.status.health
        page.flag("matriarch_stalled", "1 if a health check of this member does not succeed.", health.stall != nil)
        page.gauge(
            "matriarch_stall_seconds", "How long the present stall has lasted; 0 if there is none.",
            seconds(health.stall?.lasted ?? .zero))
        page.count("matriarch_stalls_total", "Stalls of a second or more, since the agent started.", health.stallCount)
        if let sample = live.sample {
            page.gauge(
                "matriarch_sample_age_seconds", "Time since PostgreSQL last answered the agent's query.",
                seconds(live.now - sample.takenAt))
        }
        guard let check = health.ownCheck else { return }
        page.flag("matriarch_health_check_passing", "1 if the last run of health_check passed.", check.failure == nil)
        page.gauge(
            "matriarch_health_check_failures", "Number of consecutive failed runs of health_check.",
            String(check.failures))
    }

    /// What only Matriarch has.
    private static func addOwn(
        _ page: inout Page, _ live: LiveStatus, _ callbacks: CallbackReport, _ now: Instant
    ) {
        let status = live.status
        let sample = live.sample
        page.flag("matriarch_guarded", "1 if a guard enforces the lease.", status.guardCoverage == .guarded)
        page.flag("matriarch_silent", "1 if no PostgreSQL process is running.", status.acceptsNoWrites)
        page.flag("matriarch_holds_lease", "1 if this member holds the leader key.", live.holdsLease)
        let left = max(status.leaderUntil.map { $0 - now } ?? .zero, .zero)
        page.gauge(
            "matriarch_lease_left_seconds",
            "Seconds until the guard stops this leader unless its lease is renewed; 0 on other members.",
            String(Double(left.milliseconds) / 1000))
        page.flag(
            "matriarch_store_answers", "1 if the store (DCS) is reachable from this member.",
            status.storeSilentSince == nil)
        page.flag(
            "matriarch_store_refuses", "1 if the store (DCS) responds, but refuses requests of this member.",
            status.storeRefusal != nil)
        page.gauge(
            "matriarch_configuration_warnings", "Warnings about this member's configuration that matriarch list shows.",
            String(status.configurationRemarks.count + status.failedTrials.count))
        page.flag(
            "matriarch_leader_silent", "1 if this member has lost contact with the leader.", status.silentTerm != nil)
        page.count(
            "matriarch_leader_silences_total",
            "Number of times this member lost contact with the leader since the agent started.",
            status.silences.count)
        page.count(
            "matriarch_leader_false_alarms_total",
            "Number of times contact with the leader was lost and then restored in the same term.",
            status.silences.falseAlarms)
        page.gauge(
            "matriarch_slot_kept_bytes", "Bytes of WAL kept by the replication slot with the largest lag.",
            String(sample.flatMap { sample in sample.slots.map(sample.extraWALKept).max() } ?? 0))
        page.series(
            "matriarch_slot_wal_bytes", "Bytes of WAL kept by each replication slot.", ["slot"],
            (sample?.slots ?? []).map { slot in ([escaped(slot.name)], String(sample?.extraWALKept(by: slot) ?? 0)) })
        page.series(
            "matriarch_slot_warning",
            "1 for each logical slot whose client a failover may have affected; only on the leader.",
            ["slot", "kind"],
            (live.holdsLease ? live.view?.status?.slotWarnings ?? [] : []).map { ([$0.slot, $0.kind.rawValue], "1") })
        page.series(
            "matriarch_member_missing", "1 for each member that has no key in the store; only on the leader.",
            ["member"], (live.holdsLease ? live.view?.missingMembers ?? [] : []).map { ([escaped($0.name)], "1") })
        page.series(
            "matriarch_disk_free_bytes", "Free space on each disk that PostgreSQL writes to.", ["path"],
            status.disks.spaces.map { ([escaped($0.path)], String($0.bytes)) })
        page.series(
            "matriarch_certificate_end_seconds", "Epoch seconds at which each certificate expires.", ["path"],
            status.certificateEnds.sorted { $0.key < $1.key }.map { ([escaped($0.key)], String($0.value.seconds)) })
        let archive = status.archive.report
        page.gauge(
            "matriarch_wal_waiting_files", "WAL files that wait for archive_command.", String(archive.waiting))
        page.gauge(
            "matriarch_wal_waiting_seconds",
            "How long the oldest WAL file has waited for archive_command; 0 if none waits.",
            String(archive.waitingFor.milliseconds / 1000))
        page.gauge(
            "matriarch_archive_missing_files",
            "WAL files that are missing from the archive and would stop recovery from the newest backup early.",
            String(status.archive.missing))
        page.gauge(
            "matriarch_archive_unconfirmed_files", "WAL files that the archive refuses, and may have in a torn copy.",
            String(status.archive.unconfirmed.count))
        if archive.isKnown {
            page.flag("matriarch_archive_readable", "1 if the WAL archive can be read.", archive.failure == nil)
        }
        let runs = status.backupJobs.map { job in ([job.name], status.backupRuns.first { $0.job == job.name }) }
        page.series(
            "matriarch_backup_job_success_seconds",
            "Epoch seconds when the last successful run of each backup job started, 0 if none.", ["backup"],
            runs.map { ($0, String($1?.succeededAt?.seconds ?? 0)) })
        page.series(
            "matriarch_backup_job_failures", "Failed runs of each backup job since its last success.", ["backup"],
            runs.map { ($0, String($1?.failures ?? 0)) })
        if archive.isKnown || status.backupJobs.contains(where: { !$0.isRehearsal }) {
            page.gauge(
                "matriarch_last_backup_seconds",
                "Epoch seconds when the newest complete base backup started, 0 if none.",
                String(status.lastBackupAt?.seconds ?? 0))
        }
        if let free = status.budget.free {
            page.gauge("matriarch_wal_free_bytes", "Free space on the disk with the WAL.", String(free))
            page.gauge(
                "matriarch_wal_lasts_seconds",
                "Seconds until the WAL disk is full at the current rate if the slots do not advance; -1 if that would take years.",
                String(status.budget.lasts.map { $0.milliseconds / 1000 } ?? -1))
        }
        page.series(
            "matriarch_callbacks_total", "Callbacks since the agent started, by outcome.",
            type: "counter", ["action", "outcome"],
            callbacks.counts.map { ([$0.action, $0.outcome.rawValue], String($0.number)) })
        page.gauge("matriarch_callbacks_waiting", "Callbacks that have not started.", String(callbacks.waiting.count))
        page.gauge(
            "matriarch_callback_running_seconds", "How long a callback has been running, 0 if none is.",
            String(callbacks.running.map { now - $0.startedAt }.max().map { $0.milliseconds / 1000 } ?? 0))
        page.gauge(
            "matriarch_last_decision", "Sequence number of the last decision.",
            String(status.decisions.last?.sequence ?? 0))
    }

    /// `4.1.5` becomes `040105`.
    static var paddedVersion: String {
        advertisedVersion.split(separator: ".").map { $0.utf8.count < 2 ? "0" + $0 : String($0) }.joined()
    }

    static let stateCodes: [(state: String, code: Int)] =
        [
            "initializing new cluster", "initdb failed", "running custom bootstrap script", "custom bootstrap failed",
            "creating replica", "running", "starting", "starting after custom bootstrap", "start failed", "restarting",
            "restart failed", "stopping", "stopped", "stop failed", "crashed",
        ].enumerated().map { (state: $0.element, code: $0.offset) } + [(state: "unknown", code: -1)]

    private static func epoch(_ text: String?) -> String {
        guard let text, let (time, _) = WallTime.parse(text) else { return "0" }
        return time.microseconds % 1_000_000 == 0
            ? String(time.seconds) : "\(Double(time.microseconds) / 1_000_000)"
    }

    private static func escaped(_ text: String) -> String {
        var result = ""
        for character in text.unicodeScalars {
            switch character {
            case "\\": result += "\\\\"
            case "\"": result += "\\\""
            case "\n": result += "\\n"
            default: result.unicodeScalars.append(character)
            }
        }
        return result
    }

    private struct Page {
        var labels: String
        var text = ""

        mutating func put(_ name: String, _ type: String, _ help: String, _ value: String) {
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n\(name)\(labels) \(value)\n"
        }

        /// One value for each combination of further labels.
        mutating func series(
            _ name: String, _ help: String, type: String = "gauge", _ names: [String], _ values: [([String], String)]
        ) {
            if values.isEmpty { return }
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
            for (keys, value) in values {
                let more = zip(names, keys).map { ",\($0)=\"\($1)\"" }.joined()
                text += "\(name)\(labels.dropLast())\(more)} \(value)\n"
            }
        }

        mutating func gauge(_ name: String, _ help: String, _ value: String) { put(name, "gauge", help, value) }

        mutating func flag(_ name: String, _ help: String, _ value: Bool) {
            put(name, "gauge", help, value ? "1" : "0")
        }

        mutating func counter(_ name: String, _ help: String, _ value: LSN?) { count(name, help, value?.bytes ?? 0) }

        mutating func count(_ name: String, _ help: String, _ value: UInt64) {
            put(name, "counter", help, String(value))
        }
    }
}
