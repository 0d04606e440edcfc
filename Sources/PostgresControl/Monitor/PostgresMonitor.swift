public import ClusterModel
public import Logging
import PluginInterfaces
import SystemServices

/// Samples the running server with one query on a permanent connection.
///
/// It shares its executor with the connection, so that a sample is one piece of work on one thread.
public actor PostgresMonitor {
    private nonisolated let executor: any SerialExecutor
    public nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    private var layout: PostgresLayout
    private(set) var scope: ListeningScope
    private let logger: Logger
    private(set) var connection: PostgresConnection?
    /// The addresses of the server, as they were resolved for this postmaster.
    var resolved: (postmaster: Int32?, named: ServerEndpoint, all: [ServerEndpoint])?
    private var target: ConnectionTarget?
    /// Whether the connection uses TCP because the socket cannot be used.
    private var avoidsSocket = false
    /// The last answer and its parsed form, because an idle server returns the same one repeatedly.
    private var last: (answer: QueryResult, version: Int, sample: PostgresSample)?
    /// When the server had loaded its configuration, the settings with a pending restart, and `synchronous_commit`. The query
    /// returns the last two only after a reload.
    private var pending: (loaded: String?, settings: String?, synchronousCommit: String?)
    /// The lines of `pg_hba.conf` that the server cannot read, with its reasons. It then goes on with the rules before.
    public private(set) var faultyRules: [String] = []
    /// Where the server listens for TCP, as it said in the last sample, whatever is configured by now.
    public private(set) var listening: (addresses: String, port: Int)?
    /// Until when the server is not asked again to accept the configured login; nil if it does.
    private var olderLoginUntil: Instant?
    /// The highest timeline seen since the server started.
    private var furthest: (start: String, timeline: Timeline)?

    /// - Parameter executor: where to wait for the server; if nil, its own Dispatch queue.
    public init(
        layout: PostgresLayout, scope: ListeningScope = .configured, executor: (any SerialExecutor)? = nil,
        logger: Logger
    ) {
        self.executor = executor ?? QueueExecutor(label: "matriarch.postgres.monitor")
        self.layout = layout
        self.scope = scope
        self.logger = logger
    }

    /// Applies a new configuration; reconnects if the way to reach the server has changed.
    public func use(_ layout: PostgresLayout, scope: ListeningScope) {
        self.layout = layout
        self.scope = scope
        // The layout determines which settings need a restart.
        last = nil
    }

    /// Closes the connection, before a start or after the server's end.
    public func disconnect() async {
        let old = connection
        connection = nil
        await old?.close()
    }

    var dataDirectory: String { layout.dataDirectory }
    var localEndpoint: ServerEndpoint { here.endpoint(scope).preferred }

    /// The server with the addresses at which it listens now.
    var here: PostgresLayout {
        layout.listening(as: PostmasterFile.read(dataDirectory: layout.dataDirectory))
    }

    /// When the server last read its configuration files, as text.
    package var configurationTime: String? { pending.loaded }

    /// Whether the server refuses the configured login, and an older one is used.
    public var usesOlderLogin: Bool { olderLoginUntil != nil }

    /// Takes a sample of the server; connects first if necessary.
    ///
    /// Reconnects once if the connection was lost since the last sample. Repeats the query if the server rejects it
    /// because its role is changing.
    public func sample(within time: Duration) async -> Result<PostgresSample, PostgresError> {
        let until = SystemClock.now() + time
        var failure = PostgresError(.timedOut, "no time was left to query PostgreSQL")
        for _ in 0..<3 {
            let now = SystemClock.now()
            guard now < until else { break }
            do throws(PostgresError) {
                let (connection, isFresh) = try await connected(until: until)
                let version = await connection.serverVersion
                let takenAt = SystemClock.now()
                do throws(PostgresError) {
                    var result = try await connection.preparedQuery(
                        version >= 150_000 ? Self.statementWithSlotUse : Self.statement,
                        [Self.arrayText(settingsOnCommandLine.map(\.name)), pending.loaded],
                        within: until - takenAt)
                    if result["loaded"] == pending.loaded {
                        result["pending"] = pending.settings
                        result["synchronous_commit"] = pending.synchronousCommit
                    } else {
                        pending = (result["loaded"], result["pending"], result["synchronous_commit"])
                        faultyRules = Self.faultyRules(result["rules"])
                    }
                    if var sample = last?.sample, last?.version == version, last?.answer == result {
                        sample.takenAt = takenAt
                        return .success(sample)
                    }
                    var sample = try Self.read(result, takenAt: takenAt, serverVersion: version)
                    sample.pendingRestart = pendingRestart(
                        sample.pendingRestart, result["controlled"], isInRecovery: sample.isInRecovery)
                    if sample.isReplayPaused { sample.lowSettings = lowSettings(result["controlled"]) }
                    listening = Self.listening(result["controlled"])
                    await askTimeline(&sample, until: until)
                    keepTimeline(&sample)
                    self.last = (result, version, sample)
                    return .success(sample)
                } catch {
                    failure = error
                    if await !connection.isOpen { await disconnect() }
                    // 55000: the server entered or left recovery while the query ran.
                    if error.sqlState == "55000" { continue }
                    if error.kind == .connectionLost, !isFresh { continue }
                    return .failure(error)
                }
            } catch {
                return .failure(error)
            }
        }
        return .failure(failure)
    }

    /// The permanent connection, or a new one.
    ///
    /// - Parameter running: the server's file, if the caller has just read it.
    func connected(
        to running: PostmasterFile? = nil, until: Instant
    ) async throws(PostgresError) -> (PostgresConnection, isFresh: Bool) {
        let server = running.map { layout.listening(as: $0) } ?? here
        let wanted = ConnectionTarget(local: server, scope: scope, statementTimeout: .seconds(2))
        let isRefusalOld = olderLoginUntil.map { $0 <= SystemClock.now() } ?? false
        if let connection, target == wanted, !isRefusalOld, await connection.isOpen { return (connection, false) }
        await disconnect()
        let made = try await PostgresConnection.connect(
            wanted, on: executor, within: until - SystemClock.now())
        connection = made
        pending = (nil, nil, nil)
        target = wanted
        olderLoginUntil = made.login == wanted.login ? nil : SystemClock.now() + .seconds(30)
        if let failure = made.socketFailure, !avoidsSocket {
            logger.warning("\(failure); using TCP instead, despite postgresql.use_unix_socket")
        }
        avoidsSocket = made.socketFailure != nil
        return (made, true)
    }

    /// In SQL, a standby without a WAL receiver shows its timeline only in its control file, which is updated at the next
    /// restartpoint. Elections compare timelines, so the server is asked with the replication protocol whenever its replay has
    /// moved. If it does not answer that, the sample keeps the timeline of the control file.
    private func askTimeline(_ sample: inout PostgresSample, until: Instant) async {
        guard sample.isInRecovery, sample.receiver == nil, var target,
            last?.sample.replayLSN != sample.replayLSN || furthest?.start != sample.postmasterStartTime
        else { return }
        target.isDatabaseReplication = true
        let end = min(until, SystemClock.now() + .milliseconds(500))
        let identity = try? await PostgresConnection.with(target, within: end - SystemClock.now()) {
            connection throws(PostgresError) in
            try await connection.simpleQuery("IDENTIFY_SYSTEM", within: end - SystemClock.now())
        }
        // A promotion may have ended in between, so the answer must be about a position that the sample has too.
        guard let number = identity?["timeline"].flatMap({ UInt32($0) }),
            let position = identity?["xlogpos"].flatMap({ LSN(text: $0) }), position <= sample.position
        else { return }
        sample.timeline = max(sample.timeline, Timeline(number))
    }

    /// A running server never goes back to an older timeline.
    private func keepTimeline(_ sample: inout PostgresSample) {
        if let furthest, furthest.start == sample.postmasterStartTime, furthest.timeline > sample.timeline {
            sample.timeline = furthest.timeline
        } else {
            furthest = (sample.postmasterStartTime, sample.timeline)
        }
    }

    /// The settings that the agent gives to a start on its command line, as configured now.
    private var settingsOnCommandLine: [ServerSetting] {
        layout.controlledParameters.filter { !$0.name.hasPrefix("wal_keep_") } + [
            ServerSetting("listen_addresses", layout.listenAddresses), ServerSetting("port", String(layout.port)),
            ServerSetting(Self.configurationFile, layout.mainConfigFile),
        ]
    }

    /// Another program, such as `pg_ctlcluster`, may start the server with another file than the one that the agent writes.
    private static let configurationFile = "config_file"

    private static func isSame(_ name: String, _ value: String, _ other: String) -> Bool {
        name == configurationFile ? Files.resolved(value) == Files.resolved(other) : SettingText.same(value, other)
    }

    private static func listening(_ running: String?) -> (addresses: String, port: Int)? {
        guard let running, let values = (try? JSONValue.parse(running))?.object,
            let port = values["port"]?.string.flatMap({ Int($0) }), let addresses = values["listen_addresses"]?.string
        else { return nil }
        return (addresses, port)
    }

    /// Settings with a pending restart: those that the server reports, and controlled ones whose running value differs
    /// from the configured one (the server does not see these because of its command line).
    ///
    /// A promoted server still has the recovery settings with which it began, and its configuration has none. That
    /// does not matter to a primary.
    private func pendingRestart(_ reported: JSONObject?, _ running: String?, isInRecovery: Bool) -> JSONObject? {
        var pending = reported ?? JSONObject()
        if !isInRecovery {
            for name in StandbySettings.recoverySettingNames { pending[name] = nil }
        }
        if let running, let values = (try? JSONValue.parse(running))?.object {
            for setting in settingsOnCommandLine {
                guard let value = values[setting.name]?.string, !Self.isSame(setting.name, value, setting.value)
                else { continue }
                pending[setting.name] = .object(["old_value": .string(value), "new_value": .string(setting.value)])
            }
        }
        if isInRecovery, !pending.members.isEmpty,
            let control = try? ControlFile.read(dataDirectory: layout.dataDirectory)
        {
            // A standby starts with at least these, whatever is configured.
            for (name, least) in control.data.settings {
                guard var reason = pending[name]?.object else { continue }
                reason["primary_value"] = .string(String(least))
                pending[name] = .object(reason)
            }
        }
        return pending.members.isEmpty ? nil : pending
    }

    /// The settings that are lower than on the primary. From version 14 on, PostgreSQL pauses replay for them.
    private func lowSettings(_ running: String?) -> [String] {
        guard let running, let values = (try? JSONValue.parse(running))?.object,
            let control = try? ControlFile.read(dataDirectory: layout.dataDirectory)
        else { return [] }
        return control.data.settings.filter { name, least in
            values[name]?.string.flatMap { Int64($0) }.map { $0 < least } ?? false
        }.map(\.key).sorted()
    }

    static func arrayText(_ names: [String]) -> String {
        "{" + names.filter { $0.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" } }.joined(separator: ",") + "}"
    }

    /// The same text in every session.
    static let startTime =
        "to_char(pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US') || '+00:00'"

    /// The server's value. A setting for the agent's own role or database hides it, and then the files tell it.
    private static let synchronousCommitStatement = """
        SELECT CASE WHEN s.source IN ('database', 'user', 'database user', 'client', 'session') THEN (SELECT f.setting
          FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY f.seqno DESC LIMIT 1) ELSE s.setting END
        FROM pg_settings s WHERE s.name = 'synchronous_commit'
        """

    /// The catalog is shared by all databases, and is readable on a standby.
    private static let subscriptionsStatement = """
        SELECT json_agg(u) FROM (SELECT quote_ident(s.subname) AS name, quote_ident(d.datname) AS database,
          s.subsynccommit AS synchronous_commit FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid
          WHERE s.subenabled ORDER BY lower(s.subsynccommit) NOT IN ('off', 'local', 'false', 'no', '0'), s.oid LIMIT 100) u
        """

    /// The WAL receiver once it has a connection. Only PostgreSQL 19 and later show it before that.
    static let connectedReceiver = "(SELECT * FROM pg_stat_wal_receiver WHERE status <> 'connecting' OR conninfo <> '')"

    /// Works with PostgreSQL 13 to 19. Uses functions only in the role where they exist, and runs the most expensive
    /// part only after a reload of the configuration.
    ///
    /// A primary maintains the slot `pg_conflict_detection` itself, for subscriptions with `retain_dead_tuples`.
    static let statement = """
        WITH here AS (SELECT pg_is_in_recovery() AS recovering)
        SELECT recovering,
          \(startTime) AS started,
          (SELECT system_identifier FROM pg_control_system())::text AS system,
          CASE WHEN NOT recovering THEN pg_current_wal_flush_lsn()::text END AS written,
          CASE WHEN recovering THEN pg_last_wal_receive_lsn()::text END AS received,
          CASE WHEN recovering THEN pg_last_wal_replay_lsn()::text END AS replayed,
          CASE WHEN recovering THEN to_char(pg_last_xact_replay_timestamp() AT TIME ZONE 'UTC',
            'YYYY-MM-DD HH24:MI:SS.US') || '+00:00' END AS replay_time,
          CASE WHEN recovering THEN pg_is_wal_replay_paused() END AS paused,
          CASE WHEN NOT recovering THEN substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8) END AS own_timeline,
          c.timeline_id AS checkpoint_timeline, c.checkpoint_lsn::text AS checkpoint, c.redo_lsn::text AS redo,
          CASE WHEN recovering THEN (SELECT min_recovery_end_timeline FROM pg_control_recovery()) END
            AS recovery_timeline,
          CASE WHEN recovering THEN (SELECT json_build_object('status', r.status, 'timeline', r.received_tli, 'host',
            r.sender_host, 'port', r.sender_port, 'slot', r.slot_name, 'end', r.latest_end_lsn, 'written',
            r.written_lsn, 'flushed', r.flushed_lsn) FROM \(connectedReceiver) r) END AS receiver,
          (SELECT json_agg(json_build_object('application', s.application_name, 'user', s.usename, 'address',
            host(s.client_addr), 'state', s.state, 'sync', s.sync_state, 'priority', s.sync_priority, 'sent', s.sent_lsn,
            'flushed', coalesce(s.flush_lsn, l.confirmed_flush_lsn), 'replayed', s.replay_lsn, 'pid', s.pid, 'slot',
            l.slot_name, 'written', s.write_lsn)) FROM pg_stat_replication s LEFT JOIN (SELECT DISTINCT ON (active_pid) *
            FROM pg_replication_slots WHERE slot_type = 'logical') l ON l.active_pid = s.pid) AS senders,
          CASE WHEN recovering THEN (\(replayWaitStatement)) END AS replay_wait,
          CASE WHEN recovering THEN (\(conflictLimitStatement)) END AS conflict_limit,
          (SELECT json_agg(json_build_object('name', l.slot_name, 'type', l.slot_type, 'active', l.active, 'restart',
            l.restart_lsn, 'xmin', l.xmin, 'wal', l.wal_status, 'database', l.database, 'plugin', l.plugin, 'confirmed',
            l.confirmed_flush_lsn, 'catalog_xmin', l.catalog_xmin, 'failover', to_jsonb(l)->'failover', 'synced',
            to_jsonb(l)->'synced', 'aging', (to_jsonb(l)->>'inactive_since')::timestamptz < now()
              - nullif(current_setting('idle_replication_slot_timeout', true), '0')::interval / 10))
            FROM pg_replication_slots l
            WHERE NOT l.temporary AND (recovering OR l.slot_name <> 'pg_conflict_detection')) AS slots,
          pg_size_bytes(current_setting('max_slot_wal_keep_size')) AS slot_limit,
          current_setting('max_replication_slots') AS slot_capacity,
          recovering AND current_setting('recovery_target_timeline') <> 'latest' AS fixed_timeline,
          current_setting('archive_mode') AS archive_mode,
          CASE WHEN recovering THEN current_setting('restore_command', true) END AS restore_command,
          CASE WHEN recovering THEN current_setting('primary_conninfo', true) END AS conninfo,
          CASE WHEN recovering AND NOT EXISTS (SELECT 1 FROM \(connectedReceiver) r) THEN (SELECT a.wait_event IN ('RecoveryWalStream',
            'RecoveryRetrieveRetryInterval') FROM pg_stat_activity a WHERE a.backend_type = 'startup') END AS all_read,
          current_setting('synchronous_standby_names') AS synchronous_names,
          current_setting('\(StandbySlotsValue.name)', true) AS standby_slots,
          current_setting('\(StandbySettings.bypassSetting)', true) AS bypass,
          current_setting('\(StandbySettings.delaySetting)', true) AS delay_suspended,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN (\(synchronousCommitStatement)) END
            AS synchronous_commit,
          (\(subscriptionsStatement)) AS subscriptions,
          pg_conf_load_time()::text AS loaded,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN
            (SELECT json_object_agg(s.name, json_build_object('old_value', current_setting(s.name, true), 'new_value',
            coalesce((SELECT f.setting FROM pg_file_settings f WHERE f.name = s.name ORDER BY f.seqno DESC LIMIT 1), '?')))
            FROM pg_settings s WHERE s.pending_restart AND (recovering OR s.name <> 'recovery_target_timeline')) END AS pending,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN
            (SELECT json_agg('line ' || h.line_number || ': ' || h.error) FROM pg_hba_file_rules h WHERE h.error IS NOT NULL)
            END AS rules,
          (SELECT json_object_agg(n, current_setting(n, true)) FROM unnest($1::text[]) AS n) AS controlled
        FROM here, pg_control_checkpoint() c
        """

    /// Adds the positions that the clients of the logical slots have requested.
    private static let statementWithSlotUse = """
        SELECT sample.*, (SELECT json_object_agg(l.slot_name,
            (SELECT substring(a.query FROM '(?i)^ *START_REPLICATION +SLOT +[^ ]+ +LOGICAL +([0-9A-F]+/[0-9A-F]+)')
              FROM pg_stat_get_activity(l.active_pid) a WHERE l.active))
          FROM pg_replication_slots l WHERE l.slot_type = 'logical' AND NOT l.temporary) AS slot_use
        FROM (\(statement)) AS sample
        """

    /// Parses the result row.
    static func read(
        _ result: QueryResult, takenAt: Instant, serverVersion: Int
    ) throws(PostgresError) -> PostgresSample {
        guard let recovering = result["recovering"] else {
            throw PostgresError(.malformed, "PostgreSQL returned no row for the monitoring query")
        }
        func lsn(_ column: String) -> LSN? { result[column].flatMap { LSN(text: $0) } }
        func json(_ column: String) -> JSONValue? { result[column].flatMap { try? JSONValue.parse($0) } }
        var sample = PostgresSample(
            takenAt: takenAt, isInRecovery: recovering == "t", serverVersion: serverVersion, timeline: Timeline(0))
        sample.postmasterStartTime = result["started"] ?? ""
        sample.systemIdentifier = result["system"]
        sample.writeLSN = lsn("written")
        sample.replayLSN = lsn("replayed")
        sample.replayTimestamp = result["replay_time"]
        sample.isReplayPaused = result["paused"] == "t"
        sample.replayWait = ReplayWait(json: json("replay_wait"))
        sample.conflictLimit = result["conflict_limit"].flatMap { Int32($0) }.map { .milliseconds($0) }
        sample.bypassesArchive = result["bypass"] == "on"
        sample.isArchiveDelaySuspended = result["delay_suspended"] == "on"
        sample.archiveMode = result["archive_mode"].flatMap(ArchiveMode.init) ?? .off
        sample.hasRestoreCommand = !(result["restore_command"] ?? "").isEmpty
        sample.isWaitingForWAL = sample.isInRecovery && result["all_read"] == "t"
        sample.hasReadOwnWAL = !sample.isInRecovery || result["received"] != nil || sample.isWaitingForWAL
        sample.synchronousNames = result["synchronous_names"] ?? ""
        sample.standbySlots = result["standby_slots"]
        sample.synchronousCommit =
            (result["synchronous_commit"].flatMap(SynchronousCommit.init(setting:)) ?? .on).rawValue
        sample.subscriptions = (json("subscriptions")?.array ?? []).compactMap(Subscription.init(json:))
        sample.pendingRestart = json("pending")?.object
        if sample.isInRecovery { sample.receiveLSN = lsn("received") }
        if let receiver = json("receiver")?.object {
            func position(_ key: String) -> LSN? { receiver[key]?.string.flatMap { LSN(text: $0) } }
            let timeline = receiver["timeline"]?.integer.flatMap { UInt32(exactly: $0) } ?? 0
            sample.receiver = PostgresSample.Receiver(
                status: receiver["status"]?.string ?? "", receivedTimeline: Timeline(timeline),
                host: receiver["host"]?.string, port: receiver["port"]?.integer.map { Int($0) },
                slotName: receiver["slot"]?.string, latestEndLSN: position("end"))
            // A standby that has diverged fetches the last segment of its timeline again and again, which looks like streaming on
            // a slow link. At a segment's end, the archive may only have been ahead of the upstream's last message.
            if let end = position("end"), let replayed = sample.replayLSN, end < replayed,
                !replayed.bytes.isMultiple(of: 1 << 20), sample.receiver?.status == "streaming"
            {
                sample.receiver?.status = "restarting"
            }
            sample.receiveLSN = [sample.receiveLSN, position("written"), position("flushed")].compactMap { $0 }.max()
        }
        sample.upstream = result["conninfo"].flatMap { ConnectionTarget.upstream(in: $0) }
        sample.isConnInfoEmpty = result["conninfo"]?.trimmed.isEmpty == true
        sample.timeline = timeline(result, sample)
        sample.slots = (json("slots")?.array ?? []).compactMap(slot)
        let use = json("slot_use")
        for (index, slot) in sample.slots.enumerated() {
            sample.slots[index].requestedLSN = use?[slot.name]?.string.flatMap { LSN(text: $0) }
        }
        // -1 means that there is none.
        sample.slotLimit = result["slot_limit"].flatMap { UInt64($0) }
        sample.slotCapacity = result["slot_capacity"].flatMap { Int($0) } ?? 0
        sample.hasFixedTimeline = result["fixed_timeline"] == "t"
        if let location = lsn("checkpoint"), let redo = lsn("redo") {
            sample.checkpoint = PostgresSample.Checkpoint(location: location, redo: redo)
        }
        sample.senders = (json("senders")?.array ?? []).compactMap(\.object).map(sender)
        return sample
    }

    private static func sender(_ row: JSONObject) -> PostgresSample.Sender {
        func position(_ key: String) -> LSN? { row[key]?.string.flatMap { LSN(text: $0) } }
        var sender = PostgresSample.Sender(
            applicationName: row["application"]?.string ?? "", user: row["user"]?.string ?? "",
            clientAddress: row["address"]?.string, state: row["state"]?.string ?? "",
            syncState: row["sync"]?.string ?? "", syncPriority: Int(row["priority"]?.integer ?? 0),
            sentLSN: position("sent"), flushLSN: position("flushed"), replayLSN: position("replayed"))
        sender.pid = row["pid"]?.integer.flatMap { Int32(exactly: $0) } ?? 0
        sender.logicalSlot = row["slot"]?.string
        sender.writeLSN = position("written")
        return sender
    }

    static func slot(_ row: JSONValue) -> ReplicationSlot? {
        guard let name = row["name"]?.string else { return nil }
        func isGiven(_ key: String) -> Bool { row[key].map { !$0.isNull } ?? false }
        var slot = ReplicationSlot(
            name: name, isPhysical: row["type"]?.string == "physical", isActive: row["active"]?.bool == true,
            restartLSN: row["restart"]?.string.flatMap { LSN(text: $0) },
            hasXmin: isGiven("xmin") || isGiven("catalog_xmin"), isLost: row["wal"]?.string == "lost")
        slot.database = row["database"]?.string
        slot.plugin = row["plugin"]?.string
        slot.confirmedLSN = row["confirmed"]?.string.flatMap { LSN(text: $0) }
        slot.catalogXmin = row["catalog_xmin"].flatMap { $0.string ?? $0.integer.map(String.init) }.flatMap {
            UInt32($0)
        }
        slot.isFailover = row["failover"]?.bool == true
        slot.isSynced = row["synced"]?.bool == true
        slot.isAging = row["aging"]?.bool == true
        return slot
    }

    /// For a primary, the timeline in the name of its WAL file; for a standby that streams, that of its receiver.
    ///
    /// Any other standby has the highest one that is known. An idle receiver keeps its last timeline, while replay may go on
    /// with the next one from the archive.
    private static func timeline(_ result: QueryResult, _ sample: PostgresSample) -> Timeline {
        if let own = result["own_timeline"].flatMap({ UInt32($0, radix: 16) }) { return Timeline(own) }
        let received = sample.receiver?.receivedTimeline ?? Timeline(0)
        if sample.receiver?.status == "streaming", received.number > 0 { return received }
        let known = ["checkpoint_timeline", "recovery_timeline"].compactMap { result[$0].flatMap { UInt32($0) } }
        return max(received, Timeline(known.max() ?? 0))
    }
}
