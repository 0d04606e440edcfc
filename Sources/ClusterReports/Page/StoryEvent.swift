import ClusterModel

/// Something that happened to the cluster, as the page tells it.
struct StoryEvent {
    enum Kind: String {
        case failover, switchover, leader, configuration, restart, backup, other
    }

    /// A sentence, and the decisions that it rests on.
    struct Sentence {
        var text: String
        var decisions: [MemberDecision]

        init(_ text: String, _ decisions: MemberDecision?...) {
            self.text = text
            self.decisions = decisions.compactMap(\.self).sorted()
        }
    }

    var at: WallTime
    var kind: Kind
    var title: String
    /// The member that leads from now on, if that has changed.
    var leader: String?
    /// The timeline that it began, if that is known.
    var timeline: Timeline?
    /// Why, in a few words.
    var cause: String?
    var isWarning = false
    var phases: [(name: String, length: Duration)] = []
    var sentences: [Sentence] = []

    var json: JSONValue {
        func entry(_ decision: MemberDecision) -> JSONValue {
            [
                "at_ms": .integer(decision.time.microseconds / 1000), "member": .string(decision.member),
                "rule": .string(decision.rule), "text": .string(decision.text), "facts": .string(decision.factsText),
            ]
        }
        return [
            "at_ms": .integer(at.microseconds / 1000), "kind": .string(kind.rawValue), "title": .string(title),
            "leader": .optional(leader), "is_warning": .bool(isWarning),
            "phases": .array(phases.map { ["name": .string($0.name), "ms": .integer($0.length.milliseconds)] }),
            "sentences": .array(
                sentences.map { ["text": .string($0.text), "decisions": .array($0.decisions.map(entry))] }),
        ]
    }
}
