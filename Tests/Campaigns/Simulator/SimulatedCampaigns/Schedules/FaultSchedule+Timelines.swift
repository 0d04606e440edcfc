import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the control file of a standby still names the timeline before its own.
extension FaultSchedule {
    static let timelines = [powerCutAfterSwitchover]

    private static let powerCutAfterSwitchover = FaultSchedule(
        name: "timeline: a power cut follows a switchover, and only the standbys return", placings: 6
    ) { stage in
        let cluster = stage.cluster
        let new = stage.others[0]
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: new.name, scheduledAt: nil))
        stage.waitForService(otherThan: stage.old, within: 15_000)
        stage.wait(10_000)
        let standbys = [stage.old, stage.others[1]]
        if stage.placing % 3 < 2 {
            // The standby with less WAL has had a restartpoint, and the other has not.
            let behind = standbys[stage.placing % 3]
            behind.postgres.updateControlFile()
            behind.postgres.isReplicationHeld = true
            stage.wait(200)
        }
        for member in cluster.all { cluster.killHost(member) }
        // Once the leader key has expired, the election begins before the standbys have proven their timelines.
        stage.wait(stage.placing < 3 ? 1000 : 40_000)
        for member in standbys {
            member.postgres.isReplicationHeld = false
            cluster.startHost(member)
        }
        stage.waitForService(otherThan: new, within: 40_000)
    }
}
