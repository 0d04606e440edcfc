import ClusterModel
import HighAvailability
import Simulation
import Testing

/// The site `west` as its agents report it. Its leader is the simulated cluster's remote server.
private final class West {
    static let url = "http://10.9.9.9:8008"
    static let secondURL = "http://10.9.9.10:8008"
    static let section: JSONValue = ["host": "10.9.9.9", "port": 5432]

    let cluster: SimulatedCluster
    var report = SiteReport(scope: "west", urls: [West.url])
    var isReachable = true
    var isLeaderReachable = true
    /// Its position and timeline, if they are not those of the cluster's most advanced member.
    var position: LSN?
    var timeline: Timeline?

    /// - Parameter isPartner: whether both sites have each other as their partner.
    /// - Parameter leadsSecond: whether its leader is a second member, whose address is not configured.
    init(_ cluster: SimulatedCluster, isStandby: Bool, isPartner: Bool = true, leadsSecond: Bool = false) {
        self.cluster = cluster
        if leadsSecond { report.urls.append(West.secondURL) }
        if cluster.remote == nil { cluster.addRemote(copying: cluster.leader) }
        cluster.remote?.postgres.run?.isPrimary = !isStandby
        report.systemIdentifier = cluster.remote?.postgres.identifier
        report.leader = "west1"
        (report.isStandby, report.isMeantToStream) = (isStandby, isStandby)
        if isPartner {
            report.role = isStandby ? .standby : .primary
            report.partnerURLs = cluster.names.map { "http://\($0):8008" }
            cluster.store.setConfiguration("partner", ["urls": [.string(West.url)]])
            cluster.signalAll()
        }
        cluster.otherSite = { [weak self] url, now in self?.answer(of: url, at: now) }
        cluster.run(for: .seconds(70))
    }

    private func answer(of url: String, at now: Instant) -> SiteAnswer? {
        let isLeader = url == report.urls.last
        guard isReachable, isLeaderReachable || !isLeader else { return nil }
        var member = PeerStatus(name: isLeader ? "west1" : "west0", askedAt: now, state: .running)
        member.isInRecovery = report.isStandby
        member.isStreaming = report.isStandby && position == nil
        member.position = position ?? cluster.all.map(\.postgres.lsn).max()
        member.timeline = timeline ?? cluster.all.map(\.postgres.branch.timeline).max()
        var site = report
        site.end = report.isStandby ? member.position : nil
        return .member(member, site)
    }

    func promote(as role: Partnership.Role = .primary, at time: WallTime = WallTime(seconds: 4_000_000_000)) {
        (report.isStandby, report.isMeantToStream, report.role, report.promotedAt) = (false, false, role, time)
        timeline = Timeline(40)
    }

    func demote(ahead bytes: UInt64) {
        (report.isStandby, report.isMeantToStream, report.role, report.lastPrimary) = (true, true, .standby, "west1")
        position = cluster.remote.map { LSN($0.postgres.lsn.bytes + bytes) }
    }

    /// Requests a change of `standby_cluster` from the leader.
    func change(_ section: JSONValue, accepting accepted: String? = nil) throws -> OperatorAnswer {
        var patch: JSONObject = ["standby_cluster": section]
        patch["partner"] = accepted.map { ["accept": .string($0)] }
        let id = cluster.ask(try #require(cluster.leader), .patchConfiguration(patch))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(60))
        let answer = try #require(cluster.answer(id), "\(cluster.story())")
        cluster.run(for: .seconds(20))
        return answer
    }

    var configuration: JSONObject? { cluster.store.configuration?.value }
}

struct DemotionStories {
    @Test func `a standby site that has caught up becomes the partner, after pre_switchover`() throws {
        let (cluster, leader, _) = try calmCluster { settings, _ in settings.hookTimeout = .seconds(5) }
        let west = West(cluster, isStandby: true, isPartner: false)
        #expect(try west.change(West.section).code == .done)
        #expect(cluster.primary == nil && cluster[leader].askedHooks == ["west1"], "\(cluster.story())")
        #expect(Partnership(west.configuration).urls == [West.url])
        #expect(west.configuration?["partner"]?["state"]?["last_primary"]?.string == leader)
    }

