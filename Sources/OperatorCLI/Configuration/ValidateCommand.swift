package import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree

/// `matriarch validate`: reports all errors in a configuration at once.
package struct ValidateCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "validate",
        abstract: "Check an agent's configuration file. Changes nothing.",
        discussion: """
            Each message shows the file, line, column and key, and the allowed values. An unknown key is only a \
            warning because Patroni may support it. Environment variables (PATRONI_*, MATRIARCH_*) are checked too.

            Exit status: 0 valid, perhaps with warnings; 1 errors.

            Example: matriarch validate /etc/matriarch/pg1.yml
            """)

    @OptionGroup var file: AgentFileArgument

    @Flag(help: "Also check this host: free ports, PostgreSQL's programs, the data directory.")
    var host = false

    @Flag(help: "Treat warnings as errors.")
    var strict = false

    @Option(name: .shortAndLong, help: "Output format: table (lines of text), json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func run() async throws {
        let environment = CommandEnvironment.current
        let path = try file.place()
        let name = path ?? AgentFileOptions.variables
        let complaints = try environment.validate(path, host)
        if format.isTable {
            for complaint in complaints { environment.writeLine("\(complaint.severity.rawValue): \(complaint)") }
        } else {
            environment.write(Self.listing(complaints).text(format, width: nil))
        }
        let errors = complaints.count { $0.severity == .error }
        let warnings = complaints.count - errors
        if errors > 0 || strict && warnings > 0 {
            throw CommandFailure("\(name): \(counted(errors, "error")), \(counted(warnings, "warning"))")
        }
        if format.isTable {
            environment.writeLine("\(name): usable" + (warnings > 0 ? ", \(counted(warnings, "warning"))" : ""))
        }
    }

    private static func listing(_ complaints: [ConfigurationComplaint]) -> Listing {
        Listing(
            columns: ["severity", "source", "line", "column", "key", "message"].map { Listing.Column(name: $0) },
            rows: complaints.map { complaint in
                let mark = complaint.mark
                return [
                    .string(complaint.severity.rawValue), .string(mark.source),
                    mark.line > 0 ? .integer(Int64(mark.line)) : .null,
                    mark.line > 0 ? .integer(Int64(mark.column)) : .null, .string(complaint.path),
                    .string(complaint.message),
                ]
            })
    }
}
