#if ZooKeeper
    import SystemServices
    import Glibc

    /// The address of a server: numeric, or a name to resolve.
    struct ServerAddress: Hashable, Sendable, CustomStringConvertible {
        /// A name or a numeric address, without brackets.
        var host: String
        var port: Int

        init(host: String, port: Int) {
            self.host = host
            self.port = port
        }

        /// The format of the C client: the last colon precedes the port, even after an IPv6 address.
        var description: String { "\(host):\(port)" }

        var isIPv6: Bool { host.contains(":") }

        /// The numeric addresses of the name, in the resolver's order. Blocks.
        func resolved() -> [ServerAddress] {
            ((try? HostLookup.addresses(of: host)) ?? []).map { ServerAddress(host: $0, port: port) }
        }

        /// The numeric form of a socket address; nil if it is not TCP.
        init?(_ address: UnsafePointer<sockaddr>?, _ length: socklen_t) {
            guard let address else { return nil }
            let family = Int32(address.pointee.sa_family)
            guard family == AF_INET || family == AF_INET6 else { return nil }
            var host = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            var service = [CChar](repeating: 0, count: Int(NI_MAXSERV))
            guard
                getnameinfo(
                    address, length, &host, socklen_t(host.count), &service, socklen_t(service.count),
                    NI_NUMERICHOST | NI_NUMERICSERV) == 0,
                let port = Int(Self.text(service))
            else { return nil }
            self.init(host: Self.text(host), port: port)
        }

        private static func text(_ characters: [CChar]) -> String {
            String(decoding: characters.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }

        /// Gets an address with a function such as `getpeername`.
        static func connected(
            _ ask: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Bool
        ) -> ServerAddress? {
            var storage = sockaddr_storage()
            var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
            return withUnsafeMutablePointer(to: &storage) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                    ask(address, &length) ? ServerAddress(address, length) : nil
                }
            }
        }

        /// The local address of a socket.
        static func own(of descriptor: Int32) -> ServerAddress? {
            connected { getsockname(descriptor, $0, $1) == 0 }
        }

        /// The remote address of a socket.
        static func peer(of descriptor: Int32) -> ServerAddress? {
            connected { getpeername(descriptor, $0, $1) == 0 }
        }
    }
#endif
