import ClusterModel
import Glibc
import SystemServices

/// Whether a server accepts connections, checked without logging in.
package enum Readiness: String, Hashable, Sendable {
    /// It accepts connections, even if it only rejected the login.
    case accepting
    /// It is starting up, shutting down or not consistent yet.
    case rejecting
    /// No answer.
    case noResponse
}

/// Sends the first message of a connection and evaluates the first answer, as `pg_isready` does.
package enum ReadinessProbe {
    /// Checks once, within the time limit.
    package static func ask(_ endpoint: ServerEndpoint, user: String = "postgres", within time: Duration) async
        -> Readiness
    {
        let until = SystemClock.now() + time
        let addresses: String?
        do throws(PostgresError) {
            addresses = try await HostResolver.addresses(of: endpoint.host, until: until)
        } catch {
            return .noResponse
        }
        return await blocking {
            firstAnswer(of: addresses ?? endpoint.host, failure: .noResponse) {
                (try? ask(host: $0, port: endpoint.port, user: user, until: until)) ?? .noResponse
            }
        }
    }

    /// Whether the postmaster starts a process for a new connection; nil if this process lacks the resources to try. Sends no
    /// message, so the server logs no failed login, and needs no free connection. Blocks.
    ///
    /// - Parameter endpoint: with numeric addresses or a socket directory, as ``PostgresMonitor/endpoints()`` returns it.
    package static func knock(_ endpoint: ServerEndpoint, within time: Duration) -> Bool? {
        let until = SystemClock.now() + time
        return firstAnswer(of: endpoint.host, failure: false) { host -> Bool? in
            do throws(SystemCallError) {
                let socket = try connect(host: host, port: endpoint.port, until: until)
                // The new process reads the end of the stream, and closes the connection.
                socket.finishSending()
                return (try? socket.receive()) != nil
            } catch {
                return [EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL].contains(error.code) ? nil : false
            }
        }
    }

    /// Tries each address of a comma-separated list until one answers.
    private static func firstAnswer<Answer: Equatable>(
        of addresses: String?, failure: Answer, _ ask: (_ host: String) -> Answer
    ) -> Answer {
        let hosts = (addresses ?? "").split(separator: ",").map(String.init)
        for host in hosts.isEmpty ? [""] : hosts {
            let answer = ask(host)
            if answer != failure { return answer }
        }
        return failure
    }

    private static func ask(host: String, port: Int, user: String, until: Instant) throws -> Readiness {
        let socket = try connect(host: host, port: port, until: until)
        try socket.send(startup(user: user))
        var answer: [UInt8] = []
        while true {
            if let readiness = judge(answer) { return readiness }
            let more = try socket.receive()
            if more.isEmpty { return .noResponse }
            answer += more
        }
    }

    /// Evaluates the first bytes of the answer; nil if more are needed.
    static func judge(_ answer: [UInt8]) -> Readiness? {
        guard let kind = answer.first else { return nil }
        // An authentication request, or the negotiation of the protocol version.
        if kind == UInt8(ascii: "R") || kind == UInt8(ascii: "v") { return .accepting }
        guard kind == UInt8(ascii: "E") else { return .noResponse }
        guard answer.count >= 5 else { return nil }
        let length = answer[1...4].reduce(0) { $0 << 8 | Int($1) }
        // The length includes itself. Another program on this port may send anything.
        guard (4..<30_000).contains(length) else { return .noResponse }
        guard answer.count >= 1 + length else { return nil }
        for field in answer[5..<(1 + length)].split(separator: 0) where field.first == UInt8(ascii: "C") {
            return String(decoding: field.dropFirst(), as: UTF8.self) == "57P03" ? .rejecting : .accepting
        }
        return .accepting
    }

    private static func startup(user: String) -> [UInt8] {
        var body: [UInt8] = [0, 3, 0, 0]
        for text in ["user", user, "database", "postgres", "application_name", "Matriarch readiness"] {
            body += Array(text.utf8) + [0]
        }
        body.append(0)
        let length = UInt32(body.count + 4)
        return (0..<4).map { UInt8(truncatingIfNeeded: length >> (24 - 8 * UInt32($0))) } + body
    }

    /// The host is a numeric address, the directory of a socket, or empty for the usual directories.
    private static func connect(host: String, port: Int, until: Instant) throws(SystemCallError) -> BlockingSocket {
        if host.isEmpty {
            if let socket = try? connect(host: "/var/run/postgresql", port: port, until: until) { return socket }
            return try connect(host: "/tmp", port: port, until: until)
        }
        if host.hasPrefix("/") { return try BlockingSocket(path: "\(host)/.s.PGSQL.\(port)", until: until) }
        return try BlockingSocket(address: host, port: port, until: until)
    }
}
