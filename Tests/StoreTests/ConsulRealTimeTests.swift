#if Consul
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ConsulStore

    /// The tests whose subject is a duration. They need an idle machine.
    @Suite(.serialized) struct ConsulRealTimeTests {
        @Test(arguments: StoreCases.expiring + StoreCases.deadlines) func isPunctual(_ storeCase: StoreCase)
            async throws
        {
            let server = try await SharedConsul.shared.server()
            let proxy = try FaultProxy(to: server.ports.http)
            defer { proxy.close() }
            let root = "/service/case\(nextNumber())/"
            var test = ConsulStoreConformance.underTest([server.address], root, lifetime: .seconds(3))
            // Consul ends a session one lifetime after the promised instant.
            test.expiryLateness = .milliseconds(2500)
            test.signalLateness = .seconds(3)
            test.proxy = proxy
            test.makeStoreBehindProxy = { try openConsul([proxy.address], root: root) }
            try await storeCase.run(test)
        }

        @Test func aLeaderThatIsGoneIsExpiredAfterOneLifetimeAndALiveOneIsNot() async throws {
            let server = try await SharedConsul.shared.server()
            let root = "/service/case\(nextNumber())/"
            let store = try openConsul([server.address], root: root)
            let other = try openConsul([server.address], root: root, member: "pg2")
            let session = try await store.openSession(
                SessionRequest(lifetime: .seconds(6), name: "pg1"), within: patience)
            let holder = StoreClient(name: "pg1", store: store, session: session)
            let rival = try await other.openSession(SessionRequest(lifetime: longLease, name: "pg2"), within: patience)
            #expect(session.granted == .seconds(2) && rival.endsLate)
            #expect(await holder.acquireLeader().isCommitted)
            let version = try #require(
                try await other.read(.all, .linearizable, within: .seconds(5))["leader"]?.version)

            async let asked = rival.expireLeader(session.id, version)
            for _ in 0..<9 {
                #expect(await !session.renew(holding: true, within: .seconds(3)).isGone)
                let ours: [StoreCompare] = [.owner("leader", session.id)]
                #expect(await !holder.commit(if: ours, .put("status", bytes("1"), .permanent)).isRefused)
                try await Task.sleep(for: .milliseconds(250))
            }
            #expect(await asked.isRefused)

            guard case .proven(let sent, let promised) = await session.renew(holding: true, within: .seconds(3)) else {
                throw CaseFailure("not proven")
            }
            #expect(await rival.expireLeader(session.id, version).isCommitted)
            let free = SystemClock.now()
            #expect(free >= promised && free - sent < .milliseconds(3500))
            // There is no lock delay.
            let outcome = await other.commit(
                StoreTransaction(
                    id: TransactionID(nextNumber()), compares: [.absent("leader")],
                    writes: [.create("leader", bytes("pg2"), .session(rival.id))]), within: .milliseconds(500))
            #expect(outcome.isCommitted)
            #expect(await session.renew(holding: true, within: .seconds(3)).isGone)
            await rival.close(abandon: false)
            await store.close()
            await other.close()
        }
    }
#endif
