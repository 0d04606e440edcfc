import ClusterModel

/// Decides which statuses are sent to a peer: an important change at once, other changes at most once a second. Pure.
struct PeerStreamPacer {
    static let interval: Duration = .seconds(1)

    private var lastSent: JSONObject?
    private var lastUrgent: JSONObject?
    private var lastSentAt = Instant.distantPast
    /// A change is delayed until its second is over.
    private(set) var isBehind = false

    /// Whether to send this document now.
    mutating func shallSend(_ document: JSONObject, now: Instant) -> Bool {
        var comparable = document
        // This field increases by itself; do not send it.
        comparable["dcs_last_seen"] = nil
        guard comparable != lastSent else {
            isBehind = false
            return false
        }
        let urgent = Self.urgentPart(of: comparable)
        guard urgent != lastUrgent || now - lastSentAt >= Self.interval - .milliseconds(20) else {
            isBehind = true
            return false
        }
        lastSent = comparable
        lastUrgent = urgent
        lastSentAt = now
        isBehind = false
        return true
    }

    /// The fields that an election or a follower's decision can depend on.
    private static func urgentPart(of document: JSONObject) -> JSONObject {
        var part = JSONObject()
        for key in [
            "state", "role", "timeline", "replication_state", "pause", "cluster_unlocked", "database_system_identifier",
            "tags",
        ] {
            part[key] = document[key]
        }
        let own = document[Member.ownField]
        for key in [
            "fence", "silent", "let_go", "ballot", "silent_term", "term", "job", "failsafe_granted_to", "failsafe_list",
            "handover", "candidacy",
        ] {
            part["own." + key] = own?[key]
        }
        part["answers"] = .bool(document["xlog"] != nil)
        return part
    }
}

/// Decides what to do at each interval of an idle stream. Pure.
struct PeerBeatRules {
    struct Action: Hashable {
        /// Send a heartbeat.
        var saysSo = false
        /// Check the status: it may have changed by time alone (a view of the store expires).
        var looks = false
    }

    /// The heartbeat interval. Short for short leases, to detect failures soon, and long for long ones, to save work.
    /// Only the leader's silence matters to others, so a replica sends heartbeats less often.
    ///
    /// - Parameter wanted: what the other members want.
    static func interval(lease: Duration, isLeading: Bool, wanted: Duration? = nil) -> Duration {
        let interval = min(max(PeerStreamPacer.interval, lease / 10), .seconds(5))
        let usual = isLeading ? interval : interval * 3
        return min(usual, wanted ?? usual)
    }

    static let lookInterval: Duration = .seconds(5)

    private var hasSpoken = false
    private var lastLookAt = Instant.distantPast

    mutating func statusWasLookedAt(isSent: Bool, now: Instant) {
        lastLookAt = now
        if isSent { hasSpoken = true }
    }

    /// No line is sent after this.
    mutating func end() { hasSpoken = false }

    mutating func beat(now: Instant) -> Action {
        // A heartbeat makes no sense before the first status.
        guard hasSpoken else { return Action() }
        // Also just after a status: a takeover assumes that this member was cut off within one interval of its last line.
        var action = Action(saysSo: true)
        if now - lastLookAt >= Self.lookInterval - .milliseconds(100) {
            lastLookAt = now
            action.looks = true
        }
        return action
    }
}
