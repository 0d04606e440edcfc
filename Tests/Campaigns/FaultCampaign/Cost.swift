import ClusterModel

/// A remedy that has destroyed something, according to the agents' decisions.
struct Cost: Sendable {
    enum Kind: String, CaseIterable, Sendable {
        case copy = "full copy"
        /// PostgreSQL was ended for taking too long, and not because the lease expired.
        case kill
    }

    var kind: Kind
    var member: String
    var cause: String
    var isJustified: Bool

    /// `primary.crashLoop` is none of them, because it concerns only a server that is already down.
    private static let rules: [String: Kind] = [
        "rejoin.clone": .copy, "standbyLeader.clone": .copy, "primary.giveWay": .kill, "primary.hangs": .kill,
        "promote.stuck": .kill, "promote.repeat": .kill, "stall.giveWay": .kill,
        "stall.ordered": .kill,
    ]

    /// - Parameters:
    ///   - startTimeout: `primary_start_timeout` in seconds, if the cluster has set it.
    ///   - rewinds: `use_pg_rewind`.
    static func all(
        in marks: [RunRecord.Mark], of fault: Fault, startTimeout: Int? = nil, rewinds: Bool = true
    ) -> [Cost] {
        var kills = 0
        return marks.compactMap { mark in
            guard let kind = rules[mark.rule] else { return nil }
            if fault.breaksPromotion, mark.facts.contains("PostgreSQL exited during the promotion") { return nil }
            if kind == .kill { kills += 1 }
            // That setting asks for a failover in place of a long crash recovery.
            let isOverdue =
                fault.recoversLong && mark.rule == "primary.giveWay"
                && startTimeout.map { mark.at >= Double($0) } == true
            let replacesRewind = !rewinds && fault.group != .planned && mark.facts.contains("leader_timeline")
            // Any failover may leave a standby that has seen a lost commit.
            let isJustified =
                kind == .kill
                ? kills <= fault.allowedKills + (isOverdue ? 1 : 0)
                : fault.needsCopy || replacesRewind || mark.text.hasSuffix("could leave wrong hint bits")
            return Cost(kind: kind, member: mark.member, cause: "\(mark.text) [\(mark.rule)]", isJustified: isJustified)
        }
    }

    var text: String {
        "\(kind.rawValue) of \(member)\(isJustified ? "" : ", which the fault does not justify"): \(cause)"
    }

    var json: JSONValue {
        var object = JSONObject()
        object["kind"] = .string(kind.rawValue)
        object["member"] = .string(member)
        object["cause"] = .string(cause)
        object["justified"] = .bool(isJustified)
        return .object(object)
    }
}
