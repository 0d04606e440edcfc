import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl

/// Scheduled backups and rehearsals. Each runs in a process of its own, which ends with the agent.
extension Agent {
    /// Makes a backup in `wal_archive`.
    func makeBackup(_ plan: BackupPlan) {
        var words = ["backup", "create", "-c", "{config}"]
        if let keep = plan.keep { words.append("--keep=\(keep)") }
        if let time = plan.keepFor { words.append("--keep-for=\(time.components.seconds)s") }
        Task { yield(.backupEnded(failure: await runBackup("matriarch", words, within: nil))) }
    }

    func run(_ job: BackupJob) {
        backupJob = Task {
            do throws(ShellWordsError) {
                let (program, words) = try ShellWords.command(job.command)
                // `echo x | gzip` would succeed without a backup, and the word `PASSWORD=x` would be reported as a program.
                if program.contains("=")
                    || words.contains(where: {
                        ["|", "||", "&&", "&", "<"].contains($0) || $0.drop(while: \.isNumber).hasPrefix(">")
                    })
                {
                    return yield(
                        .backupJobEnded(failure: "its command needs a shell: put it into a script, or use sh -c '...'"))
                }
                yield(.backupJobEnded(failure: await runBackup(program, words, within: job.timeout)))
            } catch {
                yield(.backupJobEnded(failure: "its command cannot be split into words: \(error)"))
            }
        }
    }

    /// Returns why it has failed, without the arguments.
    private func runBackup(_ program: String, _ words: [String], within limit: Duration?) async -> String? {
        let directory = inForce.layout.dataDirectory
        let values = [
            ("datadir", directory), ("scope", local.scope), ("name", local.name),
            ("config", setup.configurationPath ?? ""),
        ]
        let arguments = words.map { word in values.reduce(word) { $0.replacing("{\($1.0)}", with: $1.1) } }
        var command = PluginCommand(program, arguments, environment: ["PGDATA": directory], deadline: limit)
        if program == "matriarch" {
            // This very program, with the agent's settings that are not in the file.
            command.executable = GuardClient.ownExecutable
            command.environment = setup.environment.filter {
                $0.key.hasPrefix("PATRONI_") || $0.key.hasPrefix("MATRIARCH_")
            }
        }
        let (logger, errors, output) = (self.logger, LineTail(limit: 2), LineTail(limit: 2))
        let end = await ChildProcess.run(
            command, environment: inForce.childEnvironment, grace: .seconds(20),
            leash: local.guardProcess.executable ?? GuardClient.defaultExecutable,
            onLine: { _, line in
                // The last lines are often hints that do not apply.
                let isError = ["error", "fatal"].contains { line.lowercased().contains($0) }
                (isError ? errors : output).add(String(line.drop(while: \.isWhitespace).prefix(300)))
                logger.info("backup: \(line)")
            }, logger: logger)
        return end.isSuccess ? nil : "\(program) \(end.explanation)\((errors.all.isEmpty ? output : errors).suffix)"
    }
}
