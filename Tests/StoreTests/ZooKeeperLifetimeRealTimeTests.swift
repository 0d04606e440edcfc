#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import Synchronization
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// What administrators change while a member leads: the servers' ticks, the `ttl`. The lease runs down while a
        /// server starts, so these tests need an idle machine.
        @Suite(.serialized) struct ZooKeeperLifetimeRealTimeTests {
            private func commit(
                _ store: any CoordinationStore, if compares: [StoreCompare] = [], _ writes: StoreWrite...
            ) async -> CommitOutcome {
                await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: compares, writes: writes),
                    within: patience)
            }

            private func lead(
                _ store: ZooKeeperClusterStore, _ lifetime: Duration, resume: [UInt8]? = nil
            ) async throws -> any StoreSession {
                let session = try await store.openSession(
                    SessionRequest(lifetime: lifetime, name: "pg1", resume: resume), within: patience)
                if resume == nil {
                    #expect(
                        await commit(
                            store, .create("members/pg1", bytes("{}"), .session(session.id)),
                            .create("leader", bytes("pg1"), .session(session.id))
                        ).isCommitted)
                }
                return session
            }

            private func prove(_ session: any StoreSession) async throws -> Instant {
                var proven: Instant?
                _ = await eventually(within: patience) {
                    if case .proven(_, let expiry) = await session.renew(holding: true, within: .seconds(1)) {
                        proven = expiry
                    }
                    return proven != nil
                }
                return try #require(proven)
            }

            /// The `ttl` was changed, and the agent started again. Then the ensemble loses its leader, and the new one
            /// gives the session the lifetime with which it was created.
            @Test(arguments: [(5000, 8000), (8000, 5000)])
            func aResumedSessionKeepsItsLifetime(_ created: Int, _ ttl: Int) async throws {
                let ensemble = try await ZooKeeperEnsemble.started(tick: 200, extra: ["maxSessionTimeout=8000"])
                defer { ensemble.stop() }
                let root = "/service/demo/"
                var store = openZooKeeper(ensemble.addresses, root: root)
                var session = try await lead(store, .milliseconds(created))
                let saved = try #require(session.resumption)
                await session.close(abandon: true)
                await store.close()
                if created > ttl {
                    // Saved by a release that did not know the lifetime: only the shortest ttl is certain.
                    store = openZooKeeper(ensemble.addresses, root: root)
                    session = try await lead(store, .milliseconds(created), resume: Array(saved.prefix(24)))
                    #expect(session.isResumed)
                    #expect(session.granted == .seconds(2))
                    #expect(session.resumption?.count == 24)
                    #expect(try await prove(session) <= SystemClock.now() + .seconds(2))
                    await session.close(abandon: true)
                    await store.close()
                }
                store = openZooKeeper(ensemble.addresses, root: root)
                session = try await lead(store, .milliseconds(ttl), resume: saved)
                #expect(session.isResumed)
                #expect(session.granted == .milliseconds(created))
                // A new session would have the ttl.
                let renewed = try #require(session as? ZooKeeperSession)
                #expect(
                    await eventually(within: patience) {
                        renewed.offered == .milliseconds(max(created, ttl))
                    })
                let promised = try await prove(session)
                let leader = try ensemble.leader()
                let rival = openZooKeeper(
                    ensemble.addresses.filter { $0 != leader.address }, root: root, member: "pg2")
                #expect(await commit(rival, .create("leader", [], .permanent)).isRefused)
                leader.kill()
                await session.close(abandon: true)
                var free: Instant?
                _ = await eventually(within: patience * 2) {
                    let sent = SystemClock.now()
                    let isFree = await commit(rival, .create("leader", bytes("pg2"), .permanent)).isCommitted
                    if isFree { free = sent }
                    return isFree
                }
                let end = try #require(free, "the leader key never became free")
                #expect(end >= promised, "free \(promised - end) before the promised instant")
                await rival.close()
                await store.close()
            }

            /// The time that a holder has left before it must stop PostgreSQL, at the worst moment.
            private final class Holder: Sendable {
                private let state = Mutex((until: Instant.distantFuture, least: Duration.seconds(3600)))
                private let gone = Mutex<String?>(nil)

                /// E - F of the safety rules.
                private static func stopTime(_ granted: Duration) -> Duration {
                    .milliseconds(5) + granted / 100 + min(max(granted / 8, .milliseconds(400)), .seconds(2))
                        + min(.seconds(1), granted / 6)
                }

                /// Renews as an agent does, with the present values of the session, until it is cancelled.
                func hold(_ session: any StoreSession) async {
                    while !Task.isCancelled {
                        let start = SystemClock.now()
                        var pause = Duration.milliseconds(50)
                        switch await session.renew(holding: true, within: session.renewalInterval) {
                        case .proven(_, let expiry):
                            state.withLock { $0.until = expiry }
                            pause = session.renewalInterval - (SystemClock.now() - start)
                        case .gone(let why): return gone.withLock { $0 = why }
                        case .unknown: break
                        }
                        let next = SystemClock.now() + max(pause, .milliseconds(20))
                        let granted = session.granted
                        // A reconnect is a reason to renew at once.
                        while SystemClock.now() < next, !Task.isCancelled, session.granted == granted {
                            let now = SystemClock.now()
                            state.withLock { $0.least = min($0.least, $0.until - now - Self.stopTime(session.granted)) }
                            try? await Task.sleep(for: .milliseconds(10))
                        }
                    }
                }

                var least: Duration { state.withLock { $0.least } }
                var end: String? { gone.withLock { $0 } }
            }

            /// The leader last, as is good practice.
            private func restart(
                _ ensemble: ZooKeeperEnsemble, apart: Duration? = nil, tick: Int? = nil
            ) async throws {
                let leader = try ensemble.leader()
                for victim in ensemble.followers() + [leader] {
                    let start = SystemClock.now()
                    victim.kill()
                    if let tick {
                        let file = "\(victim.directory)/zoo.cfg"
                        #expect(try runShell("sed -i 's/^tickTime=.*/tickTime=\(tick)/' '\(file)'").code == 0)
                    }
                    try victim.start()
                    if let apart {
                        try await Task.sleep(for: max(apart - (SystemClock.now() - start), .zero))
                    }
                    for server in ensemble.servers { try await server.waitUntilServing() }
                }
            }

            /// Sessions of 60 s become sessions of 20 s at most.
            @Test func aLowerTickEndsNoLease() async throws {
                let ensemble = try await ZooKeeperEnsemble.started(tick: 3000)
                defer { ensemble.stop() }
                // The first connection is to a follower.
                let addresses = ensemble.followers().map(\.address)
                let store = openZooKeeper(addresses, root: "/service/demo/")
                let session = try await lead(store, .seconds(60))
                #expect(session.granted == .seconds(60))
                let holder = Holder()
                let holding = Task { await holder.hold(session) }
                try await restart(ensemble, tick: 1000)
                #expect(await eventually(within: patience) { session.granted == .seconds(20) })
                #expect(session.renewalInterval < .seconds(4))
                _ = try await prove(session)
                holding.cancel()
                await holding.value
                #expect(holder.end == nil)
                #expect(holder.least > .zero, "PostgreSQL was stopped \(.zero - holder.least) too early")
                print("tickTime lowered: at least \(holder.least) were left")
                await session.close(abandon: false)
                await store.close()
            }

            /// Each agent uses the server on its own host, and the servers are restarted 6 s after one another.
            @Test func quickRestartsEndNoLease() async throws {
                let ensemble = try await ZooKeeperEnsemble.started(tick: 1500)
                defer { ensemble.stop() }
                let own = try #require(ensemble.followers().first)
                let store = openZooKeeper([own.address], root: "/service/demo/")
                let session = try await lead(store, .seconds(30))
                let holder = Holder()
                let holding = Task { await holder.hold(session) }
                try await restart(ensemble, apart: .seconds(6))
                _ = try await prove(session)
                holding.cancel()
                await holding.value
                #expect(holder.end == nil)
                #expect(holder.least > .seconds(5), "only \(holder.least) were left")
                print("restarted 6 s apart: at least \(holder.least) were left")
                await session.close(abandon: false)
                await store.close()
            }

            @Test func keysMoveToANewSessionAndTheOldOneCannotTouchThem() async throws {
                let server = try await SharedZooKeeper.shared.server()
                let root = "/service/move\(nextNumber())/"
                let stores = (0..<3).map { _ in openZooKeeper([server.address], root: root) }
                var session = try await lead(stores[0], .seconds(60))
                _ = try await prove(session)
                for (index, next) in stores.enumerated().dropFirst() {
                    let old = stores[index - 1]
                    let new = try await next.openSession(
                        SessionRequest(lifetime: .seconds(60), name: "pg1"), within: patience)
                    #expect(new.id != session.id)
                    let before = try #require(try await next.read(.all, .linearizable, within: patience)["leader"])
                    #expect(
                        await commit(
                            next, if: [.owner("leader", session.id)], .put("leader", bytes("pg1"), .session(new.id)),
                            .put("members/pg1", bytes("{}"), .session(new.id))
                        ).isCommitted)
                    let after = try await next.read(.all, .linearizable, within: patience)
                    #expect(after["leader"]?.owner == new.id)
                    #expect(after["members/pg1"]?.owner == new.id)
                    #expect(after["leader"]?.version.number == UInt64(index))
                    // Sent before the move, and executed after it: a renewal, and a release.
                    let connection = try #require(old.currentConnection)
                    let live = try await connection.ready(until: SystemClock.now() + patience)
                    let version = Int32(before.version.number)
                    let leader = "\(old.paths.base)/leader"
                    for late in [
                        Operation.check(path: leader, version: version), .delete(path: leader, version: version),
                    ] {
                        let answer = await live.handle.multi([late]).wait(until: SystemClock.now() + patience)
                        guard case .failure(let failure) = answer else { throw CaseFailure("\(late) succeeded") }
                        #expect(failure.code == .badVersion)
                    }
                    #expect(await session.renew(holding: true, within: patience).isGone)
                    #expect(await session.releaseLeader(within: patience).isRefused)
                    // It takes nothing along.
                    await session.close(abandon: false)
                    #expect(await new.renew(holding: true, within: patience).isProven)
                    #expect(try await next.read(.all, .linearizable, within: patience).entries.count == 2)
                    session = new
                }
                await session.close(abandon: false)
                for store in stores { await store.close() }
            }
        }
    }
#endif
