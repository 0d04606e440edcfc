import ChildProcesses
import Glibc
import LocalCluster
import PluginInterfaces
import SystemServices

/// PostgreSQL's programs on this machine, and the account that runs them.
struct Installation: Sendable {
    let programs: String
    /// Nil: the tests' own. PostgreSQL refuses root.
    let account: String?

    /// Throws an error with the remedy if PostgreSQL cannot run here.
    init() throws {
        let places = environmentVariable("MATRIARCH_PG_BIN").map { [$0] } ?? Self.usualPlaces
        guard let programs = places.first(where: { access("\($0)/initdb", X_OK) == 0 }) else {
            throw SystemFailure(
                "cannot find initdb: install PostgreSQL's server, or set MATRIARCH_PG_BIN to the directory of its programs"
            )
        }
        self.programs = programs
        account = geteuid() == 0 ? "postgres" : nil
        if let account, getpwnam(account) == nil || access("/usr/bin/setpriv", X_OK) != 0 {
            throw SystemFailure(
                "PostgreSQL refuses to run as root: run the tests as another user, or provide the account \(account) and "
                    + "the program /usr/bin/setpriv")
        }
    }

    /// The directories of Debian's and Red Hat's packages, the newest first, and then PATH.
    private static var usualPlaces: [String] {
        let packaged = (13...30).reversed().flatMap { ["/usr/lib/postgresql/\($0)/bin", "/usr/pgsql-\($0)/bin"] }
        return packaged + (environmentVariable("PATH") ?? "").split(separator: ":").map(String.init)
    }

    func binary(_ name: String) -> String { "\(programs)/\(name)" }

    /// Runs a command as the account. The user's own `PG*` variables could lead it to a server that is not the tests'.
    func run(_ command: PluginCommand, in directory: String, onLine: @escaping @Sendable (String) -> Void) async
        -> CommandEnd
    {
        var command = command
        var environment = ChildEnvironment.inherited().filter { !$0.key.hasPrefix("PG") }
        if let account {
            let identity = ["--reuid=\(account)", "--regid=\(account)", "--init-groups", "--"]
            command.arguments = identity + [command.executable] + command.arguments
            command.executable = "/usr/bin/setpriv"
            environment["HOME"] = directory
        }
        return await ChildProcess.run(
            command, workingDirectory: directory, environment: environment, onLine: { _, line in onLine(line) })
    }

    /// Runs a command that must succeed, and returns the last lines of its output.
    @discardableResult
    func output(of command: PluginCommand, in directory: String) async throws -> String {
        var command = command
        command.deadline = command.deadline ?? .seconds(120)
        let lines = LineTail(limit: 1000)
        let end = await run(command, in: directory) { lines.add($0) }
        guard end.isSuccess else { throw SystemFailure("\(command.executable) \(end.explanation)\(lines.suffix)") }
        return lines.all.joined(separator: "\n")
    }

    /// Gives the account the files that Swift code has written as root. In the agent, both are the same user.
    func handOver(_ directory: String) async {
        guard let account else { return }
        // It fails for a file that has just been removed, which does no harm.
        _ = await ChildProcess.run(
            PluginCommand("chown", ["-R", "-h", "--from=0", "\(account):", directory], deadline: .seconds(120)))
    }
}
