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
            _ store: any CoordinationStore, within: Duration = .seconds(5), _ writes: StoreWrite...
        ) async -> CommitOutcome {
            await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: within)
        }

        private func session(
            _ store: ZooKeeperClusterStore, lifetime: Duration
        ) async throws -> any StoreSession {
            try await store.openSession(SessionRequest(lifetime: lifetime, name: "pg1"), within: .seconds(10))
        }

        @Test func theLeaderIsPreferredAndAFollowerCountsFromTheConnectThenFromTwoProofsBefore() async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 200)
            defer { ensemble.stop() }
            let root = "/service/demo/"
            let near = openZooKeeper(ensemble.addresses, root: root)
            let first = try await session(near, lifetime: .seconds(3))
            #expect(first.renewalInterval == first.granted / 6)
            #expect(await commit(near, .create("leader", bytes("pg1"), .session(first.id))).isCommitted)
            guard case .proven(let sent, let expiry) = await first.renew(holding: true, within: .seconds(5)) else {
                throw CaseFailure("not proven at the leader")
            }
            #expect(expiry == sent + first.granted)
            #expect(first.intervalsBehind == 0)
            await first.close(abandon: false)
            await near.close()

            let follower = try #require(ensemble.followers().first)
            let far = openZooKeeper([follower.address], root: root) { $0.tick = .milliseconds(200) }
            let opening = SystemClock.now()
            let second = try await session(far, lifetime: .seconds(3))
            let opened = SystemClock.now()
            #expect(second.renewalInterval == second.granted / 6)
            #expect(second.intervalsBehind == 2)
            #expect(await commit(far, .create("leader", bytes("pg1"), .session(second.id))).isCommitted)
            // The acquiring commit is the first proof.
            var sends: [Instant] = []
            var proven: [Instant] = []
            let deadline = SystemClock.now() + .seconds(120)
            while proven.count < 4, SystemClock.now() < deadline {
                try await Task.sleep(for: second.renewalInterval)
                let before = SystemClock.now()
                switch await second.renew(holding: true, within: .seconds(5)) {
                case .proven(let sent, let expiry):
                    #expect(sent >= before)
                    sends.append(sent)
                    proven.append(expiry)
                    // The times at which unproven renewals were sent are only roughly known.
                    let two = sends.count >= 3 ? sends[sends.count - 3] + second.granted : .distantFuture
                    #expect(expiry <= two + .milliseconds(250))
                    if sends.count == 1 {
                        #expect(expiry >= opening + second.granted && expiry <= opened + second.granted)
                    } else {
                        #expect(expiry - sent <= second.granted - second.renewalInterval * 2)
                    }
                case .unknown:
                    // No lease begins with proofs that a busy machine has delayed so much that it could not be extended.
                    if let two = sends.dropLast().last {
                        #expect(SystemClock.now() - two > second.renewalInterval * 5 / 2)
                    }
                    sends.append(before)
                case .gone(let why): throw CaseFailure(why)
                }
            }
            #expect(proven.count == 4)
            await far.close()
        }

        /// The ensemble's leader is stopped while the holder uses a follower, which still answers reads and pings. No
        /// other member may have the leader key before the instant that the holder was promised.
        @Test(arguments: [2, 3]) func aFrozenLeaderNeverGivesTheEntryAwayTooEarly(_ seconds: Int) async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 500, syncLimit: 20)
            defer { ensemble.stop() }
            let root = "/service/demo/"
            let leader = try ensemble.leader()
            let followers = ensemble.followers()
            let holder = openZooKeeper([followers[0].address], root: root) { $0.tick = .milliseconds(500) }
            let rival = openZooKeeper([followers[1].address], root: root, member: "pg2")
            let holding = try await session(holder, lifetime: .milliseconds(2400))
            // The session outlives the time for which the leader was stopped.
            let racing = try await session(rival, lifetime: .seconds(9))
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
            #expect(await eventually(within: .seconds(10)) { promised.withLock { $0 } > SystemClock.now() })
            leader.freeze()
            let frozenAt = SystemClock.now()
            let race = Task { () -> Instant? in
                let deadline = SystemClock.now() + .seconds(30)
                while SystemClock.now() < deadline, !Task.isCancelled {
                    let outcome = await commit(
                        rival, within: .seconds(5), .create("leader", bytes("pg2"), .session(racing.id)))
                    if outcome.isCommitted { return SystemClock.now() }
                    try? await Task.sleep(for: .milliseconds(2))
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

        @Test func aFrozenServerIsLeftForOneThatAnswers() async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 500, syncLimit: 5)
            defer { ensemble.stop() }
            let store = openZooKeeper(ensemble.addresses, root: "/service/demo/") { $0.tick = .milliseconds(500) }
            let session = try await session(store, lifetime: .seconds(9))
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            // The client uses the leader. Stopping another server first changes nothing for it.
            let leader = try ensemble.leader()
            leader.freeze()
            let start = SystemClock.now()
            var back: Instant?
            _ = await eventually(within: .seconds(9)) {
                // The others need to elect a leader of their own, too.
                let isProven = await session.renew(holding: true, within: .milliseconds(300)).isProven
                let isRead =
                    (try? await store.read(.keys(["leader"]), .linearizable, within: .milliseconds(300))) != nil
                if isProven || isRead { back = SystemClock.now() }
                return back != nil
            }
            let end = try #require(back, "the client stayed with the frozen server")
            // By itself the library stays for two thirds of the lifetime: 6 s.
            #expect(end - start < .seconds(5), "\(end - start)")
            #expect(try await store.read(.all, .linearizable, within: .seconds(5))["leader"]?.owner == session.id)
            leader.thaw()
            await store.close()
        }

        @Test func aFrozenServerDoesNotDelayTheStart() async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 200)
            defer { ensemble.stop() }
            let victim = try #require(ensemble.followers().first)
            victim.freeze()
            let others = ensemble.addresses.filter { $0 != victim.address }
            let store = openZooKeeper([victim.address] + others, root: "/service/demo/")
            let start = SystemClock.now()
            let session = try await session(store, lifetime: .seconds(4))
            #expect(SystemClock.now() - start < .milliseconds(1500))
            #expect(await session.isProvable(holding: false))
            victim.thaw()
            await store.close()
        }

        @Test func aKilledFollowerCostsTheConnectionNotTheSession() async throws {
            let ensemble = try await ZooKeeperEnsemble.started(tick: 200)
            defer { ensemble.stop() }
            let followers = ensemble.followers()
            let store = openZooKeeper(followers.map(\.address), root: "/service/demo/")
            let log = SignalLog(store)
            let session = try await session(store, lifetime: .seconds(4))
            // Now the connect is too old to confirm a lease, and three proofs take 1.2 s. A new connection is faster.
            try await Task.sleep(for: .milliseconds(1500))
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            var left: Duration?
            _ = await eventually(within: .seconds(2)) {
                if case .proven(let sent, let until) = await session.renew(holding: true, within: .seconds(1)) {
                    left = until - sent
                }
                return left != nil
            }
            #expect(try #require(left) > session.granted - .milliseconds(1100))
            #expect(await !log.has(.sessionLost))
            // The session is on the second follower if the first one was slow to answer.
            let connected = try #require(
                followers.first { fourLetters("cons", port: $0.port)?.contains("sid=0x") == true })
            let count = log.count
            let killedAt = SystemClock.now()
            connected.kill()
            #expect(await log.first(after: count, within: .seconds(5)) { $0 == .connected } != nil)
            // The connect has updated the session, but all that is known of its time is that it was after the last
            // renewal through the lost follower.
            var expiry: Instant?
            _ = await eventually(within: .seconds(1)) {
                if case .proven(_, let until) = await session.renew(holding: true, within: .seconds(1)) {
                    expiry = until
                }
                return expiry != nil
            }
            let until = try #require(expiry, "one renewal is enough after a reconnect")
            #expect(until <= killedAt + session.granted)
            #expect(until > killedAt + session.granted - session.renewalInterval * 2)
            #expect(
                try await session.resolve(TransactionID(1), .all, within: .seconds(5))["leader"]?.owner == session.id)
            await store.close()
        }
    }
#endif
