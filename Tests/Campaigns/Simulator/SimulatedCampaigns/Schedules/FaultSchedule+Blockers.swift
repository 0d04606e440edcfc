import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    fileprivate static let report = Backend(pid: 77, user: "analyst", application: "report", isActive: true)

    /// Runs for a while, and complains if clients had to wait for longer than `limit` at any time.
    fileprivate func expectGap(below limit: Int, during milliseconds: Int) {
        var servedAt = cluster.now
        var longest = Duration.zero
        cluster.run(
            until: { cluster in
                longest = max(longest, cluster.now - servedAt)
                if cluster.all.contains(where: { $0.canAcknowledge && cluster.isAcknowledged(by: $0) }) {
                    servedAt = cluster.now
                }
                return !cluster.violations.isEmpty
            }, within: .milliseconds(milliseconds))
        if longest > .milliseconds(limit) { cluster.complain("writes stop for \(longest.milliseconds) ms") }
    }

    /// Switches over to the first standby, which has to lead in the end unless it is refused with this reason.
    fileprivate func switchOver(gapBelow limit: Int, within milliseconds: Int = 15_000, refusal: String? = nil) {
        let id = cluster.ask(old.name, .switchover(leader: old.name, candidate: others[0].name, scheduledAt: nil))
        expectGap(below: limit, during: milliseconds)
        let answer = cluster.answer(id)?.text ?? "nothing"
        if !answer.contains(refusal ?? "Successfully") || cluster.leader != (refusal == nil ? others[0] : old).name {
            cluster.complain("the switchover answers: \(answer)")
        }
    }
}

