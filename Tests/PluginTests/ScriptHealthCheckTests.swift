import ClusterModel
import ConfigurationTree
import Logging
import PluginInterfaces
import ScriptHooks
import Testing

@Suite struct ScriptHealthCheckTests {
    private func make(_ section: Yaml, method: String = "command") throws -> any HealthCheck {
        var registry = PluginRegistry()
        registry.register(ScriptHealthCheckFactory())
        return try registry.makeHealthCheck(method, in: section.node)
    }

    /// Runs the check of a standby leader, whose command ends in this way.
    private func failure(_ end: CommandEnd, commands: Collected<PluginCommand> = Collected()) async throws -> String? {
        let check = try make(["command": .quoted("/bin/check --password 'a b'")])
        let context = HealthCheckContext(
            scope: "demo", memberName: "pg1", role: .standbyLeader, dataDirectory: "/data", timeout: .seconds(5),
            run: { command, _ in
                commands.add(command)
                return end
            }, logger: Logger(label: "test"))
        do throws(PluginFailure) {
            try await check.check(context)
            return nil
        } catch {
            return error.description
        }
    }

    @Test func `the command gets its own arguments, and the member on standard input`() async throws {
        let commands = Collected<PluginCommand>()
        let text = try await failure(.exited(0), commands: commands)
        #expect(text == nil)
        let input = #"{"action":"health_check","scope":"demo","member":"pg1","role":"standby_leader"}"# + "\n"
        let wanted = PluginCommand(
            "/bin/check", ["--password", "a b"], environment: ["MATRIARCH_ROLE": "standby_leader"], input: input)
        #expect(commands.all == [wanted])
    }

    @Test(arguments: [
        (CommandEnd.exited(2), "exited with status 2"), (CommandEnd.signalled(9), "ended by signal 9"),
        (CommandEnd.notStarted("/bin/check: no such file"), "could not be started"),
    ])
    func `a failure does not show the command line`(end: CommandEnd, wanted: String) async throws {
        let text = try await failure(end)
        #expect(text == wanted)
    }

    @Test func `a line that cannot be split is reported with its place`() {
        let text = complaints { _ = try make(["command": "check 'secret"]) }
        #expect(
            text
                == "test.yml:1:3: health_check.command: cannot be split into words: the ' at character 7 is never closed"
        )
    }

    @Test func `the method command needs a command`() {
        let text = complaints { _ = try make(["method": "command"]) }
        #expect(text?.hasSuffix("health_check.command: expected a command line") == true)
    }

    @Test func `an unknown method is reported with the known ones`() {
        let text = complaints { _ = try make(["method": "mounts"], method: "mounts") }
        #expect(text == "test.yml:1:3: health_check.method: this program has no health check 'mounts'; it has: command")
    }
}
