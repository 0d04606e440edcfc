#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import Synchronization
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// Which server a session uses, and how long it waits for a slow one.
        @Suite(.serialized) struct ZooKeeperChoiceTests {
            private func reaches(_ role: ServerRole, _ store: ZooKeeperClusterStore) async -> Bool {
                await eventually(within: patience) {
                    guard let state = store.currentConnection?.state.withLock({ $0 }), case .connected = state.phase
                    else { return false }
                    return state.isRoleKnown && state.role == role
                }
            }

            @Test func `only a session that expects the lease stays on the leader`() async throws {
                let ensemble = try await ZooKeeperEnsemble.started(tick: 500, extra: longSessions)
                defer { ensemble.stop() }
                let other = keepCommitting(through: openZooKeeper(ensemble.addresses, root: "/service/other/"))
                defer { other.cancel() }
                let store = openZooKeeper(ensemble.addresses, root: "/service/demo/") {
                    $0.settlingTime = .milliseconds(100)
                }
                let log = SignalLog(store)
                let session = try await store.openSession(
                    SessionRequest(lifetime: .seconds(60), name: "pg1"), within: patience)
                let key = StoreWrite.create("members/pg1", [], .session(session.id))
                #expect(
                    await store.commit(
                        StoreTransaction(id: TransactionID(1), compares: [], writes: [key]), within: patience
                    ).isCommitted)
                for isExpected in [false, true, false, true, false] {
                    store.expectLease(isExpected)
                    #expect(await reaches(isExpected ? .leader : .follower, store))
                }
                #expect(await log.first(after: 0, within: .zero) { $0.isDisconnected } == nil)

                try ensemble.leader().kill()
                #expect(await log.first(after: 0, within: patience) { $0.isDisconnected } != nil)
                #expect(await reaches(.follower, store))
                store.expectLease(true)
                #expect(await reaches(.leader, store))
                #expect(await session.isProvable(holding: false))
                await session.close(abandon: false)
                await store.close()
            }

            @Test func `a session that is closed while reads are under way ends at once`() async throws {
                let server = try await SharedZooKeeper.shared.server()
                let observer = openZooKeeper([server.address], root: "/service/closing/")
                for number in 1...20 {
                    let store = openZooKeeper([server.address], root: "/service/closing/")
                    let session = try await store.openSession(
                        SessionRequest(lifetime: longLease, name: "pg1"), within: patience)
                    let key = StoreWrite.create("members/pg\(number)", [], .session(session.id))
                    #expect(
                        await store.commit(
                            StoreTransaction(id: TransactionID(1), compares: [], writes: [key]), within: patience
                        ).isCommitted)
                    let live = try await store.connection().ready(until: SystemClock.now() + patience)
                    for _ in 1...50 { _ = live.handle.exists("/service/closing", watch: false) }
                    await session.close(abandon: false)
                    await store.close()
                }
                let areGone = await eventually(within: patience) {
                    (try? await observer.read(.all, .linearizable, within: patience))?.entries.isEmpty == true
                }
                #expect(areGone)
                await observer.close()
            }

            @Test func `the limits of the handshake and of the probe grow with a slow server`() async throws {
                let certificates = try TestCertificates()
                let pair = try certificates.make("server")
                let server = try await ZooKeeperServer.standalone(
                    extra: longSessions, encryption: .init(authority: certificates.authority, pair: pair.both))
                defer { server.stop() }
                let proxy = try FaultProxy(to: server.peer.securePort)
                defer { proxy.close() }
                await proxy.set(.answersSlow(.milliseconds(700)))
                let store = try openZooKeeper(encrypted: [proxy.address], root: "/service/demo/") {
                    $0.connectTimeout = .milliseconds(200)
                    $0.encryption = EncryptionSettings(
                        authorityFile: certificates.authority, certificateFile: pair.certificate, keyFile: pair.key,
                        keyPassword: nil,
                        verifies: true, verifiesNames: true)
                }
                let session = try await store.openSession(
                    SessionRequest(lifetime: .seconds(60), name: "pg1"), within: patience)
                #expect(await reaches(.standalone, store))
                await session.close(abandon: false)
                await store.close()
            }
        }
    }
#endif