    @Test(arguments: [false, true])
    func `a standby site that receives nothing is no reason to stop`(isPartner: Bool) throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true, isPartner: isPartner)
        west.position = cluster[leader].postgres.lsn
        cluster.write()
        let answer = try west.change(West.section)
        #expect(answer.code == .conditionsNotMet && answer.text.contains("is not streaming"), "\(answer)")
        #expect(cluster.primary == leader && !cluster.saidAnywhere("demote.begin"))
        #expect(west.configuration?["standby_cluster"] == nil)

        // The same change, written directly to the store.
        cluster.followRemote(true)
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == leader && west.configuration?["standby_cluster"] == nil, "\(cluster.story())")

        #expect(try west.change(West.section, accepting: "loss").code == .done)
        #expect(cluster.primary == nil && west.configuration?["partner"]?["accept"] == nil)
    }

    @Test(arguments: [(true, nil, false), (true, "loss", true), (false, nil, true), (false, "nothing", false)])
    func `an unreachable site`(isPartner: Bool, accepted: String?, isDemoted: Bool) throws {
        let (cluster, _, _) = try calmCluster()
        let west = West(cluster, isStandby: true, isPartner: isPartner)
        west.isReachable = false
        #expect(try west.change(West.section, accepting: accepted).isSuccess == isDemoted)
        #expect((cluster.primary == nil) == isDemoted && cluster.saidAnywhere("site.unverified") == isDemoted)
    }

    @Test func `the other site's leader is found through another member`() throws {
        let (cluster, _, _) = try calmCluster()
        let west = West(cluster, isStandby: true, leadsSecond: true)
        #expect(Partnership(west.configuration).urls == [West.url, West.secondURL])
        #expect(try west.change(West.section, accepting: "nothing").code == .done, "\(cluster.story())")
    }

    @Test func `WAL beyond the final position ends a demotion, although no agent of the partner responds`() throws {
        let (cluster, _, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        #expect(try west.change(West.section).code == .done)
        #expect(west.configuration?["partner"]?["state"]?["final_position"] != nil)
        west.isReachable = false
        cluster.addRemote(copying: cluster.leader)
        cluster.failOverRemotely()
        cluster.writeRemotely()
        cluster.run(for: .seconds(90))
        #expect(west.configuration?["partner"]?["state"]?["last_primary"] == nil, "\(cluster.story())")
    }

    @Test func `a demotion is not taken back without the last primary's WAL`() throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        #expect(try west.change(West.section).code == .done)
        cluster.killHost(cluster[leader])
        // It has not recorded its final position.
        let state = try #require(west.configuration?["partner"]?.object?.merging(["state": ["final_position": .null]]))
        #expect(west.configuration?["partner"] != .object(state))
        cluster.store.setConfiguration("partner", .object(state))
        cluster.run(for: .seconds(60))
        #expect(try west.change(.null).text.contains("\(leader), the last primary of this site, is down"))
        cluster.startHost(cluster[leader])
        cluster.run(for: .seconds(30))
        #expect(try west.change(.null).isSuccess && cluster.primary != nil, "\(cluster.story())")
    }

    @Test func `with the final position in the store, the last primary is not needed`() throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        #expect(try west.change(West.section).code == .done)
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(60))
        #expect(try west.change(.null).isSuccess && cluster.primary != nil, "\(cluster.story())")
    }

    @Test(arguments: [false, true])
    func `a site stays a primary site while a stored demotion is checked`(isPartner: Bool) throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true, isPartner: isPartner)
        west.position = cluster[leader].postgres.lsn
        cluster.write()
        cluster.followRemote(true)
        cluster.run(for: .seconds(1))
        #expect(west.configuration?["standby_cluster"] == nil)
        #expect(west.configuration?["partner"]?["pending"] == West.section)
        // The next leader goes on with the checks.
        cluster.killHost(cluster[leader])
        west.position = nil
        #expect(
            cluster.run(until: { $0.saidAnywhere("demote.begin") }, within: .seconds(90)) != nil, "\(cluster.story())")
        #expect(
            west.configuration?["standby_cluster"] == West.section && west.configuration?["partner"]?["pending"] == nil)
    }

    @Test func `pre_switchover refuses, and its output is not logged`() throws {
        let (cluster, leader, _) = try calmCluster { settings, _ in settings.hookTimeout = .seconds(5) }
        let west = West(cluster, isStandby: true)
        cluster[leader].refusals = ["a secret reason"]
        #expect(try west.change(West.section).text.contains("a secret reason"))
        #expect(cluster.primary == leader && !cluster.story().contains("secret"))
    }
}

