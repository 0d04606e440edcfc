#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import Testing

    @testable import ZooKeeperStore

    /// A session's lifetime changes with its connects, and with the ensemble's leader.
    @Suite struct ZooKeeperLifetimeTables {
        private func at(_ milliseconds: Int) -> Instant { Instant(nanoseconds: Int64(milliseconds) * 1_000_000) }

        enum Step: Sendable {
            /// Acknowledged; when it was sent.
            case proof(Int)
            /// A further connect, and what it was granted.
            case connect(Int)
        }

        struct Row: Sendable, CustomTestStringConvertible {
            var testDescription: String
            /// Nil for a new session.
            var created: Int?
            var granted = 30_000
            var steps: [Step]
            var lifetime: Int
            /// If the last server is a follower, and if it is the leader.
            var expiry: (follower: Int?, leader: Int?)
        }

        private func ledger(_ row: Row) -> ProofLedger {
            var ledger = ProofLedger(
                created: row.created.map { .milliseconds($0) }, granted: .milliseconds(row.granted),
                asked: .milliseconds(row.granted), tick: nil, syncLimit: nil, openedAt: at(0))
            for step in row.steps {
                switch step {
                case .proof(let sent): ledger.acknowledge(sent: at(sent))
                case .connect(let granted): ledger.connect(granted: .milliseconds(granted))
                }
            }
            return ledger
        }

        @Test(arguments: [
            Row(
                testDescription: "one proof confirms the connect", steps: [.proof(100)], lifetime: 30_000,
                expiry: (30_000, 30_100)),
            Row(
                testDescription: "a connect without a proof shows nothing", steps: [.proof(100), .connect(30_000)],
                lifetime: 30_000, expiry: (nil, nil)),
            Row(
                testDescription: "a reconnect was after the last proof",
                steps: [
                    .proof(0), .proof(5000), .connect(30_000), .proof(9000),
                ], lifetime: 30_000, expiry: (35_000, 39_000)),
            Row(
                testDescription: "quick reconnects",
                steps: [
                    .proof(5000), .connect(30_000), .connect(30_000), .proof(9000), .connect(30_000), .proof(9100),
                ], lifetime: 30_000, expiry: (39_000, 39_100)),
            Row(
                testDescription: "less is granted", steps: [.proof(5000), .connect(10_000), .proof(9000)],
                lifetime: 10_000, expiry: (15_000, 19_000)),
            Row(
                testDescription: "more is granted", granted: 10_000,
                steps: [
                    .proof(5000), .connect(30_000), .proof(9000),
                ], lifetime: 10_000, expiry: (15_000, 19_000)),
            Row(
                testDescription: "less, then more again", steps: [.connect(10_000), .connect(30_000), .proof(9000)],
                lifetime: 10_000, expiry: (10_000, 19_000)),
            Row(
                testDescription: "created with less: a new leader goes back to that, after the last proof",
                created: 12_000, steps: [.proof(1000), .proof(6000), .proof(11_000)], lifetime: 12_000,
                expiry: (23_000, 23_000)),
            Row(
                testDescription: "created with more", created: 40_000, granted: 10_000, steps: [.proof(1000)],
                lifetime: 10_000, expiry: (10_000, 11_000)),
        ]) func theShortestLifetimeCounts(_ row: Row) {
            let ledger = ledger(row)
            #expect(ledger.lifetime == .milliseconds(row.lifetime))
            #expect(ledger.expiry(.follower) == row.expiry.follower.map(at))
            #expect(ledger.expiry(.leader) == row.expiry.leader.map(at))
            #expect(ledger.interval(.standalone) == ledger.lifetime / 4)
        }

        @Test func aPromiseThatDoesNotHoldAnyMoreIsCorrectedAtOnce() {
            var ledger = ledger(
                Row(testDescription: "", steps: [.proof(0), .proof(5000), .proof(10_000)], lifetime: 0, expiry: (0, 0)))
            #expect(ledger.promise(.leader) == at(40_000))
            ledger.connect(granted: .seconds(10))
            ledger.acknowledge(sent: at(18_000))
            #expect(ledger.promise(.follower) == at(20_000))
            // Two seconds are too few for two more proofs, so another connect is needed.
            #expect(ledger.needsConnect(.follower))
            #expect(!ledger.needsConnect(.leader))
            ledger.acknowledge(sent: at(18_050))
            #expect(ledger.promise(.follower) == nil)
            ledger.connect(granted: .seconds(10))
            ledger.acknowledge(sent: at(18_100))
            #expect(ledger.promise(.follower) == at(28_050))
            #expect(!ledger.needsConnect(.follower))
        }

        @Test func aConnectOfLongAgoIsNotEnoughForANewLease() {
            var ledger = ledger(Row(testDescription: "", steps: [.proof(25_000)], lifetime: 0, expiry: (0, 0)))
            #expect(ledger.expiry(.follower) == at(30_000))
            #expect(ledger.promise(.follower) == nil)
            #expect(ledger.worthwhile(.follower) == at(29_500))
            #expect(ledger.needsConnect(.follower))
            #expect(ledger.promise(.leader) == at(55_000))
        }

        @Test func onlyTheLeadersTickMakesProofsCloser() {
            func expiry(isLeaders: Bool, reconnects: Bool = false) -> Instant? {
                var ledger = ProofLedger(
                    granted: .seconds(3), asked: .seconds(3), tick: nil, syncLimit: nil, openedAt: nil)
                ledger.learn(tick: .milliseconds(200), isLeaders: isLeaders)
                if reconnects { ledger.connect(granted: .seconds(3)) }
                for sent in [0, 130, 260] { ledger.acknowledge(sent: at(sent)) }
                return ledger.expiry(.follower)
            }
            #expect(expiry(isLeaders: true) == at(3000))
            #expect(expiry(isLeaders: false) == nil)
            #expect(expiry(isLeaders: true, reconnects: true) == nil)
        }

        @Test func whatTheDoctorSaysOfTicks() {
            func findings(_ ticks: [Int], _ configured: Int? = nil) -> [StoreFinding] {
                ZooKeeperClusterStore.judge(
                    ticks.enumerated().map { index, tick in
                        let probe = ServerProbe(
                            role: index == 0 ? .leader : .follower, tick: .milliseconds(tick),
                            lifetimes: .milliseconds(tick * 2) ... .milliseconds(tick * 20))
                        return .init(name: "zk\(index + 1)", probe: probe)
                    }, tick: configured.map { .milliseconds($0) })
            }
            let good = findings([2000, 2000, 2000])
            #expect(good.allSatisfy { $0.grade == .fine })
            // Lowering tickTime alone would shorten the leases of clusters with a longer ttl.
            #expect(good.last?.text.contains("a ttl of 4000 to 40000 ms") == true)
            #expect(good.last?.text.contains("maxSessionTimeout") == true)
            let elections = [.milliseconds(2500), .seconds(10), nil].map(ZooKeeperClusterStore.election)
            #expect(elections.map { $0.remedy != nil } == [false, true, true])
            #expect(elections[0].text.hasSuffix("(2500 ms)"))
            #expect(findings([2000, 2000]).contains { $0.remedy?.contains("two survives no failure") == true })
            let mixed = findings([2000, 2000, 500]).filter { $0.grade == .warning }
            #expect(mixed.map { $0.text.contains("zk3 of 1000 to 10000 ms") } == [true])
            let configured = findings([2000, 2000, 2000], 500).filter { $0.grade == .warning }
            #expect(configured.map { $0.text.contains("tick_time is 500 ms") } == [true])
        }
    }
#endif
