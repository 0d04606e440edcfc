package import ArgumentParser
package import PluginInterfaces

/// The operator's commands, and the function that runs a program made of them.
package enum CommandLineTool {
    /// All commands of this module, in the order in which the help shows them.
    package static let operatorCommands: [any ParsableCommand.Type] = [
        ListCommand.self, TopologyCommand.self, ExplainCommand.self, HistoryCommand.self, CallbacksCommand.self,
        WaitCommand.self,
        PlanCommand.self, WhatIfCommand.self, SwitchoverCommand.self, FailoverCommand.self,
        PauseCommand.self, ResumeCommand.self, RestartCommand.self, ReloadCommand.self, ReinitCommand.self,
        FlushCommand.self, SwapSitesCommand.self, DemoteClusterCommand.self, PromoteClusterCommand.self,
        RemoveMemberCommand.self, RemoveCommand.self,
        ShowConfigCommand.self, EditConfigCommand.self, SettingsCommand.self, DSNCommand.self, QueryCommand.self,
        StoreCommand.self,
        UpgradeCommand.self, WALCommand.self,
        BackupCommand.self, RestoreCommand.self,
        GenerateConfigCommand.self, ValidateCommand.self,
        DoctorCommand.self, DivergedCommand.self, DemoCommand.self, VersionCommand.self,
    ]

    /// Runs a program whose commands know these plugins; see `run(_:arguments:)`.
    package static func run(_ root: any ParsableCommand.Type, call: ProgramCall, plugins: PluginRegistry) async -> Int32
    {
        await CommandEnvironment.$current.withValue(.live(plugins: plugins)) {
            do {
                switch call {
                case .command(let arguments): return await run(root, arguments: arguments)
                case .patroni(let arguments): try await PatroniCommand(arguments: arguments, plugins: plugins).run()
                case .invalid(let failure): throw failure
                }
                return 0
            } catch {
                CommandEnvironment.current.complain("error: \(error)")
                return (error as? CommandFailure)?.status ?? 1
            }
        }
    }

    /// Runs a program. Exit status: 0 success (help included), 1 failed or refused, 2 wrong arguments. A command can
    /// exit with another status by throwing `ExitCode`.
    package static func run(_ root: any ParsableCommand.Type, arguments: [String]) async -> Int32 {
        var environment = CommandEnvironment.current
        environment.subject = CommandSubject()
        environment.complain = { [complain = environment.complain] in
            complain(CommandEnvironment.current.subject.named($0))
        }
        return await CommandEnvironment.$current.withValue(environment) { await execute(root, arguments: arguments) }
    }

    private static func execute(_ root: any ParsableCommand.Type, arguments: [String]) async -> Int32 {
        let environment = CommandEnvironment.current
        var root = root
        var arguments = arguments
        // PostgreSQL starts these for each segment. Parsed alone, they start a little faster.
        if let command = WALCommand.configuration.subcommands.first(where: {
            arguments.starts(with: ["wal", $0._commandName])
        }) {
            root = command
            arguments = Array(arguments.dropFirst(2))
        }
        do {
            var command = try root.parseAsRoot(rearranged(arguments))
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            return 0
        } catch let failure as CommandFailure {
            environment.complain("error: \(failure)")
            return failure.status
        } catch is CancellationError {
            return 130
        } catch {
            let code = root.exitCode(for: error)
            let text = root.fullMessage(for: error)
            if code.isSuccess {
                if !text.isEmpty { environment.write(text + "\n") }
                return 0
            }
            if !text.isEmpty {
                environment.complain(text.hasPrefix("Error: ") ? "error: " + text.dropFirst(7) : text)
            }
            return code == .validationFailure ? 2 : code.rawValue
        }
    }

    /// patronictl's options before the command, as the commands name them.
    private static let leading = [
        "-c": "--config-file", "--config": "--config-file", "--config-file": "--config-file", "--url": "--url",
        "-d": "--dcs-url", "--dcs": "--dcs-url", "--dcs-url": "--dcs-url", "--cluster": "--cluster",
    ]

    /// patronictl accepts `-c FILE`, `-d URL` and `-k` before the command too. This moves them behind it, with their long
    /// names, because `query` uses the short ones for something else.
    static func rearranged(_ arguments: [String]) -> [String] {
        var moved: [String] = []
        var rest = arguments[...]
        while let first = rest.first {
            if let name = leading[first], rest.count >= 2 {
                moved += [name] + rest.dropFirst().prefix(1)
                rest = rest.dropFirst(2)
            } else if ["-k", "--insecure"].contains(first)
                || leading.keys.contains(where: { $0.hasPrefix("--") && first.hasPrefix($0 + "=") })
            {
                moved.append(first)
                rest = rest.dropFirst()
            } else {
                break
            }
        }
        guard !moved.isEmpty, let command = rest.first, !command.hasPrefix("-") else { return arguments }
        let isGroup = operatorCommands.contains {
            $0._commandName == command && !$0.configuration.subcommands.isEmpty
        }
        // A group's default command has no name of its own.
        let words = rest.prefix(isGroup && rest.dropFirst().first?.hasPrefix("-") == false ? 2 : 1)
        return words + moved + rest.dropFirst(words.count)
    }
}
