import ClusterModel
import HighAvailability
import PluginInterfaces
import SystemServices

extension RequestHandler {
    /// `POST /failsafe`: 200 with exactly `Accepted`, or the reason for the refusal.
    func failsafe(_ body: JSONObject) async -> RESTAnswer {
        guard let request = Self.grantRequest(body) else {
            return .errorPage(400, "The body must contain the leader's name: name is missing")
        }
        return reply(await withDeadline(patience.grant) { [control] in await control.grant(request) })
    }

    /// `POST /turn-away`, with the same answers.
    func turnAway(_ body: JSONObject) async -> RESTAnswer {
        guard let name = body["name"]?.string, !name.isEmpty, let fence = body["term"]?.string.flatMap({ Fence($0) })
        else { return .errorPage(400, "The body must contain the candidate's name and a term") }
        let request = TurnAwayRequest(candidate: name, fence: fence)
        return reply(await withDeadline(patience.grant) { [control] in await control.turnAway(request) })
    }

    private func reply(_ answer: GrantAnswer?) -> RESTAnswer {
        switch answer {
        case .granted(let lasts, let position)?:
            var granted = RESTAnswer.text("Accepted")
            if let position { granted.headers.append(("lsn", String(position.bytes))) }
            if let lasts { granted.headers.append(("matriarch-granted-ms", String(lasts.milliseconds))) }
            let own = control.status()
            granted.headers.append((Responder.nameHeader, Responder.headerValue(own.name)))
            granted.headers.append((Responder.scopeHeader, Responder.headerValue(own.scope)))
            return granted
        case .refused(let why)?: return .text(why, status: 500)
        case .off?: return .errorPage(502, "failsafe_mode is not enabled")
        case .silent(let why)?: return .text(why, status: 503)
        case nil: return .text("This member could not answer in time", status: 503)
        }
    }

    /// Parses Patroni's or Matriarch's body; nil if it does not name the leader.
    static func grantRequest(_ body: JSONObject) -> GrantRequest? {
        guard let name = body["name"]?.string, !name.isEmpty else { return nil }
        var request = GrantRequest(name: name)
        request.connURL = body["conn_url"]?.string ?? ""
        request.apiURL = body["api_url"]?.string ?? ""
        for (slot, position) in body["slots"]?.object?.members ?? [] {
            request.slots[slot] = LSN(stored: position)
        }
        if let own = body[Member.ownField]?.object {
            request.lasts = own["lease_ms"]?.integer.flatMap { $0 >= 0 ? .milliseconds($0).believable : nil }
            request.fence = own["term"]?.string.flatMap { Fence($0) }
            request.isByMajority = own["majority"]?.bool == true
            request.round = own["round"]?.string.flatMap { UInt64($0) } ?? 0
            request.instance = own["instance"]?.string.flatMap { UInt64($0) } ?? 0
        }
        return request
    }
}
