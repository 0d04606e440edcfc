import ClusterHarness
import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import Synchronization
import TestServers
import Testing

@testable import AgentRuntime

/// What a real guard reports to the machine.
@Suite struct GuardLinkTests {
    /// If a guard is killed, its postmaster may still be ending when the next guard comes. That guard cannot adopt it,
    /// but its end must be reported all the same. Here the guard refuses for another reason (the path), for as long as
    /// the test likes.
    @Test(.timeLimit(.minutes(5)))
    func theEndOfAServerThatCannotBeAdoptedIsTold() async throws {
        let place = try Place()
        defer { place.remove() }
        let server = try place.startServer()
        let told = Told()
        let link = GuardLink(
            stateDirectory: place.state, executable: place.launcher, dataDirectory: place.relativeData,
            longestTerm: .seconds(300),
            logger: Logger(label: "test")
        ) { told.add($0) }
        let work = Task { await link.run { told.first($0) } }
        defer { work.cancel() }

        try await onThread {
            try waitUntil("the running server is reported", within: 15) {
                told.servers.contains { if case .found = $0 { true } else { false } }
            }
            kill(server, SIGKILL)
            try place.waitForEnd()
            try waitUntil("its end is reported, and that the guard is ready", within: 20) {
                guard case .down? = told.servers.last else { return false }
                return told.isReady
            }
        }
        work.cancel()
        await work.value
    }

    /// The agent is new, and the guard and the server of the previous one are frozen.
    @Test(.timeLimit(.minutes(5)))
    func `a frozen server is killed although its guard is frozen too`() async throws {
        let place = try Place()
        defer { place.remove() }
        let server = try place.startServer()
        let client = try await GuardClient.connect(stateDirectory: place.state, executable: place.launcher)
        let frozenGuard = client.latestStatus.pid
        client.close()
        try #require(frozenGuard > 1)
        for pid in [frozenGuard, server] { kill(pid, SIGSTOP) }

        let told = Told()
        let link = GuardLink(
            stateDirectory: place.state, executable: place.launcher, dataDirectory: place.data,
            longestTerm: .seconds(300), logger: Logger(label: "test")
        ) { told.add($0) }
        link.stop(.immediate)
        let work = Task { await link.run { told.first($0) } }
        defer { work.cancel() }
        try await onThread {
            try waitUntil("another guard is ready", within: 30) { told.isReady }
            // The machine repeats its order until the server is down.
            link.stop(.immediate)
            try place.waitForEnd()
        }
        work.cancel()
        await work.value
    }

    /// Only the guard reports the end of a server. A standby has no deadline, so nothing else would end this guard.
    @Test(.timeLimit(.minutes(5)))
    func `a frozen guard is replaced after the postmaster was killed`() async throws {
        let place = try Place()
        defer { place.remove() }
        _ = try place.startServer()
        let told = Told()
        let link = GuardLink(
            stateDirectory: place.state, executable: place.launcher, dataDirectory: place.data,
            longestTerm: .seconds(300), logger: Logger(label: "test")
        ) { told.add($0) }
        let work = Task { await link.run { told.first($0) } }
        defer { work.cancel() }
        try await onThread {
            try waitUntil("the guard is ready", within: 30) { told.isReady }
            let frozenGuard = try #require(link.client?.latestStatus.pid)
            try #require(frozenGuard > 1)
            kill(frozenGuard, SIGSTOP)
            link.signalPostmaster(SIGKILL)
            try place.waitForEnd()
            try waitUntil("the end of the server is reported", within: 30) {
                if case .down? = told.servers.last { true } else { false }
            }
        }
        work.cancel()
        await work.value
    }

    /// What came from the link.
    private final class Told: Sendable {
        private let events = Mutex<(servers: [ServerFacts], isReady: Bool)>(([], false))

        var servers: [ServerFacts] { events.withLock { $0.servers } }
        var isReady: Bool { events.withLock { $0.isReady } }

        func first(_ server: ServerFacts) { events.withLock { $0.servers.append(server) } }

        func add(_ event: Event) {
            switch event {
            case .server(let server): events.withLock { $0.servers.append(server) }
            case .guardReady: events.withLock { $0.isReady = true }
            default: break
            }
        }
    }

    /// A data directory with a process in it that `postmaster.pid` calls its postmaster.
    private final class Place: @unchecked Sendable {
        let base: String
        var state: String { base + "/state" }
        /// Starts the guard as an ordinary account.
        var launcher: String { base + "/launch" }
        /// PostgreSQL's account, or nil for the user that runs the tests.
        private let account: String? = getuid() == 0 ? "postgres" : nil
        var data: String { base + "/data" }
        /// Used by one thread at a time: the test's, then the one that waits.
        private var process: LocalProcess?

        init() throws {
            var template = Array("\(SystemEnvironment.workPlace)/guardlink.XXXXXX".utf8CString)
            guard let made = mkdtemp(&template) else { throw SystemFailure("cannot make a directory") }
            base = String(cString: made)
            try makeDirectory(base, mode: 0o755, account: account)
            try makeDirectory(state, account: account)
            try makeDirectory(data, account: account)
            let become = account.map { "/usr/bin/setpriv --reuid=\($0) --regid=\($0) --init-groups -- " } ?? ""
            try writePrivate(
                "#!/bin/sh\nexec \(become)\(GuardClient.defaultExecutable) \"$@\"\n", to: launcher, account: nil)
            chmod(launcher, 0o755)
        }

        /// The guard takes absolute paths only.
        var relativeData: String {
            let here = linkTarget("/proc/self/cwd") ?? "/"
            return String(repeating: "../", count: here.split(separator: "/").count) + data.dropFirst()
        }

        func startServer() throws -> pid_t {
            let process = try LocalProcess(
                "sleep", ["/bin/sleep", "60"], account: account, directory: data, log: "/dev/null")
            self.process = process
            try waitUntil("it works in the data directory", within: 5) {
                linkTarget("/proc/\(process.pid)/cwd") == data
                    && (readText("/proc/\(process.pid)/comm") ?? "") == "sleep\n"
            }
            let started = wallNow().seconds
            try writePrivate(
                "\(process.pid)\n\(data)\n\(started)\n5432\n\n\n\nready\n", to: data + "/postmaster.pid",
                account: account)
            return process.pid
        }

        func waitForEnd() throws { try process?.waitForEnd(within: 5) }

        func remove() {
            process?.send(SIGKILL)
            if let pid = livingPid(inFile: state + "/guard.lock") { kill(pid, SIGKILL) }
            removeTree(base)
        }
    }
}
