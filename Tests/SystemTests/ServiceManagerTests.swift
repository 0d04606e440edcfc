import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// What an agent tells systemd, with the test as systemd.
struct ServiceManagerTests {
    /// A socket that receives what the agent sends to `NOTIFY_SOCKET`.
    private final class Notifications {
        private let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        private(set) var all: [String] = []

        /// - Parameter name: a path, or `@` and an abstract name.
        init(_ name: String) throws {
            var address = sockaddr_un()
            address.sun_family = sa_family_t(AF_UNIX)
            withUnsafeMutableBytes(of: &address.sun_path) { path in
                path.copyBytes(from: name.utf8)
                if name.hasPrefix("@") { path[0] = 0 }
            }
            let length = socklen_t(MemoryLayout<sa_family_t>.size + name.utf8.count)
            let code = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, length) }
            }
            try check(code == 0, "cannot bind \(name): \(String(cString: strerror(errno)))")
            if name.hasPrefix("/") { try check(chmod(name, 0o666) == 0, "chmod \(name)") }
        }

        deinit { close(descriptor) }

        /// Forgets what has come so far. The socket holds only a few messages.
        func discard() {
            var byte: UInt8 = 0
            while recv(descriptor, &byte, 1, Int32(MSG_DONTWAIT)) >= 0 {}
            all = []
        }

        /// Forgets what came up to the wanted line, and returns that line.
        func next(_ start: String, within limit: Double = 60) throws -> String {
            try waitUntil("the agent tells \(start)", within: limit) {
                var bytes = [UInt8](repeating: 0, count: 4096)
                while case let count = recv(descriptor, &bytes, bytes.count, Int32(MSG_DONTWAIT)), count >= 0 {
                    all += String(decoding: bytes.prefix(count), as: UTF8.self).split(separator: "\n").map(String.init)
                }
                guard let index = all.firstIndex(where: { $0.hasPrefix(start) }) else { return nil }
                defer { all.removeSubrange(...index) }
                return all[index]
            }
        }
    }

    @Test(.timeLimit(.minutes(30)), arguments: [true, false])
    func `the agent tells systemd when it is ready, reloads and stops, and its children do not inherit the socket`(
        isAbstract: Bool
    ) async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let name = isAbstract ? "@matriarch-test-\(getpid())" : "\(member.directory)/notify"
            let systemd = try Notifications(name)
            try cluster.start(member, environment: ["NOTIFY_SOCKET": name])
            _ = try systemd.next("READY=1")
            _ = try systemd.next("STATUS=primary, running")

            for pid in [member.guardPid, member.postmasterPid] {
                let pid = try #require(pid)
                let environment = try #require(readText("/proc/\(pid)/environ"))
                #expect(!environment.contains("NOTIFY_SOCKET"), "process \(pid)")
            }

            member.agent?.send(SIGHUP)
            _ = try systemd.next("RELOADING=1")
            _ = try systemd.next("MONOTONIC_USEC=")
            _ = try systemd.next("READY=1")

            member.agent?.send(SIGTERM)
            _ = try systemd.next("STOPPING=1")
            try member.agent?.waitForEnd(within: 60)
            try check(member.agent?.exitStatus == 0, "the agent ended with \(member.agent?.exitStatus ?? -1)")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a failed reload is an error in the journal, and is shown until a reload succeeds`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let account = cluster.environment.account
            let name = "\(member.directory)/notify"
            let systemd = try Notifications(name)
            // The agent's standard error is this file, which takes the place of the journal's stream.
            try writePrivate("", to: member.log, account: account)
            var facts = stat()
            try check(stat(member.log, &facts) == 0, "no \(member.log)")
            try cluster.start(
                member, environment: ["NOTIFY_SOCKET": name, "JOURNAL_STREAM": "\(facts.st_dev):\(facts.st_ino)"])
            _ = try systemd.next("STATUS=primary, running")

            let good = try #require(readText(member.configuration))
            try writePrivate(good + "\nlog: {level: LOUD}\n", to: member.configuration, account: account)
            member.agent?.send(SIGHUP)
            let status = try systemd.next("STATUS=primary, running, the last reload failed")
            #expect(status.contains("log.level"))
            try waitUntil("the failure is logged", within: 60) {
                readText(member.log)?.contains("\n<3>ERROR: reload failed") == true
            }
            let lines = try #require(readText(member.log)).split(separator: "\n")
            #expect(lines.filter { !$0.hasPrefix("<") } == [])

            // Correcting the file is not enough.
            try writePrivate(good, to: member.configuration, account: account)
            #expect(try cluster.matriarch(["list"]).output.contains("\(member.name): the last reload failed"))
            member.agent?.send(SIGHUP)
            try waitUntil("the status no longer shows the failure", within: 60) {
                try systemd.next("STATUS=") == "STATUS=primary, running"
            }
            #expect(try !cluster.matriarch(["list"]).output.contains("the last reload failed"))
        }
    }

    @Test("An agent that hangs is killed and started again, and no client notices", .timeLimit(.minutes(30)))
    func hungAgent() async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.ttl = 20
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let name = "\(leader.directory)/notify"
            let systemd = try Notifications(name)
            let environment = ["NOTIFY_SOCKET": name, "WATCHDOG_USEC": "30000000"]
            // As `systemctl restart` of an agent alone would: PostgreSQL goes on.
            leader.agent?.send(SIGKILL)
            try leader.agent?.waitForEnd(within: 60)
            try cluster.start(leader, environment: environment)
            _ = try systemd.next("WATCHDOG_USEC=5000000")
            let limit = 5.0
            try cluster.waitUntilHealthy()
            let writers = try Writers(cluster)
            let session = try Session(cluster.connectionString(leader))
            let hit = clockNow()
            leader.agent?.send(SIGSTOP)
            // What systemd does: it waits for the next message, and kills after so long without one.
            var last = hit
            while clockNow() - last < limit {
                if (try? systemd.next("WATCHDOG=1", within: 0.05)) != nil { last = clockNow() }
            }
            leader.agent?.send(SIGKILL)
            try leader.agent?.waitForEnd(within: 60)
            pauseFor(0.1)
            try cluster.start(leader, environment: environment)
            _ = try systemd.next("WATCHDOG=1")
            // Longer than the lease of the agent that was killed.
            pauseFor(max(0, hit + Double(cluster.ttl) + 1 - clockNow()))
            // The session would not have survived a stop of PostgreSQL.
            #expect(try session.value("select pg_is_in_recovery()") == "f")
            try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)
            let all = writers.acknowledgements
            try writers.stop()
            #expect(try cluster.leader() === leader)
            try Writers.requireOneWriter(all)
            // A writer numbers its attempts, so a write that failed leaves a gap.
            let highest = all.map(\.number).max() ?? 1
            let missing = Set(1...highest).subtracting(writers.acknowledgements.map(\.number))
            try check(Set(all.map(\.member)) == [leader.name], "others than \(leader.name) took writes")
            try check(missing.isEmpty, "these writes failed: \(missing.sorted())")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `the watchdog waits longer for a new program, and as before once it runs or cannot be executed`() async throws
    {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let name = "\(member.directory)/notify"
            let systemd = try Notifications(name)
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            try cluster.start(
                member, of: programs.directory, environment: ["NOTIFY_SOCKET": name, "WATCHDOG_USEC": "60000000"])
            _ = try systemd.next("WATCHDOG_USEC=2500000")
            func requestUpgrade() throws {
                try waitUntil("the agent accepts the request", within: 60, every: 0.2) { () throws -> Bool in
                    systemd.discard()
                    return try LocalHTTP.call("POST", port: member.restPort, "/upgrade-agent", body: [:], within: 30)
                        .status == 202
                }
                #expect(try systemd.next("WATCHDOG_USEC=") == "WATCHDOG_USEC=30000000")
                _ = try systemd.next("WATCHDOG_USEC=2500000")
            }

            try programs.installVanishingAgent()
            try requestUpgrade()
            try waitUntil("the failure is logged", within: 60) {
                readText(member.log)?.contains("cannot execute") == true
            }

            try programs.installCurrent()
            try requestUpgrade()
            try programs.upgrade(member, prints: "already runs the installed program")
        }
    }
}
