import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

/// The simulator hands a member's status to its peers directly. Real agents write it as a document, and read that.
struct PeerStatusRoundTripTests {
    @Test func `a peer reads from the document what the simulator tells it`() throws {
        let (cluster, first, others) = try calmCluster(ttl: .seconds(6)) { settings, _ in
            settings.takeoverAfter = .seconds(1)
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
            settings.bootstrapConfiguration?["failsafe_mode"] = true
        }
        var difference: String?
        var exercised: Set<String> = []
        func compare(_ member: SimulatedMember) {
            guard let told = member.machine?.peerStatus(askedAt: cluster.now), let status = member.machine?.status
            else { return }
            let document = MemberReport.document(status: status, now: member.local(cluster.now))
            var read = PeerStatus.read(name: member.name, document: document, askedAt: cluster.now)
            // It only recognizes the agent of another cluster at a member's address.
            read.scope = nil
            if told != read, difference == nil { difference = "\(told)\nis read as\n\(read)" }
            exercised.formUnion(document[Member.ownField]?.object?.keys ?? [])
        }
        func watch(for time: Duration) {
            cluster.clientsWrite()
            cluster.run(
                until: { cluster in
                    cluster.all.forEach(compare)
                    return false
                }, within: time)
        }
        cluster.ask(first, .switchover(leader: first, candidate: others[0], scheduledAt: nil))
        watch(for: .seconds(5))
        cluster.killHost(cluster[others[0]])
        watch(for: .seconds(8))
        cluster.startHost(cluster[others[0]])
        watch(for: .seconds(5))
        cluster.stopStore()
        watch(for: .seconds(8))
        cluster.emptyStore()
        for member in cluster.all { cluster.killHost(member) }
        cluster.startStore(electsLeader: false)
        for name in others { cluster.startHost(cluster[name]) }
        watch(for: .seconds(3))
        #expect(difference == nil)
        let rare: Set = ["ballot", "candidacy", "handover", "failsafe_granted_to", "lost_cluster", "silent_term"]
        #expect(rare.subtracting(exercised) == [])
    }
}
