import ClusterModel
import HighAvailability

/// The current state of the cluster, as the page shows it.
struct PresentState {
    var report: ClusterReport
    var servedBy: String

    func document(at time: WallTime) -> JSONObject {
        let findings = report.findings()
        func texts(_ findings: [ClusterFinding]) -> JSONValue { .array(findings.map { .string($0.sentence) }) }
        // It changes if a member has decided something.
        let revision = report.members.map { "\($0.name) \($0.status?.details?.decision ?? -1)" }
        return [
            "scope": .string(report.scope ?? ""), "served_by": .string(servedBy),
            "at_ms": .integer(time.microseconds / 1000), "revision": .string(revision.joined(separator: " ")),
            "leader": .optional(report.leader?.name), "problems": texts(findings.filter { $0.severity > .ok }),
            "notes": texts(findings.filter { $0.severity == .ok && $0.code != .zone }),
            "zones": texts(findings.filter { $0.code == .zone }), "members": .array(report.members.map(entry)),
        ]
    }

    /// The member that says that it sends WAL to this one.
    private func upstream(of member: ClusterReport.Member) -> ClusterReport.Member? {
        report.members.first { other in
            other.name != member.name
                && other.status?.receivers.contains { $0.lowercased() == member.name.lowercased() } == true
        }
    }

    private func entry(_ member: ClusterReport.Member) -> JSONValue {
        var lag = member.replayed.lag ?? member.position.lag
        if report.leader?.role == .leader, let written = report.leader?.status?.position,
            let replayed = member.status?.replayedPosition
        {
            lag = Int64(clamping: written.bytes(aheadOf: replayed))
        }
        if !report.knowsLag(of: member) { lag = nil }
        let details = member.status?.details?.json
        let state = report.stateInWords(of: member) + (member.condition == .notStreaming ? ", but not streaming" : "")
        return [
            "name": .string(member.name), "host": .optional(member.address),
            "api": .optional(member.base), "role": .string(member.roleTitle), "leads": .bool(member.isLeader),
            "synchronous": .bool(member.isSynchronous), "quorum": .bool(member.role == .quorum),
            "state": .string(state), "healthy": .bool(member.condition.works && member.health.stall == nil),
            "timeline": member.key.timeline.map { .integer(Int64($0.number)) } ?? .null,
            "lag_bytes": lag.map(JSONValue.integer) ?? .null, "fence": .optional(member.fence?.rawValue),
            "zone": .optional(member.zone), "upstream": .optional(upstream(of: member)?.name),
            "pending_restart": .optional(member.key.pendingRestart ? member.pendingRestartReasons : nil),
            "slots": .array(details?["slots"]?.array?.filter { $0["name"]?.string != nil } ?? []),
            "archive": details?["archive"]?.object.map(JSONValue.object) ?? .null,
        ]
    }
}
