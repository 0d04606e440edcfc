#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import Testing

    @testable import ZooKeeperStore

    @Suite struct ZooKeeperProofTests {
        private func at(_ milliseconds: Int) -> Instant { Instant(nanoseconds: Int64(milliseconds) * 1_000_000) }

        private func ledger(
            _ lifetime: Int, asked: Int? = nil, tick: Int? = nil, syncLimit: Int? = nil, proofs: [Int] = []
        ) -> ProofLedger {
            var ledger = ProofLedger(
                granted: .milliseconds(lifetime), asked: .milliseconds(asked ?? lifetime),
                tick: tick.map { .milliseconds($0) }, syncLimit: syncLimit, openedAt: nil)
            for proof in proofs { ledger.acknowledge(sent: at(proof)) }
            return ledger
        }

        @Test func theLeaderTakesTheLatestProof() {
            #expect(ledger(3000).expiry(.leader) == nil)
            #expect(ledger(3000, proofs: [100]).expiry(.leader) == at(3100))
            #expect(ledger(3000, proofs: [100, 850]).expiry(.leader) == at(3850))
        }

        @Test func aFollowerTakesTheProofTwoBefore() {
            #expect(ledger(3000, proofs: [0]).expiry(.follower) == nil)
            #expect(ledger(3000, proofs: [0, 500]).expiry(.follower) == nil)
            #expect(ledger(3000, proofs: [0, 500, 1000]).expiry(.follower) == at(3000))
            #expect(ledger(3000, proofs: [0, 500, 1000, 1500]).expiry(.follower) == at(3500))
        }

        @Test func proofsOfLongAgoProveNothing() {
            #expect(ledger(3000, proofs: [0, 500, 9000]).expiry(.follower) == nil)
            #expect(ledger(3000, proofs: [0, 500, 9000, 9500]).expiry(.follower) == nil)
            #expect(ledger(3000, proofs: [0, 500, 9000, 9500, 10_000]).expiry(.follower) == at(12_000))
        }

        @Test(arguments: [false, true]) func oldProofsBeginNoLease(holding: Bool) {
            var idle = ledger(30_000, proofs: [0, 5000, 10_000])
            idle.renew(holding: false)
            #expect(idle.promise(.follower) == at(30_000))
            // The session would be certain for 10 more seconds, and a promotion needs 12.
            idle.renew(holding: holding)
            idle.acknowledge(sent: at(25_000))
            #expect(idle.expiry(.follower) == at(35_000))
            #expect(idle.promise(.follower) == nil && idle.needsConnect(.follower))
            #expect(!idle.needsConnect(.follower, roundTrip: .seconds(3)))
            for (back, isUrgent) in [(8000, false), (16_000, true), (23_000, false)] as [(Int64, Bool)] {
                var slow = ProofLedger(
                    granted: .seconds(30), asked: .seconds(30), tick: nil, syncLimit: nil, openedAt: at(0))
                slow.acknowledge(sent: at(0))
                #expect(slow.promise(.leader) == at(30_000))
                slow.connect(granted: .seconds(30))
                slow.acknowledge(sent: at(0) + .milliseconds(back))
                #expect(slow.needsConnect(.follower, roundTrip: .seconds(3)) == isUrgent)
            }
            idle.connect(granted: .seconds(30))
            idle.acknowledge(sent: at(25_100))
            #expect(idle.promise(.follower) == at(55_000))
        }

        @Test func aRunningLeaseTakesWhatOldProofsGive() {
            var leading = ledger(30_000, proofs: [0, 5000, 10_000])
            #expect(leading.promise(.follower) == at(30_000))
            leading.acknowledge(sent: at(25_000))
            #expect(leading.promise(.follower) == at(35_000) && !leading.needsConnect(.follower))
        }

        @Test func proofsTooCloseDoNotCountOneByOne() {
            // Tick 500: a ping each 250 ms.
            #expect(ledger(3000, tick: 500, proofs: [0, 10, 20, 30]).expiry(.follower) == nil)
            #expect(ledger(3000, tick: 500, proofs: [0, 20, 300, 320, 600]).expiry(.follower) == at(3020))
            #expect(ledger(3000, tick: 500, proofs: [0, 274, 548]).expiry(.follower) == nil)
            #expect(ledger(3000, tick: 500, proofs: [0, 275, 550]).expiry(.follower) == at(3000))
        }

        @Test func aProofThatShowsNothingYetCanWait() {
            #expect(ledger(3000, tick: 500).worthwhile(.follower) == nil)
            #expect(ledger(3000, tick: 500, proofs: [0]).worthwhile(.follower) == at(275))
            #expect(ledger(3000, tick: 500, proofs: [0, 100]).worthwhile(.follower) == at(275))
            #expect(ledger(3000, tick: 500, proofs: [0, 300]).worthwhile(.follower) == at(575))
            #expect(ledger(3000, tick: 500, proofs: [0, 300, 575]).worthwhile(.follower) == nil)
            #expect(ledger(3000, tick: 500, proofs: [0]).worthwhile(.leader) == nil)
        }

        @Test func manyProofsAreForgottenInTime() {
            var many = ledger(3000, tick: 500)
            for number in 0..<10_000 { many.acknowledge(sent: at(number)) }
            #expect(many.proofs.count <= 64)
            let exact = at(9999 - 550 + 3000)
            #expect((many.expiry(.follower) ?? at(0)) <= exact)
            #expect((many.expiry(.follower) ?? at(0)) > exact - .milliseconds(60))
            #expect(many.expiry(.leader) == at(12_999))
        }

        @Test func aLateAnswerCountsForNothingNewer() {
            var late = ledger(3000, proofs: [500, 1000])
            late.acknowledge(sent: at(700))
            #expect(late.expiry(.leader) == at(4000))
            late.connect(granted: .seconds(3))
            #expect(late.expiry(.leader) == nil)
        }

        @Test func intervals() {
            #expect(ledger(3000).interval(.standalone) == .milliseconds(750))
            // The connection may move to a follower at any time.
            #expect(ledger(3000).interval(.leader) == .milliseconds(500))
            #expect(ledger(3000).interval(.follower) == .milliseconds(500))
            // Half a tick and 50 ms at least.
            #expect(ledger(3000, tick: 1000).interval(.follower) == .milliseconds(550))
            #expect(ledger(30_000, tick: 2000).interval(.follower) == .seconds(5))
            // More was granted than requested: the minimum session timeout of two ticks shows the tick.
            #expect(ledger(4000, asked: 3000).interval(.follower) == .milliseconds(1050))
        }

        @Test func provingMoreOftenHelpsOnlyWhereEachProofCounts() {
            #expect(ledger(3000, tick: 500).intervalsBehind(.follower) == 2)
            #expect(ledger(30_000).intervalsBehind(.follower) == 2)
            #expect(ledger(3000, tick: 500).intervalsBehind(.leader) == 0)
            #expect(ledger(3000, tick: 500).intervalsBehind(.standalone) == 0)
            // Five intervals until F would be shorter than the gap.
            #expect(ledger(3000).intervalsBehind(.follower) == 0)
        }

        @Test func everyProofAtItsTimeKeepsTheLeaseAlive() {
            for (lifetime, tick) in [(3000, 500), (30_000, 2000), (6000, 1000), (1500, 200)] {
                for role in [ServerRole.standalone, .leader, .follower] {
                    var run = ledger(lifetime, tick: tick)
                    let interval = run.interval(role)
                    for step in 0..<20 {
                        run.acknowledge(sent: at(0) + interval * step)
                        guard step >= 2 else { continue }
                        let left = (run.expiry(role) ?? at(0)) - (at(0) + interval * step)
                        #expect(left >= interval * 3, "\(lifetime) \(tick) \(role)")
                    }
                }
            }
        }

        @Test func heartbeatsGiveWayToTheOutageThatTheLeaseMustOutlast() {
            var slow = ledger(30_000, tick: 2000, syncLimit: 5)
            #expect(slow.lag(.leader) == .seconds(17))
            slow.shortestLease = .milliseconds(15_400)
            #expect(slow.heartbeat == nil && slow.lag(.leader) == .zero)
            #expect(slow.shortestInterval(.follower) == .milliseconds(1050) && slow.shortestInterval(.leader) == .zero)
            var fast = ledger(30_000, tick: 500, syncLimit: 5)
            fast.shortestLease = slow.shortestLease
            #expect(fast.heartbeat != nil && fast.lag(.follower) == .milliseconds(6500))
        }

        @Test func heartbeatsAloneNeedRoom() {
            // T 30 s, tick 2 s, syncLimit 5, r 3 s: E = s + 13 s.
            let roomy = ledger(30_000, tick: 2000, syncLimit: 5)
            #expect(roomy.interval(.follower) == .seconds(3))
            #expect(roomy.expiry(heartbeatSent: at(1000)) == at(14_000))
            #expect(ledger(30_000, tick: 2000, syncLimit: 10).heartbeat == nil)
            #expect(ledger(3000, tick: 500, syncLimit: 5).heartbeat == nil)
            #expect(ledger(30_000, syncLimit: 5).heartbeat == nil)
        }

        @Test func whatAServerSaysOfItself() {
            #expect(ServerProbe.role(in: "Zookeeper version: 3.8.0\nMode: leader\nNode count: 5\n") == .leader)
            #expect(ServerProbe.role(in: "Mode: standalone\n") == .standalone)
            #expect(ServerProbe.role(in: "Mode: follower\n") == .follower)
            #expect(ServerProbe.role(in: "Mode: observer\n") == .follower)
            #expect(ServerProbe.role(in: "Mode: read-only\n") == nil)
            #expect(ServerProbe.role(in: "This ZooKeeper instance is not currently serving requests\n") == nil)
            #expect(ServerProbe.tick(in: "clientPort=2181\ntickTime=500\n") == .milliseconds(500))
            #expect(ServerProbe.tick(in: "conf is not executed because it is not in the whitelist.\n") == nil)
            let limits = "tickTime=500\nminSessionTimeout=1000\nmaxSessionTimeout=10000\n"
            #expect(ServerProbe.lifetimes(in: limits) == .seconds(1) ... .seconds(10))
            #expect(ServerProbe.lifetimes(in: "minSessionTimeout=9\nmaxSessionTimeout=8\n") == nil)
            #expect(ServerProbe.lifetimes(in: "tickTime=500\n") == nil)
            let servers = (1...4).map { ServerAddress(host: "10.0.0.\($0)", port: 2181) }
            let answers: [ServerProbe?] = [
                nil, ServerProbe(role: .follower), ServerProbe(role: nil), ServerProbe(role: .leader),
            ]
            #expect(
                ServerProbe.order(servers, answers).map(\.host) == ["10.0.0.4", "10.0.0.2", "10.0.0.3", "10.0.0.1"])
        }

        @Test func ownWritesExplainVersions() {
            var node = TrackedNode()
            #expect(node.explains(7, created: 5))
            node.begin()
            node.recreated()
            #expect(node.explains(0, created: 5))
            #expect(!node.explains(1, created: 5))
            // One is on its way, so its effect may be visible before our own.
            node.begin()
            #expect(node.explains(0, created: 5))
            #expect(node.explains(1, created: 5))
            #expect(!node.explains(2, created: 5))
            node.wrote(1, created: 5)
            #expect(!node.isForeign)
            // A read may be older than what is already known.
            #expect(node.explains(0, created: 5))
            #expect(!node.explains(1, created: 9))
            // A lost answer allows for one more step, until a read after a sync.
            node.begin()
            node.lostAnswer()
            #expect(node.explains(2, created: 5))
            node.adopt(1, created: 5, lostBefore: 1)
            #expect(!node.explains(2, created: 5))
            node.begin()
            node.refused()
            #expect(!node.explains(2, created: 5))
        }

        @Test func aStepTooFarIsSomebodyElses() {
            var node = TrackedNode()
            node.adopt(3, created: 5, lostBefore: 0)
            node.begin()
            node.wrote(4, created: 5)
            #expect(!node.isForeign)
            node.begin()
            node.wrote(6, created: 5)
            #expect(node.isForeign)
            #expect(!node.explains(6, created: 5))
            var other = TrackedNode()
            other.adopt(3, created: 5, lostBefore: 0)
            other.begin()
            other.wrote(1, created: 8)
            #expect(other.isForeign)
            other.begin()
            other.recreated()
            #expect(!other.isForeign)
        }
    }
#endif
