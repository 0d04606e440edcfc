#if canImport(Testing)
    import ClusterModel
    import PluginInterfaces
    import Testing

    extension StoreCases {
        /// For stores with a server that a `FaultProxy` can stand in front of. These cases measure real time, so run them on an idle
        /// machine.
        public static let deadlines: [StoreCase] = unhurried([
            StoreCase(name: "a call that gets no answer ends at its deadline", run: callsEndAtTheirDeadline)
        ])

        static func callsEndAtTheirDeadline(_ test: StoreUnderTest) async throws {
            let make = try test.require(test.makeStoreBehindProxy, "makeStoreBehindProxy")
            let limit = Duration.milliseconds(200)
            func expectFailure(of name: String, _ succeeds: () async -> Bool) async {
                let start = SystemClock.now()
                let hasSucceeded = await succeeds()
                let took = SystemClock.now() - start
                #expect(!hasSucceeded, "\(name)")
                #expect(took < limit + .milliseconds(1500), "\(name) took \(took)")
            }
            try await withProxy(test) { proxy in
                let one = try await StoreClient.open("pg1", on: test, behindProxy: true)
                #expect(await one.acquireLeader().isCommitted)
                await proxy.set(.stalled)
                let write = StoreTransaction(
                    id: TransactionID(nextNumber()), compares: [], writes: [.put("config", [], .permanent)])
                await expectFailure(of: "commit") { await one.store.commit(write, within: limit).isCommitted }
                await expectFailure(of: "renew") { await one.session.renew(holding: true, within: limit).isProven }
                await expectFailure(of: "read") {
                    (try? await one.store.read(.all, .linearizable, within: limit)) != nil
                }
                let store = try await make()
                let request = SessionRequest(lifetime: test.lifetime, name: "pg2")
                await expectFailure(of: "openSession") { (try? await store.openSession(request, within: limit)) != nil }
                await proxy.set(.none)
                await store.close()
                await one.close()
            }
        }
    }
#endif
