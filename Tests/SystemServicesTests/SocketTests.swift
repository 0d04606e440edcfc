import ClusterModel
import Glibc
import SystemServices
import Testing

@Suite(.timeLimit(.minutes(5))) struct SocketTests {
    @Test func numericAddressesNeedNoDNS() throws {
        #expect(HostLookup.isAddress("127.0.0.1") && HostLookup.isAddress("::1") && !HostLookup.isAddress("localhost"))
        #expect(try HostLookup.addresses(of: "127.0.0.1") == ["127.0.0.1"])
        #expect(throws: HostLookup.Failure.self) {
            try HostLookup.withEntries(for: "localhost", flags: AI_NUMERICHOST) { $0.count }
        }
    }

    @Test func aSocketExchangesBytesUntilItsDeadline() async throws {
        let (answer, end, silence, refusal) = try await blocking {
            let (listener, port) = try Self.listen()
            defer { close(listener) }
            let socket = try BlockingSocket(address: "127.0.0.1", port: port, until: SystemClock.now() + .seconds(30))
            try socket.send([1])
            let peer = accept(listener, nil, nil)
            var byte: UInt8 = 0
            _ = recv(peer, &byte, 1, 0)
            _ = send(peer, [byte + 1], 1, 0)
            close(peer)
            let (answer, end) = (try socket.receive(), try socket.receive())

            // Nobody accepts this connection.
            let silence = Self.failure(at: port, within: .milliseconds(20))
            shutdown(listener, Int32(SHUT_RDWR))
            return (answer, end, silence, Self.failure(at: port, within: .seconds(30)))
        }
        #expect(answer == [2] && end.isEmpty)
        #expect(silence == ETIMEDOUT)
        #expect(refusal == ECONNREFUSED)
    }

    /// The error of connecting and receiving.
    private static func failure(at port: Int, within limit: Duration) -> Int32? {
        do throws(SystemCallError) {
            _ = try BlockingSocket(address: "127.0.0.1", port: port, until: SystemClock.now() + limit).receive()
            return nil
        } catch {
            return error.code
        }
    }

    private static func listen() throws -> (descriptor: Int32, port: Int) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        let port = try HostLookup.withEntries(for: "127.0.0.1") { entries -> Int? in
            var length = entries[0].ai_addrlen
            guard let address = entries[0].ai_addr, bind(listener, address, length) == 0,
                Glibc.listen(listener, 4) == 0, getsockname(listener, address, &length) == 0
            else { return nil }
            return Int(UnsafeRawPointer(address).load(as: sockaddr_in.self).sin_port.bigEndian)
        }
        return (listener, try #require(port))
    }
}
