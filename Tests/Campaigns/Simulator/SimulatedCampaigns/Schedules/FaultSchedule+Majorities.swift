import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// Waits, and complains if the first leader refuses a write meanwhile.
    fileprivate func expectWrites(seconds: Int) {
        let refused = cluster.run(
            until: { !old.canAcknowledge || !$0.isAcknowledged(by: old) || !$0.violations.isEmpty },
            within: .seconds(seconds))
        if refused != nil, cluster.violations.isEmpty { cluster.complain("\(old.name) refuses writes") }
    }

    /// These members keep the store and each other. The rest, with the leader, loses the store.
    fileprivate func split(_ side: some Collection<SimulatedMember>) {
        let rest = cluster.all.filter { member in !side.contains { $0 === member } }
        for member in rest { cluster.cutStore(member) }
        for member in side { cluster.cut(member, from: rest, oneWay: false) }
    }

    fileprivate func restartAgent(_ member: SimulatedMember, forgetting: Bool = false) {
        cluster.killAgent(member)
        if forgetting { member.grants = nil }
        wait(200)
        cluster.start(member, resume: true)
    }
}

/// Schedules with `failsafe_majority`.
extension FaultSchedule {
    static let majorities = outages + splits + memories

    private static func majority(
        _ name: String, members: Int = 3, mode: SynchronousSettings.Mode = .off, placings: Int = 1,
        _ play: @escaping @Sendable (Stage) -> Void
    ) -> FaultSchedule {
        FaultSchedule(
            name: "majority: " + name, members: members, mode: mode, hasMajority: true, placings: placings, play: play)
    }

    private static let outages: [FaultSchedule] =
        [SynchronousSettings.Mode.off, .quorum].map { mode in
            majority("ten minutes without the store and a member, mode \(mode)", mode: mode, placings: 3) { stage in
                stage.cluster.stopStore()
                stage.cluster.killHost(stage.others[0])
                stage.expectWrites(seconds: 1 + stage.placing * 50)
                stage.restartAgent(stage.old)
                stage.expectWrites(seconds: 100)
                stage.restartAgent(stage.others[1])
                stage.expectWrites(seconds: 500)
                if stage.placing == 2 {
                    stage.cluster.emptyStore()
                } else {
                    stage.cluster.startStore(electsLeader: stage.placing == 0)
                }
                stage.wait("the leader has its key", within: .seconds(20)) { $0.holdsLeaderKey(stage.old) }
                stage.expectWrites(seconds: 60)
            }
        } + [
            majority("PostgreSQL crashes under an agent that has never seen the store", mode: .quorum) { stage in
                stage.split([])
                stage.restartAgent(stage.old)
                stage.expectWrites(seconds: 40)
                stage.cluster.crashPostgres(stage.old)
                stage.wait(10_000)
                stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
                for member in stage.others { stage.cluster.joinStore(member) }
                stage.waitForService(otherThan: stage.old, within: 70_000)
            },
            majority("two of three are lost, and an operator confirms it") { stage in
                let last = stage.others[1]
                for member in [stage.old, stage.others[0]] { stage.cluster.killHost(member) }
                stage.wait(60_000)
                stage.cluster.ask(last.name, .failover(candidate: last.name))
                stage.wait(30_000)
                if last.canAcknowledge { stage.cluster.complain("\(last.name) leads without a confirmation") }
                stage.cluster.ask(last.name, .failoverWithoutOthers(candidate: last.name))
                stage.waitForService(otherThan: stage.old, within: 3000)
            },
            majority("the leader stops in order while a member is down") { stage in
                stage.cluster.killHost(stage.others[0])
                stage.wait(3000)
                stage.old.isSupervised = false
                stage.cluster.deliver(stage.old, .stopAsked)
                stage.waitForService(otherThan: stage.old, within: 10_000)
            },
        ]

