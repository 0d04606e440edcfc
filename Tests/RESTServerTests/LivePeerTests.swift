import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import PeerClient
import Synchronization
import Testing

@testable import RESTServer

/// Server and client together.
@Suite(.timeLimit(.minutes(5))) struct LivePeerTests {
    @Test func aPeersStatusComesThroughWhole() async throws {
        var status = Sample.live(Sample.replica())
        status.acceptsNoWrites = true
        status.tags = Tags(["nofailover": true])
        let agent = FakeAgent(status)
        agent.state.withLock { [status] in $0.freshSample = status.sample }
        try await withServer(agent) { _ in
        } body: { port, _ in
            let client = try PeerClient(logger: silentLogger)
            let base = "http://127.0.0.1:\(port)/patroni"
            let peer = try await client.status(of: "pg2", apiURL: base, within: .seconds(60)).get()
            #expect(peer.name == "pg2")
            #expect(peer.state == .running)
            #expect(peer.role == .replica)
            #expect(peer.isInRecovery == true)
            #expect(peer.position == LSN(0x400_0060))
            #expect(peer.timeline == Timeline(5))
            #expect(peer.tags.isNoFailover)
            #expect(peer.guardCoverage == .guarded)
            // A position that was not measured for this request is of no use in an election.
            agent.state.withLock { $0.freshSample = nil }
            let unknown = try await client.status(of: "pg2", apiURL: base, within: .seconds(60)).get()
            #expect(unknown.state == .unknown && unknown.position == nil && unknown.isInRecovery == true)
            #expect(peer.acceptsNoWrites)
            #expect(peer.systemIdentifier == "7268616322854375442")
            // The code of a health check does not matter, only its document.
            let unhealthy = try await client.status(
                of: "pg2", apiURL: "http://127.0.0.1:\(port)/primary", within: .seconds(60)
            ).get()
            #expect(unhealthy.position == LSN(0x400_0060))
            await client.shutdown()
            let late = await client.status(of: "pg2", apiURL: base, within: .seconds(60))
            #expect(throws: PeerError.shutDown) { try late.get() }
        }
    }

    @Test func theEndOfTheServerIsHeardAtOnceAndItsReturnToo() async throws {
        let agent = FakeAgent(Sample.live(Sample.replica()))
        let client = try PeerClient(logger: silentLogger)
        let (port, heard) = try await withServer(agent) { _ in
        } body: { port, _ in
            let heard = Heard(client.follow(name: "pg2", apiURL: "http://127.0.0.1:\(port)/patroni"))
            try await waitUntil("the first status") { heard.statuses.count == 1 }
            return (port, heard)
        }
        defer { heard.stop() }
        // The client reconnects at once, and may reach the server once more while that stops. So the last word counts.
        @Sendable func hasEnded() -> Bool { if case .ended? = heard.words.last { true } else { false } }
        try await waitUntil("the end", hasEnded)
        #expect(heard.ends.last?.contains("no heartbeat") == false, "the server has closed the stream")
        let before = heard.statuses.count
        try await withServer(agent) {
            $0.listenPort = port
        } body: { _, _ in
            try await waitUntil("the return") { heard.statuses.count > before }
        }
        try await waitUntil("the second end", hasEnded)
        await client.shutdown()
    }

    @Test func `a client switches to another password and another certificate`() async throws {
        let directory = try TemporaryDirectory()
        let files = try await Certificates.make(in: directory.path)
        try await withServer(FakeAgent(Sample.live(Sample.primary()))) {
            $0.username = "operator"
            $0.password = Secret("new")
            guard let files else { return }
            $0.certificatePath = files.server
            $0.keyPath = files.serverKey
            $0.keyPassword = Secret("locked")
            $0.caPath = files.authority
            $0.verifyClient = .required
        } body: { port, _ in
            let client = try PeerClient(
                settings: PeerClientSettings(username: "operator", password: "old"), logger: silentLogger)
            func status() async -> Int? {
                let scheme = files == nil ? "http" : "https"
                let result = await client.call(
                    method: "POST", base: "\(scheme)://127.0.0.1:\(port)", path: "/restart", within: .seconds(60))
                return try? result.get().status
            }
            #expect(await status() == (files == nil ? 401 : nil))
            var settings = PeerClientSettings(username: "operator", password: "old")
            settings.certificatePath = files?.client
            settings.keyPath = files?.clientKey
            try client.use(settings)
            #expect(await status() == 401)
            settings.password = "new"
            try client.use(settings)
            #expect(await status() == 200)
            settings.certificatePath = "/nowhere"
            #expect(throws: (any Error).self) { try client.use(settings) }
            #expect(await status() == 200, "what cannot be read changes nothing")
            await client.shutdown()
        }
    }

    @Test func `a client that begins no handshake is disconnected`() async throws {
        let directory = try TemporaryDirectory()
        let files = try #require(try await Certificates.make(in: directory.path), "openssl is not installed")
        try await withServer(FakeAgent(Sample.live(Sample.primary()))) {
            $0.certificatePath = files.server
            $0.keyPath = files.serverKey
            $0.keyPassword = Secret("locked")
            $0.handshakeTimeout = .milliseconds(200)
            $0.idleTimeout = .seconds(3600)
        } body: { port, _ in
            let client = try await RawClient.connected(to: port)
            #expect(await client.readToEnd() == "")
        }
    }

    @Test func tlsWithAndWithoutCertificates() async throws {
        let directory = try TemporaryDirectory()
        let files = try #require(try await Certificates.make(in: directory.path), "openssl is not installed")
        let agent = FakeAgent(Sample.live(Sample.primary()))
        func settings(_ settings: inout RESTSettings) {
            settings.certificatePath = files.server
            settings.keyPath = files.serverKey
            settings.keyPassword = Secret("locked")
            settings.caPath = files.authority
            settings.httpsExtraHeaders = [("Strict-Transport-Security", "max-age=1")]
        }
        // nil: the handshake fails.
        @Sendable func expect(
            _ code: Int?, _ client: PeerClientSettings, _ port: Int, _ method: String,
            _ location: SourceLocation = #_sourceLocation
        ) async throws {
            let client = try PeerClient(settings: client, logger: silentLogger)
            let result = await client.call(
                method: method, base: "https://127.0.0.1:\(port)", path: method == "GET" ? "/primary" : "/restart",
                within: .seconds(60))
            await client.shutdown()
            let status = try? result.get().status
            #expect(status == code, "\(result)", sourceLocation: location)
        }
        let stranger = PeerClientSettings()
        let member = PeerClientSettings(
            certificatePath: files.client, keyPath: files.clientKey, caPath: files.authority, verification: .chain)
        let strict = PeerClientSettings(caPath: files.authority, verification: .chainAndHost)
        let trusting = PeerClientSettings(verification: .chainAndHost)

        try await withServer(agent) {
            settings(&$0)
        } body: { (port: Int, server: RESTServer) async throws -> Void in
            try await expect(200, stranger, port, "POST")
            try await expect(200, strict, port, "GET")
            try await expect(nil, trusting, port, "GET")
            #expect(await server.reloadCertificates() == nil)
            try await expect(200, strict, port, "GET")
        }
        try await withServer(agent) {
            settings(&$0)
            $0.verifyClient = .optional
        } body: { port, _ in
            try await expect(200, stranger, port, "GET")
            try await expect(403, stranger, port, "POST")
            try await expect(200, member, port, "POST")
        }
        try await withServer(agent) {
            settings(&$0)
            $0.verifyClient = .optional
            $0.caPath = nil
        } body: { port, _ in
            try await expect(200, stranger, port, "GET")
            try await expect(403, stranger, port, "POST")
            try await expect(nil, member, port, "POST")
        }
        try await withServer(agent) {
            settings(&$0)
            $0.verifyClient = .required
        } body: { port, _ in
            try await expect(nil, stranger, port, "GET")
            try await expect(200, member, port, "GET")
        }
    }
}

