import ClusterModel

/// A phase that changes only as a table says. The tables are the picture in the documentation (`PhaseDiagram`).
protocol Phase: Hashable, Sendable {
    /// The phases without what belongs to them.
    associatedtype Name: RawRepresentable<String>, CaseIterable, Hashable, Sendable

    static var subject: String { get }
    /// What may follow each phase, besides itself.
    static var transitions: [Name: [Name]] { get }
    var name: Name { get }
}

extension Phase {
    /// What is wrong with a change to another phase; nil if nothing is.
    func objection(to next: Self) -> String? {
        let from = name
        let to = next.name
        if from == to || Self.transitions[from]?.contains(to) == true { return nil }
        return "\(Self.subject) goes from '\(from.rawValue)' to '\(to.rawValue)'"
    }
}

/// The tables of legal transitions, as a diagram that GitHub draws.
package enum PhaseDiagram {
    package static let text = [
        draw(Election.Phase.self), draw(LeasePhase.self), draw(PromotionPhase.self), draw(Handover.Phase.self),
        draw(StoreMigration.Phase.self),
    ].joined(separator: "\n")

    private static func draw<Subject: Phase>(_: Subject.Type) -> String {
        var lines = ["%% \(Subject.subject)", "stateDiagram-v2"]
        func key(_ name: Subject.Name) -> String { name.rawValue.replacing(" ", with: "_") }
        for name in Subject.Name.allCases where key(name) != name.rawValue {
            lines.append("    state \"\(name.rawValue)\" as \(key(name))")
        }
        for name in Subject.Name.allCases {
            for next in Subject.transitions[name] ?? [] { lines.append("    \(key(name)) --> \(key(next))") }
        }
        return "```mermaid\n" + lines.joined(separator: "\n") + "\n```\n"
    }
}
