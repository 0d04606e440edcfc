import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// Each placing has its own events. Even ones have a `restore_command`, and every third has a slow archive.
    fileprivate func changeLeaders(losesHosts: Bool, hasMirror: Bool = false) {
        var random = SplitMix(seed: UInt64(placing))
        let takes: Duration = placing % 3 == 0 ? .seconds(2) : .milliseconds(50)
        cluster.beginArchiving(
            ModelArchive(takes: takes, canReadBack: hasMirror || placing % 2 == 0, mirror: hasMirror ? [] : nil))
        wait(20_000)
        cluster.archivesFrom = old.wal.end
        for _ in 0..<6 {
            cluster.walArchive?.isDown = random.percent(40)
            cluster.walArchive?.isMirrorDown = hasMirror && random.percent(70)
            wait(1000 + random.below(25_000))
            guard let leader = cluster.leader.flatMap(cluster.member),
                let other = random.pick(cluster.all.filter { $0 !== leader })
            else { return cluster.complain("there is no leader") }
            if losesHosts, random.percent(50) {
                cluster.hasLostHost = true
                cluster.killHost(leader)
                waitForService(otherThan: leader, within: 40_000)
                wait(random.below(30_000))
                cluster.heal(except: nil)
            } else {
                _ = cluster.ask(leader.name, .switchover(leader: leader.name, candidate: other.name, scheduledAt: nil))
                wait(random.below(10_000))
            }
            cluster.walArchive?.isDown = false
            cluster.walArchive?.isMirrorDown = false
            wait("the cluster is whole again", within: .seconds(120)) { $0.isHealthy($0.all) }
            wait(5000)
        }
        cluster.walArchive?.takes = .milliseconds(50)
        wait(60_000)
        judgeArchive()
    }

    /// Waits until so many segments are in the leader's queue, and returns them.
    fileprivate func backlog(of count: Int) -> [String] {
        wait("segments wait for the archive", within: .seconds(300)) {
            $0.walSurvey(self.old).names(.ready).count >= count
        }
        return cluster.walSurvey(old).names(.ready)
    }

    /// After the remedy for the files that are reported as unconfirmed, the archive is complete and nothing is left.
    fileprivate func judgeArchive() {
        guard let leader = cluster.leader.flatMap(cluster.member) else { return cluster.complain("there is no leader") }
        let data = cluster.walSurvey(leader)
        for name in cluster.all.flatMap({ $0.machine?.status.archive.unconfirmed ?? [] }) {
            if !cluster.hasLostHost { cluster.complain("\(name) is unconfirmed after planned changes alone") }
            cluster.walArchive?.files[name] = nil
        }
        wait(60_000)
        let names = data.names(in: RangeSet(cluster.archivesFrom..<data.end), limit: .max)
        if let name = names.first(where: { cluster.walArchive?.has($0) != true }) {
            cluster.complain("the archive lacks \(name)")
        }
        for node in cluster.all {
            // The copies of a file that is passed over stay for an hour.
            let passed = cluster.all.flatMap { $0.machine?.world.archiveLedger.passedFiles ?? [] }
            let left = (node.machine?.status.archive.warnings ?? []) + node.wal.kept.subtracting(passed).sorted()
            if let first = left.first { cluster.complain("\(node.name) is left with: \(first)") }
            if node.wal.files.count(where: { cluster.walSurvey(node).range(of: $0.key) != nil }) > 30 {
                cluster.complain("\(node.name) retains WAL that is archived")
            }
        }
    }
}

/// Schedules in which the leader changes while its archiver is behind.
extension FaultSchedule {
    static let archives = [
        FaultSchedule(name: "archive: switchovers with a slow or unreachable archive", placings: 12) {
            $0.changeLeaders(losesHosts: false)
        },
        FaultSchedule(name: "archive: hosts are lost with a backlog", placings: 24) {
            $0.changeLeaders(losesHosts: true)
        },
        FaultSchedule(name: "archive: one of two destinations is unreachable", placings: 8) {
            $0.changeLeaders(losesHosts: true, hasMirror: true)
        },
        FaultSchedule(name: "archive: a leader with a backlog leaves no record", placings: 2) { stage in
            let cluster = stage.cluster
            cluster.beginArchiving(ModelArchive(takes: .milliseconds(50), canReadBack: stage.placing == 1))
            stage.wait(20_000)
            let start = stage.old.wal.end
            // Without a record, the standbys retain nothing.
            cluster.archivesFrom = .last
            cluster.walArchive?.isDown = true
            _ = stage.backlog(of: 6)
            cluster.hasLostHost = true
            cluster.killHost(stage.old)
            stage.wait(500)
            guard var status = cluster.store.status?.value else { return cluster.complain("there is no status") }
            status.archive = nil
            cluster.store.writeByHand(.putStatus(status))
            stage.waitForService(otherThan: stage.old, within: 40_000)
            cluster.walArchive?.isDown = false
            stage.wait(5000)
            cluster.heal(except: nil)
            stage.wait(90_000)
            cluster.archivesFrom = start
            stage.judgeArchive()
        },
        FaultSchedule(name: "archive: only the first destination has a backlog", placings: 1) { stage in
            let cluster = stage.cluster
            cluster.beginArchiving(ModelArchive(takes: .milliseconds(50), mirror: []))
            stage.wait(20_000)
            cluster.archivesFrom = stage.old.wal.end
            cluster.walArchive?.isMirrorDown = true
            // As pgBackRest's asynchronous mode does.
            for name in stage.backlog(of: 14) { cluster.walArchive?.files[name] = true }
            cluster.hasLostHost = true
            cluster.killHost(stage.old)
            stage.wait("the backlog is read back", within: .seconds(60)) { cluster in
                cluster.all.contains { $0.machine?.world.archiveLedger.equalBacklog != nil }
            }
            stage.wait(20_000)
            cluster.walArchive?.isMirrorDown = false
            cluster.heal(except: nil)
            stage.wait(90_000)
            stage.judgeArchive()
        },
        FaultSchedule(name: "archive: the leader's own segment is torn", placings: 2) { stage in
            let cluster = stage.cluster
            cluster.beginArchiving(ModelArchive(takes: .milliseconds(50), canReadBack: stage.placing == 0))
            stage.wait(20_000)
            cluster.archivesFrom = stage.old.wal.end
            cluster.walArchive?.isDown = true
            stage.wait(10_000)
            let waiting = cluster.walSurvey(stage.old).names(.ready)
            guard waiting.count > 1 else { return cluster.complain("no segments wait for the archive") }
            cluster.hasLostHost = true
            cluster.walArchive?.files[waiting[0]] = false
            cluster.walArchive?.isDown = false
            stage.wait("the next segment is archived", within: .seconds(120)) { $0.walArchive?.has(waiting[1]) == true }
            stage.wait(60_000)
            stage.judgeArchive()
        },
        FaultSchedule(name: "archive: the last command outlasts the lease", placings: 1) { stage in
            stage.cluster.beginArchiving(ModelArchive(takes: .seconds(50)))
            stage.wait("the archiver runs", within: .seconds(10)) { _ in stage.old.wal.isArchiving }
            _ = stage.cluster.ask(
                stage.old.name, .switchover(leader: stage.old.name, candidate: stage.others[0].name, scheduledAt: nil))
            stage.waitForService(otherThan: stage.old, within: 3000)
            stage.wait(55_000)
        },
    ]
}
