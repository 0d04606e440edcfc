#if ZooKeeper
    import ClusterModel
    import LocalCluster
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// The tests whose subject is a duration. They need an idle machine.
    @Suite(.serialized) struct ZooKeeperRealTimeTests {
        private static let ensemble = Task { try await ZooKeeperEnsemble.started(tick: 200, extra: longSessions) }

        private func commit(
            _ store: any CoordinationStore, within: Duration = patience, _ writes: StoreWrite...
        ) async -> CommitOutcome {
            await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: within)
        }

        private func session(
            _ store: ZooKeeperClusterStore, lifetime: Duration
        ) async throws -> any StoreSession {
            try await store.openSession(SessionRequest(lifetime: lifetime, name: "pg1"), within: .seconds(10))
        }

        @Test(arguments: StoreCases.expiring + StoreCases.deadlines) func isPunctual(_ storeCase: StoreCase)
            async throws
        {
            let server = try await SharedZooKeeper.shared.server()
            let proxy = try FaultProxy(to: server.peer.clientPort)
            defer { proxy.close() }
            let root = "/service/case\(nextNumber())/"
            try await storeCase.run(
                StoreUnderTest(
                    makeStore: { openZooKeeper([server.address], root: root) }, lifetime: .milliseconds(1500),
                    expiryLateness: .seconds(3), signalLateness: .seconds(3), endsWithoutRenewal: false, proxy: proxy,
                    makeStoreBehindProxy: { openZooKeeper([proxy.address], root: root) }))
        }

        @Test func theLeaderIsPreferredAndAFollowerCountsFromTheConnectThenFromTwoProofsBefore() async throws {
            let ensemble = try await Self.ensemble.value
            let root = "/service/case\(nextNumber())/"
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

        @Test func aFrozenServerDoesNotDelayTheStart() async throws {
            let ensemble = try await Self.ensemble.value
            let victim = try #require(ensemble.followers().first)
            victim.freeze()
            defer { victim.thaw() }
            let others = ensemble.addresses.filter { $0 != victim.address }
            let store = openZooKeeper([victim.address] + others, root: "/service/case\(nextNumber())/")
            let start = SystemClock.now()
            let session = try await session(store, lifetime: .seconds(4))
            #expect(SystemClock.now() - start < .milliseconds(1500))
            #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
            #expect(await session.isProvable(holding: false))
            await store.close()
        }

        @Test func aKilledFollowerCostsTheConnectionNotTheSession() async throws {
            let ensemble = try await Self.ensemble.value
            let followers = ensemble.followers()
            let store = openZooKeeper(followers.map(\.address), root: "/service/case\(nextNumber())/")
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
            let connectedAt = SystemClock.now()
            // The connect has updated the session. A later renewal through a follower does not count yet.
            var expiry: Instant?
            _ = await eventually(within: .seconds(1)) {
                if case .proven(_, let until) = await session.renew(holding: true, within: .seconds(1)) {
                    expiry = until
                }
                return expiry != nil
            }
            let until = try #require(expiry, "one renewal is enough after a reconnect")
            #expect(until <= connectedAt + session.granted)
            #expect(until > killedAt + session.granted - session.renewalInterval * 2)
            #expect(
                try await session.resolve(TransactionID(1), .all, within: .seconds(5))["leader"]?.owner == session.id)
            await store.close()
            try connected.start()
            try await connected.waitUntilServing()
        }
    }
#endif
