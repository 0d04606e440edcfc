import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl

/// Whether the site's commands could be started. None of them is run. A message never has their arguments, which may be secret.
extension TrialSubject {
    /// Blocks.
    var failedScripts: [FailedTrial] {
        let direct = directCommands.compactMap { setting, line -> FailedTrial? in
            guard let program = (try? ShellWords.split(line))?.first else { return nil }
            // The variable's value may be a secret.
            if program.prefix(while: { $0 != "/" }).contains("=") {
                return FailedTrial(
                    "\(setting) cannot be started: it begins with the assignment of a variable, but no shell runs it",
                    remedy: "put the program env in front of it")
            }
            // Only the agent knows its working directory.
            if isCommand, program.contains("/"), !program.hasPrefix("/") { return nil }
            let file = Executable(program)
            let lacksInterpreter = file.isPlainText ? "\(program): its first line does not begin with #!" : nil
            return Self.failure(of: setting, file.obstacle ?? lacksInterpreter)
        }
        return direct + failedArchiveDirectories
            + shellCommands.flatMap { setting, line in
                ShellLine.programs(in: line).compactMap {
                    Self.failure(of: setting, Executable($0, in: layout.dataDirectory).obstacle)
                }
            }
    }

    /// The directories of commands like the examples in PostgreSQL's manual.
    private var failedArchiveDirectories: [FailedTrial] {
        shellCommands.flatMap { setting, line in
            let mode = setting == "archive_command" || setting == "wal_archive.push_command" ? W_OK | X_OK : X_OK
            return ShellLine.directories(in: line).compactMap { directory -> FailedTrial? in
                guard access(directory, mode) != 0 else { return nil }
                return FailedTrial(
                    "\(setting) cannot use the directory \(directory): \(String(cString: strerror(errno)))",
                    remedy: "mount or create it on this host, for the user that runs PostgreSQL")
            }
        }
    }

    private static func failure(of setting: String, _ obstacle: String?) -> FailedTrial? {
        obstacle.map {
            FailedTrial(
                "\(setting) cannot be started: \($0)",
                remedy: "install or repair the program on this host and make it executable, or correct the setting")
        }
    }

    /// Those that the agent starts without a shell.
    private var directCommands: [(setting: String, line: String)] {
        var all: [(String, String?)] = CallbackEvent.Action.allCases.map {
            ("postgresql.callbacks.\($0.rawValue)", postgresql.callbacksNode?[$0.rawValue]?.text)
        }
        let ofLeader = [
            ("postgresql.pre_promote", postgresql.prePromote.line),
            ("postgresql.pre_switchover", postgresql.preSwitchover.line),
            ("postgresql.hold_clients", postgresql.holdClients.line),
            ("postgresql.release_clients", postgresql.releaseClients.line),
        ]
        if mayLead { all += ofLeader }
        all.append(("postgresql.before_stop", postgresql.beforeStop.line))
        all.append(("the guard", guardProgram.map(ArchiveCommandLine.quoted)))
        for name in replicaMethods where plugins.replica(name: name) == nil && name != "wal_archive" {
            all.append(("the replica method \(name)", postgresql.methods[name]?["command"]?.text ?? name))
        }
        for job in configuration.dynamic.backups?.jobs ?? [] where !job.isBuiltIn && mayLead {
            // A placeholder may stand for a part of the program's path.
            if job.command.prefix(while: { $0 != " " }).contains("{") { continue }
            all.append(("the backup job \(job.name)", job.command))
        }
        return all.compactMap { setting, line in line.map { (setting, $0) } }
    }

    /// Those that a shell runs in the data directory.
    private var shellCommands: [(setting: String, line: String)] {
        var ofServer: [(String, String?)] = []
        if mayLead, server?["archive_mode"] != "off" {
            ofServer.append(("archive_command", primaryValue("archive_command")))
        }
        for name in ["restore_command", "archive_cleanup_command", "recovery_end_command"] {
            let configured = postgresql.recoveryConf[name] ?? postgresql.parametersReplica?[name]
            ofServer.append((name, configured ?? server?[name] ?? postgresql.parameters[name]))
        }
        ofServer.append(("ssl_passphrase_command", server?["ssl_passphrase_command"]))
        if let section = configuration.standbyCluster, mayLead {
            ofServer.append(("standby_cluster.restore_command", section.restoreCommand))
            ofServer.append(("standby_cluster.archive_cleanup_command", section.archiveCleanupCommand))
        }
        for name in ["push_command", "fetch_command"] {
            ofServer.append(("wal_archive.\(name)", configuration.local.tree["wal_archive"]?[name]?.text))
        }
        return ofServer.compactMap { setting, line in line.map { (setting, $0) } }
    }
}

/// Reads the simplest command lines of a shell.
enum ShellLine {
    /// The programs without which the line certainly fails. It gives up at anything that only a shell can judge.
    static func programs(in line: String) -> [String] {
        guard !line.contains("||"), !line.contains(where: { "$`(){};#\n".contains($0) }),
            let words = try? ShellWords.split(line)
        else { return [] }
        var programs: [String] = []
        for command in words.split(whereSeparator: { $0 == "&&" || $0 == "|" }) {
            guard let program = command.first(where: { !$0.contains("=") || $0.hasPrefix("PATH=") }) else { continue }
            if harmless.contains(program) { continue }
            let isPlain = program.allSatisfy { $0.isLetter || $0.isNumber || "/._-+ ".contains($0) }
            guard isPlain, !builtIn.contains(program) else { break }
            programs.append(program)
        }
        return programs
    }

    /// The directories in which the line expects the file `%f`, if it only copies or compresses that.
    static func directories(in line: String) -> [String] {
        let programs = programs(in: line).map { String($0.split(separator: "/").last ?? "") }
        guard !programs.isEmpty, Set(programs).isSubset(of: ["cp", "gzip", "gunzip", "zstd", "sync"]) else {
            return []
        }
        let commands = ((try? ShellWords.split(line)) ?? []).split(separator: "&&")
        let words = commands.filter { !harmless.contains($0.first ?? "") }.joined()
        let directories = words.filter { $0.hasPrefix("/") && $0.contains("%f") }.map(Files.parent)
        return Set(directories).filter { !$0.contains { "%*?[".contains($0) } }.sorted()
    }

    /// What a shell carries out itself, without an effect on the commands that follow.
    private static let harmless: Set = [
        "test", "[", "true", "false", ":", "echo", "printf", "umask", "ulimit", "sleep",
    ]
    private static let builtIn: Set = [
        ".", "alias", "cd", "command", "eval", "exec", "exit", "export", "read", "set", "source", "time", "trap",
        "type",
        "unset", "wait",
    ]
}