struct SitePromotionStories {
    @Test(arguments: [
        (true, nil, nil), (true, "loss", nil), (true, "replacement", "primary"), (true, "independence", "independent"),
        (false, nil, ""), (false, "nothing", nil),
    ])
    func `a source that accepts writes`(isPartner: Bool, accepted: String?, role: String?) throws {
        let (cluster, leader, _) = try standbyCluster()
        let west = West(cluster, isStandby: false, isPartner: isPartner)
        let answer = try west.change(.null, accepting: accepted)
        #expect(answer.isSuccess == (role != nil), "\(answer)")
        #expect(cluster.primary == (role == nil ? nil : leader), "\(cluster.story())")
        let state = west.configuration?["partner"]?["state"]
        #expect(state?["role"]?.string ?? "" == role ?? (isPartner ? "standby" : ""))
        #expect((state?["promoted_at"] != nil) == (role == "primary"))
    }

    @Test(arguments: [false, true])
    func `a swap waits for a site that has not read its demotion yet`(isPartner: Bool) throws {
        let (cluster, leader, _) = try standbyCluster()
        let west = West(cluster, isStandby: false, isPartner: isPartner)
        let id = cluster.ask(leader, .patchConfiguration(["standby_cluster": .null, "partner": ["accept": "nothing"]]))
        cluster.run(for: .seconds(1))
        west.demote(ahead: 0)
        cluster.run(for: .seconds(5))
        #expect(cluster.answer(id)?.code == .done && cluster.primary == leader, "\(cluster.story())")
    }

    @Test func `a site that would not stop cannot be replaced`() throws {
        let (cluster, _, _) = try standbyCluster()
        let west = West(cluster, isStandby: false)
        west.report.partnerURLs = nil
        #expect(
            try west.change(.null, accepting: "replacement").text.contains("would not stop") && cluster.primary == nil)
    }

    @Test func `a removal of standby_cluster in the store is undone while the partner accepts writes`() throws {
        let (cluster, _, _) = try standbyCluster()
        let west = West(cluster, isStandby: false)
        cluster.followRemote(false)
        cluster.run(for: .seconds(30))
        #expect(west.configuration?["standby_cluster"] == West.section && !cluster.saidAnywhere("promote.begin"))
        west.isReachable = false
        cluster.followRemote(false)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(west.configuration?["partner"]?["state"]?["promoted_at"] != nil)
    }

    @Test(arguments: [(true, true), (false, true), (true, false)])
    func `the final position of a demoted site is required`(isPartner: Bool, isReachable: Bool) throws {
        let (cluster, leader, _) = try standbyCluster()
        let west = West(cluster, isStandby: false, isPartner: isPartner)
        west.demote(ahead: 5000)
        cluster.run(for: .seconds(5))
        west.isReachable = isReachable
        let answer = try west.change(.null)
        #expect(answer.code == .conditionsNotMet && answer.text.contains("--accept-loss"), "\(answer)")
        #expect(cluster.primary == nil)
        let id = cluster.ask(leader, .patchConfiguration(["standby_cluster": .null]))
        cluster.run(for: .seconds(3))
        #expect(cluster.answer(id) == nil)
        cluster.writeRemotely(5000)
        #expect(cluster.run(until: { $0.primary == leader }, within: .seconds(10)) != nil, "\(cluster.story())")
    }

    @Test func `the final position is unknown while the last primary does not respond`() throws {
        let (cluster, leader, _) = try standbyCluster()
        let west = West(cluster, isStandby: false)
        west.demote(ahead: 0)
        west.report.lastPrimary = "west2"
        #expect(try west.change(.null).text.contains("its last primary west2"))
        west.report.finalPosition = west.position
        #expect(try west.change(.null).isSuccess && cluster.primary == leader)
    }

    @Test func `a promotion is later than the partner's, although the partner's clock is ahead`() throws {
        let (cluster, leader, _) = try standbyCluster()
        let west = West(cluster, isStandby: false)
        west.report.promotedAt = WallTime(seconds: 4_000_000_000)
        cluster.run(for: .seconds(20))
        west.isReachable = false
        #expect(try west.change(.null).isSuccess)
        west.isReachable = true
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == leader && !cluster.saidAnywhere("site.replaced"), "\(cluster.story())")
    }
}

