#if ZooKeeper
    import SystemServices
    import ClusterModel
    import Glibc

    /// A server's own status, read on a short separate connection (with the four-letter words `srvr` and `conf`).
    ///
    /// `srvr` is allowed by default; `conf` only if the administrator allows it.
    struct ServerProbe: Hashable, Sendable {
        /// Nil if the server answered but does not serve clients.
        var role: ServerRole?
        /// From `conf`, if allowed.
        var tick: Duration?
        /// The shortest and the longest lifetime that it grants a session; from `conf` too.
        var lifetimes: ClosedRange<Duration>?
        /// From `conf` too.
        var syncLimit: Int?
        /// The newest transaction that the server knows.
        var newest: UInt64?
        /// For a client, an observer is like a follower.
        var isObserver = false

        /// Extracts the newest transaction from the answer to `srvr`.
        static func newest(in answer: String) -> UInt64? {
            for line in answer.split(whereSeparator: \.isNewline) where line.hasPrefix("Zxid: 0x") {
                return UInt64(line.dropFirst(8).prefix { !$0.isWhitespace }, radix: 16)
            }
            return nil
        }

        /// Parses the answer to `srvr`.
        static func role(in answer: String) -> ServerRole? {
            for line in answer.split(whereSeparator: \.isNewline) where line.hasPrefix("Mode:") {
                switch line.dropFirst(5).drop(while: \.isWhitespace) {
                case "standalone": return .standalone
                case "leader": return .leader
                // Disconnected from its ensemble: it answers reads only for clients that accept this.
                case "read-only": return nil
                default: return .follower
                }
            }
            return nil
        }

        /// Parses the answer to `conf`.
        static func tick(in answer: String) -> Duration? {
            duration("tickTime=", in: answer)
        }

        /// Parses the limits in the answer to `conf`.
        static func lifetimes(in answer: String) -> ClosedRange<Duration>? {
            guard let shortest = duration("minSessionTimeout=", in: answer),
                let longest = duration("maxSessionTimeout=", in: answer), shortest <= longest
            else { return nil }
            return shortest...longest
        }

        private static func duration(_ name: String, in answer: String) -> Duration? {
            for line in answer.split(whereSeparator: \.isNewline) where line.hasPrefix(name) {
                guard let number = Decimal.number(line.dropFirst(name.count), as: Int64.self), number > 0 else {
                    return nil
                }
                return Duration.milliseconds(number).believable
            }
            return nil
        }

        /// Asks one server; nil if it does not answer in time. Blocks: call it on a separate queue.
        static func ask(_ server: ServerAddress, within limit: Duration, tick wantsTick: Bool) -> ServerProbe? {
            let deadline = SystemClock.now() + limit
            guard let answer = exchange("srvr", with: server, until: deadline) else { return nil }
            var probe = ServerProbe(role: role(in: answer), newest: newest(in: answer))
            probe.isObserver = answer.split(whereSeparator: \.isNewline).contains("Mode: observer")
            if wantsTick, let configuration = exchange("conf", with: server, until: deadline) {
                probe.tick = tick(in: configuration)
                probe.lifetimes = lifetimes(in: configuration)
                probe.syncLimit = duration("syncLimit=", in: configuration).map { Int(min($0.milliseconds, 1000)) }
            }
            return probe
        }

        /// Asks one server only for its tickTime. Blocks.
        static func tick(of server: ServerAddress, within limit: Duration) -> Duration? {
            exchange("conf", with: server, until: SystemClock.now() + limit).flatMap(tick(in:))
        }

        /// The order in which to use servers: the leader first, then those that serve clients, then those without an
        /// answer.
        static func order(_ servers: [ServerAddress], _ answers: [ServerProbe?]) -> [ServerAddress] {
            func rank(_ probe: ServerProbe?) -> Int {
                guard let probe else { return 3 }
                switch probe.role {
                case .leader, .standalone: return 0
                case .follower: return 1
                case nil: return 2
                }
            }
            return zip(servers, answers).sorted { rank($0.1) < rank($1.1) }.map(\.0)
        }

        /// The lifetime that a server grants a new session. Opens one, and closes it in the same breath. Blocks.
        ///
        /// A session that got less than it asked for cannot find this out: the client library repeats what it was
        /// granted.
        static func lifetime(
            asking wanted: Duration, at server: ServerAddress, within limit: Duration
        ) -> Duration? {
            var request: [UInt8] = []
            func append(_ number: some FixedWidthInteger) {
                withUnsafeBytes(of: number.bigEndian) { request += $0 }
            }
            // Length, protocol version, last transaction seen, lifetime, no session, its empty password, not read-only.
            append(Int32(45))
            append(Int32(0))
            append(Int64(0))
            append(Int32(clamping: wanted.milliseconds))
            append(Int64(0))
            append(Int32(16))
            request += [UInt8](repeating: 0, count: 17)
            // Length, number, `closeSession`.
            append(Int32(8))
            append(Int32(1))
            append(Int32(-11))
            // Length, protocol version, lifetime, and what does not matter here.
            guard let answer = exchange(request, with: server, until: SystemClock.now() + limit), answer.count >= 12
            else { return nil }
            let milliseconds = answer[8..<12].reduce(Int64(0)) { $0 << 8 | Int64($1) }
            return milliseconds > 0 ? Duration.milliseconds(milliseconds).believable : nil
        }

        /// Sends four letters and reads the whole answer.
        private static func exchange(_ word: String, with server: ServerAddress, until deadline: Instant) -> String? {
            exchange(Array(word.utf8), with: server, until: deadline).map { String(decoding: $0, as: UTF8.self) }
        }

        /// Sends a request and reads until the server closes the connection.
        private static func exchange(
            _ request: [UInt8], with server: ServerAddress, until deadline: Instant
        ) -> [UInt8]? {
            var answer: [UInt8] = []
            do throws(SystemCallError) {
                let socket = try BlockingSocket(address: server.host, port: server.port, until: deadline)
                try socket.send(request)
                while answer.count < 64 * 1024 {
                    let more = try socket.receive()
                    if more.isEmpty { break }
                    answer += more
                }
            } catch {
                // A server may reset the connection after its answer.
                guard error.code == ECONNRESET else { return nil }
            }
            return answer.isEmpty ? nil : answer
        }
    }
#endif
