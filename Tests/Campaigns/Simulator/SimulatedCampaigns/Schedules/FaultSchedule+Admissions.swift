import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the key `sync` could name a standby that lacks acknowledged commits.
extension FaultSchedule {
    static let admissions = [firstAdmission, stricterQuorum, onlyRemote]

    /// Sessions begin to wait only when the checkpointer has taken up the new value, which can take seconds.
    private static let firstAdmission = FaultSchedule(
        name: "admission: the first standby returns to a primary that commits alone", members: 2, placings: 4
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        cluster.killHost(standby)
        stage.wait("the primary commits alone", within: .seconds(60)) { _ in stage.old.postgres.standbyNames.number == 0
        }
        stage.wait(500 * stage.placing)
        cluster.startHost(standby)
        stage.wait("/sync names the standby", within: .seconds(60)) { _ in !stage.voters.isEmpty }
        stage.loseWithLastCommits(stage.old)
    }

    /// With `ANY 1`, one voter may lag. It must catch up before it may lead without the other's vote: because commits now wait
    /// for both, or because the other has left.
    private static let stricterQuorum = FaultSchedule(
        name: "admission: the quorum becomes stricter while a voter lags", placings: 2
    ) { stage in
        let cluster = stage.cluster
        let (prompt, lagging) = (stage.others[0], stage.others[1])
        lagging.postgres.isReplicationHeld = true
        stage.wait(100)
        let acknowledged = prompt.postgres.lsn
        if stage.placing == 0 {
            stage.configure { settings, _ in settings.synchronous.count = 2 }
        } else {
            stage.stopAgent(prompt)
        }
        func leadsAlone(_ cluster: SimulatedCluster) -> Bool {
            cluster.store.sync?.value.quorum == 0 && stage.voters.contains { $0 === lagging }
        }
        if cluster.run(until: leadsAlone, within: .seconds(10)) != nil, lagging.postgres.lsn < acknowledged {
            cluster.complain("/sync lets \(lagging.name) lead alone, although it lacks acknowledged commits")
        }
        lagging.postgres.isReplicationHeld = false
        stage.wait("the voter is admitted when it has caught up", within: .seconds(30), until: leadsAlone)
    }

    private static let onlyRemote = FaultSchedule(
        name: "admission: remote_only in strict mode loses its remote standby", isStrict: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let far = stage.others[1]
        stage.configure { settings, member in
            settings.tags.values["zone"] = member === far ? "west" : "east"
            settings.synchronous.zones = .remoteOnly
            settings.synchronous.isZoneStrict = true
        }
        stage.wait("only the remote standby votes", within: .seconds(30)) { _ in stage.voters.map(\.name) == [far.name]
        }
        cluster.killHost(far)
        stage.wait(100)
        if cluster.run(until: { $0.isAcknowledged(by: stage.old) }, within: .seconds(45)) != nil {
            cluster.complain("\(stage.old.name) acknowledges commits that the other zone lacks")
        }
    }
}
