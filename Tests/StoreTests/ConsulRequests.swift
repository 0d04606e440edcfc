#if Consul
    import StoreConformance
    import TestServers

    /// A server for the cases that do not damage it. It ends with the test process.
    actor SharedConsul {
        static let shared = SharedConsul()
        private var starting: Task<ConsulServer, any Error>?

        func server() async throws -> ConsulServer {
            let task = starting ?? Task { try await ConsulServer.standalone() }
            starting = task
            return try await task.value
        }
    }

    /// Plain requests to a server.
    enum ConsulRequests {
        /// The body of a 200; 30 seconds at most.
        static func get(_ path: String, port: Int) -> String? {
            guard let answer = request("GET", path, port: port), answer.hasPrefix("HTTP/1.1 200"),
                let end = answer.firstRange(of: "\r\n\r\n")
            else { return nil }
            return String(answer[end.upperBound...])
        }

        /// The whole answer; 30 seconds at most.
        static func request(
            _ method: String, _ path: String, body: String = "", port: Int, token: String? = nil
        ) -> String? {
            let head = token.map { "X-Consul-Token: \($0)\r\n" } ?? ""
            let text =
                "\(method) \(path) HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\(head)"
                + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
            guard let answer = try? LocalConnection(port: port, within: 30).exchange(text), !answer.isEmpty else {
                return nil
            }
            return String(decoding: answer, as: UTF8.self)
        }
    }
#endif
