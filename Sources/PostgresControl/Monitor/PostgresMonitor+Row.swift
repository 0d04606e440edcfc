import ClusterModel

/// Converts the result of the query into a sample.
extension PostgresMonitor {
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
        sample.otherSynchronousCommits = Set(
            (json("other_commits")?.array ?? []).compactMap(\.string).compactMap(SynchronousCommit.init(setting:)))
        sample.hasApplyDelay = result["has_delay"] == "t"
        sample.hasRecoveredAsStandby = result["recovered"] == "on"
        sample.pendingRestart = json("pending")?.object
        if sample.isInRecovery { sample.receiveLSN = lsn("received") }
        if let receiver = json("receiver")?.object {
            func position(_ key: String) -> LSN? { receiver[key]?.string.flatMap { LSN(text: $0) } }
            let timeline = receiver["timeline"]?.integer.flatMap { UInt32(exactly: $0) } ?? 0
            sample.receiver = PostgresSample.Receiver(
                status: receiver["status"]?.string ?? "", receivedTimeline: Timeline(timeline),
                host: receiver["host"]?.string, port: receiver["port"]?.integer.map { Int($0) },
                slotName: receiver["slot"]?.string, latestEndLSN: position("end"))
            sample.receiver?.startLSN = position("start")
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
        if !sample.isInRecovery, let number = result["checkpoint_timeline"].flatMap({ UInt32($0) }) {
            sample.lacksFirstCheckpoint = Timeline(number) < sample.timeline
        }
        sample.slots = (json("slots")?.array ?? []).compactMap(slot)
        let use = json("slot_use")
        for (index, slot) in sample.slots.enumerated() {
            sample.slots[index].requestedLSN = use?[slot.name]?.string.flatMap { LSN(text: $0) }
        }
        // -1 means that there is none.
        sample.slotLimit = result["slot_limit"].flatMap { UInt64($0) }
        sample.maxWALSize = result["max_wal_size"].flatMap { UInt64($0) }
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
        return max(received, recordedTimeline(result))
    }

    /// The highest timeline in the control file.
    static func recordedTimeline(_ result: QueryResult) -> Timeline {
        let known = ["checkpoint_timeline", "recovery_timeline"].compactMap { result[$0].flatMap { UInt32($0) } }
        return Timeline(known.max() ?? 0)
    }
}
