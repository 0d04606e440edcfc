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

    static var text: String {
        let all = entries(below: Entry(name: "matriarch", command: RootCommand.self))
        let rows = all.filter(\.configuration.subcommands.isEmpty).map { entry in
            let anchor = entry.name.replacingOccurrences(of: " ", with: "-")
            return "| [\(entry.name.dropFirst("matriarch ".count))](#\(anchor)) | \(entry.configuration.abstract) |\n"
        }
        return "| Command | Purpose |\n| --- | --- |\n" + rows.joined() + all.map(section).joined()
    }

    private static func section(_ entry: Entry) -> String {
        // The first paragraph repeats the abstract, and every command has `--version` and `--help`.
        let help = RootCommand.helpMessage(for: entry.command, columns: 100).components(separatedBy: "\n")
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
