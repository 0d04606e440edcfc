import ClusterModel
import HighAvailability
import Simulation

extension ClusterChange {
    fileprivate var writesSync: Bool { writes.contains { if case .putSync = $0 { true } else { false } } }
}

extension FaultSchedule {
    static let takeovers = returns + isolations + operators + restarts + later

    // MARK: - The old leader comes back

    private static let returns =
        [SynchronousSettings.Mode.quorum, .on].map { mode in
            FaultSchedule(name: "a frozen leader thaws during the race, mode \(mode)", mode: mode, placings: 12) {
                stage in
                stage.silenceLeader()
                stage.wait(stage.placing * 35)
                stage.cluster.resumeHost(stage.old)
                stage.waitForService(otherThan: stage.old, within: 2500)
                stage.wait(3000)
            }
        } + [
            FaultSchedule(
                name: "it thaws without the store, and asks the others to let it go on", hasFailsafe: true, placings: 8
            ) { stage in
                stage.silenceLeader()
                stage.cluster.cutStore(stage.old)
                stage.wait(stage.placing * 40)
                stage.cluster.resumeHost(stage.old)
                stage.waitForService(otherThan: stage.old, within: 3000)
            },
            FaultSchedule(name: "its term ends after the others have returned to it", placings: 6) { stage in
                // The transaction is under way for so long.
                stage.cluster.fault = { member, effect in
                    guard case .store(_, .commit(_, let change)) = effect, member !== stage.old,
                        change.writes.contains(.releaseLeader)
                    else { return nil }
                    return .late(.milliseconds(200 + 300 * stage.placing))
                }
                stage.cluster.pauseHost(stage.old)
                stage.wait(1150)
                stage.cluster.resumeHost(stage.old)
                stage.wait(5000)
                stage.cluster.fault = nil
                stage.wait("somebody leads", within: .seconds(5)) { $0.leader != nil }
            },
        ]

    // MARK: - Cut networks

    private static let isolations = [
        FaultSchedule(
            name: "the only synchronous standby is cut off from all members, but not from the store", mode: .on,
            placings: 6
        ) { stage in
            stage.wait(stage.placing * 70)
            guard let voter = stage.voters.first else {
                return stage.cluster.complain("there is no synchronous standby")
            }
            stage.cluster.cut(voter, from: stage.cluster.all, oneWay: false)
            stage.wait(10_000)
            if stage.cluster.leader != stage.old.name {
                stage.cluster.complain("a leader that had another standby was replaced")
            }
        },
        FaultSchedule(
            name: "a standby that is cut off ends a term just as the leader replaces it", mode: .on, placings: 16
        ) {
            stage in
            guard let voter = stage.voters.first else { return }
            stage.cluster.fault = { member, effect in
                guard member === stage.old, case .store(_, .commit(_, let change)) = effect, change.writesSync else {
                    return nil
                }
                // It replaces a standby after a second and a half, and that one needs a second more.
                return .late(.milliseconds(1290 + stage.placing))
            }
            stage.cluster.cut(voter, from: stage.cluster.all, oneWay: false)
            stage.wait(5000)
            stage.cluster.fault = nil
        },
        FaultSchedule(name: "the leader is lost together with its only synchronous standby", mode: .on, placings: 4) {
            stage in
            guard let voter = stage.voters.first else { return }
            stage.cluster.killHost(voter)
            stage.wait(stage.placing * 120)
            stage.cluster.pauseHost(stage.old)
            stage.wait(8000)
        },
        FaultSchedule(
            name: "the leader goes on without the store, and then falls silent", hasFailsafe: true, placings: 3
        ) { stage in
            stage.cluster.cutStore(stage.old)
            stage.wait("the others let the leader go on", within: .seconds(25)) { _ in
                stage.others.allSatisfy { $0.machine?.world.liveGrant != nil }
            }
            stage.wait(stage.placing * 1500)
            stage.cluster.pauseHost(stage.old)
            stage.wait(6000)
        },
        FaultSchedule(name: "the leader reaches the store, but only some members", placings: 9) { stage in
            let (kind, moment) = stage.placing.quotientAndRemainder(dividingBy: 3)
            stage.wait(moment * 110)
            switch kind {
            case 0: stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
            case 1: stage.cluster.cut(stage.old, from: [stage.others[moment % 2]], oneWay: false)
            default: stage.cluster.cut(stage.old, from: stage.others, oneWay: true)
            }
            stage.wait(8000)
            stage.wait("writes are possible", within: .seconds(3)) { cluster in
                cluster.all.contains {
                    $0.canAcknowledge && cluster.holdsLeaderKey($0) && cluster.isAcknowledged(by: $0)
                }
            }
        },
    ]

