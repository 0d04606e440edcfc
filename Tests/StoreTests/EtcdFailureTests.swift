#if Etcd
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import EtcdStore

    /// What becomes of calls when servers and networks fail.
    @Suite(.timeLimit(.minutes(10))) struct EtcdFailureTests {
        func roots() -> String { "/service/fail\(nextNumber())/" }

        func session(
            _ store: EtcdCoordinationStore, lifetime: Duration = longLease, resume: [UInt8]? = nil
        ) async throws -> any StoreSession {
            try await store.openSession(
                SessionRequest(lifetime: lifetime, name: "pg1", resume: resume), within: patience)
        }

        func transaction(_ compares: [StoreCompare] = [], _ writes: StoreWrite...) -> StoreTransaction {
            StoreTransaction(id: TransactionID(nextNumber()), compares: compares, writes: writes)
        }

        @Test func aRefusedConnectionIsNotSentAndEndsAtOnce() async throws {
            let port = try LocalPorts.take()
            let store = try openEtcd([Endpoint(isSecure: false, host: "127.0.0.1", port: port)], root: roots())
            let before = SystemClock.now()
            let outcome = await store.commit(transaction([], .put("config", [], .permanent)), within: patience)
            guard case .notSent(let error) = outcome else { throw CaseFailure("\(outcome)") }
            #expect(error.code == .unreachable)
            await #expect(throws: StoreError.self) { try await store.read(.all, .linearizable, within: patience) }
            // No call has waited for its deadline.
            #expect(SystemClock.now() - before < patience)
            await store.close()
        }

        @Test func anAnswerThatDoesNotComeIsUnknownAndIsResolved() async throws {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = roots()
            let store = try openEtcd([proxy.endpoint], root: root)
            let direct = try openEtcd([server.endpoint], root: root)
            let session = try await session(store)
            for fault in [FaultProxy.Fault.answersLost, .answersCut] {
                await proxy.set(fault)
                let value = bytes("\(fault)")
                let write = transaction([], .put("config", value, .permanent))
                let outcome = await store.commit(write, within: .seconds(2))
                guard case .unknown = outcome else { throw CaseFailure("\(fault): \(outcome)") }
                // It was done all the same.
                #expect(
                    try await eventually(within: patience) {
                        try await direct.read(.all, .linearizable, within: patience)["config"]?.value == value
                    })
                await proxy.set(.cut)
                await proxy.set(.none)
                let snapshot = try await session.resolve(write.id, .all, within: patience)
                #expect(snapshot["config"]?.value == value)
            }
            // The fence key that resolving has written is not a key of the cluster, and ends with the lease.
            #expect(try await store.read(.all, .linearizable, within: patience).entries.map(\.key) == ["config"])
            await session.close(abandon: false)
            let all = try await server.call(
                "/v3/kv/range",
                [
                    "key": .string(EtcdKeys(root: root).encodedRoot),
                    "range_end": .string(EtcdKeys(root: root).encodedEnd),
                ])
            #expect(GatewayAnswer.keyValues(.object(all))?.count == 1)
            await store.close()
            await direct.close()
        }

        @Test func aTransactionThatArrivesAfterItWasResolvedHasNoEffect() async throws {
            let server = try await SharedEtcd.shared.server()
            let stalled = try FaultProxy(to: server)
            defer { stalled.close() }
            let root = roots()
            let store = try openEtcd([stalled.endpoint, server.endpoint], root: root)
            let session = try await session(store)
            let first = transaction([], .put("config", bytes("1"), .permanent))
            guard case .committed = await store.commit(first, within: patience) else {
                throw CaseFailure("not committed")
            }
            for round in 0..<2 {
                // Without any compare of its own, so that nothing but the fence can hold it back.
                let late = transaction(
                    [], .put("failover", bytes("late"), .permanent),
                    .put("leader", bytes("pg1"), .session(session.id)))
                await stalled.set(.stalled)
                let outcome = await store.commit(late, within: .milliseconds(600))
                guard case .unknown = outcome else { throw CaseFailure("round \(round): \(outcome)") }
                let snapshot = try await session.resolve(late.id, .all, within: patience)
                #expect(snapshot["failover"] == nil)
                // Now it arrives.
                await stalled.set(.none)
                try await Task.sleep(for: .milliseconds(300))
                let after = try await store.read(.all, .linearizable, within: patience)
                #expect(after["failover"] == nil, "round \(round)")
                #expect(after["leader"] == nil, "round \(round)")
                // The session goes on through the endpoint that answers, and later through the first one again.
                #expect(await session.renew(holding: false, within: patience).isProven)
                let next = transaction([], .put("config", bytes("2"), .permanent))
                guard case .committed = await store.commit(next, within: patience) else {
                    throw CaseFailure("not committed")
                }
                store.cluster.failed(server.endpoint)
                store.cluster.succeeded(stalled.endpoint)
            }
            await session.close(abandon: false)
            await store.close()
        }

        private static let noJSON = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{\"a\":[}]\n"

        @Test(arguments: [FaultProxy.Fault.answered(noJSON), .cut, .answersCut, .stalled])
        func aBadEndpointIsLeftForAGoodOne(_ fault: FaultProxy.Fault) async throws {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            await proxy.set(fault)
            let store = try openEtcd([proxy.endpoint, server.endpoint], root: roots()) { $0.usesProxies = true }
            let session = try await session(store)
            #expect(store.cluster.order.first == server.endpoint)
            _ = try await store.read(.all, .linearizable, within: patience)
            #expect(await session.renew(holding: false, within: patience).isProven)
            let outcome = await store.commit(transaction([], .put("config", [1], .permanent)), within: patience)
            #expect(outcome.isCommitted, "\(outcome)")
            await session.close(abandon: false)
            await store.close()
        }

        @Test(arguments: [FaultProxy.Fault.answersSlow(.milliseconds(300)), .crumbs(7)])
        func slowAndBrokenUpAnswersAreUnderstood(_ fault: FaultProxy.Fault) async throws {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = roots()
            let store = try openEtcd([proxy.endpoint], root: root) { $0.usesProxies = true }
            let writer = try openEtcd([server.endpoint], root: root)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: patience) { $0 == .connected } != nil)
            await proxy.set(fault)
            for number in 0..<3 {
                let count = log.count
                let outcome = await writer.commit(
                    transaction([], .put("config", bytes("\(number)"), .permanent)), within: patience)
                #expect(outcome.isCommitted)
                #expect(await log.first(after: count, within: patience) { $0.isNews } != nil)
                let snapshot = try await store.read(.all, .linearizable, within: patience)
                #expect(snapshot.text("config") == "\(number)")
            }
            await store.close()
            await writer.close()
        }

        @Test func aSilentWatchIsNoticedByTheRenewals() async throws {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = roots()
            // Two connections to one server. The watch uses the first, which dies silently.
            let store = try openEtcd([proxy.endpoint, server.endpoint], root: root) { $0.usesProxies = true }
            let writer = try openEtcd([server.endpoint], root: root)
            let session = try await session(store)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: patience) { $0 == .connected } != nil)
            await proxy.set(.stalled)
            let count = log.count
            let outcome = await writer.commit(
                transaction([], .put("config", bytes("x"), .permanent)), within: patience)
            #expect(outcome.isCommitted)
            // Without renewals the watch would be checked only after `WatchKeeper.patience`, which is longer.
            let isTold = await eventually(within: patience) {
                _ = await session.renew(holding: false, within: patience)
                return await log.first(after: count, within: .seconds(1)) { $0.isNews } != nil
            }
            #expect(isTold)
            await session.close(abandon: false)
            await store.close()
            await writer.close()
        }

        @Test func onlyTheWatchDies() async throws {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = roots()
            let store = try openEtcd([proxy.endpoint], root: root) { $0.usesProxies = true }
            let writer = try openEtcd([server.endpoint], root: root)
            let session = try await session(store)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: patience) { $0 == .connected } != nil)
            // A renewal notices that the watch missed a change.
            let newest = try await server.call("/v3/kv/range", ["key": .string(Base64.encode(bytes("nothing")))])
            let revision = try #require(AnswerHeader(newest["header"])?.revision)
            let count = log.count
            store.watch.audit(
                WatchMirror.Summary(count: 7, newest: revision + 1, revision: revision + 1, era: store.cluster.era))
            #expect(await log.first(after: count, within: patience) { $0.isNews } != nil)
            // And it works again.
            let later = log.count
            let outcome = await writer.commit(
                transaction([], .put("config", bytes("x"), .permanent)), within: patience)
            #expect(outcome.isCommitted)
            #expect(await log.first(after: later, within: patience) { $0.isNews } != nil)
            await session.close(abandon: false)
            await store.close()
            await writer.close()
        }

        @Test func compactionWhileTheWatchIsCut() async throws {
            let server = try await EtcdServer.single()
            defer { server.stop() }
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = roots()
            let store = try openEtcd([proxy.endpoint], root: root) { $0.usesProxies = true }
            let writer = try openEtcd([server.endpoint], root: root)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: patience) { $0 == .connected } != nil)
            await proxy.set(.cut)
            #expect(
                await log.first(after: 0, within: patience) { if case .disconnected = $0 { true } else { false } }
                    != nil)
            var revision: UInt64 = 0
            for number in 0..<5 {
                guard
                    case .committed(let made, _) = await writer.commit(
                        transaction([], .put("config", bytes("\(number)"), .permanent)), within: patience)
                else { throw CaseFailure("not committed") }
                revision = made.number
            }
            try await server.call(
                "/v3/kv/compaction", ["revision": .string(String(revision)), "physical": true])
            let count = log.count
            await proxy.set(.none)
            #expect(await log.first(after: count, within: patience) { $0.isNews } != nil)
            #expect(try await store.read(.all, .linearizable, within: patience).text("config") == "4")
            // The watch reports later changes.
            let later = log.count
            let outcome = await writer.commit(
                transaction([], .put("config", bytes("x"), .permanent)), within: patience)
            #expect(outcome.isCommitted)
            #expect(await log.first(after: later, within: patience) { $0.isNews } != nil)
            await store.close()
            await writer.close()
        }

        @Test func aServerThatRestartsIsFoundAgain() async throws {
            let server = try await EtcdServer.single()
            defer { server.stop() }
            let store = try openEtcd([server.endpoint], root: roots())
            let session = try await session(store)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: patience) { $0 == .connected } != nil)
            let mine = transaction([.absent("leader")], .create("leader", bytes("pg1"), .session(session.id)))
            #expect(await store.commit(mine, within: patience).isCommitted)
            server.kill()
            #expect(
                await log.first(after: 0, within: patience) { if case .disconnected = $0 { true } else { false } }
                    != nil)
            let before = SystemClock.now()
            guard case .unknown = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("a renewal without a server")
            }
            // No call has waited for its deadline.
            #expect(SystemClock.now() - before < patience)
            let count = log.count
            try server.start()
            try await server.waitUntilServing()
            #expect(await log.first(after: count, within: patience) { $0 == .connected } != nil)
            #expect(await session.renew(holding: true, within: patience).isProven)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aFrozenServerIsUnknownAndThenGoesOn() async throws {
            let server = try await EtcdServer.single()
            defer { server.stop() }
            let store = try openEtcd([server.endpoint], root: roots())
            let session = try await session(store)
            _ = try await store.read(.all, .linearizable, within: patience)
            server.freeze()
            let write = transaction([], .put("config", bytes("late"), .permanent))
            guard case .unknown(let error) = await store.commit(write, within: .milliseconds(800)) else {
                throw CaseFailure("not unknown")
            }
            #expect(error.code == .timedOut)
            guard case .unknown = await session.renew(holding: false, within: .milliseconds(800)) else {
                throw CaseFailure("not unknown")
            }
            await #expect(throws: StoreError.self) {
                try await store.read(.all, .linearizable, within: .milliseconds(500))
            }
            server.thaw()
            // The request lay in the server's socket: it took effect, or never will.
            let snapshot = try await session.resolve(write.id, .all, within: patience)
            let seen = snapshot.text("config")
            try await Task.sleep(for: .milliseconds(300))
            #expect(try await store.read(.all, .linearizable, within: patience).text("config") == seen)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aFullDatabaseIsNoCertainty() async throws {
            var options = EtcdServer.Options()
            options.extra = ["--quota-backend-bytes", "200000"]
            let server = try await EtcdServer.single(options)
            defer { server.stop() }
            let store = try openEtcd([server.endpoint], root: roots())
            var outcomes: [CommitOutcome] = []
            for number in 0..<20 {
                let big = [UInt8](repeating: UInt8(number), count: 50_000)
                let outcome = await store.commit(
                    transaction([], .put("history", big, .permanent)), within: patience)
                outcomes.append(outcome)
                if !outcome.isCommitted { break }
            }
            let last = try #require(outcomes.last)
            guard case .unknown(let error) = last else { throw CaseFailure("\(last)") }
            #expect(error.code == .noSpace && error.message.contains("history") && error.message.contains("defrag"))
            let findings = await store.findings(within: patience)
            #expect(findings.contains { $0.grade == .error && $0.text.contains("space exceeded") }, "\(findings)")
            await store.close()
        }
    }
#endif
