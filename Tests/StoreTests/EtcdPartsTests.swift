#if Etcd
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import Testing

    @testable import EtcdStore

    /// The parts of the etcd store that need no server.
    @Suite struct EtcdPartsTests {
        // MARK: Texts

        @Test func keysAndRanges() {
            let keys = EtcdKeys(root: "//service//demo")
            #expect(keys.name == "/service/demo/")
            #expect(keys.key(bytes("/service/demo/members/pg1")) == "members/pg1")
            #expect(keys.key(bytes("/service/demo/")) == nil)
            #expect(keys.key(bytes("/service/demo2/leader")) == nil)
            #expect(keys.key(keys.root + [0xFF]) == nil)
            #expect(EtcdKeys.end(ofPrefix: bytes("/a/")) == bytes("/a0"))
            #expect(EtcdKeys.end(ofPrefix: [1, 0xFF]) == [2])
            #expect(EtcdKeys.end(ofPrefix: [0xFF]) == [0])
            #expect(LeaseID(text: "7fffffffffffffff")?.number == .max)
            #expect(LeaseID(text: "0") == nil && LeaseID(text: "-1") == nil && LeaseID(text: "G") == nil)
            #expect(LeaseID(text: "10000000000000000") == nil)
        }

        @Test(arguments: [
            ("3.4.23", false, false), ("3.4.30", false, false), ("3.4.31", true, false), ("3.4.42", true, true),
            ("3.5.0", false, false), ("3.5.12", false, false), ("3.5.13", true, false), ("3.5.28", true, true),
            ("3.6.0-rc.1", true, false), ("3.6.9", true, true), ("3.7.1", true, true), ("4.0.0", true, true),
            ("3.3.27", false, false), ("3.5.35", true, true),
        ]) func releases(_ text: String, _ leavesLeases: Bool, _ readsNewest: Bool) throws {
            let release = try #require(EtcdRelease(text))
            #expect(release.leavesForeignLeases == leavesLeases)
            #expect(release.readsNewestData == readsNewest)
            #expect((release.warning == nil) == (leavesLeases && readsNewest))
        }

        @Test func noReleases() {
            for text in ["", "3.4", "3.4.x", "a.b.c", "3.4.5.6"] { #expect(EtcdRelease(text) == nil) }
        }

        @Test func piecesBecomeLines() {
            var lines = LineAssembler(limit: 10)
            #expect(lines.add(bytes("ab")) == [])
            #expect(lines.add(bytes("c\nde\n\nf")) == [bytes("abc"), bytes("de")])
            #expect(lines.add(bytes("\n")) == [bytes("f")])
            #expect(lines.add(bytes("0123456789")) == [])
            #expect(lines.add(bytes("x")) == nil)
        }

        // MARK: What servers say

        @Test(arguments: [
            ("etcdserver: invalid auth token", Refusal.Kind.tokenRefused, true),
            ("rpc error: code = Unknown desc = auth: revision in header is old", .tokenRefused, true),
            ("etcdserver: permission denied", .notAuthorized, true),
            ("etcdserver: requested lease not found", .leaseNotFound, true),
            ("etcdserver: request is too large", .tooLarge, true),
            ("etcdserver: request timed out, possibly due to previous leader failure", .undecided, false),
            ("etcdserver: request timed out", .undecided, false),
            ("etcdserver: leader changed", .unfit, false), ("etcdserver: server stopped", .unfit, false),
            ("etcdserver: no leader", .unfit, false),
            ("etcdserver: mvcc: database space exceeded", .noSpace, false),
            ("raft proposal dropped", .unfit, true), ("anything else", .undecided, false), ("", .undecided, false),
        ]) func whatIsCertain(_ text: String, _ kind: Refusal.Kind, _ isCertain: Bool) {
            let refusal = Refusal(status: 500, code: 2, message: text)
            #expect(refusal.kind == kind)
            #expect(refusal.isCertain == isCertain)
        }

        @Test(arguments: [
            #"{"error":"etcdserver: requested lease not found","code":5}"#,
            #"{"error":"etcdserver: requested lease not found","message":"etcdserver: requested lease not found","code":5}"#,
            #"{"code":5,"message":"etcdserver: requested lease not found","details":[]}"#,
            #"{"error":{"grpc_code":5,"http_code":404,"message":"etcdserver: requested lease not found"}}"#,
            #"{"error":{"code":5,"message":"etcdserver: requested lease not found","details":[]}}"#,
        ]) func errorsInAllTheirForms(_ text: String) throws {
            let object = try #require(try JSONValue.parse(text).object)
            #expect(GatewayClient.refusal(404, object)?.kind == .leaseNotFound)
        }

        @Test(arguments: [
            #"{"result":{"header":{"cluster_id":"1","member_id":"2","raft_term":"3","revision":"9"},"events":[{"kv":{"key":"YQ==","mod_revision":"9"}}]}}"#
        ]) func watchMessages(_ text: String) throws {
            let message = try #require(WatchMessage(try JSONValue.parse(text)))
            #expect(message.events == [WatchMessage.Event(key: bytes("a"), isDeletion: false, revision: 9)])
            #expect(!message.isCancelled && message.compacted == nil)
        }

        /// Garbage of every kind is refused, none is fatal.
        @Test func garbage() throws {
            let texts = [
                "{}", "[]", "null", "1", #"{"result":1}"#, #"{"result":{"header":{"cluster_id":"x"}}}"#,
                #"{"result":{"header":{"cluster_id":"-1","member_id":"2","raft_term":"3"}}}"#,
                #"{"result":{"header":{"cluster_id":"1","member_id":"2","raft_term":"99999999999999999999999"}}}"#,
                #"{"result":{"header":{"cluster_id":1.5,"member_id":"2","raft_term":"3"}}}"#,
                #"{"result":{"header":{"cluster_id":"1","member_id":"2","raft_term":"3"},"events":[{"kv":{"key":"!"}}]}}"#,
                #"{"result":{"header":{"cluster_id":"1","member_id":"2","raft_term":"3"},"events":[1]}}"#,
            ]
            for text in texts { #expect(WatchMessage(try JSONValue.parse(text)) == nil, "\(text)") }
            #expect(GatewayAnswer.keyValues(try JSONValue.parse(#"{"kvs":{}}"#)) == nil)
            #expect(GatewayAnswer.keyValues(try JSONValue.parse(#"{"kvs":[{"key":"YQ==","value":1}]}"#)) == nil)
            #expect(GatewayAnswer.keyValues(try JSONValue.parse("{}")) == [])
            for status in [0, 200, 302, 404, 500, 999] {
                for body in ["", "<html>", "{", "[1]", "\"x\"", #"{"error":1}"#, #"{"error":{}}"#] {
                    _ = try? GatewayClient.judge(status, bytes(body), Endpoint(isSecure: false, host: "a", port: 1))
                }
            }
        }

        // MARK: DNS

        /// An answer for the name `x` with one SRV record for port 2379.
        private func dnsAnswer(target: [UInt8]) -> [UInt8] {
            let header: [UInt8] = [0, 7, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]
            let question: [UInt8] = [1, UInt8(ascii: "x"), 0, 0, 33, 0, 1]
            let record: [UInt8] = [0xC0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0, UInt8(target.count + 6), 0, 1, 0, 2, 9, 75]
            return header + question + record + target
        }

        @Test func serviceRecordsInAnswers() {
            let answer = dnsAnswer(target: [1, UInt8(ascii: "a"), 0xC0, 12])
            #expect(
                ServiceRecord.parse(answer: answer) == [
                    ServiceRecord(priority: 1, weight: 2, port: 2379, target: "a.x")
                ])
            // The service is not available.
            #expect(ServiceRecord.parse(answer: dnsAnswer(target: [0])) == [])
            for count in 0..<answer.count {
                #expect(ServiceRecord.parse(answer: Array(answer[..<count])) == nil)
            }
            // No target, a pointer to itself, a length beyond the end.
            for target in [[], [0xC0, 37], [9, 0]] as [[UInt8]] {
                #expect(ServiceRecord.parse(answer: dnsAnswer(target: target)) == nil)
            }
        }

        @Test func domainNames() {
            #expect(DNSResolver.isValid("_etcd._tcp.example.org") && DNSResolver.isValid("example.org."))
            let long = Array(repeating: "abcdefgh", count: 30).joined(separator: ".")
            for name in ["", ".", "a..b", "a b", "a/b", String(repeating: "a", count: 64), long] {
                #expect(!DNSResolver.isValid(name), "\(name)")
            }
        }

        @Test func membersThatServeNoClients() throws {
            let text = """
                {"members":[
                  {"ID":"1","clientURLs":["https://a:2379","http://a:2378"]},
                  {"ID":"2","clientURLs":["unix://x","http://0.0.0.0:2379","https://b"]},
                  {"ID":"3","isLearner":true,"clientURLs":["https://c:2379"]},{"ID":"4"},{"clientURLs":7},9]}
                """
            let body = try #require(try JSONValue.parse(text).object)
            let (secure, refused) = EndpointDiscovery.clientEndpoints(body, requiringTLS: true)
            #expect(secure.map(\.url) == ["https://a:2379", "https://b:2379"])
            #expect(refused.map(\.url) == ["http://a:2378"])
            let (all, _) = EndpointDiscovery.clientEndpoints(body, requiringTLS: false)
            #expect(all.map(\.url) == ["https://a:2379", "http://a:2378", "https://b:2379"])
        }

        // MARK: Endpoints and views

        let a = Endpoint(isSecure: false, host: "a", port: 1)
        let b = Endpoint(isSecure: false, host: "b", port: 1)
        let c = Endpoint(isSecure: false, host: "c", port: 1)

        private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

        @Test func whomToAsk() {
            var pool = EndpointPool([a, b, c])
            #expect(pool.order == [a, b, c])
            pool.succeeded(b)
            #expect(pool.order == [b, a, c])
            // A server is kept while it answers.
            pool.succeeded(a)
            #expect(pool.order == [b, a, c])
            pool.failed(b, at: at(5))
            pool.failed(a, at: at(6))
            #expect(pool.order == [c, b, a])
            pool.succeeded(a)
            #expect(pool.order == [a, c, b])
            pool.turnedOutStrange(c, at: at(7))
            #expect(pool.order == [a, b, c])
            #expect(!pool.isIntroduced(c) && pool.isIntroduced(a))
            // Members join and leave. The configured servers stay, after them.
            let d = Endpoint(isSecure: false, host: "d", port: 1)
            #expect(pool.discover([d, a]) == true)
            #expect(pool.discover([d, a]) == false)
            #expect(pool.discover([]) == false)
            #expect(pool.order == [a, d, b, c])
        }

        func header(_ cluster: UInt64, _ revision: UInt64, term: UInt64 = 2) throws -> AnswerHeader {
            try #require(
                AnswerHeader([
                    "cluster_id": .string(String(cluster)), "member_id": "1", "raft_term": .string(String(term)),
                    "revision": .string(String(revision)),
                ]))
        }

        @Test func viewsNeverGoBack() throws {
            var view = ViewGuard()
            func admit(_ header: AnswerHeader, _ endpoint: Endpoint, isCurrent: Bool = true, at now: Int64)
                -> ViewGuard.Verdict
            {
                view.admit(
                    header, from: endpoint, isCurrent: isCurrent, before: view.before, at: at(now),
                    configured: [a, b, c], delay: .seconds(10))
            }
            let early = view.before
            #expect(admit(try header(1, 5), a, at: 0) == .admitted)
            #expect(admit(try header(1, 7), b, at: 1) == .admitted)
            // A member that is behind, by revision or by term.
            #expect(admit(try header(1, 6), c, isCurrent: false, at: 1) == .stale)
            #expect(admit(try header(1, 8, term: 1), c, isCurrent: false, at: 1) == .stale)
            // Outdated: requested before the newer answer arrived.
            let overtaken = view.admit(
                try header(1, 6), from: c, isCurrent: true, before: early, at: at(1), configured: [a, b, c],
                delay: .seconds(10))
            #expect(overtaken == .stale)
            guard case .stranger = admit(try header(2, 100), c, at: 2) else { throw CaseFailure("admitted") }
            // One of three servers may stay behind for any time.
            guard case .stranger = admit(try header(2, 100), c, at: 100) else { throw CaseFailure("admitted") }
            // Two of three, but ours has answered not long ago.
            #expect(admit(try header(1, 7), a, at: 100) == .admitted)
            guard case .stranger = admit(try header(2, 100), b, at: 101) else { throw CaseFailure("admitted") }
            guard case .stranger = admit(try header(2, 100), b, at: 109) else { throw CaseFailure("admitted") }
            #expect(admit(try header(2, 100), b, at: 112) == .replaced)
            #expect(view.era == 1 && view.revision == 100)
            #expect(admit(try header(2, 101), c, at: 113) == .admitted)
            // An answer to a request from before the change.
            let late = view.admit(
                try header(2, 102), from: c, isCurrent: true, before: early, at: at(113), configured: [a, b, c],
                delay: .seconds(10))
            #expect(late == .stale)
            #expect(view.note(try header(2, 103), from: a, before: view.before, at: at(114)))
            #expect(!view.note(try header(1, 200), from: a, before: view.before, at: at(114)))
            #expect(!view.note(try header(2, 50), from: a, before: view.before, at: at(114)))
        }

        @Test func aStoreThatWasSetBack() throws {
            var view = ViewGuard()
            func admit(_ revision: UInt64, at now: Int64) throws -> ViewGuard.Verdict {
                view.admit(
                    try header(1, revision), from: a, isCurrent: true, before: view.before, at: at(now),
                    configured: [a],
                    delay: .seconds(10))
            }
            #expect(try admit(50, at: 0) == .admitted)
            guard case .stranger = try admit(20, at: 5) else { throw CaseFailure("admitted") }
            guard case .stranger = try admit(21, at: 14) else { throw CaseFailure("admitted") }
            #expect(try admit(22, at: 16) == .replaced)
            #expect(view.era == 1 && view.revision == 22)
        }
    }
#endif