/// This test measures time, so it needs a machine that is not busy.
@Suite(.timeLimit(.minutes(1))) struct PeerStreamRealTimeTests {
    @Test func aStreamTellsChangesAtOnceAndBeats() async throws {
        let agent = FakeAgent(Sample.live(Sample.replica()))
        try await withServer(agent) { _ in
        } body: { port, _ in
            let client = try PeerClient(logger: silentLogger)
            let heard = Heard(client.follow(name: "pg2", apiURL: "http://127.0.0.1:\(port)/patroni", heartbeats: true))
            defer { heard.stop() }
            try await waitUntil("the first status") { heard.statuses.count == 1 }
            try await waitUntil("a heartbeat") { heard.words.contains(.heartbeat) }
            let begin = ContinuousClock.now
            agent.change { $0.sample?.receiver = nil }
            agent.change { $0.acceptsNoWrites = true }
            try await waitUntil("the change") { heard.statuses.last?.acceptsNoWrites == true }
            #expect(ContinuousClock.now - begin < .milliseconds(900))
            #expect(heard.words.allSatisfy { if case .ended = $0 { false } else { true } })
            await client.shutdown()
        }
    }
}

/// Collects what a stream says.
final class Heard: Sendable {
    private let all = Mutex<[PeerWord]>([])
    private let task = Mutex<Task<Void, Never>?>(nil)

    init(_ words: AsyncStream<PeerWord>) {
        let reader = Task { [self] in
            for await word in words { all.withLock { $0.append(word) } }
        }
        task.withLock { $0 = reader }
    }

    func stop() { task.withLock { $0?.cancel() } }

    var words: [PeerWord] { all.withLock { $0 } }
    var statuses: [PeerStatus] {
        words.compactMap { if case .status(let status) = $0 { status } else { nil } }
    }
    var ends: [String] {
        words.compactMap { if case .ended(let reason) = $0 { reason } else { nil } }
    }
}
