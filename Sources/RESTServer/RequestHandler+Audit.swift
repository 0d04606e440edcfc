import ClusterModel
import HighAvailability
import Logging
import Synchronization
import SystemServices

/// Who has changed what.
extension RequestHandler {
    /// The fields of a request's body that name members, times and targets. The rest may have secrets.
    private static let harmlessFields = [
        "leader", "candidate", "member", "zone", "scheduled_at", "schedule", "name", "force", "action", "id", "target",
    ]

    /// Logs one line for a request that changes the cluster, or was refused, and keeps it with the decisions.
    ///
    /// - Parameter isAdmitted: whether the client has passed the access control.
    func audit(_ request: RESTRequest, _ answer: RESTAnswer, begunAt: WallTime, isAdmitted: Bool) async {
        var facts = Self.facts([
            ("request", "\(request.method) /\(request.firstSegment)"), ("user", isAdmitted ? access().user : nil),
            ("certificate", await request.certificateName()), ("operator", request.operatorName),
            ("client", request.clientAddress), ("reason", request.reason),
        ])
        let body = request.parsedBody.object.withLock { $0 }
        var result: String?
        if case .text(let text) = answer.body, answer.contentType == "text/html" { result = text }
        if request.firstSegment == "config" {
            let changes = answer.status == 200 ? answer.changes : body.map { wanted($0, by: request) }
            facts += changes?.facts(named: answer.status == 200 ? "changes" : "wanted") ?? []
            if changes?.isMasked == true { result = nil }
        } else if request.firstSegment != "store" {
            let fields = Self.harmlessFields.map { ($0, body?[$0]?.string ?? body?[$0]?.bool.map { "\($0)" }) }
            facts += Self.facts(fields + [("slot", request.query["slot"]), ("id", request.query["id"])])
        }
        var decision = Decision(request: facts + Self.facts([("result", result)]), status: answer.status, at: begunAt)
        if request.firstSegment == ExpiredBackups.segment, answer.status == 200, let expired = ExpiredBackups(body) {
            decision = Decision(expiry: expired.text, Array(facts.dropFirst()), at: begunAt)
        }
        let refusalsLeft = isAdmitted ? nil : refusals.take(at: now())
        if refusalsLeft == 0 { decision.text += "; for up to a day, further refused clients are only in the log" }
        // In quotes, so that a reason cannot pass for another field.
        let quoted = decision.facts.map { "\($0.name)=\($0.value.serialized())" }
        logger.notice("\(decision.text) [\(decision.rule)] \(quoted.joined(separator: " "))")
        if refusalsLeft ?? 0 >= 0 { control.keep(decision) }
    }

    /// The decisions on disk, for `GET /decisions?kept=`; empty if the disk does not answer before the client gives up.
    func keptDecisions(_ which: String?) async -> JSONValue? {
        guard which == "true" || which == "recent" else { return nil }
        let (count, work) = which == "true" ? (Int.max, journals.whole) : (200, journals.recent)
        let kept = await withDeadline(patience.journal) { [control] in
            await work.result { await control.journal(last: count) }
        }
        return .array(kept ?? [])
    }

    /// What a request that has failed would have changed.
    private func wanted(_ body: JSONObject, by request: RESTRequest) -> SettingChanges {
        let present = control.status().view?.configuration ?? [:]
        // Comparing a large body would take long.
        guard request.contentLength ?? 0 <= 64 << 10 else { return SettingChanges(from: [:], to: ["body": "too long"]) }
        return SettingChanges(from: present, to: request.method == "PATCH" ? present.merging(body) : body)
    }

    private static func facts(_ fields: [(name: String, value: String?)]) -> [Fact] {
        fields.compactMap { name, value in
            value.map { Fact(name, .string(String(decoding: $0.utf8.prefix(300), as: UTF8.self).printable)) }
        }
    }
}

/// The body of a request, once the handler has read it.
final class ParsedBody: Sendable {
    let object = Mutex<JSONObject?>(nil)
}

/// Limits how many requests of clients that were not admitted are kept, so that a stranger cannot fill the record.
final class RefusalAllowance: Sendable {
    static let daily = 20

    private let state = Mutex<(since: Instant, left: Int)?>(nil)

    /// Counts one. Returns how many more are allowed, or -1 if this one is too many.
    func take(at now: Instant) -> Int {
        state.withLock { state in
            let day = state.flatMap { now - $0.since < .seconds(86_400) ? $0 : nil } ?? (now, Self.daily)
            let left = max(-1, day.1 - 1)
            state = (day.0, left)
            return left
        }
    }
}
