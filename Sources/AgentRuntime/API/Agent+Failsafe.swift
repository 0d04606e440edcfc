import ClusterModel
import HighAvailability
import PeerClient

extension Agent {
    /// Sends a request to each member at once. Nothing waits for the answers to a withdrawal.
    func requestGrants(_ id: EffectID, _ addresses: [PeerAddress], _ request: GrantRequest, within limit: Duration) {
        post(FailsafeExchange.body(of: request), "/failsafe", addresses, request.lasts == .zero ? nil : id, limit)
    }

    /// This has a path of its own, because Patroni would take it for a request for a grant.
    func askToTurnAway(_ id: EffectID, _ addresses: [PeerAddress], _ request: TurnAwayRequest, within limit: Duration) {
        let body: JSONValue = ["name": .string(request.candidate), "term": .string(request.fence.description)]
        post(body, "/turn-away", addresses, id, limit)
    }

    /// Patroni members wait for up to 2 s for this call of a new leader before they follow it. Nothing waits for their answers.
    func wakePatroniMembers() {
        let addresses = machine.status.view?.members.compactMap { member -> PeerAddress? in
            let major = member.version.flatMap { Int($0.prefix { $0 != "." }) } ?? 0
            guard !member.isMatriarch, major >= 5, let url = member.apiURL else { return nil }
            return PeerAddress(name: member.name, apiURL: url)
        }
        post([:], "/wakeup", addresses ?? [], nil, .seconds(2))
    }

    private func post(_ body: JSONValue, _ path: String, _ addresses: [PeerAddress], _ id: EffectID?, _ limit: Duration)
    {
        let peers = self.peers
        let yield = self.yield
        let scope = machine.identity.scope
        for address in addresses {
            Task {
                let answer: GrantAnswer
                switch await peers.postFailsafe(body, to: address.apiURL, path: path, within: limit) {
                case .success(let reply):
                    let mismatch = reply.mismatch(withName: address.name, scope: scope)
                    answer = mismatch.map(GrantAnswer.silent) ?? FailsafeExchange.answer(reply)
                case .failure(let error): answer = .silent(error.description)
                }
                if let id { yield(.grantAnswered(id, address.name, answer)) }
            }
        }
    }
}

/// The failsafe request as Patroni sends it, with an additional field and header that Patroni ignores.
enum FailsafeExchange {
    static func body(of request: GrantRequest) -> JSONValue {
        let slots = request.slots.sorted { $0.key < $1.key }.map { slot in
            (slot.key, JSONValue.integer(Int64(clamping: slot.value.bytes)))
        }
        var own: JSONObject = [
            "round": .string(String(request.round)), "instance": .string(String(request.instance)),
        ]
        if let lasts = request.lasts { own["lease_ms"] = .integer(lasts.milliseconds) }
        if let fence = request.fence { own["term"] = .string(fence.description) }
        if request.isByMajority { own["majority"] = true }
        return .object([
            "name": .string(request.name), "conn_url": .string(request.connURL), "api_url": .string(request.apiURL),
            "slots": .object(JSONObject(slots)), Member.ownField: .object(own),
        ])
    }

    /// Only status 200 with exactly this body is a grant.
    static func answer(_ reply: FailsafeReply) -> GrantAnswer {
        if reply.status == 200, reply.body == "Accepted" { return .granted(reply.lasts, position: reply.position) }
        if reply.status == 502 { return .off }
        return .refused("\(reply.status) \(reply.body.prefix(200))")
    }
}
