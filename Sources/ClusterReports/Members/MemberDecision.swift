package import ClusterModel
import HighAvailability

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

    /// The same for the copies in memory and on disk. The sequence alone is not enough: a restarted agent counts from 1 again.
    package var identity: String { "\(member) \(at) \(sequence) \(rule)" }

    /// Whether it tells who has changed what.
    package var isChange: Bool { RuleCode.changes.contains(RuleCode(rule)) }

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
