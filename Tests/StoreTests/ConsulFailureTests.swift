#if Consul
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ConsulStore

    /// Failures of a server, and of the connection to it.
    @Suite struct ConsulFailureTests {
        func root() -> String { "/service/failure\(nextNumber())/" }

        func open(
            _ store: ConsulClusterStore, lifetime: Duration = longLease, resume: [UInt8]? = nil
        ) async throws -> any StoreSession {
            try await store.openSession(
                SessionRequest(lifetime: lifetime, name: "pg1", resume: resume), within: patience)
        }

        func commit(
            _ store: any CoordinationStore, if compares: [StoreCompare] = [], within: Duration = patience,
            _ writes: StoreWrite...
        ) async -> CommitOutcome {
            await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: compares, writes: writes), within: within)
        }

        private func isDisconnected(_ signal: StoreSignal) -> Bool {
            if case .disconnected = signal { return true }
            return false
        }

        // MARK: No server answers

        @Test func aServerThatIsDownAtTheStartIsReportedAtOnceAndFoundLater() async throws {
            let server = try ConsulServer(ports: try ConsulServer.Ports())
            defer { server.stop() }
            let store = try openConsul([server.address], root: root())
            let log = SignalLog(store)
            let start = SystemClock.now()
            await #expect { _ = try await self.open(store) } throws: {
                ($0 as? StoreError)?.code == .unreachable && "\($0)".contains(server.address)
            }
            await #expect(throws: StoreError.self) { try await store.read(.all, .linearizable, within: patience) }
            guard case .notSent(let error) = await commit(store, .put("config", [], .permanent)) else {
                throw CaseFailure("sent without a server")
            }
            #expect(error.code == .unreachable)
            // None of the calls has waited for its deadline.
            #expect(SystemClock.now() - start < patience)
            #expect(await log.first(after: 0, within: signalPatience, isDisconnected) != nil)
            try server.start()
            #expect(await log.first(after: 0, within: patience * 2) { $0 == .connected } != nil)
            let isOpen = await eventually(within: patience * 2) { (try? await self.open(store)) != nil }
            #expect(isOpen)
            await store.close()
        }

        @Test func namesThatDoNotResolveAreReported() async throws {
            let store = try openConsul(["no-such-host.invalid:8500"], root: root())
            await #expect { _ = try await self.open(store) } throws: {
                ($0 as? StoreError)?.code == .unreachable && "\($0)".contains("no-such-host.invalid")
            }
            await store.close()
        }

        @Test func anAgentThatReachesNoServerIsLeftForTheNextHost() async throws {
            let server = try await SharedConsul.shared.server()
            let lonely = try ConsulServer(
                number: 9, ports: try ConsulServer.Ports(), options: ConsulServer.Options(isServer: false))
            defer { lonely.stop() }
            try lonely.start()
            #expect(
                await eventually(within: patience * 2) {
                    let path = "/v1/kv/?keys&consistent"
                    return (try? LocalHTTP.call("GET", host: .loopback, port: lonely.port, path, within: 1))?.status
                        == 500
                })
            let alone = try openConsul([lonely.address], root: root())
            await #expect { _ = try await self.open(alone) } throws: { "\($0)".contains("cannot reach any server") }
            await alone.close()
            let store = try openConsul([lonely.address, server.address], root: root())
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func theNextHostIsAskedWhenOneIsDown() async throws {
            let server = try await SharedConsul.shared.server()
            let dead = try LocalPorts.take()
            let store = try openConsul(["127.0.0.1:\(dead)", server.address], root: root())
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aHostThatKeepsSilentIsLeftForTheNext() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address, server.address], root: root())
            let log = SignalLog(store)
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            #expect(await log.first(after: 0, within: signalPatience) { $0 == .connected } != nil)
            await proxy.set(.stalled)
            guard case .unknown = await session.renew(holding: true, within: .milliseconds(300)) else {
                throw CaseFailure("renewed through a dead connection")
            }
            #expect(store.client.endpoint.port == server.ports.http)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven through the next host")
            }
            // The blocking query was sent to the silent server, so it is sent again to the other one.
            let isHeard = await eventually(within: signalPatience) {
                let count = log.count
                guard await commit(store, .put("config", bytes("{}"), .permanent)).isCommitted else { return false }
                return await log.first(after: count, within: .seconds(1)) { $0.isNews } != nil
            }
            #expect(isHeard)
            await session.close(abandon: false)
            await store.close()
        }

        // MARK: Lost and late

        @Test func aLostAnswerIsUnknownAndResolved() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address], root: root())
            let session = try await open(store)
            await proxy.set(.answersLost)
            guard
                case .unknown = await commit(
                    store, if: [.absent("leader")], within: .seconds(2),
                    .create("leader", bytes("pg1"), .session(session.id)))
            else { throw CaseFailure("an answer that was lost is no answer") }
            // Not while nothing can be read.
            await #expect(throws: StoreError.self) {
                try await session.resolve(TransactionID(1), .all, within: .milliseconds(500))
            }
            #expect(
                await eventually(within: patience) {
                    ConsulRequests.get("/v1/kv/" + store.place.root + "leader", port: server.ports.http) != nil
                })
            await proxy.set(.none)
            let snapshot = try await session.resolve(TransactionID(1), .all, within: patience)
            #expect(snapshot["leader"]?.owner == session.id)
            #expect(snapshot["leader"]?.version.created == snapshot["leader"]?.version.number)
            #expect(snapshot.entries.map(\.key) == ["leader"])
            // It goes on as if nothing had been.
            #expect(await commit(store, if: [.owner("leader", session.id)], .put("status", [], .permanent)).isCommitted)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            #expect(await session.releaseLeader(within: patience).isCommitted)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aTransactionThatArrivesAfterItsResolutionHasNoEffect() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            // The second host is the direct way.
            let store = try openConsul([proxy.address, server.address], root: root())
            let session = try await open(store)
            #expect(await commit(store, .put("sync", bytes("0"), .permanent)).isCommitted)
            let version = try #require(
                try await store.read(.all, .linearizable, within: patience)["sync"]?.version)
            await proxy.set(.stalled)
            guard
                case .unknown(let error) = await commit(
                    store, if: [.version("sync", version)], within: .seconds(1),
                    .put("sync", bytes("1"), .permanent), .create("leader", bytes("pg1"), .session(session.id)))
            else { throw CaseFailure("answered without a server") }
            #expect(error.code == .timedOut)
            let snapshot = try await session.resolve(TransactionID(1), .all, within: patience)
            #expect(snapshot.text("sync") == "0")
            #expect(snapshot["leader"] == nil)
            await proxy.set(.none)
            // It arrives now: its compares hold, and yet it must not count.
            try await Task.sleep(for: .milliseconds(400))
            let later = try await store.read(.all, .linearizable, within: patience)
            #expect(later.text("sync") == "0")
            #expect(later["leader"] == nil)
            #expect(
                await commit(store, if: [.version("sync", version)], .put("sync", bytes("2"), .permanent)).isCommitted)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aSessionEndsOnlyWhenAMajorityConfirmsIt() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address], root: root())
            let session = try await open(store)
            let text = "Session id '\(session.id.text)' not found"
            await proxy.set(.answered("HTTP/1.1 404 Not Found\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)"))
            guard case .unknown = await session.renew(holding: false, within: .seconds(2)) else {
                throw CaseFailure("one server's word has ended the session")
            }
            await proxy.set(.none)
            // The first call may use a connection that the proxy has closed.
            var outcome = await session.prove(within: patience)
            for _ in 0..<5 { if case .unknown = outcome { outcome = await session.prove(within: patience) } }
            guard case .proven = outcome else { throw CaseFailure("no proof: \(outcome)") }
            await session.close(abandon: false)
            await store.close()
        }

        @Test func garbageIsNoAnswer() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address], root: root())
            let log = SignalLog(store)
            let session = try await open(store)
            #expect(await log.first(after: 0, within: signalPatience) { $0 == .connected } != nil)
            let count = log.count
            await proxy.set(.garbage)
            guard case .unknown = await commit(store, .put("config", bytes("{}"), .permanent)) else {
                throw CaseFailure("garbage taken for an answer")
            }
            await #expect(throws: StoreError.self) { try await store.read(.all, .linearizable, within: .seconds(2)) }
            guard case .unknown = await session.renew(holding: false, within: .seconds(2)) else {
                throw CaseFailure("garbage taken for a proof")
            }
            #expect(await log.first(after: count, within: patience, isDisconnected) != nil)
            await proxy.set(.none)
            #expect(await log.first(after: count, within: signalPatience) { $0 == .connected } != nil)
            _ = try await session.resolve(TransactionID(1), .all, within: patience)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func slowAnswersCountFromWhenTheRenewalWasSent() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address], root: root())
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            await proxy.set(.slow(.milliseconds(300)))
            let before = SystemClock.now()
            guard
                case .proven(let sent, let promised) = await session.renew(holding: true, within: patience)
            else { throw CaseFailure("not proven") }
            // The request and its answer were both delayed after that instant.
            #expect(sent >= before && SystemClock.now() - sent >= .milliseconds(600))
            #expect(promised == sent + session.granted)
            // Slower than there is time for.
            guard case .unknown = await session.renew(holding: true, within: .milliseconds(200)) else {
                throw CaseFailure("answered too early")
            }
            await #expect(throws: StoreError.self) {
                try await store.read(.all, .linearizable, within: .milliseconds(200))
            }
            await proxy.set(.none)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aLineOnWhichNothingComesIsNoticedInTime() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let root = root()
            let store = try openConsul([proxy.address], root: root)
            let direct = try openConsul([server.address], root: root)
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: signalPatience) { $0 == .connected } != nil)
            let count = log.count
            await proxy.set(.stalled)
            #expect(await commit(direct, .put("config", bytes("{}"), .permanent)).isCommitted)
            let bound = ChangeWatch.longestSilence + signalPatience
            #expect(await log.first(after: count, within: bound, isDisconnected) != nil)
            await proxy.set(.none)
            #expect(await log.first(after: count, within: signalPatience) { $0 == .connected } != nil)
            #expect(try await store.read(.all, .linearizable, within: patience).text("config") == "{}")
            // A signal comes again.
            let now = log.count
            #expect(await commit(direct, .put("config", bytes("[]"), .permanent)).isCommitted)
            #expect(await log.first(after: now, within: signalPatience) { $0.isNews } != nil)
            await direct.close()
            await store.close()
        }

        @Test func aLineThatIsCutIsNoticedAtOnce() async throws {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let store = try openConsul([proxy.address], root: root())
            let log = SignalLog(store)
            #expect(await log.first(after: 0, within: signalPatience) { $0 == .connected } != nil)
            let count = log.count
            await proxy.set(.cut)
            #expect(await log.first(after: count, within: signalPatience, isDisconnected) != nil)
            await proxy.set(.none)
            #expect(await log.first(after: count, within: signalPatience) { $0 == .connected } != nil)
            await store.close()
        }

        // MARK: Servers that end and begin

        @Test func aKilledServerLosesNothingAndTheSessionLivesOn() async throws {
            let server = try await ConsulServer.standalone()
            defer { server.stop() }
            let store = try openConsul([server.address], root: root())
            let log = SignalLog(store)
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            let before = try await store.read(.all, .linearizable, within: patience)
            let count = log.count
            server.freeze()
            async let outcome = commit(store, within: .seconds(3), .create("config", bytes("1"), .permanent))
            try await Task.sleep(for: .milliseconds(100))
            server.kill()
            switch await outcome {
            // Not sent: on a busy machine it may come to the server only after its end.
            case .unknown, .notSent: break
            case let other: throw CaseFailure("answered by a dead server: \(other)")
            }
            #expect(await log.first(after: count, within: signalPatience, isDisconnected) != nil)
            guard case .unknown = await session.renew(holding: true, within: .seconds(1)) else {
                throw CaseFailure("proven by a dead server")
            }
            try server.start()
            #expect(await log.first(after: count, within: patience * 2) { $0 == .connected } != nil)
            var after: StoreSnapshot?
            _ = await eventually(within: patience * 2) {
                after = try? await session.resolve(TransactionID(1), .all, within: .seconds(2))
                return after != nil
            }
            #expect(after?["leader"] == before["leader"])
            #expect(try #require(after).revision >= before.revision)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven after the restart")
            }
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aRestoredSnapshotIsSeenAsItIsAndTheViewsNumberNeverFalls() async throws {
            let server = try await ConsulServer.standalone()
            defer { server.stop() }
            let store = try openConsul([server.address], root: root())
            let log = SignalLog(store)
            #expect(await commit(store, .put("config", bytes("old"), .permanent)).isCommitted)
            let file = server.directory + "/snapshot"
            try #require(
                try runShell("consul snapshot save -http-addr=\(server.address) \(file) >/dev/null").code == 0)
            let session = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            for number in 0..<5 {
                #expect(await commit(store, .put("config", bytes("new\(number)"), .permanent)).isCommitted)
            }
            let before = try await store.read(.all, .linearizable, within: patience)
            _ = await session.renew(holding: true, within: patience)
            let count = log.count
            try #require(
                try runShell("consul snapshot restore -http-addr=\(server.address) \(file) >/dev/null").code == 0)
            #expect(await log.first(after: count, within: signalPatience) { $0.isNews } != nil)
            let after = try await store.read(.all, .linearizable, within: patience)
            #expect(after.text("config") == "old")
            #expect(after["leader"] == nil)
            #expect(after.revision >= before.revision)
            #expect(await session.renew(holding: true, within: patience).isGone)
            #expect(await log.first(after: count, within: signalPatience) { $0 == .sessionLost } != nil)
            // Life goes on.
            let again = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(again.id))).isCommitted)
            let version = try #require(after["config"]?.version)
            #expect(
                await commit(
                    store, if: [.version("config", version), .value("leader", bytes("pg1"))],
                    .put("config", bytes("newer"), .permanent)
                ).isCommitted)
            #expect(try await store.read(.all, .linearizable, within: patience).text("config") == "newer")
            await again.close(abandon: false)
            await store.close()
        }

        @Test func anEmptiedServerIsSeenAsItIs() async throws {
            let server = try await ConsulServer.standalone()
            defer { server.stop() }
            let store = try openConsul([server.address], root: root())
            let log = SignalLog(store)
            let session = try await open(store)
            for number in 0..<20 {
                #expect(await commit(store, .put("config", bytes("\(number)"), .permanent)).isCommitted)
            }
            let before = try await store.read(.all, .linearizable, within: patience)
            server.kill()
            removeTree(server.directory + "/data")
            let count = log.count
            try server.start()
            #expect(await log.first(after: count, within: patience * 2) { $0 == .connected } != nil)
            try await server.waitUntilServing()
            let after = try await store.read(.all, .linearizable, within: patience)
            #expect(after.entries.isEmpty)
            #expect(after.revision >= before.revision)
            #expect(await session.renew(holding: false, within: patience).isGone)
            let again = try await open(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(again.id))).isCommitted)
            #expect(try await store.read(.all, .linearizable, within: patience).text("leader") == "pg1")
            guard case .proven = await again.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            await again.close(abandon: false)
            await store.close()
        }
    }
#endif
