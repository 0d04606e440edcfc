import ArgumentParser
import ChildProcesses
import ClusterReports
import Glibc
import PluginInterfaces
import PostgresControl
import SystemServices

/// `matriarch upgrade check-state`: writes a record to `state_dir`, as an agent does before it first renews the lease.
///
/// It is a process of its own, because a process that waits for a disk cannot exit, and so cannot report that it waits.
struct UpgradeCheckStateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-state", abstract: "Check whether this program can write to state_dir.",
        shouldDisplay: false)

    /// No more of the lease is certain to be left for the new agent.
    private static let limit: Duration = .seconds(3)

    @Argument var directory: String

    func run() async throws {
        let path = directory + "/upgrade-check"
        try await blocking { () throws(PostgresError) in
            try Files.replace(path, with: Array("\(getpid())\n".utf8), mode: 0o600)
            try Files.remove(path)
        }
    }

    /// Runs this command. If it hangs, it is left to finish when the disk responds again.
    static func requireWrite(to directory: String) async throws {
        let command = PluginCommand("/proc/\(getpid())/exe", ["upgrade", "check-state", "--", directory])
        guard let (end, output) = await withDeadline(limit, { await ChildProcess.runCollecting(command) }) else {
            throw CommandFailure(
                "a test write to state_dir \(directory) has not ended within \(limit.components.seconds) s, so a new agent "
                    + "would hang at its start: check the disk and the load of this host, and repeat this command")
        }
        if end.isSuccess { return }
        throw CommandFailure(
            "a new agent could not write to state_dir \(directory): repair the disk or make room on it, and repeat this "
                + "command. The test write \(end.explanation): \(output.trimmed)")
    }
}
