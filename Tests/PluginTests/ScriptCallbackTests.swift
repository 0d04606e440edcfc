import ChildProcesses
import ClusterModel
import ConfigurationTree
import PluginInterfaces
import ScriptHooks
import TestServers
import Testing

@Suite(.timeLimit(.minutes(5)))
struct ScriptCallbackTests {
    private func handler(_ yaml: Yaml) throws -> any CallbackHandler {
        try #require(try ScriptCallbackFactory().makeHandler(yaml.node))
    }

    private func event(_ action: CallbackEvent.Action, _ role: MemberRole = .primary, fence: Fence? = nil)
        -> CallbackEvent
    {
        CallbackEvent(
            id: "e1", action: action, role: role, scope: "demo", member: "pg1", fence: fence,
            time: WallTime(microseconds: 1_797_741_600_123_456))
    }

    @Test("Without configured callbacks there is no handler")
    func nothing() throws {
        let factory = ScriptCallbackFactory()
        #expect(try factory.makeHandler(nil) == nil)
        #expect(try factory.makeHandler(Yaml.null.node) == nil)
        #expect(try factory.makeHandler(([:] as Yaml).node) == nil)
        #expect(try factory.makeHandler((["on_start": "", "on_stop": .null, "timeout": "5"] as Yaml).node) == nil)
    }

    @Test("A command gets action, role and scope after its own arguments", arguments: CallbackEvent.Action.allCases)
    func command(_ action: CallbackEvent.Action) async throws {
        let handler = try handler([
            "on_start": .quoted("/cb --on 'a b'"), "on_stop": "/cb", "on_restart": "/cb", "on_reload": "/cb",
            "on_role_change": "scripts/cb",
        ])
        let commands = Collected<PluginCommand>()
        let failure = await handler.handle(event(action, .standbyLeader)) {
            commands.add($0)
            return .exited(0)
        }
        #expect(failure == nil)
        let command = try #require(commands.all.first)
        #expect(commands.all.count == 1)
        #expect(command.executable == (action == .onRoleChange ? "scripts/cb" : "/cb"))
        let own = action == .onStart ? ["--on", "a b"] : []
        #expect(command.arguments == own + [action.rawValue, "standby_leader", "demo"])
        #expect(command.environment == [:])
        #expect(command.deadline == .seconds(300))
    }

    @Test(
        "Roles are told in the words scripts know",
        arguments: [
            (MemberRole.primary, "primary"), (.promoted, "primary"), (.replica, "replica"), (.demoted, "demoted"),
            (.standbyLeader, "standby_leader"),
        ])
    func roles(_ role: MemberRole, _ word: String) async throws {
        let commands = Collected<PluginCommand>()
        _ = try await handler(["on_role_change": "/cb"]).handle(event(.onRoleChange, role)) {
            commands.add($0)
            return .exited(0)
        }
        #expect(commands.all.first?.arguments == ["on_role_change", word, "demo"])
    }

    @Test("The term's fence number is in the environment")
    func fence() async throws {
        let commands = Collected<PluginCommand>()
        _ = try await handler(["on_role_change": "/cb"]).handle(event(.onRoleChange, fence: Fence(era: 1, number: 77)))
        {
            commands.add($0)
            return .exited(0)
        }
        #expect(commands.all.first?.environment == ["MATRIARCH_FENCE": "1.77"])
    }

    @Test("The event comes as one line of JSON on standard input")
    func input() async throws {
        var event = event(.onRoleChange, fence: Fence(era: 1, number: 77))
        let commands = Collected<PluginCommand>()
        let handler = try handler(["on_role_change": "/cb"])
        #expect(handler.actions == [.onRoleChange])
        let run: @Sendable (PluginCommand) async -> CommandEnd = {
            commands.add($0)
            return .exited(0)
        }
        _ = await handler.handle(event, run: run)
        event.oldRole = .replica
        event.timeline = Timeline(3)
        event.position = LSN(0x300_0060)
        event.cause = "a \"reason\"\n"
        _ = await handler.handle(event, run: run)
        let start = #"{"id":"e1","action":"on_role_change","role":"primary","old_role":"#
        let end = #""time":"2026-12-20T04:40:00.123Z"}"# + "\n"
        #expect(
            commands.all.map(\.input) == [
                start + #"null,"scope":"demo","member":"pg1","timeline":null,"fence":"1.77","lsn":null,"cause":null,"#
                    + end,
                start + #""replica","scope":"demo","member":"pg1","timeline":3,"fence":"1.77","lsn":"0/3000060","#
                    + #""cause":"a \"reason\"\n","# + end,
            ])
    }

    @Test("An action without a command runs nothing")
    func unconfigured() async throws {
        let failure = try await handler(["on_start": "/cb"]).handle(event(.onStop)) { _ in .exited(9) }
        #expect(failure == nil)
    }

    @Test(
        "How long a callback may take is configurable",
        arguments: [
            ("7", Duration.seconds(7)), ("90s", .seconds(90)), ("5min", .seconds(300)), ("500 ms", .milliseconds(500)),
            ("0", nil),
        ] as [(String, Duration?)])
    func timeout(_ text: String, _ duration: Duration?) async throws {
        let commands = Collected<PluginCommand>()
        _ = try await handler(["on_start": "/cb", "timeout": .plain(text)]).handle(event(.onStart)) {
            commands.add($0)
            return .exited(0)
        }
        #expect(commands.all.map(\.deadline) == [duration])
    }

    @Test("All invalid commands are reported together, with their places")
    func refused() {
        let yaml: Yaml = ["on_start": "x 'y", "on_stop": ["x"], "timeout": "soon"]
        let text = complaints { _ = try ScriptCallbackFactory().makeHandler(yaml.node) }
        let lines = text?.split(separator: "\n") ?? []
        #expect(lines.count == 3)
        #expect(lines.first?.hasPrefix("test.yml:1:3: postgresql.callbacks.on_start: 'x 'y' cannot be split") == true)
        #expect(lines.dropFirst().first?.hasPrefix("test.yml:2:3: postgresql.callbacks.on_stop: expected a") == true)
        #expect(lines.last?.hasPrefix("test.yml:3:3: postgresql.callbacks.timeout: expected seconds") == true)
        #expect(complaints { _ = try ScriptCallbackFactory().makeHandler(("x" as Yaml).node) } != nil)
    }

    @Test("A callback that fails is reported and changes nothing")
    func failing() async throws {
        let failure = try await handler(["on_stop": "/cb"]).handle(event(.onStop)) { _ in .exited(3) }
        #expect(failure == PluginFailure("on_stop callback /cb exited with status 3"))
    }

    @Test("A callback that hangs is ended at its deadline")
    func hanging() async throws {
        let playground = try Playground()
        let script = try playground.script(
            "cb",
            """
            if [ "$1" = on_start ]; then sleep 600; fi
            echo "$*" >> '\(playground.path)/calls'
            """)
        let impatient = try handler(["on_start": .plain(script), "timeout": "1s"])
        let patient = try handler(["on_role_change": .plain(script), "timeout": "120s"])
        let run: @Sendable (PluginCommand) async -> CommandEnd = { await playground.run($0, nil) }
        #expect(
            await impatient.handle(event(.onStart, .replica), run: run)
                == PluginFailure("on_start callback \(script) timed out and was stopped"))
        #expect(await patient.handle(event(.onRoleChange, .promoted), run: run) == nil)
        #expect(playground.read("calls") == "on_role_change primary demo\n")
        await playground.remove()
    }
}
