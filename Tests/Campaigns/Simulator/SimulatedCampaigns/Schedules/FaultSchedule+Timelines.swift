import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the control file or the WAL receiver of a standby names another timeline than that of its data.
extension FaultSchedule {
    static let timelines = [
        powerCutAfterSwitchover, missedSwitchpoint, pausedAtSwitchpoint, copyInPause, copyOfTwin, testCopy,
        lateSegment,
    ]

    private static let testCopy = FaultSchedule(
        name: "timeline: a standby loses its stream before the agents have found a test copy's timeline", mode: .off,
        writeEvery: .seconds(1), placings: 1
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        cluster.beginArchiveRecovery(segmentSize: 1 << 20, every: .seconds(60))
        stage.wait(2000)
        cluster.archiveTestCopy(of: stage.old, bytes: 2 << 20)
        standby.postgres.isCutOff = true
        stage.wait(5000)
        if standby.postgres.branch != stage.old.postgres.branch {
            cluster.complain("\(standby.name) has restored the WAL of a test copy")
        }
        standby.postgres.isCutOff = false
    }

    /// The standby's host is down during the failover in placing 0. In placing 1, the standby runs without a stream.
    private static let lateSegment = FaultSchedule(
        name: "timeline: the old primary archives its last segment after the failover", mode: .off,
        writeEvery: .seconds(1), placings: 2
    ) { stage in
        let cluster = stage.cluster
        let (standby, new) = (stage.others[0], stage.others[1])
        cluster.beginArchiveRecovery(segmentSize: 1 << 20, every: .seconds(600))
        standby.postgres.isCutOff = true
        if stage.placing == 0 { cluster.killHost(standby) }
        stage.wait(3000)
        new.postgres.isReplicationHeld = true
        cluster.clientsWrite(1 << 20)
        cluster.killHost(stage.old)
        new.postgres.isReplicationHeld = false
        stage.waitForService(otherThan: stage.old, within: 60_000)
        cluster.archiveWAL(of: stage.old)
        if stage.placing == 0 { cluster.startHost(standby) }
        let end = cluster.now + .seconds(15)
        stage.wait("the standby has had time to restore", within: .seconds(20)) { cluster in
            if standby.postgres.isForked(from: new.postgres) {
                cluster.complain("\(standby.name) has restored WAL beyond the switchpoint")
            }
            return cluster.now >= end
        }
        standby.postgres.isCutOff = false
    }

    /// The source goes on running on that timeline until the new leader has copied the remote cluster.
    private static let copyOfTwin = FaultSchedule(
        name: "timeline: a member of a standby cluster is copied from a standby that has followed a promotion by hand",
        mode: .off, isStandbyCluster: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let source = stage.others[0]
        stage.configure { settings, member in
            if member === source { settings.tags = Tags(["clonefrom": true, "nofailover": true]) }
        }
        stage.wait(5000)
        cluster.promoteByHand(stage.old)
        stage.wait("the standbys have the new timeline", within: .seconds(10)) { _ in
            stage.others.allSatisfy { $0.postgres.branch.timeline == Timeline(2) }
        }
        let byHand = source.postgres.branch
        cluster.failOverRemotely()
        stage.wait("every member streams the remote cluster's timeline", within: .seconds(120)) { cluster in
            if cluster.all.contains(where: { $0.postgres.branch == byHand && $0.marker?.origin == .remote }) {
                cluster.complain("a promotion by hand passes for the remote cluster's")
            }
            return cluster.all.allSatisfy {
                $0.postgres.isStreaming && $0.postgres.branch == cluster.remote?.postgres.branch
            }
        }
    }

