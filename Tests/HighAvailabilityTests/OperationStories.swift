import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// Which operation excludes which, and on which view a request is judged.
struct OperationStories {
    private func answer(_ cluster: SimulatedCluster, _ name: String, _ request: OperatorRequest) -> OperatorAnswer? {
        let id = cluster.ask(name, request)
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(60))
        return cluster.answer(id)
    }

    /// Lets the leader see a changed key of a member, and changes it back without a notification.
    private func mislead(
        _ cluster: SimulatedCluster, _ leader: String, about name: String, _ change: (inout Member) -> Void
    ) throws {
        let key = try #require(cluster.store.members[name])
        var changed = key
        change(&changed.value)
        cluster.store.members[name] = changed
        cluster[leader].machine?.world.store.reads.want()
        cluster.run(until: { $0[leader].machine?.status.view?.member(name) == changed.value }, within: .seconds(30))
        try #require(cluster[leader].machine?.status.view?.member(name) == changed.value)
        cluster.store.members[name] = key
    }

    @Test func `a member that ran Patroni in the last view does not prevent a rolling restart`() throws {
        let (cluster, leader, others) = try calmCluster()
        try mislead(cluster, leader, about: others[0]) { $0.guardCoverage = nil }
        let answer = answer(cluster, leader, .rollingRestart(.init()))
        #expect(answer?.code == .accepted, "\(answer?.text ?? "")")
    }

    @Test func `a request that the last view would refuse is judged by a new one`() throws {
        let (cluster, leader, others) = try calmCluster()
        let key = try #require(cluster.store.members[others[0]])
        cluster.store.members[others[0]] = nil
        cluster[leader].machine?.world.store.reads.want()
        cluster.run(until: { $0[leader].machine?.status.view?.member(others[0]) == nil }, within: .seconds(30))
        cluster.store.members[others[0]] = key
        let answer = answer(cluster, leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        #expect(answer?.isSuccess == true, "\(answer?.text ?? "")")
    }

    @Test func `a rolling restart is refused while a restore is prepared, unless it is for later`() throws {
        let (cluster, leader, others) = try calmCluster()
        let reserve = RestoreRequest.reserve("r", member: others[0], above: Timeline(1), target: nil)
        try #require(answer(cluster, others[0], .restore(reserve))?.isSuccess == true)
        var request = RollingRestartRecord.Request()
        #expect(answer(cluster, leader, .rollingRestart(request))?.text.contains("restore is being prepared") == true)
        request.scheduledAt = cluster.wall + .seconds(3600)
        #expect(answer(cluster, leader, .rollingRestart(request))?.code == .accepted)
    }

    @Test func `of two operations that both run in the cluster, at least one excludes the other`() {
        let lasting: [ClusterOperation] = [.restore, .rollingRestart, .migration, .demotion]
        for one in lasting {
            #expect(one.obstacle(among: [one: .running]) == nil)
            for other in lasting where other != one {
                #expect(one.obstacle(among: [other: .running]) ?? other.obstacle(among: [one: .running]) != nil)
            }
        }
    }
}