    private static let splits: [FaultSchedule] = [
        majority("a minority keeps the store", members: 5) { stage in
            stage.split(stage.others.prefix(2))
            stage.expectWrites(seconds: 120)
        },
        majority("half of the members keep the store", members: 4) { stage in
            stage.split(stage.others.prefix(2))
            stage.waitForService(otherThan: stage.old, within: 40_000)
        },
        majority("the majority changes while a candidate waits", members: 5, placings: 4) { stage in
            let candidate = stage.others[0]
            let rest = Array(stage.others.dropFirst())
            stage.split([])
            stage.cluster.joinStore(candidate)
            for turn in 0..<6 {
                for member in stage.cluster.all { stage.cluster.join(member) }
                let away = rest[turn % 3]
                stage.cluster.cut(stage.old, from: [candidate, away], oneWay: false)
                stage.cluster.cut(candidate, from: rest.filter { $0 !== away }, oneWay: false)
                stage.expectWrites(seconds: 20 + stage.placing * 8)
            }
        },
        majority("a candidate has not heard of a member's grant", placings: 2) { stage in
            let candidate = stage.others[0]
            let grantor = stage.others[1]
            guard var stale = grantor.status(askedAt: .distantPast) else { return }
            for member in [stage.old, grantor] { stage.cluster.cutStore(member) }
            stage.cluster.cut(candidate, from: [stage.old], oneWay: false)
            stage.expectWrites(seconds: 40)
            if stage.placing == 1 { stage.restartAgent(grantor, forgetting: true) }
            for _ in 0..<2000 {
                stale.askedAt = candidate.local(stage.cluster.now)
                stage.cluster.deliver(candidate, .peer(stale))
                stage.wait(2)
            }
            stage.expectWrites(seconds: 40)
        },
        majority("a replaced leader gets a grant before the candidate asks", mode: .on) { stage in
            guard let bystander = stage.bystanders.first else { return }
            for member in [stage.old, bystander] { member.isStoreCut = true }
            stage.silenceLeader()
            stage.cluster.cut(bystander, from: stage.voters, oneWay: false)
            stage.cluster.resumeHost(stage.old)
            stage.wait(12_000)
            stage.cluster.join(bystander)
            stage.waitForService(otherThan: stage.old, within: 70_000)
        },
        majority("a replaced leader asks a member that has turned away", mode: .on) { stage in
            guard let bystander = stage.bystanders.first else { return }
            for member in [stage.old, bystander] { member.isStoreCut = true }
            stage.silenceLeader()
            stage.waitForService(otherThan: stage.old, within: 4000)
            stage.cluster.resumeHost(stage.old)
            stage.wait("the old primary stops", within: .seconds(30)) { _ in !stage.old.canAcknowledge }
        },
    ]

    private static let memories: [FaultSchedule] = [
        majority("the list changes, the reply is lost, and the store goes away", placings: 2) { stage in
            // The new list has the leader and the first of the others, which then leads without asking.
            var isWritten = false
            stage.cluster.fault = { _, effect in
                guard case .store(_, .commit(_, let change)) = effect, case .putFailsafe? = change.writes.first,
                    !isWritten
                else { return nil }
                isWritten = true
                return .answerLost
            }
            stage.cluster.cutStore(stage.others[1])
            stage.wait("the list has two members", within: .seconds(60)) { $0.store.failsafe?.value.count == 2 }
            stage.split(stage.others.prefix(1))
            if stage.placing == 1 { stage.restartAgent(stage.old) }
            stage.waitForService(otherThan: stage.old, within: 40_000)
        },
        majority("the store comes back empty, and only for a minority", placings: 2) { stage in
            stage.split(stage.others.prefix(1))
            stage.cluster.stopStore()
            stage.expectWrites(seconds: 10)
            if stage.placing == 1 { stage.restartAgent(stage.others[0]) }
            stage.cluster.emptyStore()
            stage.expectWrites(seconds: 40)
            stage.cluster.store.setFailover(FailoverRequest(candidate: stage.others[0].name))
            stage.cluster.signalAll()
            stage.expectWrites(seconds: 60)
        },
        majority("a Patroni joins") { stage in
            // It leaves for good, and its slot must be gone by the end.
            stage.configure { settings, _ in settings.slots.memberTTL = .seconds(30) }
            let session = stage.cluster.store.open(lifetime: .seconds(30), at: stage.cluster.now)
            var patroni = Member(name: "patroni", state: .running)
            patroni.apiURL = "http://patroni:8008/patroni"
            stage.cluster.store.putAlien(patroni, session: session)
            stage.cluster.signalAll()
            stage.wait("all members are needed", within: .seconds(1)) { $0.store.majorityLeader == nil }
            stage.wait("a majority is enough again", within: .seconds(40)) { $0.store.majorityLeader != nil }
        },
    ]
}
