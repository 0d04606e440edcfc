import ArgumentParser
import Glibc
import HighAvailability
import OperatorCLI
public import PluginInterfaces

/// The entry point of every executable: Matriarch's own, and yours with your own plugins.
///
/// ```swift
/// @main struct Main {
///     static func main() async {
///         await MatriarchMain.run { registry in
///             BuiltInPlugins.register(in: &registry)
///             registry.register(MyStoreFactory())
///         }
///     }
/// }
/// ```
public enum MatriarchMain {
    /// Runs the command that the arguments specify, and exits. Call it first in `main`.
    @MainActor public static func run(plugins: @Sendable (inout PluginRegistry) -> Void) async {
        // libdispatch gives its event thread the nice value -4. An ordinary user may not do that, which is harmless, but
        // the library reports it to syslog in every process, and PostgreSQL starts one for each WAL segment. The thread
        // starts as soon as a task leaves the main actor, so the library's log has to be turned off here.
        setenv("LIBDISPATCH_LOG", "NO", 0)
        await runCommand(plugins: plugins)
    }

    private static func runCommand(plugins: @Sendable (inout PluginRegistry) -> Void) async {
        let call = ProgramCall(CommandLine.arguments)
        if call.agentArguments != nil {
            if FirstProcess.isThis { exit(FirstProcess.run()) }
            for number in AgentSignals.handled { AgentSignals.shared.keep(number) }
        }
        var registry = PluginRegistry()
        plugins(&registry)
        Plugins.registry = registry
        exit(await CommandLineTool.run(RootCommand.self, call: call, plugins: registry))
    }
}

struct RootCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "matriarch",
        abstract: "A high-availability agent for PostgreSQL.",
        version: "matriarch \(matriarchVersion) (contract of Patroni \(advertisedVersion))",
        subcommands: [RunCommand.self] + CommandLineTool.operatorCommands)
}