struct ReplacedSiteStories {
    @Test func `a running site stops, and stays stopped without the partner`() throws {
        let (cluster, _, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        west.promote()
        #expect(cluster.run(until: { $0.primary == nil }, within: .seconds(3)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(5))
        west.isReachable = false
        for member in cluster.all { cluster.killHost(member) }
        cluster.run(for: .seconds(60))
        for member in cluster.all { cluster.startHost(member) }
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(120)) == nil, "\(cluster.story())")
        #expect(Partnership.isReplaced(west.configuration) && cluster.all.allSatisfy { $0.postgres.run != nil })
        #expect(!cluster.saidAnywhere("standbyLeader.rewind") && !cluster.saidAnywhere("standbyLeader.clone"))
    }

    @Test(arguments: [1, 60], [false, true])
    func `a site that returns asks first`(secondsDown: Int, lacksStore: Bool) throws {
        let (cluster, _, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        for member in cluster.all { cluster.killHost(member) }
        west.promote()
        if lacksStore { (west.report.isOutdated, west.report.leader) = (true, nil) }
        cluster.run(for: .seconds(secondsDown))
        for member in cluster.all { cluster.startHost(member) }
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(120)) == nil, "\(cluster.story())")
        #expect(Partnership.isReplaced(west.configuration))
    }

    enum Harmless: CaseIterable {
        case independentCopy, anotherPartner, anotherCluster, neverPromoted, unreachable
    }

    @Test(arguments: Harmless.allCases) func `a higher timeline alone stops nothing`(kind: Harmless) throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        west.promote(as: kind == .independentCopy ? .independent : .primary)
        switch kind {
        case .independentCopy: break
        case .anotherPartner: west.report.partnerURLs = ["http://north1:8008"]
        case .anotherCluster: west.report.systemIdentifier = "1"
        case .neverPromoted: west.report.promotedAt = nil
        case .unreachable: west.isReachable = false
        }
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == leader && cluster.said(leader, "site.partner"), "\(cluster.story())")
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(!cluster.saidAnywhere("site.asking") && !cluster.saidAnywhere("site.replaced"))
    }

    @Test(arguments: [false, true]) func `wait_at_start delays a start, but no failover`(isOn: Bool) throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true, leadsSecond: true)
        cluster.store.setConfiguration("partner", ["urls": [.string(West.url)], "wait_at_start": .bool(isOn)])
        cluster.signalAll()
        west.isLeaderReachable = false
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        for member in cluster.all { cluster.killHost(member) }
        for member in cluster.all { cluster.startHost(member) }
        #expect((cluster.run(until: { $0.primary != nil }, within: .seconds(120)) == nil) == isOn, "\(cluster.story())")
        west.isLeaderReachable = true
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
    }

    @Test func `the leader reports the bytes and the seconds at risk`() throws {
        let (cluster, leader, _) = try calmCluster()
        let west = West(cluster, isStandby: true)
        var status: PartnerStatus? { cluster[leader].machine?.status.partner }
        #expect(status?.text == "Partner site west: standby, 0 bytes and 0 s of WAL at risk")
        let received = cluster[leader].postgres.lsn
        west.position = received
        cluster.write()
        cluster.run(for: .seconds(30))
        #expect(status?.bytesAtRisk == cluster[leader].postgres.lsn.bytes(aheadOf: received))
        #expect((Duration.seconds(24)...Duration.seconds(30)).contains(try #require(status?.timeAtRisk)))
        #expect(status?.problem == "the standby site is not streaming")
    }
}
