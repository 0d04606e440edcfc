public import ClusterModel

extension PeerStatus {
    /// The fields that only Matriarch members read. ``MemberReport`` adds Patroni's, and those that a newer sample replaces.
    var ownFields: JSONObject {
        var own: JSONObject = [
            "fence": .string((guardCoverage ?? .unfenced).rawValue), "silent": .bool(acceptsNoWrites),
        ]
        if isAccepting { own["accepting"] = true }
        if hasLetGo { own["let_go"] = true }
        if hasPassedLogin { own["passed_login"] = true }
        if claimsRewind { own["claims_rewind"] = true }
        own["lost_cluster"] = lostCluster?.json
        own["stops_isolated_ms"] = stopsIsolatedAfter.map { .integer($0.milliseconds) }
        if let ballot { own["ballot"] = .string(ballot.description) }
        if let term = silentTerm { own["silent_term"] = .string(term.description) }
        if keepsTimeline { own["keeps_timeline"] = true }
        if let timeline = remoteTimeline { own["remote_timeline"] = .integer(Int64(timeline.number)) }
        if hasUnprovenSlots { own["unproven_slots"] = true }
        own["ready_slots"] = .array((readySlots ?? []).map(JSONValue.string))
        if let why = refusedSwitchover { own["refused_switchover"] = .string(why) }
        if let notice = handover { own["handover"] = notice.json }
        if let report = candidacy { own["candidacy"] = report.json }
        if let timeline { own["timeline"] = .integer(Int64(timeline.number)) }
        if let term = newestFence { own["newest_term"] = .string(term.description) }
        if let list = failsafeList { own["failsafe_list"] = .string(list) }
        if removals > 0 { own["removals"] = .integer(removals) }
        own["failsafe_granted_to"] = grantedTo.map(JSONValue.string)
        own["failsafe_grant_ms"] = grantLasts.map { .integer($0.milliseconds) }
        if !keptFromLeadingBy.isEmpty {
            own["kept_from_leading_by"] = .array(keptFromLeadingBy.map(JSONValue.string))
        }
        databases.put(into: &own)
        if resumes { own["resumes"] = true }
        if !walClients.isEmpty { own["wal_clients"] = .array(walClients.map(\.json)) }
        return own
    }

    /// Reads a status document from Matriarch or Patroni. Missing and invalid fields are unknown; it never fails.
    public static func read(name: String, document: JSONObject, askedAt: Instant) -> PeerStatus {
        var status = PeerStatus(name: name, askedAt: askedAt)
        let responder = Responder(document: .object(document))
        if responder.name != name { status.otherName = responder.name }
        status.scope = responder.scope
        status.state = document["state"]?.string.flatMap(MemberState.init(rawValue:)) ?? .unknown
        status.role = document["role"]?.string.flatMap(MemberRole.init(stored:))
        // Without this object the member's PostgreSQL did not answer. Patroni may rename it to `wal`.
        if let log = document["xlog"]?.object ?? document["wal"]?.object {
            func position(_ key: String) -> LSN { LSN(stored: log[key]) ?? .zero }
            let location = position("location")
            let isPrimary = location > .zero || status.role == .primary
            status.isInRecovery = !isPrimary
            status.position = PostgresSample.comparablePosition(
                isInRecovery: !isPrimary, written: location, received: position("received_location"),
                replayed: position("replayed_location"))
            if let replayed = LSN(stored: log["replayed_location"]), !isPrimary {
                status.receivedPosition = position("received_location")
                status.replayBacklog = position("received_location").bytes(aheadOf: replayed)
            }
            status.isReplayPaused = log["paused"]?.bool ?? false
        }
        status.timeline = Timeline(stored: document["timeline"])
        status.tags = Tags(describedBy: document)
        status.watchdogFailed = document["watchdog_failed"]?.bool ?? false
        status.isPaused = document["pause"]?.bool ?? false
        status.isAccepting = status.state == .running
        status.isStreaming = document["replication_state"]?.string == ReplicationState.streaming.rawValue
        status.systemIdentifier = document["database_system_identifier"]?.string
        if let own = document[Member.ownField]?.object {
            status.guardCoverage = own["fence"]?.string.flatMap(GuardCoverage.init(rawValue:))
            status.acceptsNoWrites = own["silent"]?.bool ?? false
            status.isAccepting = own["accepting"]?.bool ?? status.isAccepting
            status.isStalled = own["stall"]?.object != nil && own["stall"]?["unconfirmed"]?.bool != true
            status.failsLogins = own["stall"]?["logins"]?.bool ?? false
            status.hasPassedLogin = own["passed_login"]?.bool ?? false
            status.claimsRewind = own["claims_rewind"]?.bool ?? false
            status.lostCluster = RememberedCluster(json: own["lost_cluster"])
            status.stopsIsolatedAfter = own["stops_isolated_ms"]?.integer.map { Duration.milliseconds($0).believable }
            status.isInRecovery = status.isInRecovery ?? own["was_in_recovery"]?.bool
            status.replayWait = ReplayWait(json: own["replay_wait"])
            status.walClients = (own["wal_clients"]?.array ?? []).prefix(100).compactMap(WALClient.init(json:))
            status.hasLetGo = own["let_go"]?.bool ?? false
            status.ballot = own["ballot"]?.string.flatMap { EntryVersion($0) }
            status.silentTerm = own["silent_term"]?.string.flatMap { Fence($0) }
            status.keepsTimeline = own["keeps_timeline"]?.bool ?? false
            status.remoteTimeline = Timeline(stored: own["remote_timeline"])
            status.hasUnprovenSlots = own["unproven_slots"]?.bool ?? false
            status.readySlots = ReplicationSlot.names(in: own["ready_slots"])
            status.keptFromLeadingBy = own["kept_from_leading_by"]?.array?.compactMap(\.string) ?? []
            status.databases = DatabaseFacts(report: own)
            status.resumes = own["resumes"]?.bool ?? false
            status.refusedSwitchover = own["refused_switchover"]?.string
            status.handover = HandoverNotice(json: own["handover"])
            status.candidacy = CandidateReport(json: own["candidacy"])
            status.timeline = [status.timeline, Timeline(stored: own["timeline"])].compactMap(\.self).max()
            status.newestFence = own["newest_term"]?.string.flatMap { Fence($0) }
            status.grantedTo = own["failsafe_granted_to"]?.string
            status.failsafeList = own["failsafe_list"]?.string
            status.removals = own["removals"]?.integer ?? 0
            if status.grantedTo != nil, let lasts = own["failsafe_grant_ms"]?.integer, lasts > 0 {
                status.grantLasts = Duration.milliseconds(lasts).believable
            }
        }
        return status
    }
}
