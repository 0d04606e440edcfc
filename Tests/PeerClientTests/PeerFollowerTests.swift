import ClusterModel
import Dispatch
import Glibc
import Logging
import Synchronization
import Testing

@testable import PeerClient

/// Peers that do not run Matriarch, or have problems.
@Suite(.timeLimit(.minutes(5))) struct PeerFollowerTests {
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test func aPatroniHasNoStream() async throws {
        let body = #"{"state":"running","role":"primary","xlog":{"location":5},"timeline":1}"#
        let server = try PlainServer(
            answer: "HTTP/1.0 503 Service Unavailable\r\nContent-Type: application/json\r\n\r\n\(body)", holds: false)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        var words = client.follow(name: "pg1", apiURL: server.url).makeAsyncIterator()
        #expect(await words.next() == .unsupported)
        let status = try await client.status(of: "pg1", apiURL: server.url, within: .seconds(60)).get()
        #expect(status.position == LSN(5))
        await client.shutdown()
        #expect(await words.next() == nil)
    }

    /// The HTTP client ends the process over some of these.
    @Test(arguments: [
        "http://127.0.0.1:65536/patroni", "http://[/", "http://[]/", "http://%5B%5D/", "http://:80/",
        // Addresses without a host.
        "http://[::1%25nowhere]:1/", "https://[fe80::1%25nowhere]:1/", "http://256.0.0.1:1/", "http://[1:2]:1/",
    ])
    func anAddressThatLeadsNowhereIsAFailure(_ url: String) async throws {
        let client = try PeerClient(logger: logger)
        guard case .failure = await client.status(of: "pg1", apiURL: url, within: .seconds(2)),
            case .failure = await client.postFailsafe([:], to: url, within: .seconds(2))
        else {
            Issue.record("\(url) has answered")
            return
        }
        var words = client.follow(name: "pg1", apiURL: url).makeAsyncIterator()
        guard case .ended? = await words.next() else {
            Issue.record("nobody told that \(url) leads nowhere")
            return
        }
        await client.shutdown()
    }

    @Test func aPeerThatIsNotThereIsToldOfOnce() async throws {
        let server = try PlainServer(answer: "", holds: false)
        let url = server.url
        server.stop()
        let client = try PeerClient(logger: logger)
        let result = await client.status(of: "pg1", apiURL: url, within: .seconds(3600))
        #expect {
            try result.get()
        } throws: { error in
            if case .unreachable = error as? PeerError { true } else { false }
        }
        #expect(await !client.isAlive(apiURL: url, within: .seconds(60)))
        await client.shutdown()
    }

    @Test func aPeerThatStaysAwayIsToldOfOnce() async throws {
        let server = try PlainServer(answer: "", holds: false)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let words = client.follow(name: "pg1", apiURL: server.url)
        let reader = Task { await words.reduce(into: [PeerWord]()) { $0.append($1) } }
        let end = ContinuousClock.now + .seconds(120)
        while server.accepted < 4, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(10)) }
        #expect(server.accepted >= 4)
        await client.shutdown()
        #expect(await reader.value.count == 1)
    }

    @Test func `the password is sent only with requests that need it`() async throws {
        let server = try PlainServer(answer: "HTTP/1.0 200 OK\r\n\r\n{}", holds: false)
        defer { server.stop() }
        let client = try PeerClient(settings: .init(username: "u", password: "p"), logger: logger)
        _ = await client.status(of: "pg1", apiURL: server.url, within: .seconds(60))
        _ = await client.call(method: "GET", base: server.url, path: "/cluster", within: .seconds(60))
        _ = await client.call(method: "POST", base: server.url, path: "/restart", within: .seconds(60))
        let requests = server.requests.map { $0.lowercased() }
        try #require(requests.count == 3)
        #expect(requests.map { $0.contains("authorization: basic dtpw") } == [false, false, true])
        #expect(requests[0].contains("cache-control: no-cache"))
        await client.shutdown()
    }

    @Test func anAnswerThatIsNoDocument() async throws {
        let server = try PlainServer(answer: "HTTP/1.0 200 OK\r\n\r\n<html>", holds: false)
        defer { server.stop() }
        let client = try PeerClient(logger: logger)
        let result = await client.status(of: "pg1", apiURL: server.url, within: .seconds(60))
        #expect {
            try result.get()
        } throws: { error in
            if case .badAnswer = error as? PeerError { true } else { false }
        }
        // Any answer is a sign of life.
        #expect(await client.isAlive(apiURL: server.url, within: .seconds(60)))
        await client.shutdown()
    }
}

/// A server that sends the same answer to every client, and then closes or keeps the connection.
final class PlainServer: Sendable {
    private let listener: Int32
    private let held = Mutex<[Int32]>([])
    private let heard = Mutex<[String]>([])
    var accepted: Int { requests.count }
    /// What each client sent first.
    var requests: [String] { heard.withLock { $0 } }
    let url: String

    init(answer: String, holds: Bool, accepts: Bool = true) throws {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = in_addr_t(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let port = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic -> Bool in
                bind(listener, generic, length) == 0 && listen(listener, accepts ? 16 : 0) == 0
                    && getsockname(listener, generic, &length) == 0
            }
        }
        guard port else { throw PeerError.unreachable("errno \(errno)") }
        self.listener = listener
        self.url = "http://127.0.0.1:\(in_port_t(bigEndian: address.sin_port))/patroni"
        guard accepts else {
            for _ in 0..<4 {
                let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue), 0)
                withUnsafePointer(to: &address) { pointer in
                    _ = pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { connect(client, $0, length) }
                }
                held.withLock { $0.append(client) }
            }
            return
        }
        DispatchQueue(label: "plain server").async { [self] in
            while true {
                let connection = accept(listener, nil, nil)
                guard connection >= 0 else {
                    close(listener)
                    return
                }
                var buffer = [UInt8](repeating: 0, count: 4096)
                let size = recv(connection, &buffer, buffer.count, 0)
                heard.withLock { $0.append(String(decoding: buffer.prefix(max(0, size)), as: UTF8.self)) }
                let bytes = Array(answer.utf8)
                _ = send(connection, bytes, bytes.count, Int32(MSG_NOSIGNAL))
                if holds {
                    held.withLock { $0.append(connection) }
                } else {
                    close(connection)
                }
            }
        }
    }

    func stop() {
        // Ends `accept`, now and later. The thread closes the descriptor, so that no other file can get its number
        // before.
        shutdown(listener, Int32(SHUT_RDWR))
        for connection in held.withLock({ held in
            defer { held = [] }
            return held
        }) {
            close(connection)
        }
    }
}

/// A port whose queue of connections is full: the kernel drops what else comes, as a host that is down does.
final class DeafHost: Sendable {
    private let descriptors: [Int32]
    let url: String

    init() throws {
        let kind = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let listener = socket(AF_INET, kind, 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = in_addr_t(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        var descriptors = [listener]
        let isListening = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic -> Bool in
                guard bind(listener, generic, length) == 0, listen(listener, 0) == 0,
                    getsockname(listener, generic, &length) == 0
                else { return false }
                for _ in 0..<4 {
                    let client = socket(AF_INET, kind, 0)
                    _ = connect(client, generic, length)
                    descriptors.append(client)
                }
                return true
            }
        }
        self.descriptors = descriptors
        url = "http://127.0.0.1:\(in_port_t(bigEndian: address.sin_port))/patroni"
        guard isListening else { throw PeerError.unreachable("errno \(errno)") }
    }

    func stop() {
        for descriptor in descriptors { close(descriptor) }
    }
}
