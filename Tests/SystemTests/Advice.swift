import ClusterHarness
import ClusterModel
import TestServers

/// An operator on a member's host, who pastes the commands that `doctor` and `list` print.
struct Advice {
    struct Finding: Hashable {
        var text: String
        var remedy: String
        var isWarning: Bool

        /// Durations and sizes change between two looks.
        var gist: String { text.prefix { $0 != "\n" }.filter { !$0.isNumber && $0 != "." } }
    }

    let cluster: TestCluster
    let member: TestCluster.Member
    /// The operator's `MATRIARCH_CONFIG_FILE`.
    var file: String
    /// Where the operator's shell finds `matriarch`.
    var programs: String
    /// Where psql connects, if not to the member.
    var server: String?

    init(_ cluster: TestCluster, on member: TestCluster.Member) {
        self.cluster = cluster
        self.member = member
        file = member.configuration
        programs = cluster.environment.programs
    }

    /// Waits for a finding, runs commands from its text, and requires that it goes and that no other warning comes.
    ///
    /// - Parameters:
    ///   - beginnings: how each command begins. `AdviceListTests` looks for these.
    ///   - blanks: what the operator writes for a placeholder, such as `NAME`.
    ///   - answers: to the commands' questions.
    ///   - expected: parts of warnings that are true afterwards, and not caused by the commands.
    ///   - byHand: the steps that the remedy describes in words, before the commands.
    func follow(
        _ text: String, run beginnings: String..., blanks: [String: String] = [:], answers: String = "y\n",
        besides expected: [String] = [], byHand: () throws -> Void = {}
    ) throws {
        let (finding, before) = try waitUntil("'\(text)' is reported with \(beginnings)", within: 120, every: 0.5) {
            let all = try findings()
            let found = all.first { finding in
                finding.text.contains(text) && beginnings.allSatisfy { Self.command($0, in: finding) != nil }
            }
            guard let found else { throw SystemFailure("\(all.filter { $0.isWarning || $0.text.contains(text) })") }
            return (found, Set(all.filter(\.isWarning).map(\.gist)))
        }
        try byHand()
        for printed in beginnings.compactMap({ Self.command($0, in: finding) }) {
            let command = blanks.reduce(printed) { $0.replacing($1.key, with: $1.value) }
            let result = try paste(command, answers: answers)
            try check(result.status == 0, "\(command): \(result.output)")
            tell("'\(text)': \(command)")
        }
        // A warning that a command causes may take a moment.
        var goodLooks = 0
        try waitUntil("'\(text)' goes, and no new warning comes", within: 120, every: 1) {
            let left = try findings().filter { other in
                let isNew =
                    other.isWarning && !before.contains(other.gist) && !expected.contains { other.text.contains($0) }
                return isNew || other.text.contains(text) && (other.isWarning || !other.remedy.isEmpty)
            }
            goodLooks = left.isEmpty ? goodLooks + 1 : 0
            try check(left.isEmpty, "\(left)")
            return goodLooks == 2
        }
    }

    /// A command ends at its closing quote, or else with the line.
    private static func command(_ beginning: String, in finding: Finding) -> String? {
        let all = finding.remedy + "\n" + finding.text
        let commands = all.ranges(of: beginning.prefix { $0 != " " }).map { start in
            let end: Character = all[..<start.lowerBound].last == "`" ? "`" : "\n"
            return String(all[start.lowerBound...].prefix { $0 != end })
        }
        return commands.first { $0.replacing(/\ --cluster [^ ]+/, with: "").hasPrefix(beginning) }
    }

    /// Gives a command to a shell, or to psql.
    @discardableResult
    func paste(_ command: String, answers: String = "y\n") throws -> CommandResult {
        let psql = [
            "\(cluster.environment.postgres)/psql", "-X", "-d", server ?? cluster.connectionString(member), "-c",
        ]
        let program = command.first?.isLowercase == true ? ["/bin/sh", "-c"] : psql
        let variables = ["PATH=\(programs):/usr/bin:/bin", "MATRIARCH_CONFIG_FILE=\(file)"]
        // Without a terminal, psql reads a password from its input.
        return try member.host.inside {
            try CommandResult.run(
                ["/usr/bin/env"] + variables + ["setsid", "--wait"] + program + [command],
                account: cluster.environment.account, directory: cluster.directory, within: 180, input: answers)
        }
    }

    /// Runs a command that has to succeed, and returns its output.
    @discardableResult
    func run(_ command: String) throws -> String {
        let result = try paste(command)
        try check(result.status == 0, "\(command): \(result.output)")
        return result.output
    }

    func findings() throws -> [Finding] {
        func rows(_ command: String) throws -> [JSONValue] {
            let output = try paste("matriarch \(command) --format json 2>/dev/null").output
            guard let rows = try? JSONValue.parse(output).array else { throw SystemFailure("\(command): \(output)") }
            return rows
        }
        func finding(_ row: JSONValue, text: String, grade: String) -> Finding {
            Finding(text: row[text]?.string ?? "", remedy: row["remedy"]?.string ?? "", isWarning: row[grade] != "ok")
        }
        return try rows("list").flatMap { $0["Findings"]?.array ?? [] }.map {
            finding($0, text: "text", grade: "severity")
        }
            + rows("doctor").map { finding($0, text: "finding", grade: "grade") }
    }
}
