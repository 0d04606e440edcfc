import ClusterModel
import ConfigurationTree
import Glibc
import Logging
import PluginInterfaces
import ScriptHooks
import Synchronization
import TestServers
import Testing

@testable import AgentRuntime

/// A runner's surroundings: its situation, its results and its log.
private final class CheckBench: Sendable {
    struct State: Sendable {
        var situation = OwnCheckRunner.Situation(
            interval: .milliseconds(10), timeout: .seconds(600), role: .primary, environment: ["PATH": "/usr/bin:/bin"])
        var looks = 0
        var results: [String?] = []
        var log: [String] = []
        /// For ``BlockingCheck``.
        var runs = 0
        var isReleased = false
    }

    private let state = Mutex(State())

    var now: State { state.withLock { $0 } }

    func change(_ body: @Sendable (inout State) -> Void) { state.withLock { body(&$0) } }

    func start(_ check: any HealthCheck) -> Task<Void, Never> {
        let runner = OwnCheckRunner(
            check: check, scope: "demo", memberName: "pg1", dataDirectory: "/data",
            logger: Logger(label: "test") { _ in BenchLog(bench: self) },
            situation: {
                self.change { $0.looks += 1 }
                return self.now.situation
            }, report: { failure, _ in self.change { $0.results.append(failure) } })
        return Task { await runner.run() }
    }

    func start(command: String) throws -> Task<Void, Never> {
        let line = ConfigurationNode(.scalar(text: command, isPlain: false), at: SourceMark(source: "test.yml"))
        return start(try ScriptHealthCheckFactory().makeCheck(line))
    }

    func wait(_ description: String, until condition: (State) -> Bool) async throws {
        let isMet = await eventually(within: .seconds(60)) { condition(self.now) }
        try #require(isMet, "\(description)")
    }
}

private struct BenchLog: LogHandler {
    let bench: CheckBench
    var logLevel = Logger.Level.trace
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let line = "\(event.message)"
        bench.change { $0.log.append(line) }
    }
}

/// Blocks its thread and ignores cancellation. Its first run fails when it is released; later ones pass.
private struct BlockingCheck: HealthCheck {
    let bench: CheckBench

    func check(_ context: HealthCheckContext) async throws(PluginFailure) {
        bench.change { $0.runs += 1 }
        if bench.now.isReleased { return }
        while !bench.now.isReleased { usleep(5000) }
        throw PluginFailure("too late")
    }
}

@Suite(.timeLimit(.minutes(5)))
struct OwnCheckRunnerTests {
    private let late = "did not finish within 0.1 s"

    @Test func `a check that does not return fails at each interval, and is not started again`() async throws {
        let bench = CheckBench()
        bench.change { $0.situation.timeout = .milliseconds(100) }
        let task = bench.start(BlockingCheck(bench: bench))
        defer {
            task.cancel()
            bench.change { $0.isReleased = true }
        }
        try await bench.wait("five failures") { $0.results.count >= 5 && $0.runs > 0 }
        #expect(bench.now.runs == 1)
        bench.change {
            $0.situation.timeout = .seconds(600)
            $0.isReleased = true
        }
        try await bench.wait("a run that passes") { $0.results.contains(nil) }
        let failures = Set(bench.now.results.compactMap { $0 })
        #expect(failures == [late])
    }

    @Test func `a check that is replaced is not waited for`() async throws {
        let bench = CheckBench()
        let task = bench.start(BlockingCheck(bench: bench))
        defer {
            task.cancel()
            bench.change { $0.isReleased = true }
        }
        try await bench.wait("a run") { $0.runs == 1 }
        task.cancel()
        await task.value
        #expect(bench.now.results.isEmpty)
    }

    @Test func `nothing runs until PostgreSQL does`() async throws {
        let bench = CheckBench()
        bench.change {
            $0.situation.role = nil
            $0.isReleased = true
        }
        let task = bench.start(BlockingCheck(bench: bench))
        defer { task.cancel() }
        try await bench.wait("five intervals") { $0.looks >= 5 }
        #expect(bench.now.runs == 0)
        bench.change { $0.situation.role = .replica }
        try await bench.wait("a run that passes") { $0.results.contains(nil) }
    }

    @Test func `a command that hangs is ended with all that it started`() async throws {
        let directory = try makeTemporaryDirectory("check")
        defer { removeTree(directory) }
        try writeFile(
            "\(directory)/check",
            """
            setsid sleep 120 &
            echo $$ $! > \(directory)/pids.new
            mv \(directory)/pids.new \(directory)/pids
            wait
            """)
        let bench = CheckBench()
        bench.change { $0.situation.interval = .seconds(600) }
        let task = try bench.start(command: "sh \(directory)/check")
        defer { task.cancel() }
        try await bench.wait("the script has started") { _ in readText("\(directory)/pids") != nil }
        let processes = try readFile("\(directory)/pids").split { $0.isWhitespace }
        #expect(processes.count == 2)
        bench.change { $0.situation.timeout = .milliseconds(100) }
        try await bench.wait("a result") { !$0.results.isEmpty }
        #expect(bench.now.results == [late])
        try await bench.wait("both processes have exited") { _ in
            processes.allSatisfy { readText("/proc/\($0)/stat")?.contains(") Z ") ?? true }
        }
    }

    @Test func `output is logged only when the result changes`() async throws {
        let directory = try makeTemporaryDirectory("check")
        defer { removeTree(directory) }
        let bench = CheckBench()
        let task = try bench.start(command: "sh -c 'echo secret of $MATRIARCH_ROLE; test -e \(directory)/well'")
        defer { task.cancel() }
        try await bench.wait("three failures") { $0.results.count >= 3 }
        try writeFile("\(directory)/well", "")
        try await bench.wait("three runs that pass") { state in state.results.filter { $0 == nil }.count >= 3 }
        let failures = Set(bench.now.results.compactMap { $0 })
        #expect(failures == ["exited with status 1"])
        #expect(
            bench.now.log == [
                "health check: exited with status 1: secret of primary", "health check: passed: secret of primary",
            ])
    }

    @Test func `only the log names a program that is missing`() async throws {
        let bench = CheckBench()
        let task = try bench.start(command: "/nonexistent/check")
        defer { task.cancel() }
        try await bench.wait("two failures") { $0.results.count >= 2 }
        let failures = Set(bench.now.results.compactMap { $0 })
        #expect(failures == ["could not be started"])
        #expect(bench.now.log == ["health check: could not be started: /nonexistent/check: no such file"])
    }

    @Test func `a plugin's text becomes one short line`() {
        #expect(OwnCheckRun.shortened("a\nb\u{1b}") == #"a\nb\u001b"#)
        #expect(OwnCheckRun.shortened(String(repeating: "€", count: 1000)) == String(repeating: "€", count: 66))
        #expect(OwnCheckRun.shortened("") == "failed")
    }
}
