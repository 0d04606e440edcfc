import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

/// The simulator hands a member's status to its peers directly. Real agents write it as a document, and read that.
struct PeerStatusRoundTripTests {
    /// A new field fails this test until it has a value here, and then until it is on the wire.
    @Test func `no field is lost on the wire`() throws {
        let term = Fence(era: 1, number: 2)
        var sample = PostgresSample(
            takenAt: .distantPast, isInRecovery: true, serverVersion: 150_020, timeline: Timeline(3))
        (sample.receiveLSN, sample.replayLSN) = (LSN(900), LSN(700))
        (sample.isReplayPaused, sample.replayWait) = (true, ReplayWait(.delay))
        sample.receiver = .init(status: "streaming", receivedTimeline: Timeline(3))
        var status = AgentStatus(name: "pg1", scope: "demo")
        status.sample = sample
        status.health.stall = .init(reason: "slow", since: WallTime(seconds: 1), lasted: .seconds(9), isExceeded: true)
        status.health.stall?.isOfLogins = true

        let empty = PeerStatus(name: "pg1", askedAt: .distantPast)
        var told = empty
        (told.scope, told.state, told.role, told.timeline) = ("demo", .running, .replica, Timeline(3))
        (told.isInRecovery, told.isStreaming, told.isStalled, told.failsLogins) = (true, true, true, true)
        (told.position, told.receivedPosition, told.replayBacklog) = (sample.position, sample.receiveLSN, 200)
        (told.isReplayPaused, told.replayWait) = (true, sample.replayWait)
        (told.watchdogFailed, told.isPaused, told.acceptsNoWrites, told.isAccepting) = (true, true, true, true)
        (told.hasPassedLogin, told.claimsRewind, told.hasLetGo, told.resumes) = (true, true, true, true)
        (told.hasUnprovenSlots, told.keepsTimeline, told.remoteTimeline) = (true, true, Timeline(2))
        (told.guardCoverage, told.tags, told.keptFromLeadingBy) = (.adopted, Tags(["nofailover": true]), ["a disk"])
        (told.ballot, told.silentTerm, told.newestFence) = (EntryVersion(created: 5, number: 7), term, term)
        (told.grantedTo, told.grantLasts, told.failsafeList, told.removals) = ("pg2", .seconds(30), "5:8", 4)
        (told.readySlots, told.refusedSwitchover, told.systemIdentifier) = (["orders"], "it lags", "7001")
        (told.handover, told.candidacy) = (HandoverNotice(term: term, candidate: "pg2"), CandidateReport(term: term))
        (told.databases, told.stopsIsolatedAfter) = (DatabaseFacts(hasUnloggedTables: true), .seconds(2))
        told.walClients = [WALClient(Backend(pid: 9), logicalSlot: "orders", lag: 6)]
        told.lostCluster = RememberedCluster(json: [
            "system_identifier": "7001", "leader": "pg2", "term": "1.2", "members": ["pg1", "pg2"],
        ])
        let unset = zip(Mirror(reflecting: told).children, Mirror(reflecting: empty).children)
            .filter { "\($0.value)" == "\($1.value)" }.compactMap(\.0.label)
        // The member that asks fills these in.
        #expect(unset == ["name", "otherName", "askedAt", "isUnasked"])

        status.peer = told
        let document = MemberReport.document(status: status, now: .distantPast)
        #expect(PeerStatus.read(name: "pg1", document: document, askedAt: .distantPast) == told)
    }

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
