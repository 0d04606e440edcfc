import ChildProcesses
package import ConfigurationTree
import Logging
package import PluginInterfaces

/// Registers `bootstrap.method: initdb`, the default.
///
/// Its section, `bootstrap.initdb`, contains additional long options of initdb:
/// ```yaml
/// initdb:
///   - encoding: UTF8
///   - data-checksums
/// ```
/// By default, connections require a password (`auth`, `auth-local`, `auth-host`), because initdb's own default lets
/// every local user connect without one. Without the section, the cluster gets data checksums.
package struct InitDBBootstrapFactory: BootstrapFactory {
    package let name = "initdb"

    /// Options that the agent sets itself, and options that do not create a usable data directory.
    static let forbidden: Set<String> = ["pgdata", "nosync", "pwfile", "sync-only", "version"]

    package init() {}

    package func makeMethod(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any BootstrapMethod {
        InitDBBootstrap(
            options: try CommandOptions(section, path: "bootstrap.initdb", tool: "initdb", forbidden: Self.forbidden))
    }
}

/// Creates the first data directory of a cluster with initdb.
struct InitDBBootstrap: BootstrapMethod {
    let options: CommandOptions
    let isRestored = false

    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) {
        let tail = LineTail()
        let progress = context.progress
        let logger = context.logger
        logger.info("running initdb for \(context.dataDirectory)")
        progress(JobProgress(step: "initdb"))
        let end = await context.run(command(context)) { line in
            tail.add(line)
            logger.debug("initdb: \(line)")
            if let step = Self.step(line) { progress(JobProgress(step: step)) }
        }
        guard end.isSuccess else {
            throw PluginFailure("initdb for \(context.dataDirectory) \(end.explanation)\(tail.suffix)")
        }
    }

    /// If an option is repeated, the last one counts, so defaults come before the configured options and the agent's
    /// own after them.
    func command(_ context: JobContext) -> PluginCommand {
        let local = context.superuserPasswordFile == nil ? "peer" : "scram-sha-256"
        var arguments = ["--auth-local=\(local)", "--auth-host=scram-sha-256"]
        if options.options.isEmpty { arguments.append("--data-checksums") }
        // Nobody could answer the prompt, and initdb refuses it beside a password file.
        arguments += options.options.filter { $0.name != "pwprompt" }.map(\.argument)
        arguments += ["--pgdata=\(context.dataDirectory)", "--username=\(context.superuser)"]
        if let file = context.superuserPasswordFile { arguments.append("--pwfile=\(file)") }
        return PluginCommand(context.binary("initdb"), arguments)
    }

    /// The current step of initdb, from a line such as `running bootstrap script ... ok`; nil for other lines.
    static func step(_ line: String) -> String? {
        guard let dots = line.firstIndex(of: "."), line[dots...].hasPrefix("... "), dots > line.startIndex else {
            return nil
        }
        var words = line[..<dots]
        while words.last == " " { words.removeLast() }
        return words.isEmpty ? nil : "initdb: \(words)"
    }
}