/// Schedules of a change of leader in a cluster that has reports, WAL clients and an archive.
extension FaultSchedule {
    static let blockers = [
        FaultSchedule(name: "blocker: reports block replay on both standbys", placings: 4) { stage in
            var report = Stage.report
            report.isActive = stage.placing != 1
            // The longest replay outlasts the limits of both the preparation and the request.
            let backlog: UInt64 = stage.placing == 2 ? 1500 << 20 : 0
            stage.cluster.clientsWrite(backlog)
            stage.wait(100)
            for node in stage.others { stage.cluster.blockReplay(on: node, backlog: backlog, by: report) }
            if stage.placing == 3 {
                stage.cluster.killHost(stage.old)
                stage.expectGap(below: 3500, during: 10_000)
            } else {
                stage.switchOver(gapBelow: 500, within: 45_000)
            }
            for node in stage.others { node.postgres.run?.replay = nil }
        },
        FaultSchedule(name: "blocker: the candidate's replay is paused or delayed", placings: 3) { stage in
            let cluster = stage.cluster
            let next = stage.others[0]
            let position = next.postgres.lsn
            next.postgres.run?.replay = ModelReplay(
                from: position, since: cluster.now, wait: stage.placing == 0 ? nil : ReplayWait(.delay),
                isPaused: stage.placing == 0)
            cluster.clientsWrite(stage.placing == 1 ? 2 << 20 : 200 << 20)
            stage.wait(100)
            stage.switchOver(gapBelow: 600, refusal: stage.placing == 2 ? "recovery_min_apply_delay" : nil)
            if stage.placing == 2, next.postgres.run?.replay?.wait?.cause != .delay {
                cluster.complain("the delayed replica has lost its delay")
            }
            next.postgres.run?.replay = nil
        },
        FaultSchedule(name: "blocker: a short stop_timeout ends while WAL is under way", placings: 1) { stage in
            let cluster = stage.cluster
            stage.old.settings.stopTimeout = .seconds(10)
            cluster.deliver(stage.old, .settings(stage.old.settings))
            for node in stage.others {
                let replay = ModelReplay(from: node.postgres.lsn, since: cluster.now)
                node.postgres.run?.replay = replay
            }
            cluster.clientsWrite(1 << 30)
            stage.wait(2000)
            cluster.deliver(stage.old, .stopAsked)
            stage.wait(1000)
            for node in stage.others { node.postgres.isReplicationHeld = true }
            cluster.clientsWrite(200 << 20)
            stage.wait(4000)
            if cluster.said(stage.old.name, "switchover.prepared") {
                cluster.complain("the primary is stopped while its candidate lacks WAL")
            }
            for node in stage.others {
                node.postgres.isReplicationHeld = false
                node.postgres.run?.replay = nil
            }
            stage.stopAgent(stage.old)
        },
        FaultSchedule(name: "blocker: a WAL client does not confirm", placings: 4) { stage in
            stage.old.postgres.run?.walClients = [
                WALClient(
                    Backend(pid: 88, application: "feed"), logicalSlot: stage.placing % 2 == 0 ? "feed" : nil, lag: 100)
            ]
            if stage.placing < 2 { return stage.switchOver(gapBelow: 1400) }
            stage.cluster.ask(stage.old.name, .restart(RestartRequest()))
            stage.expectGap(below: 1500, during: 15_000)
        },
        FaultSchedule(name: "blocker: the candidate stops receiving", mode: .off, placings: 3) { stage in
            let cluster = stage.cluster
            let next = stage.others[0]
            let id = cluster.ask(
                stage.old.name, .switchover(leader: stage.old.name, candidate: next.name, scheduledAt: nil))
            stage.wait("a checkpoint begins", within: .seconds(5)) { _ in
                guard let handover = stage.old.machine?.world.handover else { return false }
                return stage.placing == 0 ? !handover.candidates.isEmpty : handover.lap != .first
            }
            next.postgres.isReplicationHeld = true
            cluster.clientsWrite(50 << 20)
            // Its sender's buffer is full.
            let sender = Backend(pid: cluster.senderID(of: next), application: next.name)
            if stage.placing == 1 {
                stage.old.postgres.run?.walClients = [WALClient(sender, logicalSlot: nil, lag: 50 << 20)]
            }
            if stage.placing == 2 {
                stage.wait("the shutdown begins", within: .seconds(5)) { _ in stage.old.job?.job == .stop(.fast) }
                cluster.replicate()
                cluster.crashPostgres(stage.old)
            }
            // After a crash, the others do not wait for a candidate that lacks WAL.
            stage.expectGap(below: stage.placing == 2 ? 1000 : 4000, during: 20_000)
            if cluster.leader == next.name {
                cluster.complain("\(next.name) leads without 50 MB of WAL: \(cluster.answer(id)?.text ?? "")")
            }
            next.postgres.isReplicationHeld = false
        },
        FaultSchedule(name: "blocker: the candidate of an ordered failover pauses", mode: .off, placings: 1) { stage in
            let cluster = stage.cluster
            let next = stage.others[0]
            cluster.ask(stage.old.name, .failover(candidate: next.name))
            stage.wait("the last checkpoint begins", within: .seconds(5)) { _ in
                stage.old.machine?.world.handover.map { $0.lap != .first } == true
            }
            next.postgres.isReplicationHeld = true
            let sender = Backend(pid: cluster.senderID(of: next), application: next.name)
            stage.old.postgres.run?.walClients = [WALClient(sender, logicalSlot: nil, lag: 1 << 20)]
            stage.wait(3000)
            if stage.old.postgres.run?.walClients.isEmpty != false {
                cluster.complain("\(next.name) has lost its WAL sender, although it leads in any case")
            }
            next.postgres.isReplicationHeld = false
            stage.old.postgres.run?.walClients = []
            stage.waitForService(otherThan: stage.old, within: 1000)
        },
        FaultSchedule(name: "blocker: the rest of a segment crosses a slow link", placings: 1) { stage in
            stage.old.postgres.segmentRest = 16 << 20
            for node in stage.others { node.postgres.linkRate = 64 << 10 }
            stage.switchOver(gapBelow: 6500)
            for node in stage.others { node.postgres.linkRate = nil }
        },
        FaultSchedule(name: "blocker: the archive hangs, or has the next timeline", placings: 4) { stage in
            let cluster = stage.cluster
            let next = stage.old.postgres.branch.timeline.next
            for node in stage.others {
                node.postgres.archive = stage.placing == 1 ? [next] : []
                if stage.placing % 2 == 0 { node.postgres.hangingCommand = .restore }
            }
            stage.wait(11_000)
            if stage.placing < 2 {
                stage.switchOver(gapBelow: 500)
            } else {
                if stage.placing == 3 {
                    // The leader is lost when its candidate has just suspended the command.
                    cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: nil, scheduledAt: nil))
                    stage.wait("the archive is bypassed", within: .seconds(5)) { _ in
                        stage.others.allSatisfy { $0.postgres.run?.bypassesArchive == true }
                    }
                }
                cluster.killHost(stage.old)
                stage.expectGap(below: 7000, during: 15_000)
            }
            for node in stage.others { node.postgres.hangingCommand = nil }
        },
        FaultSchedule(
            name: "blocker: a failover is ordered while the leader is silent", members: 4, mode: .on, placings: 2
        ) {
            stage in
            let candidate = (stage.placing == 0 ? stage.voters : stage.bystanders)[0]
            stage.cluster.pauseHost(stage.old)
            stage.cluster.ask(candidate.name, .failover(candidate: candidate.name))
            stage.waitForService(otherThan: stage.old, within: 4000)
        },
        FaultSchedule(name: "blocker: the leader is lost long after a move to another store", placings: 1) { stage in
            stage.cluster.migrate()
            stage.wait(20_000)
            if stage.cluster.store.migration?.value.state != .here {
                stage.cluster.complain("the cluster has not moved")
            }
            stage.cluster.killHost(stage.old)
            stage.waitForService(otherThan: stage.old, within: 4500)
        },
        FaultSchedule(name: "blocker: the store is unreachable when the leader's agent exits", placings: 3) { stage in
            let cluster = stage.cluster
            // Nothing but the release frees the key early.
            if stage.placing == 0 { stage.configure { settings, _ in settings.takeoverAfter = .zero } }
            cluster.begin(Fault(.stopAgent, at: .zero, lasts: .seconds(60), target: stage.old.index))
            stage.wait("PostgreSQL is stopped", within: .seconds(10)) { _ in stage.old.job?.job == .stop(.fast) }
            cluster.cutStore(stage.old)
            stage.wait(2000)
            if stage.placing == 0 { cluster.joinStore(stage.old) }
            if stage.placing == 2 { stage.wait("the agent exits", within: .seconds(30)) { _ in !stage.old.hasMachine } }
            stage.waitForService(otherThan: stage.old, within: stage.placing == 0 ? 3000 : 8000)
        },
    ]
}
