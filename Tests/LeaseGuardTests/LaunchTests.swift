import CLeaseGuard
import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

@Suite("Launching the guard", .timeLimit(.minutes(5)))
struct LaunchTests {
    private func failure(_ body: () async throws(GuardError) -> Void) async -> GuardError? {
        do {
            try await body()
            return nil
        } catch {
            return error
        }
    }

    @Test("No guard is running, and none may be started")
    func unreachable() async {
        let error = await failure { () throws(GuardError) in
            _ = try await GuardClient.connect(
                stateDirectory: "/nonexistent/state", launch: false, within: .seconds(1))
        }
        #expect(error?.code == .unreachable)
    }

    @Test("A program on a leash ends with the process that started it, with all its children")
    func leash() async throws {
        let mark = "31\(UInt32.random(in: 100_000...999_999))"
        let command = "sh -c 'sleep \(mark) & sleep \(mark)'"
        func running() async -> Int {
            let text = try? await Shell.run("pgrep -c -x -f 'sleep \(mark)' || true")
            return text.flatMap { Int($0.split(separator: "\n").first ?? "") } ?? -1
        }
        // The shell is the parent.
        let parent = try await Shell.run(
            "sh -c 'setsid \(GuardedServer.program) --end-with $$ /bin/sh \(command.replacing("'", with: "\"")); true' >/dev/null 2>&1 & echo $!"
        )
        #expect(await eventually(within: .seconds(60)) { await running() == 2 })
        try await Shell.run("kill -9 \(parent)")
        #expect(await eventually(within: .seconds(60)) { await running() == 0 })
    }

    @Test("The error names a missing program")
    func missingProgram() async {
        let error = await failure { () throws(GuardError) in
            _ = try await GuardClient.connect(
                stateDirectory: "/nonexistent/state", executable: "/nonexistent/guard", within: .seconds(2))
        }
        #expect(error?.code == .launchFailed)
        #expect(error?.message.contains("/nonexistent/guard") == true)
    }

    @Test("The error contains the output of a guard that cannot run")
    func saysWhy() async {
        let error = await failure { () throws(GuardError) in
            _ = try await GuardClient.connect(
                stateDirectory: "/proc/nowhere/state", executable: GuardedServer.program, within: .seconds(60))
        }
        #expect(error?.code == .launchFailed)
        // Root is refused before the directory is looked at.
        #expect(error?.message.contains(Shell.isRoot ? "cannot run as root" : "/proc/nowhere/state") == true)
    }

    @Test("The agent does not wait for a program that hangs")
    func hangs() async throws {
        try await GuardedServer.with { server in
            try await Shell.run(
                "printf '#!/bin/sh\\nexec sleep 600\\n' > \(server.base)/hang; chmod 755 \(server.base)/hang")
            let error = await failure { () throws(GuardError) in
                _ = try await GuardClient.connect(
                    stateDirectory: server.state, executable: server.base + "/hang", within: .milliseconds(500))
            }
            #expect(error?.code == .timedOut)
        }
    }

    @Test("Two agents that start at once find one guard, and the later one keeps it")
    func twoAgents() async throws {
        try await GuardedServer.with { server in
            async let one = server.connect()
            async let two = server.connect()
            let clients = try await [one, two]
            #expect(clients[0].latestStatus.pid == clients[1].latestStatus.pid)
            try await waitUntil("it happens", within: .seconds(60)) { clients.filter(\.isAlive).count == 1 }
            let winner = try #require(clients.first { $0.isAlive })
            #expect(try await winner.status().acceptsNoWrites)
        }
    }

    @Test("Its files are readable only by their owner")
    func modes() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let modes = try await Shell.run(
                "stat -c %a \(server.state) \(server.state)/guard.sock \(server.state)/guard.log")
            #expect(modes == "700\n600\n600\n")
            let pid = client.latestStatus.pid
            try await client.leave()
            try await waitUntil("it happens", within: .seconds(60)) { kill(pid, 0) != 0 }
            #expect(access(server.state + "/guard.sock", F_OK) != 0)
        }
    }

    @Test("Garbage on the socket does no harm")
    func garbage() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let directory = mg_open_directory(server.state)
            defer { close(directory) }
            var generator = SystemRandomNumberGenerator()
            for length in [1, 15, 16, 64, 200, 1100, 3000] {
                let socket = mg_socket_connect(directory, "guard.sock")
                let bytes = (0..<length).map { _ in UInt8.random(in: 0...255, using: &generator) }
                #expect(mg_socket_send(socket, bytes, bytes.count, nil, 0, nil, 0) == 0)
                // The guard closes it.
                #expect(mg_wait_readable(socket, (BootClock.now + .seconds(60)).nanoseconds) == 1)
                close(socket)
            }
            #expect(client.isAlive)
            // Nor does it on the agent's own connection: every request type with random contents.
            for type in UInt16(0)...12 {
                var request = mg_request()
                withUnsafeMutableBytes(of: &request) { bytes in
                    for index in bytes.indices { bytes[index] = UInt8.random(in: 0...255, using: &generator) }
                }
                request.header = mg_header(magic: 0, version: 0, type: type, sequence: 0)
                if UInt32(type) == MG_LEAVE.rawValue { continue }
                do throws(GuardError) {
                    _ = try await client.connection.ask(request, within: .seconds(60))
                } catch {
                    #expect(error.code == .refused, "\(type): \(error)")
                }
            }
            #expect(try await client.status().acceptsNoWrites)
        }
    }

    @Test("A silent connection is closed, and does not keep others out")
    func mute() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let directory = mg_open_directory(server.state)
            defer { close(directory) }
            let sockets = (0..<6).map { _ in mg_socket_connect(directory, "guard.sock") }
            defer { for socket in sockets { close(socket) } }
            #expect(try await client.status().acceptsNoWrites)
            let second = try await server.connect(launch: false)
            #expect(try await second.status().acceptsNoWrites)
            for socket in sockets {
                try await waitUntil("it happens", within: .seconds(60)) { mg_wait_readable(socket, 0) == 1 }
            }
        }
    }

    @Test("A state directory with a long path works")
    func longPath() async throws {
        try await GuardedServer.with { server in
            let state = server.base + "/" + String(repeating: "d", count: 150)
            let client = try await GuardClient.connect(
                stateDirectory: state, executable: server.launcher, within: .seconds(60))
            #expect(try await client.status().acceptsNoWrites)
            try await client.leave()
        }
    }

    @Test("A guard that was killed is replaced at the next connection")
    func relaunch() async throws {
        try await GuardedServer.with { server in
            let first = try await server.connect()
            let pid = first.latestStatus.pid
            kill(pid, SIGKILL)
            let second = try await server.connect()
            #expect(second.latestStatus.pid != pid)
            try await second.leave()
        }
    }
}
