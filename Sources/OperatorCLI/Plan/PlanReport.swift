import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

/// What `plan` and `what-if` print: sentences, what concerns each member, and the decisions.
struct PlanReport: Sendable {
    var sentences: [String] = []
    /// Conditions that would delay a switchover or failover.
    var delays: [String] = []
    var risks: [FailoverRisk] = []
    /// What concerns each member, in a sentence.
    var members: [(name: String, text: String)] = []
    var steps: [Forecast.Step] = []
    /// The leader after these steps. Set only if another member could also win the election.
    var example: String?
    var remarks: [String] = []
    /// The same result for JSON and YAML output, without the steps and remarks.
    var document = JSONObject()

    /// The exit status if the question cannot be answered.
    static let unknown: Int32 = 3

    /// Runs a command and turns its failures into exit status 3, because status 1 means that the operation would
    /// fail.
    static func answer(_ work: () async throws -> Void) async throws {
        do {
            try await work()
        } catch let failure as CommandFailure where failure.status == 1 {
            throw CommandFailure(failure.description, status: unknown)
        }
    }

    /// Prints it. Throws exit status 1 if what was asked for would not succeed.
    func print(_ format: OutputFormat, isGood: Bool) throws {
        let environment = CommandEnvironment.current
        var document = document
        document["decisions"] = .array(
            steps.map { step in
                [
                    "member": .string(step.member), "rule": .string(step.decision.rule.description),
                    "text": .string(step.decision.text),
                ]
            })
        document["sentences"] = .array(sentences.map(JSONValue.string))
        document["obstacles"] = .array(delays.map(JSONValue.string))
        document["remarks"] = .array(remarks.map(JSONValue.string))
        if !risks.isEmpty { document["failover_risks"] = .array(risks.map { .string($0.paragraph) }) }
        switch format {
        case .json: environment.write(JSONValue.object(document).serializedPretty() + "\n")
        case .yaml, .yml: environment.write(YAMLText.write(.object(document)))
        case .tsv:
            // An answer that concerns no member has only its sentences.
            let rows = members.isEmpty ? sentences.map { (name: "", text: $0) } : members
            let listing = Listing(
                columns: ["member", "text"].map { Listing.Column(name: $0) },
                rows: rows.map { [.string($0.name), .string($0.text)] })
            environment.write(listing.text(.tsv, width: nil))
        case .table, .pretty: environment.write(text(environment.width()))
        }
        if !isGood { throw ExitCode(1) }
    }

    private func text(_ width: Int?) -> String {
        let limit = width ?? 100_000
        var text = (sentences + delays + remarks.map { "(\($0))" }).flatMap { TextTable.wrap($0, to: limit) }
        for risk in risks { text += [""] + TextTable.wrap(risk.paragraph, to: limit) }
        func list(_ title: String, _ rows: [(name: String, text: String)]) {
            if rows.isEmpty { return }
            text += ["", title]
            let name = rows.map(\.name.count).max() ?? 0
            for row in rows {
                let head = "  " + row.name + String(repeating: " ", count: name - row.name.count + 2)
                text += TextTable.wrap(row.text, to: max(20, limit - head.count), after: head)
            }
        }
        list("Members:", members)
        list(
            example.map { "Decisions, if \($0) wins the election:" } ?? "Decisions:",
            steps.map { (name: $0.member, text: "\($0.decision.text) [\($0.decision.rule)]") })
        return text.map { $0 + "\n" }.joined()
    }
}

extension Forecast {
    /// The leader in the steps, if it might also be another member.
    var example: String? { leaders.count > 1 ? leaders.first : nil }
}
