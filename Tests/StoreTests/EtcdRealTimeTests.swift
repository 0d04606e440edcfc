#if Etcd
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import Synchronization
    import TestServers
    import Testing

    @testable import EtcdStore

    /// The tests whose subject is a duration. They need an idle machine.
    @Suite(.serialized) struct EtcdRealTimeTests {
        @Test(arguments: StoreCases.expiring + StoreCases.deadlines) func isPunctual(_ storeCase: StoreCase)
            async throws
        {
            let server = try await SharedEtcd.shared.server()
            let proxy = try FaultProxy(to: server)
            defer { proxy.close() }
            let root = "/service/case\(nextNumber())/"
            try await storeCase.run(
                StoreUnderTest(
                    makeStore: { try openEtcd([server.endpoint], root: root) }, lifetime: .seconds(2),
                    // Leases are looked through twice a second.
                    expiryLateness: .milliseconds(2500), signalLateness: .seconds(3), endsWithoutRenewal: true,
                    proxy: proxy,
                    makeStoreBehindProxy: { try openEtcd([proxy.endpoint], root: root) { $0.usesProxies = true } }))
        }

        @Test func aQuestionToASilentNameServerEndsAtItsDeadline() async throws {
            let silent = try TinyNameServer()
            defer { silent.stop() }
            silent.state.withLock { $0.isSilent = true }
            let before = SystemClock.now()
            await #expect(throws: StoreError.self) {
                try await DNSResolver(servers: [silent.nameServer]).services(
                    "x.example.org", until: before + .milliseconds(200))
            }
            #expect(SystemClock.now() - before < .milliseconds(1500))
        }
    }
#endif
