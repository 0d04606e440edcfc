package import ClusterModel
package import HighAvailability

/// Something that an operator should know about a cluster.
///
/// ``ClusterReport/findings(maximumLag:)`` is the only judge. The commands and the web page filter its result.
package struct ClusterFinding: Hashable, Sendable {
    /// From best to worst.
    package enum Severity: String, Comparable, CaseIterable, Sendable {
        case ok
        case warning
        /// The cluster's keys cannot be read, or are invalid.
        case unknown
        /// The cluster has no working primary, or more than one.
        case critical

        package static func < (left: Self, right: Self) -> Bool {
            allCases.firstIndex(of: left) ?? 0 < allCases.firstIndex(of: right) ?? 0
        }
    }

    /// Scripts may rely on these names.
    package enum Code: String, CaseIterable, Sendable {
        case store, failsafe, invalidKey = "invalid_key"
        case storeRefuses = "store_refuses"
        case noLeader = "no_leader"
        case secondPrimary = "second_primary"
        case missing, unreachable
        case notRunning = "not_running"
        case notPromoted = "not_promoted"
        case notStreaming = "not_streaming"
        case notFollowing = "not_following"
        case delayed, unpublished, stalled, timeline, lag
        case replayPaused = "replay_paused"
        case healthCheck = "health_check"
        case agent, unfit, unfenced, mismatch, trial
        case diskFull = "disk_full"
        case storage, archive, configuration
        case noStandby = "no_standby"
        case noCandidate = "no_candidate"
        case noSynchronousStandby = "no_synchronous_standby"
        case synchronyPending = "synchrony_pending"
        case defaultMode = "default_mode"
        case logicalSlot = "logical_slot"
        case unusedSlot = "unused_slot"
        case zone, partner, paused, outdated, restore, migration, switchover
        case pendingRestart = "pending_restart"
        case rollingRestart = "rolling_restart"
        case pastStalls = "past_stalls"
        case pastSilences = "past_silences"
    }

    package var code: Code
    package var member: String?
    package var severity: Severity
    /// Scripts count the lines of `list` that contain `running` or `streaming`, so texts and remedies avoid both words.
    package var text: String
    package var remedy: String?
    /// The same in a few words.
    package var brief: String?

    init(
        _ code: Code, of member: String? = nil, _ severity: Severity, _ text: String, remedy: String? = nil,
        brief: String? = nil
    ) {
        self.code = code
        self.member = member
        self.severity = severity
        self.text = text
        self.remedy = remedy
        self.brief = brief
    }

    /// Whether it is about the last 7 days, and not about now.
    package var isStatistic: Bool { code == .pastStalls || code == .pastSilences }

    /// The text with its remedy, on one line.
    package var sentence: String {
        text.split(separator: "\n").map(\.trimmed).joined(separator: " ") + (remedy.map { ": \($0)" } ?? "")
    }

    package var json: JSONValue {
        var object: JSONObject = ["code": .string(code.rawValue), "severity": .string(severity.rawValue)]
        object["member"] = member.map(JSONValue.string)
        object["text"] = .string(text)
        object["remedy"] = remedy.map(JSONValue.string)
        return .object(object)
    }
}

extension ClusterReport {
    /// In MB. The positions in the store are several seconds old, so a busy cluster always shows some lag.
    package static let defaultMaximumLag: UInt32 = 256

    /// All that is worth knowing, the worst first. What the report cannot show, such as the state of a member that was not
    /// asked, is not judged.
    ///
    /// - Parameter maximumLag: in MB; a larger replication lag is a finding.
    package func findings(maximumLag: UInt32 = defaultMaximumLag) -> [ClusterFinding] {
        if migration == .moved {
            let text = "has moved to another store; these are its old keys"
            return [ClusterFinding(.migration, .warning, "The cluster \(text)", brief: text)]
        }
        var all = storeFindings + leaderFindings + missingFindings + fixedListFindings + failoverFindings
        all += members.flatMap { findings(of: $0, maximumLag: Int64(maximumLag) << 20) }
        all += trialFindings + slotFindings + pastFindings + maintenanceFindings
        return ClusterFinding.Severity.allCases.reversed().flatMap { severity in all.filter { $0.severity == severity }
        }
    }
}
