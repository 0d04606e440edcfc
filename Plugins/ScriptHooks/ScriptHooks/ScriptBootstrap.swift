import ChildProcesses
import ConfigurationTree
import Logging
import PluginInterfaces

/// `bootstrap.method: NAME` with a `command:` that creates the first data directory, for example from a backup.
///
/// The command gets `--scope=S --datadir=D` (unless `no_params` is set), then `--key=value` for every key of its
/// section that the agent does not use, in the same order. Exit status 0 means success.
struct ScriptBootstrap: BootstrapMethod {
    static let reserved: Set<String> = [
        "command", "no_params", "keep_existing_recovery_conf", "recovery_conf", "scope", "datadir", ScriptStaging.key,
    ]

    let name: String
    let section: ScriptSection
    let recovery: RestoredRecovery

    /// As in Patroni, `keep_existing_recovery_conf` comes before `recovery_conf`.
    static func recovery(_ node: ConfigurationNode?, path: String) throws(ConfigurationComplaints) -> RestoredRecovery {
        if ScriptArgument.isOn(node?["keep_existing_recovery_conf"]) { return .asWritten }
        guard let conf = node?["recovery_conf"], !conf.isNull else { return .none }
        guard conf.isMap else {
            throw ConfigurationComplaints([
                ConfigurationComplaint(
                    at: conf.mark, path: "\(path).recovery_conf",
                    "expected PostgreSQL's recovery settings by their names")
            ])
        }
        var settings: [String: String] = [:]
        for pair in conf.pairs { settings[pair.key.lowercased()] = ScriptArgument.text(pair.value) }
        return settings.isEmpty ? .none : .settings(settings)
    }

    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) {
        let tail = LineTail()
        context.logger.info("bootstrap method \(name): running \(section.executable)")
        context.progress(JobProgress(step: "running \(section.executable), the bootstrap method \(name)"))
        let end = await context.run(command(context), ScriptOutput.reader(name, context.logger, tail))
        guard end.isSuccess else {
            throw PluginFailure("bootstrap method \(name): \(section.executable) \(end.explanation)\(tail.suffix)")
        }
    }

    func command(_ context: JobContext) -> PluginCommand {
        var arguments = section.words
        if !section.hasNoParameters {
            arguments += ["--scope=\(context.scope)", "--datadir=\(context.dataDirectory)"]
        }
        arguments += ScriptSection.arguments(section.pairs)
        return PluginCommand(section.executable, arguments)
    }
}
