import ChildProcesses
import Logging
import PluginInterfaces

/// A replica creation method that runs a command, which copies a member or restores a backup.
///
/// The command gets `--key=value` for every key of its section, then `--scope --role=replica --datadir --connstring`.
/// The last one is empty if there is no member to copy from. If the section has a key with one of these names, its
/// position is kept and its value replaced. With `no_params`, the command gets only the section's keys, without those
/// for the agent. Exit status 0 means success.
struct ScriptReplica: ReplicaCreationMethod {
    /// Keys for the agent. Commands get them too unless `no_params` is set, because existing scripts expect them.
    static let agentKeys: Set<String> = ["no_params", "no_leader", "keep_data"]

    let name: String
    let section: ScriptSection

    var worksWithoutUpstream: Bool { section.worksWithoutLeader }
    var keepsData: Bool { section.keepsData }
    var choosesPlace: Bool { section.hasNoParameters }

    func createReplica(_ context: JobContext) async throws(PluginFailure) {
        let tail = LineTail()
        context.logger.info("replica creation method \(name): running \(section.executable)")
        context.progress(JobProgress(step: "running \(section.executable), the replica creation method \(name)"))
        let end = await context.run(command(context), ScriptOutput.reader(name, context.logger, tail))
        guard end.isSuccess else {
            throw PluginFailure(
                "replica creation method \(name): \(section.executable) \(end.explanation)\(tail.suffix)")
        }
    }

    func command(_ context: JobContext) -> PluginCommand {
        var pairs = section.pairs
        if section.hasNoParameters {
            pairs.removeAll { Self.agentKeys.contains($0.key) }
        } else {
            let own = [
                ("scope", context.scope), ("role", "replica"), ("datadir", context.dataDirectory),
                ("connstring", context.upstream?.connectionString ?? ""),
            ]
            for (key, value) in own {
                if let index = pairs.firstIndex(where: { $0.key == key }) {
                    pairs[index].value = value
                } else {
                    pairs.append(ScriptSection.Pair(key: key, value: value))
                }
            }
        }
        var command = PluginCommand(section.executable, section.words + ScriptSection.arguments(pairs))
        if let passfile = context.upstream?.passfile { command.environment["PGPASSFILE"] = passfile }
        return command
    }
}
