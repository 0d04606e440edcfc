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
    func run(_ job: BackupJob) {
        backupJob = Task {
            do throws(ShellWordsError) {
                let (program, words) = try ShellWords.command(job.command)
                if let flaw = BackupJob.flaw(of: job.command) {
                    return yield(.backupJobEnded(failure: "its command \(flaw)"))
                }
                yield(.backupJobEnded(failure: await runBackup(program, words, within: job.timeout)))
            } catch {
                yield(.backupJobEnded(failure: "its command cannot be split into words: \(error)"))
            }
        }
    }

    /// Returns why it has failed, without the arguments.
    private func runBackup(_ program: String, _ words: [String], within limit: Duration) async -> String? {
        let directory = inForce.layout.dataDirectory
        let values = [
            ("datadir", directory), ("scope", local.scope), ("name", local.name),
            ("config", setup.configurationPath ?? ""),
        ]
        let arguments = words.map { word in
            // `{datadir}.scheduled-rehearsal` is next to the directory, also if data_dir ends with a slash.
            let word = word.replacing("{datadir}.scheduled-", with: DataDirectory(directory).path + ".scheduled-")
            return values.reduce(word) { $0.replacing("{\($1.0)}", with: $1.1) }
        }
        var command = PluginCommand(program, arguments, environment: ["PGDATA": directory], deadline: limit)
        if program == "matriarch" {
            // This very program, with the agent's settings that are not in the file.
            command.executable = GuardClient.ownExecutable
            command.environment = setup.environment.filter {
                $0.key.hasPrefix("PATRONI_") || $0.key.hasPrefix("MATRIARCH_")
            }
            command.environment["MATRIARCH_SCHEDULED"] = "true"
        }
        let logger = self.logger
        let errors = TellingLine()
        let output = TellingLine()
        let end = await ChildProcess.run(
            command, environment: inForce.childEnvironment, grace: .seconds(20),
            leash: link.executable,
            onLine: { stream, line in
                (stream == .standardError ? errors : output).add(line)
                logger.info("backup: \(line)")
            }, logger: logger)
        let lines = [errors, output].compactMap(\.text).joined(separator: " | ")
        return end.isSuccess ? nil : "\(program) \(end.explanation)\(lines.isEmpty ? "" : ": " + lines)"
    }
}

/// The last line of a stream that mentions an error, or else its last line. Hints that do not apply often follow an error.
private struct TellingLine {
    private let error = LineTail(limit: 1)
    private let last = LineTail(limit: 1)

    var text: String? { error.all.last ?? last.all.last }

    func add(_ line: String) {
        let line = String(line.drop(while: \.isWhitespace).prefix(300))
        (["error", "fatal"].contains { line.lowercased().contains($0) } ? error : last).add(line)
    }
}
