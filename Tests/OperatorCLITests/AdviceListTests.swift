import ArgumentParser
import Foundation
import Testing

@testable import ClusterReports
@testable import OperatorCLI

/// Each kind of command that `doctor` or `list` can print is carried out by a system test: see `Tests/SystemTests/Advice.swift`.
@Suite struct AdviceListTests {
    private static let root = URL(filePath: #filePath).appending(path: "../../..").standardized

    /// The code whose texts become findings. The agents' decisions and remarks do.
    private static let sources = [
        "OperatorCLI/Doctor", "ClusterReports/Findings", "ClusterReports/WhatIf", "ClusterModel/Keys",
        "AgentRuntime/Configuration", "AgentRuntime/HealthChecks", "AgentRuntime/Server", "HighAvailability/Leadership",
        "HighAvailability/Coordination", "HighAvailability/Replication", "HighAvailability/PostgreSQL",
        "PostgresControl/Configuration", "PostgresControl/Operations", "FailoverTrials",
    ]

    /// The commands that no test follows, by the reason.
    private static let exceptions = [
        "it only shows something": [
            "matriarch list", "matriarch doctor", "matriarch explain", "matriarch history", "matriarch plan",
            "matriarch what-if", "matriarch diverged", "matriarch callbacks",
        ],
        "it needs a host's root": ["mount", "systemctl", "chown"],
        "it is the right way for the next time, and ends no finding": [
            "matriarch pause", "matriarch switchover", "matriarch swap-sites",
        ],
        "the finding needs a cut-over that fails; InPlaceRestoreTests runs the command": ["matriarch restore cancel"],
    ]

    private static func texts(below folder: String, named prefixes: [String] = [""]) throws -> [String] {
        let place = root.appending(path: folder)
        return try FileManager.default.subpathsOfDirectory(atPath: place.path)
            .filter { name in name.hasSuffix(".swift") && prefixes.contains { name.hasPrefix($0) } }
            .map { try String(contentsOf: place.appending(path: $0), encoding: .utf8) }
    }

    private static func matches(_ pattern: String, in text: String) throws -> [String] {
        try NSRegularExpression(pattern: pattern).matches(in: text, range: NSRange(text.startIndex..., in: text))
            .compactMap { Range($0.range, in: text).map { String(text[$0]) } }
    }

    /// The beginning of each command in a text, up to its first value.
    private static func commands(in text: String) throws -> [String] {
        let words = "(?: (?:agent|create|cancel|clear|migrate|undo|restart|switchover|slot-warning))?"
        let own = #"\bmatriarch [a-z][a-z-]+\#(words)(?: --(?!cluster)[a-z-]+| -[sp](?: [a-z_.]+)?)*"#
        let sql = #"(?<=`|run |then |or |with |: )(?:(?:ALTER|CREATE|DROP) [A-Z]+|GRANT|REVOKE|REINDEX|SELECT pg_\w+)"#
        let shell = #"(?<=["`]|: |or )(?:chmod|chown|systemctl)(?= )|(?<=`)mount(?= )"#
        return try matches([own, sql, shell].joined(separator: "|"), in: text)
            + matches(#"(?<=")-[sp] [a-z_.]+(?==)"#, in: text).map { "matriarch edit-config \($0)" }
    }

    @Test func `no remedy has a command that no test carries out`() throws {
        let code = try Self.sources.flatMap { try Self.texts(below: "Sources/\($0)") }.map { text in
            text.components(separatedBy: "\n").filter { !$0.drop { $0 == " " }.hasPrefix("//") }.joined(separator: "\n")
        }
        let printed = Set(try (code + RuleTable.rows.compactMap(\.remedy)).flatMap(Self.commands))
        let followed = try Self.texts(below: "Tests/SystemTests", named: ["Advice"]).flatMap {
            try Self.matches(#"(?<=run: |hasPrefix\()"[^\n]*"#, in: $0)
        }
        let tried = try Self.texts(below: "Tests/SystemTests", named: ["Trial"])
        let exceptions = Self.exceptions.values.joined()
        let untested = printed.filter { command in
            !followed.contains { $0.contains("\"" + command) } && !tried.contains { $0.contains(command) }
                && !exceptions.contains { command.hasPrefix($0) }
        }
        #expect(untested.sorted() == [], "follow each in AdviceTests")
        #expect(exceptions.filter { exception in !printed.contains { $0.hasPrefix(exception) } } == [])
    }

    private struct Program: ParsableCommand {
        static let configuration = CommandConfiguration(subcommands: CommandLineTool.operatorCommands)
    }

    @Test func `the commands in the remedies of the rules are complete`() throws {
        let all = try RuleTable.rows.compactMap(\.remedy).flatMap { try Self.matches("(?<=`matriarch )[^`]+", in: $0) }
        #expect(all.count > 50)
        for command in Set(all) {
            #expect(throws: Never.self, "\(command)") { try Program.parseAsRoot(command.components(separatedBy: " ")) }
        }
    }
}
