#if ZooKeeper
    import ClusterModel
    import Testing

    @testable import ZooKeeperStore

    /// What the first proof shows after a frozen follower was left.
    struct ZooKeeperServerChangeTests {
        private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(milliseconds) }

        @Test(arguments: [(true, 4100, 9000), (true, 4005, 8000), (false, 4100, 7000)] as [(Bool, Int64, Int64)])
        func `only a later proof on a later connection counts from the change`(
            reconnects: Bool, sent: Int64, expiry: Int64
        ) {
            var ledger = ProofLedger(
                granted: .seconds(5), asked: .seconds(5), tick: nil, syncLimit: nil, openedAt: at(0))
            for time: Int64 in [1000, 2000, 3000] { ledger.acknowledge(sent: at(time)) }
            #expect(ledger.promise(.follower) == at(6000))
            ledger.drop(connection: 1, during: at(4000)...at(4010))
            if reconnects { ledger.connect(granted: .seconds(5)) }
            ledger.acknowledge(sent: at(sent))
            #expect(ledger.promise(.follower) == at(expiry))
        }
    }
#endif
