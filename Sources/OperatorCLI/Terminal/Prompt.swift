import ClusterModel
import ClusterReports

/// Prompts shown before something is changed.
enum Prompt {
    /// Asks for confirmation. Any answer but yes ends the command, and nothing is changed.
    static func confirm(_ question: String) throws {
        guard let answer = CommandEnvironment.current.ask(question + " [y/N]: ") else { throw nobody() }
        guard isYes(answer) else { throw CommandFailure("nothing was changed") }
    }

    static func isYes(_ answer: String) -> Bool { ["y", "yes"].contains(answer.trimmed.lowercased()) }

    /// Asks for a text; an empty answer means the default.
    static func text(_ question: String, default fallback: String) throws -> String {
        guard let answer = CommandEnvironment.current.ask("\(question) [\(fallback)]: ") else { throw nobody() }
        return answer.trimmed.isEmpty ? fallback : answer.trimmed
    }

    /// Asks for one of these members. Returns nil for the default answer, unless a member has that name.
    static func candidate(among names: [String], default word: String) throws -> String? {
        let answer = try text("Candidate (\(names.joined(separator: ", ")))", default: word)
        return answer == word && !names.contains(word) ? nil : answer
    }

    private static func nobody() -> CommandFailure {
        CommandFailure(
            "cannot ask for confirmation because standard input is closed: give all options and add --force", status: 2)
    }
}
