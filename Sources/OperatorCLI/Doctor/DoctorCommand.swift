package import ArgumentParser
import ClusterModel
import ClusterReports
import PluginInterfaces

/// `matriarch doctor`: checks a host for everything that an agent needs.
package struct DoctorCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract:
            "Check whether an agent can run on this host: configuration, files, guard, ports, clock, store, lease.",
        discussion: """
            Run it as the user that runs the agent, before you start the agent or while it runs. It changes nothing, \
            but it does run a guard process for a moment and opens a session in the store, which it closes at once. \
            It also asks the members whether they are stalled, and reports what would happen to a stalled primary.

            It tries what only a failover, a rewind, a new copy or a restore would use: it logs in to the other members, \
            starts PostgreSQL's programs, and reads the archive. It looks for your scripts, but does not run them.

            Each result is ok, a warning (it works, but not as well as it could) or an error, and says how to fix it.

            Exit status: 0 no errors, 1 errors.

            Example: sudo -u postgres matriarch doctor /etc/matriarch/pg1.yml
            """)

    @OptionGroup var file: AgentFileArgument

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    @Option(help: ArgumentHelp("Timeout for the store, in seconds.", valueName: "s")) var timeout = 10

    @Flag(name: [.customShort("q"), .customLong("quiet")], help: "Show only warnings and errors.")
    var isQuiet = false

    package init() {}

    package func validate() throws {
        if timeout < 1 || timeout > 3600 { throw ValidationError("--timeout: 1 to 3600 seconds") }
    }

    package func run() async throws {
        let environment = CommandEnvironment.current
        let path = try file.place()
        let name = path ?? AgentFileOptions.variables
        var facts = try await environment.examine(path, .seconds(timeout))
        facts.trials = await environment.makeTrials(facts)
        let found = DoctorRules.judge(facts).map { [mention = environment.subject.mention] finding in
            var named = finding
            named.text = mention.added(to: finding.text)
            named.remedy = finding.remedy.map(mention.added(to:))
            return named
        }
        let shown = found.filter { !isQuiet || $0.grade != .fine }
        switch format {
        case .table, .pretty:
            for finding in shown { environment.write(Self.lines(finding, width: environment.width())) }
        default:
            environment.write(Self.listing(shown).text(format, width: nil))
        }
        let errors = found.count { $0.grade == .error }
        let warnings = found.count { $0.grade == .warning }
        let summary = "\(name): \(counted(errors, "error")), \(counted(warnings, "warning"))"
        if errors > 0 { throw CommandFailure(summary) }
        if format.isTable { environment.writeLine(summary) }
    }

    /// `warning  guard          the guard works, but ...`, wrapped, with the remedy below.
    private static func lines(_ finding: DoctorFinding, width: Int?) -> String {
        func padded(_ text: String, _ count: Int) -> String {
            text + String(repeating: " ", count: max(0, count - text.count))
        }
        let head = padded(finding.grade.word, 9) + padded(finding.area.rawValue, 15)
        let indent = String(repeating: " ", count: head.count)
        let room = max(30, (width ?? 100_000) - head.count)
        var lines = TextTable.wrap(finding.text, to: room, after: head)
        // A shell would run the first line of a broken command by itself.
        if let remedy = finding.remedy {
            let hasCommand = ["`", "matriarch ", "chmod ", "ALTER "].contains { remedy.contains($0) }
            lines += TextTable.wrap(remedy, to: hasCommand ? remedy.count : room - 3, after: indent + "-> ")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func listing(_ findings: [DoctorFinding]) -> Listing {
        Listing(
            columns: ["grade", "area", "finding", "remedy"].map { Listing.Column(name: $0) },
            rows: findings.map { [$0.grade.word, $0.area.rawValue, $0.text, $0.remedy].map(JSONValue.optional) })
    }
}
