package import ClusterModel

/// What a member reports in `GET /patroni` about stalls, lost contact with the leader, and the operator's own health check.
package struct ReportedHealth: Hashable, Sendable {
    package struct Stall: Hashable, Sendable {
        package var reason: String
        package var since: String?
        /// Whether it has lasted for longer than the limit.
        package var isExceeded = false
        /// Whether only the operator's own check fails.
        package var isOwnCheck = false
        /// Why a leader stays although the limit is exceeded.
        package var stays: String?
    }

    /// The stalls of the last 7 days that ended before the limit.
    package struct ShortStalls: Hashable, Sendable {
        package var count: Int64
        package var longest: Duration
        package var lastAt: String?
    }

    package struct OwnCheck: Hashable, Sendable {
        package var isPassing: Bool
        /// In a row.
        package var failures: Int64 = 0
        package var result: String?
    }

    /// How often the member lost contact with the leader in the last 7 days.
    package struct Silences: Hashable, Sendable {
        package var count: Int64
        package var falseAlarms: Int64
        /// Those that were long enough for a takeover.
        package var takeovers: Int64
        package var lastAt: String?
    }

    package var stall: Stall?
    package var shortStalls: ShortStalls?
    package var ownCheck: OwnCheck?
    package var silences: Silences?
}

extension ReportedHealth {
    /// Reads Matriarch's own fields. Empty for a member that does not answer, or runs Patroni.
    package init(_ own: JSONValue?) {
        self.init()
        guard let own else { return }
        if let found = own["leader_silences"], let count = found["last_days"]?.integer, count > 0 {
            silences = Silences(
                count: count, falseAlarms: found["false_alarms"]?.integer ?? 0,
                takeovers: found["takeovers"]?.integer ?? 0, lastAt: Self.line(found["last_at"]))
        }
        if let found = own["stall"]?.object {
            stall = Stall(
                reason: Self.line(found["reason"]) ?? "no reason is given", since: Self.line(found["since"]),
                isExceeded: found["exceeded"]?.bool ?? false, isOwnCheck: found["own_check"]?.bool ?? false,
                stays: Self.line(found["stays"]))
        }
        if let found = own["short_stalls"]?.object, let count = found["last_days"]?.integer, count > 0 {
            let longest: Int64 = min(max(found["longest_ms"]?.integer ?? 0, 0), 7 * 86_400_000)
            shortStalls = ShortStalls(
                count: count, longest: .milliseconds(longest), lastAt: Self.line(found["last_at"]))
        }
        if let found = own["health_check"]?.object, let isPassing = found["passing"]?.bool {
            ownCheck = OwnCheck(
                isPassing: isPassing, failures: found["failures"]?.integer ?? 0, result: Self.line(found["result"]))
        }
    }

    static func put(_ status: AgentStatus, into own: inout JSONObject) {
        let health = status.health
        let silences = status.silences.latest
        if let last = silences.last {
            own["leader_silences"] = [
                "last_days": .integer(Int64(silences.count)),
                "false_alarms": .integer(Int64(silences.count(where: \.wasFalseAlarm))),
                "takeovers": .integer(Int64(silences.count(where: \.wasEnough))),
                "last_at": .string(last.at.iso8601(fractionDigits: 0)),
            ]
        }
        if let stall = health.stall {
            var object: JSONObject = [
                "reason": .string(stall.reason), "since": .string(stall.since.iso8601(fractionDigits: 0)),
                "exceeded": .bool(stall.isExceeded), "own_check": .bool(stall.isOwnCheck),
            ]
            if stall.isOfLogins { object["logins"] = true }
            if stall.isUnconfirmed { object["unconfirmed"] = true }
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

    /// The text as one line of limited length, because it may be the output of a script.
    static func line(_ value: JSONValue?) -> String? {
        guard let text = value?.string else { return nil }
        // A program's error follows its progress.
        let shortened = text.count > 500 ? "\(text.prefix(145)) ... \(text.suffix(350))" : text
        let words = shortened.split(whereSeparator: \.isWhitespace)
        return words.isEmpty ? nil : words.joined(separator: " ")
    }
}