    private static let copyInPause = FaultSchedule(
        name: "timeline: a paused standby leader streams from a member that is promoted by hand, and is copied",
        mode: .off, isStandbyCluster: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let (new, copy) = (stage.others[0], stage.others[1])
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait(2000)
        cluster.ask(stage.old.name, .failover(candidate: new.name))
        stage.wait("the candidate leads", within: .seconds(20)) { $0.holdsLeaderKey(new) }
        stage.wait(5000)
        cluster.promoteByHand(stage.old)
        stage.wait("the leader streams the new timeline", within: .seconds(10)) { _ in
            new.postgres.isStreaming && new.postgres.branch.timeline == Timeline(2)
        }
        stage.wait(15_000)
        cluster.ask(copy.name, .reinitialize(force: false, fromLeader: true))
        stage.wait(30_000)
        if copy.marker?.origin == .remote { cluster.complain("a promotion by hand passes for the remote cluster's") }
        cluster.failOverRemotely()
        cluster.ask(new.name, .patchConfiguration(["pause": false]))
        stage.wait(30_000)
    }

    private static let pausedAtSwitchpoint = FaultSchedule(
        name: "timeline: replay is paused at the switchpoint, and the agent restarts after the leader is lost",
        isStrict: true, placings: 2
    ) { stage in
        let cluster = stage.cluster
        let (new, paused) = (stage.others[0], stage.others[1])
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: new.name, scheduledAt: nil))
        stage.waitForService(otherThan: stage.old, within: 15_000)
        stage.wait(15_000)
        paused.postgres.run?.isReplayPausedAtSwitchpoint = true
        // It alone confirms the last commits.
        stage.old.postgres.isReplicationHeld = true
        stage.wait(stage.placing == 0 ? 50 : 300)
        cluster.killHost(new)
        cluster.restartAgent(paused)
        stage.old.postgres.isReplicationHeld = false
        stage.wait(60_000)
        paused.postgres.run?.isReplayPausedAtSwitchpoint = false
        stage.waitForService(otherThan: new, within: 40_000)
    }

    /// In odd placings the new leader is lost too, and that standby has the highest position. In the last one, only it is left.
    private static let missedSwitchpoint = FaultSchedule(
        name: "timeline: a standby replays the old primary's last segment beyond the switchpoint", members: 4,
        mode: .off, writeEvery: .seconds(1), placings: 5
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        standby.postgres.isCutOff = true
        stage.wait(3000)
        for member in stage.others { member.postgres.isReplicationHeld = true }
        cluster.clientsWrite(512 << 10)
        cluster.killHost(stage.old)
        for member in stage.others { member.postgres.isReplicationHeld = false }
        stage.waitForService(otherThan: stage.old, within: 60_000)
        stage.wait(3000)
        guard let new = cluster.leader.map({ cluster[$0] }) else { return }
        let chosen = new.postgres.branch.timeline
        cluster.restoreBeyondSwitchpoint(on: standby, from: stage.old, hiddenFor: .seconds(stage.placing < 2 ? 0 : 12))
        standby.postgres.isCutOff = false
        if stage.placing >= 2 {
            stage.wait("the agent sees the new timeline", within: .seconds(12)) { _ in
                standby.machine?.world.sample?.timeline == chosen
            }
        }
        if stage.placing == 4 {
            // Its agent is away until the leader key has expired, or it would stop the standby for a rewind.
            standby.isSupervised = false
            cluster.killAgent(standby)
            for member in stage.others where member !== standby {
                member.postgres.updateControlFile()
                cluster.killHost(member)
            }
            stage.wait(40_000)
            cluster.start(standby)
            stage.waitForService(otherThan: new, within: 90_000)
            return
        }
        if stage.placing % 2 == 0 {
            stage.wait("the standby drops the old primary's WAL", within: .seconds(60)) { _ in
                standby.postgres.branch == new.postgres.branch
            }
            return
        }
        cluster.killHost(new)
        stage.wait("a standby leads", within: .seconds(90)) { $0.leader != nil && $0.leader != new.name }
        if cluster.leader == standby.name {
            cluster.complain("\(standby.name) leads without timeline \(chosen), which another standby has")
        }
    }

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