    // MARK: - Operators

    private static let operators = [
        FaultSchedule(
            name: "a member that /sync does not name is ordered to lead while the old leader still has its standby",
            mode: .on, placings: 6
        ) { stage in
            guard let voter = stage.voters.first, let other = stage.bystanders.first else { return }
            stage.silenceLeader()
            // The standby never learns that the term has ended, and the old leader does not either.
            stage.cluster.cutStore(voter)
            stage.cluster.cutStore(stage.old)
            stage.cluster.cut(voter, from: [other], oneWay: false)
            stage.cluster.ask(other.name, .failover(candidate: other.name))
            stage.wait(stage.placing * 50)
            stage.cluster.resumeHost(stage.old)
            stage.wait(20_000)
        },
        FaultSchedule(name: "a term ends while an operator or the leader changes something", placings: 5 * 8 * 2) {
            stage in
            let (act, rest) = stage.placing.quotientAndRemainder(dividingBy: 16)
            if rest % 2 == 1 {
                stage.cluster.fault = { member, effect in
                    guard case .store(_, .commit(_, let change)) = effect else { return nil }
                    return member !== stage.old && change.writes.contains(.releaseLeader) ? .answerLost : nil
                }
            }
            stage.cluster.pauseHost(stage.old)
            stage.wait(900 + rest / 2 * 40)
            switch act {
            case 0: stage.cluster.store.setConfiguration("pause", true)
            case 1: stage.cluster.change(synchronousMode: .off)
            case 2: stage.cluster.ask(stage.others[1].name, .failover(candidate: stage.others[0].name))
            case 3: stage.cluster.killHost(stage.others[0])
            default:
                // It returns, and has lost one of its standbys.
                stage.cluster.cut(stage.others[0], from: [stage.old], oneWay: false)
                stage.cluster.resumeHost(stage.old)
            }
            stage.cluster.signalAll()
            stage.wait(1500)
            stage.cluster.fault = nil
            stage.cluster.resumeHost(stage.old)
            stage.wait(5000)
        },
        FaultSchedule(
            name: "a pause begins, the next leader is lost, and the old one is started by hand", placings: 6
        ) {
            stage in
            stage.silenceLeader()
            stage.waitForService(otherThan: stage.old, within: 3000)
            stage.wait(500 + stage.placing * 100)
            guard let next = stage.cluster.leader.flatMap(stage.cluster.member) else { return }
            stage.cluster.store.setConfiguration("pause", true)
            stage.cluster.signalAll()
            stage.wait(3000)
            stage.cluster.killHost(next)
            stage.wait("its key expires", within: .seconds(90)) { $0.store.leader == nil }
            stage.cluster.resumeHost(stage.old)
            stage.wait(1000)
            stage.cluster.startByHand(stage.old)
            stage.wait(10_000)
        },
        FaultSchedule(
            name: "an agent starts again beside its primary, which was replaced, and the leader key is free",
            members: 5,
            placings: 4
        ) { stage in
            let cluster = stage.cluster
            stage.old.isSupervised = false
            cluster.killAgent(stage.old)
            stage.silenceLeader()
            stage.waitForService(otherThan: stage.old, within: 3000)
            stage.wait(3000)
            guard let next = cluster.leader.flatMap(cluster.member), let session = cluster.store.leader?.value.session
            else {
                return
            }
            for member in stage.others { cluster.killHost(member) }
            cluster.store.end(session)
            cluster.resumeHost(stage.old)
            stage.wait(stage.placing * 10)
            cluster.start(stage.old, resume: stage.placing % 2 == 0)
            stage.wait(5000)
            if cluster.leader == stage.old.name {
                cluster.complain("\(stage.old.name) leads again without the commits of \(next.name)")
            }
        },
    ]

    // MARK: - Voters

