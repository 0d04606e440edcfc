import ClusterModel
import Logging
import Testing

@testable import PeerClient

/// How long the client waits for a peer that does not answer. These tests measure times, so they need a machine that is
/// not busy.
@Suite(.serialized, .timeLimit(.minutes(1))) struct PeerRealTimeTests {
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test func aPeerThatStopsTalkingIsSilentAfterTwoAndAHalfSeconds() async throws {
        let server = try PlainServer(
            answer: "HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\n\r\n{\"state\":\"running\"}\n",
            holds: true)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let begin = ContinuousClock.now
        var words = client.follow(name: "pg1", apiURL: server.url).makeAsyncIterator()
        guard case .status(let status)? = await words.next() else {
            Issue.record("no status")
            return
        }
        #expect(status.state == .running)
        guard case .ended(let reason)? = await words.next() else {
            Issue.record("no end")
            return
        }
        #expect(reason.contains("no heartbeat"))
        let silence = ContinuousClock.now - begin
        #expect(silence > .seconds(2) && silence < .seconds(5), "\(silence)")
        await client.shutdown()
    }

    @Test func `a late heartbeat is reported with the time since the last one`() async throws {
        let beat = #"{"heartbeat":true,"next_ms":100,"late_ms":150}"#
        let server = try PlainServer(
            answer: "HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\n\r\n\(beat)\n", holds: true)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let begin = ContinuousClock.now
        var words = client.follow(name: "pg1", apiURL: server.url).makeAsyncIterator()
        if case .late(let silence)? = await words.next() {
            #expect(silence >= .milliseconds(150) && silence <= ContinuousClock.now - begin)
        } else {
            Issue.record("no late heartbeat")
        }
        await client.shutdown()
    }

    @Test func `a peer whose host drops all packets does not delay the shutdown`() async throws {
        let host = try DeafHost()
        defer { host.stop() }
        let client = try PeerClient(logger: logger)
        let words = client.follow(name: "pg1", apiURL: host.url)
        // From here on there is an attempt to connect, which lasts longer than its caller waits.
        #expect(await !client.isAlive(apiURL: host.url, within: .milliseconds(300)))
        let begin = ContinuousClock.now
        await client.shutdown()
        #expect(ContinuousClock.now - begin < .seconds(2))
        for await _ in words {}
    }

    @Test func aCallThatIsNotAnsweredEndsInTime() async throws {
        let server = try PlainServer(answer: "", holds: true)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let begin = ContinuousClock.now
        let result = await client.status(of: "pg1", apiURL: server.url, within: .milliseconds(300))
        #expect(throws: PeerError.timedOut(.milliseconds(300))) { try result.get() }
        #expect(ContinuousClock.now - begin < .seconds(20))
        let bad = await client.status(of: "pg1", apiURL: "nonsense", within: .seconds(1))
        #expect(throws: PeerError.badURL("nonsense")) { try bad.get() }
        await client.shutdown()
    }

    @Test func `a host that is down does not delay the shutdown`() async throws {
        // The server accepts no connection and its queue is full, so the next attempt to connect gets no answer.
        let server = try PlainServer(answer: "", holds: true, accepts: false)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let words = client.follow(name: "pg1", apiURL: server.url)
        let asked = Task { await client.status(of: "pg1", apiURL: server.url, within: .seconds(20)) }
        try await Task.sleep(for: .milliseconds(300))
        let begin = ContinuousClock.now
        await client.shutdown()
        #expect(ContinuousClock.now - begin < .seconds(1))
        _ = words
        asked.cancel()
    }
}
