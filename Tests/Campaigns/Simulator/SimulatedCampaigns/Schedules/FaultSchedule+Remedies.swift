import ClusterModel
import HighAvailability
import Simulation

/// Schedules that provoke a remedy, which must end when its cause has ended.
extension FaultSchedule {
    static let remedies = [hungRestoreCommand, copiedCascade]

    private static let copiedCascade = FaultSchedule(
        name: "back to normal: a cascading standby is reinitialized", writeEvery: .seconds(1), placings: 1
    ) { stage in
        let (source, standby) = (stage.others[0], stage.others[1])
        stage.configure { settings, node in
            if node === standby { settings.tags.values["replicatefrom"] = .string(source.name) }
        }
        stage.wait(20_000)
        stage.cluster.ask(standby.name, .reinitialize(force: false, fromLeader: false))
        stage.wait("the data is replaced", within: .seconds(30)) { _ in standby.isIncomplete }
        stage.wait(20_000)
        let before = standby.counts["sample", default: 0]
        stage.wait(30_000)
        let samples = standby.counts["sample", default: 0] - before
        if samples > 10 {
            stage.cluster.complain(
                "not back to normal: \(standby.name) queries its server \(samples) times in three loops")
        }
    }

    /// In even placings, the archive remains the standby's only source of WAL. In some, its agent is restarted.
    static let hungRestoreCommand = FaultSchedule(
        name: "back to normal: restore_command hangs for a while", mode: .off, writeEvery: .seconds(1), placings: 8
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        cluster.beginArchiveRecovery(segmentSize: 1 << 20, every: .seconds(2))
        standby.postgres.isCutOff = true
        standby.postgres.hangingCommand = .restore
        stage.wait("the command is left out", within: .seconds(600)) { _ in
            standby.postgres.run?.leftOut == [.restore]
        }
        stage.wait(stage.placing & 2 == 0 ? 1000 : 900_000)
        if stage.placing & 4 != 0 { cluster.restartAgent(standby) }
        standby.postgres.hangingCommand = nil
        if stage.placing & 1 == 0 {
            let position = stage.old.postgres.lsn
            cluster.clientsWrite(2 << 20)
            stage.wait(
                "not back to normal: \(standby.name) replays from the archive again",
                within: SimulatedCluster.remediesEndWithin
            ) { _ in standby.postgres.lsn > position }
        }
        standby.postgres.isCutOff = false
    }
}