    private static let restarts = [
        FaultSchedule(name: "a voter does not learn that the term has ended", placings: 6) { stage in
            let voter = stage.others[stage.placing % 2]
            stage.silenceLeader()
            stage.cluster.cutStore(voter)
            stage.cluster.cut(voter, from: stage.cluster.all, oneWay: false)
            stage.wait(500 + stage.placing * 400)
            stage.cluster.joinStore(voter)
            stage.cluster.join(voter)
            stage.waitForService(otherThan: stage.old, within: 5000)
        },
        FaultSchedule(
            name: "the leader is lost right after synchronous_mode was turned on, and then the next one",
            placings: 8
        ) { stage in
            let cluster = stage.cluster
            cluster.change(synchronousMode: .off)
            stage.wait("no standby is synchronous", within: .seconds(20)) {
                $0.store.sync?.value.standbys.isEmpty != false
            }
            stage.wait(3000)
            cluster.change(synchronousMode: .quorum)
            stage.wait("both standbys are synchronous", within: .seconds(30)) {
                $0.store.sync?.value.standbys.count == 2
            }
            cluster.killHost(stage.old)
            if let session = cluster.store.leader?.value.session { cluster.store.end(session) }
            cluster.signalAll()
            stage.waitForService(otherThan: stage.old, within: 10_000)
            guard let next = cluster.leader.flatMap(cluster.member),
                let last = stage.others.first(where: { $0 !== next })
            else { return }
            stage.wait("the other one may lead next", within: .seconds(20)) {
                $0.store.sync?.value.standbys.contains(last.name) == true
            }
            // From now on, writes stay on the leader.
            last.postgres.isReplicationHeld = true
            stage.wait(stage.placing * 6)
            cluster.killHost(next)
            stage.wait(15_000)
        },
        FaultSchedule(name: "a voter restarts around its vote", hasFailsafe: true, placings: 3 * 8) { stage in
            let (part, moment) = stage.placing.quotientAndRemainder(dividingBy: 8)
            stage.cluster.pauseHost(stage.old)
            stage.wait(980 + moment * 40)
            let voter = stage.others[stage.placing % 2]
            switch part {
            case 0: stage.cluster.killAgent(voter)
            case 1:
                stage.cluster.crashPostgres(voter)
                stage.cluster.startByHand(voter)
            default: stage.cluster.killHost(voter)
            }
            // The old leader asks both for a grant.
            stage.cluster.cutStore(stage.old)
            stage.cluster.resumeHost(stage.old)
            stage.wait(300)
            if part == 0 { stage.cluster.start(voter, resume: true) }
            if part == 2 { stage.cluster.startHost(voter) }
            stage.wait(5000)
        },
    ]

    // MARK: - Later terms

    private static let later = [
        FaultSchedule(name: "the next leader is lost at every step of its beginning", members: 5, placings: 12) {
            stage in
            stage.silenceLeader()
            stage.wait("another member has the leader key", within: .seconds(3)) { $0.leader != nil }
            stage.wait(stage.placing * 25)
            guard let next = stage.cluster.leader.flatMap(stage.cluster.member) else { return }
            stage.cluster.killHost(next)
            guard stage.placing >= 6 else {
                // No standby is known to have what it may have acknowledged, so the others wait for it.
                stage.wait(2000)
                stage.cluster.startHost(next)
                return stage.wait("somebody leads", within: .seconds(45)) { $0.leader != nil && $0.primary != nil }
            }
            // Each end of a term doubles the patience of those that saw it.
            stage.wait("a third member takes writes", within: .seconds(12)) { cluster in
                cluster.all.contains {
                    $0 !== next && $0 !== stage.old && $0.canAcknowledge && cluster.holdsLeaderKey($0)
                }
            }
            stage.cluster.resumeHost(stage.old)
            stage.wait(2000)
        },
        FaultSchedule(name: "votes of an earlier vacancy arrive in a later one", members: 5, placings: 4) { stage in
            let cluster = stage.cluster
            stage.silenceLeader()
            stage.wait("the others have voted", within: .seconds(3)) { _ in
                stage.others.allSatisfy { $0.machine?.peerStatus(askedAt: cluster.now).hasLetGo == true }
                    || cluster.leader != nil
            }
            let votes = stage.others.compactMap { member in member.status(askedAt: cluster.now).map { (member, $0) } }
            stage.waitForService(otherThan: stage.old, within: 3000)
            stage.wait(4000)
            guard let next = cluster.leader.flatMap(cluster.member) else { return }
            // All but one member lose the store, and so still follow the frozen leader when its key is gone.
            let heirs = stage.others.filter { $0 !== next }
            let candidate = heirs[stage.placing % heirs.count]
            for member in heirs where member !== candidate {
                cluster.cutStore(member)
                cluster.cut(member, from: [candidate], oneWay: false)
            }
            cluster.pauseHost(next)
            cluster.cutStore(next)
            stage.wait("its key expires", within: .seconds(60)) { $0.store.leader == nil }
            for _ in 0..<20 {
                for (member, vote) in votes where member !== candidate && member !== next {
                    var vote = vote
                    vote.askedAt = candidate.local(cluster.now)
                    cluster.deliver(candidate, .peer(vote))
                }
                stage.wait(200)
            }
        },
    ]
}
