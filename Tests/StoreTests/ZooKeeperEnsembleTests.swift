#if ZooKeeper
    import ClusterModel
    import Glibc
    import LocalCluster
    import PluginInterfaces
    import StoreConformance
    import Synchronization
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// Ensembles of three: followers' proofs, frozen servers, lost followers.
    @Suite(.serialized) struct ZooKeeperEnsembleTests {
        private func commit(
            _ store: any CoordinationStore, within: Duration = patience, _ writes: StoreWrite...
        ) async -> CommitOutcome {
            await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: within)
        }

        private func session(
            _ store: ZooKeeperClusterStore, lifetime: Duration
        ) async throws -> any StoreSession {
            try await store.openSession(SessionRequest(lifetime: lifetime, name: "pg1"), within: patience)
        }

        /// The ensemble's leader is stopped while the holder uses a follower, which still answers reads and pings. No
        /// other member may have the leader key before the instant that the holder was promised.
        @Test(arguments: [4, 6]) func aFrozenLeaderNeverGivesTheEntryAwayTooEarly(_ seconds: Int) async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 500, syncLimit: 40, extra: longSessions)
            defer { ensemble.stop() }
            let root = "/service/demo/"
            let leader = try ensemble.leader()
            let followers = ensemble.followers()
            let holder = openZooKeeper([followers[0].address], root: root) { $0.tick = .milliseconds(500) }
            let rival = openZooKeeper([followers[1].address], root: root, member: "pg2")
            let holding = try await session(holder, lifetime: .milliseconds(4800))
            // The session outlives the time for which the leader was stopped.
            let racing = try await session(rival, lifetime: .seconds(60))
            #expect(await commit(holder, .create("members/pg1", bytes("{}"), .session(holding.id))).isCommitted)
            #expect(await commit(holder, .create("leader", bytes("pg1"), .session(holding.id))).isCommitted)

            let promised = Mutex(Instant.distantPast)
            let renewals = Task {
                var proofs = 0
                while !Task.isCancelled {
                    switch await holding.renew(holding: true, within: holding.renewalInterval) {
                    case .proven(_, let expiry):
                        // An answer that arrives after the promised instant is useless.
                        if SystemClock.now() < expiry { promised.withLock { $0 = max($0, expiry) } }
                        proofs += 1
                    case .gone: return proofs
                    case .unknown: break
                    }
                    try? await Task.sleep(for: holding.renewalInterval)
                }
                return proofs
            }
            #expect(await eventually(within: patience) { promised.withLock { $0 } > SystemClock.now() })
            leader.freeze()
            let frozenAt = SystemClock.now()
            let race = Task { () -> Instant? in
                let deadline = SystemClock.now() + patience * 2
                while SystemClock.now() < deadline, !Task.isCancelled {
                    let outcome = await commit(
                        rival, within: patience, .create("leader", bytes("pg2"), .session(racing.id)))
                    if outcome.isCommitted { return SystemClock.now() }
                    try? await Task.sleep(for: .milliseconds(10))
                }
                return nil
            }
            try await Task.sleep(for: .seconds(seconds))
            // Pings and reads are answered by the follower all the same.
            #expect(followers[0].mode == "follower")
            leader.thaw()
            // From here on the holder does nothing more: its session ends sooner or later.
            renewals.cancel()
            let proofs = await renewals.value
            await holding.close(abandon: true)
            let acquired = try #require(await race.value, "the entry never came free")
            let last = promised.withLock { $0 }
            #expect(proofs > 0)
            #expect(last > frozenAt)
            #expect(acquired >= last, "acquired \(last - acquired) before the promised instant")
            await rival.close()
        }

        @Test func aServerWithoutAQuorumIsSaidToAnswer() async throws {
            let ensemble = try ZooKeeperEnsemble(2)
            defer { ensemble.stop() }
            try ensemble.servers[0].start()
            let store = openZooKeeper(ensemble.addresses, root: "/service/demo/")
            var text = ""
            let isSaid = await eventually(within: patience * 2) {
                do throws(StoreError) {
                    _ = try await store.read(.all, .linearizable, within: .seconds(2))
                } catch {
                    text = error.message
                }
                return text.contains("\(ensemble.addresses[0]) answers, but does not serve clients")
            }
            #expect(isSaid, "\(text)")
            await store.close()
        }

        @Test func aFrozenServerIsLeftForOneThatAnswers() async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 500, syncLimit: 6, extra: longSessions)
            defer { ensemble.stop() }
            let store = openZooKeeper(ensemble.addresses, root: "/service/demo/") { $0.tick = .milliseconds(500) }
            let session = try await session(store, lifetime: longLease)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            // The client uses the leader. Stopping another server first changes nothing for it.
            let leader = try ensemble.leader()
            leader.freeze()
            // By itself the library stays for two thirds of the lifetime, which is longer than this wait.
            let isBack = await eventually(within: patience * 2) {
                // The others need to elect a leader of their own, too.
                if await session.renew(holding: true, within: .seconds(1)).isProven { return true }
                return (try? await store.read(.keys(["leader"]), .linearizable, within: .seconds(1))) != nil
            }
            try #require(isBack, "the client stayed with the frozen server")
            #expect(try await store.read(.all, .linearizable, within: patience)["leader"]?.owner == session.id)
            leader.thaw()
            await store.close()
        }

    }
#endif
