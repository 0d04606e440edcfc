import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// An answer counts only for the member and the cluster that it names, and every member is asked.
struct AddressStories {
    @Test(arguments: [
        (#"{"patroni":{"name":"pg1","scope":"demo"}}"#, true),
        (#"{"patroni":{"name":"pg1","scope":"/service/demo/"}}"#, true),
        (#"{"patroni":{"scope":"demo"}}"#, true), ("{}", true),
        (#"{"patroni":{"name":"pg2","scope":"demo"}}"#, false),
        (#"{"patroni":{"name":"pg1","scope":"other"}}"#, false), (#"{"patroni":{"scope":"other"}}"#, false),
        (#"{"patroni":{"name":"pg1","scope":"demo"},"x_matriarch":{"instance":"own"}}"#, false),
    ])
    func `an answer is a namesake's unless it says otherwise`(text: String, isNamesake: Bool) throws {
        let own = MemberIdentity(name: "pg1", scope: "demo", connURL: "", apiURL: "", instance: "own")
        #expect(NameCheck.mayBeNamesake(try JSONValue.parse(text), of: own) == isNamesake)
    }

    @Test func `any name fits into a header`() {
        #expect(Responder.headerValue("db-01.example/ä %\r\n") == "db-01.example/%c3%a4%20%25%0d%0a")
    }

    enum Difference: CaseIterable { case name, scope, data }

    @Test(arguments: Difference.allCases)
    func `another agent gives no position, heartbeat or grant for a member`(difference: Difference) throws {
        let (cluster, leader, others) = try calmCluster()
        var machine = try #require(cluster[leader].machine)
        let name = others[0]
        let own = try #require(cluster[name].status(askedAt: machine.world.now))
        var status = own
        switch difference {
        case .name: status.otherName = "other"
        case .scope: status.scope = "other"
        case .data: status.systemIdentifier = "42"
        }
        let grant = GrantAnswer.granted(nil, position: nil)
        machine.handle(status)
        machine.heartbeatPunctual(name)
        #expect(machine.world.peers.isUnreachable(name) && machine.world.peers.lateSince(name) != nil)
        #expect(machine.world.verified(grant, from: name).objection?.contains("its address") == true)
        #expect(machine.world.peers.worthAskingAgain[name] != nil)
        machine.handle(own)
        #expect(!machine.world.peers.isUnreachable(name) && machine.world.peers.lateSince(name) == nil)
        #expect(machine.world.verified(grant, from: name) == grant)
    }

    @Test func `a member is not unreachable at an address at which it was not asked`() {
        var peers = PeerTable()
        _ = peers.watch([PeerAddress(name: "pg2", apiURL: "http://a"), PeerAddress(name: "pg3", apiURL: "http://b")])
        for name in ["pg2", "pg3"] { _ = peers.missed(name, at: SimulatedCluster.origin) }
        _ = peers.watch([PeerAddress(name: "pg2", apiURL: "http://c"), PeerAddress(name: "pg3", apiURL: "http://b")])
        #expect(!peers.isUnreachable("pg2") && peers.isUnreachable("pg3"))
    }

    @Test func `members that keep joining are asked, but do not hold up an election for ever`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        for name in [leader, others[1]] { cluster.killHost(cluster[name]) }
        let session = cluster.store.open(lifetime: .seconds(600), at: cluster.now)
        var joined = 0
        func join() {
            joined += 1
            var member = Member(name: "new\(joined)", state: .starting)
            member.apiURL = "http://new\(joined):8008/patroni"
            cluster.aliens[member.name] = { nil }
            cluster.store.putAlien(member, session: session)
            cluster.signalAll()
        }
        while cluster.store.leader != nil, joined < 100 {
            join()
            cluster.run(for: .milliseconds(300))
        }
        let began = cluster.now
        let early = joined
        while cluster.leader == nil, cluster.now < began + .seconds(30) {
            join()
            cluster.run(for: .milliseconds(300))
        }
        #expect(cluster.leader == others[0] && cluster.now - began < .seconds(9), "\(cluster.story())")
        let decision = try #require(cluster.lines.last { $0.decision.rule == "race.acquire" }?.decision)
        let unheard = decision["silent"]?.array?.compactMap(\.string) ?? []
        #expect(unheard.contains("new\(early + 1)"))
        #expect(decision["joined"]?.array?.isEmpty == false)
        // Only the members beyond the limit were passed over.
        #expect(cluster.violations.allSatisfy { text in !unheard.contains { text.hasSuffix("asked \($0)") } })
    }
}
