import ArgumentParser
import Foundation

@testable import MatriarchMain

/// The generated part of docs/reference/commands.md: a table of the commands, and the help of each.
enum CommandsPage {
    private struct Entry {
        var name: String
        var command: any ParsableCommand.Type
        var configuration: CommandConfiguration { command.configuration }
    }

    private static func entries(below parent: Entry) -> [Entry] {
        parent.configuration.subcommands.map { Entry(name: "\(parent.name) \($0._commandName)", command: $0) }
            .filter(\.configuration.shouldDisplay).flatMap { [$0] + entries(below: $0) }
    }

    private static var all: [Entry] { entries(below: Entry(name: "matriarch", command: RootCommand.self)) }

    /// The options that many commands have. The page describes them once.
    private static let shared = [
        (title: "Connection options", text: options(of: "list", matching: /(?s)  -c, --config.*?  --reason [^\n]*\n/)),
        (title: "Local options", text: options(of: "backup list", matching: #/  -c, --config.*\n(?: {8}.*\n)*/#)),
    ]

    private static func options(of name: String, matching pattern: Regex<Substring>) -> String {
        let help = all.first { $0.name == "matriarch \(name)" }.map {
            RootCommand.helpMessage(for: $0.command, columns: 100)
        }
        guard let match = help?.firstMatch(of: pattern) else { preconditionFailure("\(name) lacks the shared options") }
        return String(match.output)
    }

    static var text: String {
        let rows = all.filter(\.configuration.subcommands.isEmpty).map { entry in
            let anchor = entry.name.replacingOccurrences(of: " ", with: "-")
            return "| [\(entry.name.dropFirst("matriarch ".count))](#\(anchor)) | \(entry.configuration.abstract) |\n"
        }
        return "| Command | Purpose |\n| --- | --- |\n" + rows.joined()
            + shared.map { "\n## \($0.title)\n\n```text\n\($0.text)```\n" }.joined() + all.map(section).joined()
    }

    private static func section(_ entry: Entry) -> String {
        let own = shared.reduce(RootCommand.helpMessage(for: entry.command, columns: 100)) {
            $0.replacingOccurrences(of: $1.text, with: "  (\($1.title.lowercased()))\n")
        }
        // The first paragraph repeats the abstract, and every command has `--version` and `--help`.
        let help = own.components(separatedBy: "\n")
            .drop { !$0.isEmpty }.filter { line in
                !["  --version ", "  -h, --help ", "  See 'matriarch help "].contains(where: line.hasPrefix)
            }
            .joined(separator: "\n").replacingOccurrences(
                of: "\nOPTIONS:\n(\n|$)", with: "\n", options: .regularExpression
            )
            .trimmingCharacters(in: .newlines)
        let level = String(repeating: "#", count: entry.name.split(separator: " ").count)
        return "\n\(level) \(entry.name)\n\n\(entry.configuration.abstract)\n\n```text\n\(help)\n```\n"
    }
}
