import AgentConfiguration
import ClusterModel
import Glibc
import HighAvailability
import Logging
import PluginInterfaces
import ScriptHooks
import SystemServices
import TestServers
import Testing

@testable import AgentRuntime

/// What real scripts do to the queue of callbacks. One after another, because all have events with the same ids.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct CallbackQueueTests {
    /// An agent's queue in a directory of its own, with one script for all actions. The script has `$DIR`.
    private final class Bench: Sendable {
        let directory: String
        let queue: CallbackQueue
        var script: String { "\(directory)/callback" }

        init(_ body: String, in directory: String? = nil, settings: CallbackSettings = CallbackSettings()) throws {
            let place = try directory ?? makeTemporaryDirectory("callbacks")
            self.directory = place
            queue = CallbackQueue(
                stateDirectory: place, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
                endLimit: .seconds(5))
            try write(body)
            try use(script, settings)
        }

        func use(
            _ command: String, _ settings: CallbackSettings = CallbackSettings(),
            after other: [any CallbackHandler] = []
        ) throws {
            let lines = CallbackEvent.Action.allCases.map { "\($0.rawValue): \(command)\n" }.joined()
            let section = try YAMLParser.parse(text: lines, source: "test.yml")
            let handler = try #require(try ScriptCallbackFactory().makeHandler(section))
            queue.use(other + [handler], settings, environment: ["PATH": "/usr/bin:/bin", "DIR": directory])
        }

        /// Replaces the script as an installation does.
        func write(_ body: String) throws {
            try writeFile(script + ".new", "#!/bin/sh\n\(body)\n")
            chmod(script + ".new", 0o755)
            rename(script + ".new", script)
        }

        func add(_ id: String, _ action: CallbackEvent.Action = .onRoleChange, _ role: MemberRole = .replica) {
            queue.add(
                CallbackEvent(
                    id: id, action: action, role: role, scope: "demo", member: "pg1", time: WallTime(seconds: 5)))
        }

        func read(_ name: String) -> String { readText("\(directory)/\(name)") ?? "" }

        /// Tells everything, and returns what became of it.
        func finish() async -> [CallbackReport.Run] {
            queue.close()
            await queue.run()
            return queue.report.last
        }

        deinit {
            removeTree(directory)
        }
    }

    private func outcomes(_ runs: [CallbackReport.Run]) -> [CallbackReport.Outcome?] { runs.map(\.outcome) }

    @Test func `a script gets the event's id, and the event on standard input`() async throws {
        let bench = try Bench("read -r event; echo \"$MATRIARCH_EVENT_ID $event\" >> $DIR/log")
        bench.add("a")
        bench.add("b")
        #expect(outcomes(await bench.finish()) == [.succeeded, .succeeded])
        let lines = bench.read("log").split(separator: "\n")
        #expect(lines.count == 2)
        #expect(lines.first?.hasPrefix(#"a {"id":"a","action":"on_role_change""#) == true)
        #expect(lines.last?.hasPrefix(#"b {"id":"b""#) == true)
    }

    @Test func `a script that prints megabytes does not fill the memory`() async throws {
        let bench = try Bench(
            "yes 'a line that is not short' | head -c 5000000; head -c 1000000 /dev/zero; echo; echo end")
        bench.add("a")
        let runs = await bench.finish()
        #expect(outcomes(runs) == [.succeeded])
        #expect(runs.first?.output.last == "end")
        #expect(runs.first?.output.allSatisfy { $0.count <= 201 } == true)
    }

    @Test(arguments: [
        ("exit 255", "exited with status 255"), ("kill -9 $$", "ended by signal 9"),
    ])
    func `a script that fails is not repeated, and the next event follows`(_ body: String, _ words: String) async throws
    {
        let bench = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log; [ $MATRIARCH_EVENT_ID = b ] || \(body)")
        bench.add("a")
        bench.add("b")
        let runs = await bench.finish()
        #expect(outcomes(runs) == [.failed, .succeeded])
        #expect(runs.first?.failure?.contains(words) == true)
        #expect(bench.read("log") == "a\nb\n")
    }

    @Test func `a failed script is repeated if that is configured, with the same id`() async throws {
        var settings = CallbackSettings()
        settings.retries = 2
        let bench = try Bench(
            "echo $MATRIARCH_EVENT_ID >> $DIR/log; [ $(grep -c . $DIR/log) = 3 ]", settings: settings)
        bench.add("a")
        #expect(outcomes(await bench.finish()) == [.succeeded])
        #expect(bench.read("log") == "a\na\na\n")
    }

    @Test func `a repetition gives way to a newer event`() async throws {
        var settings = CallbackSettings()
        settings.retries = 100
        let bench = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log; [ $MATRIARCH_EVENT_ID = b ]", settings: settings)
        bench.add("a")
        bench.add("b")
        #expect(outcomes(await bench.finish()) == [.failed, .succeeded])
        #expect(bench.read("log") == "a\nb\n")
    }

    @Test func `a script that is missing or not executable fails, until it is repaired`() async throws {
        let bench = try Bench("exit 0")
        let running = Task { await bench.queue.run() }
        chmod(bench.script, 0o644)
        bench.add("a")
        #expect(await eventually(within: .seconds(60)) { bench.queue.report.last.count == 1 })
        unlink(bench.script)
        bench.add("b")
        #expect(await eventually(within: .seconds(60)) { bench.queue.report.last.count == 2 })
        try bench.write("exit 0")
        bench.add("c")
        bench.queue.close()
        await running.value
        let runs = bench.queue.report.last
        #expect(outcomes(runs) == [.failed, .failed, .succeeded])
        #expect(runs.prefix(2).allSatisfy { $0.failure?.contains("could not be started: ") == true })
    }

    @Test func `a script that is replaced while it runs ends as it began, and the next event gets the new one`()
        async throws
    {
        let bench = try Bench("echo old >> $DIR/log; while [ ! -e $DIR/go ]; do sleep 0.01; done; echo old >> $DIR/log")
        let running = Task { await bench.queue.run() }
        bench.add("a")
        #expect(await eventually(within: .seconds(60)) { bench.read("log") == "old\n" })
        try bench.write("echo new >> $DIR/log")
        bench.add("b")
        try writeFile("\(bench.directory)/go", "")
        bench.queue.close()
        await running.value
        #expect(bench.read("log") == "old\nold\nnew\n")
    }

    @Test func `a script that leaves a daemon holds up nobody, and the daemon lives`() async throws {
        let bench = try Bench(
            "setsid sh -c 'echo $$ > $DIR/pid; exec sleep 300' & while [ ! -s $DIR/pid ]; do sleep 0.01; done")
        bench.add("a")
        #expect(outcomes(await bench.finish()) == [.succeeded])
        let daemon = try #require(pid_t(bench.read("pid").dropLast()))
        #expect(isAlive(daemon))
        kill(daemon, SIGKILL)
    }

    @Test func `a newer role ends a script that hangs, with all that it started`() async throws {
        var settings = CallbackSettings()
        settings.newerEventWaits = .milliseconds(300)
        let bench = try Bench(
            """
            [ $MATRIARCH_EVENT_ID = b ] && exit
            setsid sh -c 'trap "" TERM; echo $$ > $DIR/pid; while :; do sleep 1; done' &
            while [ ! -s $DIR/pid ]; do sleep 0.01; done
            trap "" TERM
            echo started > $DIR/log
            while :; do sleep 1; done
            """, settings: settings)
        let running = Task { await bench.queue.run() }
        bench.add("a")
        #expect(await eventually(within: .seconds(60)) { !bench.read("log").isEmpty })
        // A reload runs beside it and does not end it.
        try bench.use("/bin/true", settings)
        bench.add("r", .onReload)
        #expect(await eventually(within: .seconds(60)) { bench.queue.report.last.count == 1 })
        #expect(bench.queue.report.running.map { $0.event["id"] } == ["a"])
        bench.add("b")
        #expect(await eventually(within: .seconds(60)) { bench.queue.report.last.count == 3 })
        #expect(outcomes(bench.queue.report.last) == [.succeeded, .ended, .succeeded])
        let daemon = try #require(pid_t(bench.read("pid").dropLast()))
        // A killed process loses its environment, by which the queue knows it, a moment before it is a zombie.
        #expect(await eventually(within: .seconds(60)) { !isAlive(daemon) })
        bench.queue.close()
        await running.value
    }

    /// Neither ends nor takes notice that it should.
    private struct Deaf: CallbackHandler {
        let endOfTest = OneShot<Bool>()

        func handle(_: CallbackEvent, run: @escaping @Sendable (PluginCommand) async -> CommandEnd) async
            -> PluginFailure?
        {
            _ = await endOfTest.value
            return nil
        }
    }

    @Test func `a handler that never ends keeps no event from the others`() async throws {
        var settings = CallbackSettings()
        settings.newerEventWaits = .milliseconds(100)
        let bench = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log")
        let deaf = Deaf()
        defer { deaf.endOfTest.finish(true) }
        try bench.use(bench.script, settings, after: [deaf])
        let running = Task { await bench.queue.run() }
        bench.add("a")
        #expect(await eventually(within: .seconds(60)) { bench.read("log") == "a\n" })
        bench.add("b")
        #expect(await eventually(within: .seconds(60)) { bench.read("log") == "a\nb\n" })
        running.cancel()
        await running.value
        #expect(outcomes(bench.queue.report.last) == [.ended])
    }

    @Test func `what an agent cannot tell before it exits, the next one tells`() async throws {
        let bench = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log; exec sleep 300")
        let running = Task { await bench.queue.run() }
        bench.add("a")
        bench.add("b", .onStop)
        #expect(await eventually(within: .seconds(60)) { bench.read("log") == "a\n" })
        bench.queue.close()
        running.cancel()
        await running.value
        let next = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log", in: bench.directory)
        #expect(next.queue.newest?.id == "b")
        #expect(outcomes(await next.finish()) == [.succeeded, .succeeded])
        #expect(bench.read("log") == "a\na\nb\n")
    }

    @Test func `scripts are told even if the queue cannot be written`() async throws {
        let bench = try Bench("echo $MATRIARCH_EVENT_ID >> $DIR/log")
        try makeDirectory("\(bench.directory)/\(CallbackQueue.file)", account: nil)
        try writeFile("\(bench.directory)/\(CallbackQueue.file)/foreign", "")
        bench.add("a")
        bench.add("b")
        #expect(outcomes(await bench.finish()) == [.succeeded, .succeeded])
        #expect(bench.read("log") == "a\nb\n")
    }
}
