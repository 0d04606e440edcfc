#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// What goes wrong with servers, credentials and sessions; each test on a server of its own or a root of its own.
    @Suite(.serialized) struct ZooKeeperFailureTests {
        func root() -> String { "/service/failure\(nextNumber())/" }

        func session(
            _ store: ZooKeeperClusterStore, lifetime: Duration = .seconds(60), resume: [UInt8]? = nil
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

        // MARK: Servers

        @Test func aServerThatIsDownAtTheStartIsReportedInTimeAndFoundLater() async throws {
            let server = try ZooKeeperServer(try ZooKeeperServer.Peer(), options: .init(tick: 100))
            defer { server.stop() }
            let store = openZooKeeper([server.address], root: root())
            await #expect {
                _ = try await store.openSession(
                    SessionRequest(lifetime: .seconds(1), name: "pg1"), within: .milliseconds(600))
            } throws: {
                ($0 as? StoreError)?.code == .unreachable && "\($0)".contains(server.address)
            }
            await #expect { _ = try await store.read(.all, .linearizable, within: .milliseconds(300)) } throws: {
                ($0 as? StoreError)?.code == .unreachable
            }
            try server.start()
            let isOpen = await eventually(within: patience * 2) {
                (try? await store.openSession(SessionRequest(lifetime: .seconds(1), name: "pg1"), within: patience))
                    != nil
            }
            #expect(isOpen)
            await store.close()
        }

        @Test func namesThatDoNotResolveAreReported() async throws {
            let store = openZooKeeper(["no-such-host.invalid:2181"], root: root())
            await #expect {
                _ = try await store.openSession(SessionRequest(lifetime: .seconds(1), name: "pg1"), within: patience)
            } throws: { ($0 as? StoreError)?.code == .unreachable }
            await store.close()
        }

        @Test func aFrozenServerMakesCallsUnknownThenFailAtOnceAndTheSessionExpires() async throws {
            let server = try await ZooKeeperServer.standalone(tick: 200)
            defer { server.stop() }
            let store = openZooKeeper([server.address], root: root())
            let log = SignalLog(store)
            let session = try await session(store, lifetime: .seconds(4))
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            server.freeze()
            guard
                case .unknown(let error) = await commit(
                    store, within: .milliseconds(300), .create("config", [], .permanent))
            else { throw CaseFailure("a frozen server answered") }
            #expect(error.code == .timedOut)
            // The library gives the connection up after two thirds of the lifetime.
            #expect(
                await log.first(after: 0, within: patience) { if case .disconnected = $0 { true } else { false } }
                    != nil)
            let asked = SystemClock.now()
            guard case .notSent(let later) = await commit(store, .put("config", [], .permanent)) else {
                throw CaseFailure("sent while unconnected")
            }
            #expect(later.code == .unreachable)
            guard case .unknown = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("renewed while unconnected")
            }
            await #expect(throws: StoreError.self) { try await store.read(.all, .linearizable, within: patience) }
            await #expect(throws: StoreError.self) {
                try await session.resolve(TransactionID(1), .all, within: patience)
            }
            guard case .notSent = await session.releaseLeader(within: patience) else {
                throw CaseFailure("released while unconnected")
            }
            // None of the calls has waited for its deadline.
            #expect(SystemClock.now() - asked < patience)
            #expect(await !log.has(.sessionLost))
            // The expiry is reported only when a server answers again.
            try await Task.sleep(for: session.granted)
            server.thaw()
            var isGone = false
            let isOver = await eventually(within: patience) {
                switch await session.renew(holding: true, within: .seconds(1)) {
                case .gone:
                    isGone = true
                    return true
                case .proven: return true
                case .unknown: return false
                }
            }
            #expect(isOver)
            // A server that slept itself may meet the client before it looks for expired sessions. Then all is well.
            if isGone {
                #expect(await log.first(after: 0, within: patience) { $0 == .sessionLost } != nil)
                await session.close(abandon: true)
            } else {
                await store.close()
                return
            }
            let again = try await self.session(store)
            #expect(again.id != session.id)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(again.id))).isCommitted)
            await store.close()
        }

        @Test func aKilledServerLosesNothingAndNothingIsSentTwice() async throws {
            let server = try await ZooKeeperServer.standalone(tick: 200, extra: longSessions)
            defer { server.stop() }
            let store = openZooKeeper([server.address], root: root())
            let log = SignalLog(store)
            let session = try await session(store)
            #expect(await commit(store, .create("sync", bytes("0"), .permanent)).isCommitted)
            server.freeze()
            // This request stays in the library's queue of unanswered requests.
            guard case .unknown = await commit(store, within: .seconds(1), .create("config", bytes("1"), .permanent))
            else {
                throw CaseFailure("a frozen server answered")
            }
            async let outcome = commit(store, .create("status", bytes("1"), .permanent))
            try await Task.sleep(for: .milliseconds(50))
            server.kill()
            switch await outcome {
            // On a busy machine the call may begin only after the server's end.
            case .unknown(let error), .notSent(let error): #expect(error.code == .unreachable)
            case let other: throw CaseFailure("answered by a dead server: \(other)")
            }
            #expect(
                await log.first(after: 0, within: patience) { if case .disconnected = $0 { true } else { false } }
                    != nil)
            let count = log.count
            try server.start()
            try await server.waitUntilServing()
            #expect(await log.first(after: count, within: patience) { $0 == .connected } != nil)
            let snapshot = try await session.resolve(TransactionID(1), .all, within: patience)
            #expect(snapshot.text("sync") == "0")
            #expect([nil, "1"].contains(snapshot.text("config")))
            #expect(snapshot["config"]?.version.number ?? 0 == 0)
            await store.close()
        }

        /// A server that is starting can do this. The library alone would wait for 400 s.
        @Test func aConnectionThatTheServerIgnoresIsReplaced() async throws {
            let proxy = try FaultProxy(to: try await SharedZooKeeper.shared.server().port)
            defer { proxy.close() }
            proxy.ignoreNextConnection()
            let store = openZooKeeper([proxy.address], root: root()) { $0.connectTimeout = .seconds(1) }
            _ = try await session(store, lifetime: .seconds(600))
            #expect(await commit(store, .create("sync", bytes("0"), .permanent)).isCommitted)
            await store.close()
        }

        // MARK: Credentials

        @Test func nodesOfTheirCreatorAreClosedToOthers() async throws {
            let server = try await SharedZooKeeper.shared.server()
            // The parents are closed as well: a namespace of its own.
            let root = "/closed\(nextNumber())/demo/"
            let owner = openZooKeeper([server.address], root: root) {
                $0.credentials = [Credential(scheme: "digest", secret: Secret("matriarch:secret"))]
                $0.accessList = [.creator]
            }
            let session = try await session(owner)
            #expect(await commit(owner, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            #expect(await commit(owner, .put("config", bytes("{}"), .permanent)).isCommitted)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            for secret in [nil, "matriarch:wrong"] {
                let other = openZooKeeper([server.address], root: root) {
                    $0.credentials = secret.map { [Credential(scheme: "digest", secret: Secret($0))] } ?? []
                }
                await #expect { _ = try await other.read(.all, .linearizable, within: patience) } throws: {
                    ($0 as? StoreError)?.code == .notAuthorized && "\($0)".contains("zookeeper.auth_data")
                        && !"\($0)".contains("wrong")
                }
                guard case .notSent(let error) = await commit(other, .put("config", bytes("x"), .permanent)) else {
                    throw CaseFailure("written without being allowed to")
                }
                #expect(error.code == .notAuthorized)
                guard case .notSent(let create) = await commit(other, .create("sync", bytes("x"), .permanent)) else {
                    throw CaseFailure("created without being allowed to")
                }
                #expect(create.code == .notAuthorized)
                await other.close()
            }
            // The same credentials elsewhere do.
            let peer = openZooKeeper([server.address], root: root) {
                $0.credentials = [Credential(scheme: "digest", secret: Secret("matriarch:secret"))]
                $0.accessList = [.creator]
            }
            #expect(try await peer.read(.all, .linearizable, within: patience).text("config") == "{}")
            await peer.close()
            await owner.close()
        }

        /// `set_acls` in Patroni's format: one principal may do everything, another may only read.
        @Test func permissionsAreThoseOfTheList() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = "/listed\(nextNumber())/demo/"
            func principal(_ secret: String) throws -> String {
                let user = secret.prefix { $0 != ":" }
                let script = "printf '%s' '\(secret)' | openssl dgst -binary -sha1 | openssl base64"
                return user + ":" + (try runShell(script)).output.filter { !$0.isWhitespace }
            }
            let rules = [
                AccessRule(scheme: "digest", identity: try principal("matriarch:secret"), permissions: .all),
                AccessRule(scheme: "digest", identity: try principal("viewer:looking"), permissions: .read),
            ]
            func open(_ secret: String?) -> ZooKeeperClusterStore {
                openZooKeeper([server.address], root: root) {
                    $0.credentials = secret.map { [Credential(scheme: "digest", secret: Secret($0))] } ?? []
                    $0.accessList = rules
                }
            }
            let owner = open("matriarch:secret")
            let session = try await session(owner)
            #expect(await commit(owner, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            #expect(await commit(owner, .put("config", bytes("{}"), .permanent)).isCommitted)
            #expect(await session.isProvable(holding: true))
            let viewer = open("viewer:looking")
            #expect(try await viewer.read(.all, .linearizable, within: patience).text("config") == "{}")
            for write: StoreWrite in [.put("config", bytes("x"), .permanent), .delete("leader")] {
                guard case .notSent(let error) = await commit(viewer, write) else {
                    throw CaseFailure("written by a client that may only read")
                }
                #expect(error.code == .notAuthorized)
            }
            let nobody = open(nil)
            let denied = await #expect(throws: StoreError.self) {
                try await nobody.read(.all, .linearizable, within: patience)
            }
            #expect(denied?.code == .notAuthorized)
            #expect(try await owner.read(.all, .linearizable, within: patience).text("config") == "{}")
            for store in [owner, viewer, nobody] { await store.close() }
        }

        @Test func aSchemeThatTheServersDoNotKnowIsNamed() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let store = openZooKeeper([server.address], root: root()) {
                $0.credentials = [Credential(scheme: "nosuch", secret: Secret("a:b"))]
            }
            let failed = await eventually(within: patience) {
                do {
                    let session = try await store.openSession(
                        SessionRequest(lifetime: .seconds(10), name: "pg1"), within: .seconds(2))
                    _ = await session.renew(holding: false, within: .seconds(1))
                    _ = try await store.read(.all, .linearizable, within: patience)
                } catch let error as StoreError {
                    return error.code == .notAuthorized && error.message.contains("nosuch")
                } catch {}
                return false
            }
            #expect(failed)
            await store.close()
        }

        // MARK: Names, chroot, watches

        @Test func theChrootIsCreatedAndUsed() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let chroot = "/a\(nextNumber())/b"
            let store = openZooKeeper([server.address], root: "/service/demo/") { $0.chroot = chroot }
            #expect(try await store.read(.all, .linearizable, within: patience).entries.isEmpty)
            #expect(await commit(store, .put("optime/leader", bytes("1"), .permanent)).isCommitted)
            let plain = openZooKeeper([server.address], root: chroot + "/service/demo/")
            #expect(
                try await plain.read(.all, .linearizable, within: patience).entries.map(\.key) == ["optime/leader"])
            await plain.close()
            await store.close()
        }

        /// The library knows of an expiry a moment before the connection does.
        @Test func aTransactionOfAnExpiredSessionIsNotTakenForABadName() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let address = try #require(ZooKeeperSettings.server(server.address))
            let expiry = PendingReply<Bool>()
            let opened = ZooKeeperHandle(
                servers: [address], lifetime: .seconds(60),
                resume: ClientIdentity(number: 1, password: [UInt8](repeating: 0, count: 16)), credentials: [],
                accessList: { [.world] }, events: { if case .expired = $0 { expiry.finish(.success(true)) } })
            let handle = try #require(opened)
            defer { handle.close(abandon: false) }
            _ = try await expiry.wait(until: SystemClock.now() + patience).get()
            let reply = handle.multi([.check(path: "/zookeeper", version: -1)])
            #expect(await reply.wait(until: SystemClock.now() + patience) == .failure(.init(.invalidState, .notSent)))
        }

        @Test func namesThatZooKeeperDoesNotTakeAreRefusedInWords() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let store = openZooKeeper([server.address], root: root())
            for name in ["members/a b", "members/größe", "members/日本", "members/x%2Fy", "members/'--;"] {
                #expect(await commit(store, .create(name, bytes("{}"), .permanent)).isCommitted, "\(name)")
            }
            for name in ["members/🐘", "members/..", "members//x", "members/\u{1}", "members/x\0y"] {
                guard case .notSent(let error) = await commit(store, .create(name, bytes("{}"), .permanent)) else {
                    throw CaseFailure("\(name) was taken")
                }
                #expect(error.code == .misconfigured, "\(name): \(error)")
            }
            #expect(try await store.read(.all, .linearizable, within: patience).entries.count == 5)
            await store.close()
        }

        @Test func changesThatMatterAreSignalledAtOnce() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let writer = openZooKeeper([server.address], root: root, member: "pg1")
            let watcher = openZooKeeper([server.address], root: root, member: "pg2")
            let session = try await session(writer)
            let log = SignalLog(watcher)
            // Before there is anything at all.
            _ = try await watcher.read(.all, .linearizable, within: patience)
            var writes: [(String, [StoreWrite])] = [
                ("leader", [.create("leader", bytes("pg1"), .session(session.id))]),
                ("member", [.create("members/pg1", bytes("{}"), .session(session.id))]),
                ("member gone", [.delete("members/pg1")]),
            ]
            for key in ["config", "failover", "initialize", "sync"] {
                writes += [
                    (key, [.put(key, bytes("1"), .permanent)]), ("\(key) again", [.put(key, bytes("2"), .permanent)]),
                ]
                writes += [("\(key) gone", [.delete(key)])]
            }
            writes.append(("leader gone", [.delete("leader")]))
            for (name, write) in writes {
                _ = try await watcher.read(.all, .linearizable, within: patience)
                let count = log.count
                let outcome = await writer.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: write), within: patience)
                #expect(outcome.isCommitted, "\(name)")
                #expect(await log.first(after: count, within: patience) { $0 == .changed(nil) } != nil, "\(name)")
            }
            await writer.close()
            await watcher.close()
        }

        @Test func anIdleClientSendsHeartbeatsOnly() async throws {
            let server = try await ZooKeeperServer.standalone(tick: 200)
            defer { server.stop() }
            let store = openZooKeeper([server.address], root: root())
            let session = try await session(store, lifetime: .seconds(4))
            #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
            _ = try await store.read(.all, .linearizable, within: patience)
            let before = try #require(server.zxid)
            let start = SystemClock.now()
            let packets = try #require(server.received)
            try await Task.sleep(for: .seconds(3))
            #expect(server.zxid == before)
            // A heartbeat each third of the lifetime, and our own questions here.
            let received = try #require(server.received) - packets
            let heartbeats = Int((SystemClock.now() - start) / (session.granted / 3)) + 1
            #expect(received <= heartbeats + 5)
            await store.close()
        }
    }

    extension SignalLog {
        /// Whether a signal came so far.
        func has(_ signal: StoreSignal) async -> Bool { await first(after: 0, within: .zero) { $0 == signal } != nil }
    }
#endif
