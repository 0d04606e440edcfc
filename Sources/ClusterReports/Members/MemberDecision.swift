package import ClusterModel
package import HighAvailability

/// One decision of one member, from `GET /decisions`.
package struct MemberDecision: Sendable, Comparable {
    package var member: String
    package var sequence: Int64
    package var at: String
    package var rule: String
    package var weight: String
    package var text: String
    package var facts: JSONObject
    package private(set) var time: WallTime

    package init?(member: String, _ value: JSONValue) {
        guard let object = value.object, let rule = object["rule"]?.string else { return nil }
        self.member = member
        self.rule = rule
        sequence = object["sequence"]?.lenientInteger ?? 0
        at = object["at"]?.string ?? ""
        weight = object["weight"]?.string ?? "action"
        text = object["text"]?.string ?? ""
        facts = object["facts"]?.object ?? JSONObject()
        time = WallTime.parse(at)?.time ?? WallTime(microseconds: 0)
    }

    /// Those in an answer, with the ones that the member has kept on disk; nil if it is no list of decisions.
    package static func all(of member: String, in answer: APIAnswer) -> [MemberDecision]? {
        guard let json = answer.document, let rows = json.array ?? json["decisions"]?.array else { return nil }
        var seen: Set<String> = []
        return ((json["kept"]?.array ?? []) + rows).compactMap { MemberDecision(member: member, $0) }
            .filter { seen.insert("\($0.at) \($0.sequence) \($0.rule)").inserted }
    }

    package static func < (left: MemberDecision, right: MemberDecision) -> Bool {
        (left.time, left.member, left.sequence) < (right.time, right.member, right.sequence)
    }

    package static func == (left: MemberDecision, right: MemberDecision) -> Bool {
        left.member == right.member && left.sequence == right.sequence && left.at == right.at
    }

    package var document: JSONValue {
        .object([
            "at": .string(at), "member": .string(member), "sequence": .integer(sequence), "rule": .string(rule),
            "weight": .string(weight), "text": .string(text), "facts": .object(facts),
        ])
    }

    package var factsText: String {
        facts.members.map { "\($0.key)=\($0.value.plainText)" }.joined(separator: " ")
    }
}

extension ClusterAPI {
    /// Each member's decisions, with those on its disk; nil for a member that does not return them.
    package func keptDecisions(of members: [ClusterReport.Member]) async -> [(String, [MemberDecision]?)] {
        let outcomes = await get("/decisions?kept=true", fromEach: members.map(\.base), within: .seconds(2))
        return zip(members, outcomes).map { member, outcome in
            (member.name, outcome?.answer.flatMap { MemberDecision.all(of: member.name, in: $0) })
        }
    }
}
