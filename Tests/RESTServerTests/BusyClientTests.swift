import Dispatch
import Synchronization
import Testing

@testable import RESTServer

/// One client keeps the server busy, and others still get their answers.
@Suite(.timeLimit(.minutes(5))) struct BusyClientTests {
    /// Lets the test decide how many reports the server finishes.
    private final class Reports: Sendable {
        private let permits = DispatchSemaphore(value: 0)
        private let count = Atomic(0)
        private let isUnlimited = Atomic(false)

        var begun: Int { count.load(ordering: .sequentiallyConsistent) }

        func make() {
            count.add(1, ordering: .sequentiallyConsistent)
            if isUnlimited.load(ordering: .sequentiallyConsistent) { return }
            if permits.wait(timeout: .now() + 240) == .timedOut { allowAll() }
        }

        func allow(_ number: Int) {
            for _ in 0..<number { permits.signal() }
        }

        func allowAll() {
            isUnlimited.store(true, ordering: .sequentiallyConsistent)
            allow(1000)
        }
    }

    private let agent = FakeAgent(Sample.live(Sample.primary()))
    private let reports = Reports()

    init() {
        agent.state.withLock { [reports] in $0.onReport = { reports.make() } }
    }

    private func ask(_ port: Int, _ request: String, times: Int = 1, closes: Bool = true) async throws -> RawClient {
        let client = try await RawClient.connected(to: port)
        let text = "\(request) HTTP/1.1\r\nHost: x\r\n\(closes ? "Connection: close\r\n" : "")\r\n"
        client.send(String(repeating: text, count: times))
        return client
    }

    private func isAnswered(_ client: RawClient) async -> Bool { await client.readToEnd().hasPrefix("HTTP/1.1 200 ") }

    @Test func `health checks and members do not wait for reports, and reports are made in turn`() async throws {
        try await withServer(agent) { port, _ in
            defer { reports.allowAll() }
            var busy: [RawClient] = []
            for _ in 0..<32 { busy.append(try await ask(port, "GET /metrics", times: 8, closes: false)) }
            try await waitUntil("a report is being made") { reports.begun > 0 }
            let late = try await ask(port, "GET /metrics")
            for request in ["GET /primary", "OPTIONS /", "GET /liveness", "GET /patroni"] {
                let client = try await ask(port, request)
                #expect(await isAnswered(client), "\(request)")
            }
            #expect(reports.begun == 1)
            // Two rounds, of the eight that were asked for before.
            reports.allow(2 * 33)
            #expect(await isAnswered(late))
            withExtendedLifetime(busy) {}
        }
    }

    @Test func `a host whose requests occupy every connection has to make room`() async throws {
        try await withServer(agent) { port, _ in
            defer { reports.allowAll() }
            var busy: [RawClient] = []
            for _ in 0..<256 { busy.append(try await ask(port, "GET /metrics", closes: false)) }
            for _ in 0..<5 {
                let client = try await ask(port, "GET /primary")
                #expect(await isAnswered(client))
                busy.append(try await ask(port, "GET /metrics", closes: false))
            }
            withExtendedLifetime(busy) {}
        }
    }

    @Test func `a server that ends while clients connect closes their connections`() async throws {
        for _ in 0..<30 {
            let (ports, listening) = AsyncStream.makeStream(of: Int.self)
            let settings = RESTSettings(listenHost: "127.0.0.1", listenPort: 0)
            let server = RESTServer(settings: settings, control: agent, logger: silentLogger) { listening.yield($0) }
            let running = Task {
                defer { listening.finish() }
                try await server.run()
            }
            let port = try #require(await ports.first { _ in true })
            // The kernel queues them, so that the server accepts them just as it ends.
            let clients = await server.withSocket { _ in
                var clients: [RawClient] = []
                while clients.count < 5, let client = try? await RawClient.connected(to: port) {
                    clients.append(client)
                }
                return clients
            }
            running.cancel()
            try await running.value
            #expect(clients?.count == 5)
            for client in clients ?? [] { #expect(await client.readToEnd().isEmpty) }
        }
    }

    @Test func `every one of many pipelined requests is answered`() async throws {
        try await withServer(agent) { port, _ in
            let client = try await ask(port, "GET /liveness", times: 1000, closes: false)
            client.send("GET /liveness HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            #expect(await client.readToEnd().split(separator: "HTTP/1.1 200 OK").count == 1001)
        }
    }
}
