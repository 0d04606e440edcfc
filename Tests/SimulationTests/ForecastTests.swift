import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

/// Forecasts for real clusters, from what their members say.
struct ForecastTests {
    /// pg1 leads, and the others stream from it.
    private static func picture(
        _ count: Int = 3, sync: SyncState = SyncState(), settings: MachineSettings = MachineSettings(),
        _ change: (inout ClusterPicture.Member) -> Void = { _ in }
    ) -> ClusterPicture {
        var picture = ClusterPicture()
        picture.leader = "pg1"
        picture.systemIdentifier = "7277"
        picture.position = LSN(0x900_0000)
        picture.history = TimelineHistory(rows: [
            .init(timeline: Timeline(1), switchLSN: LSN(0x400_0000), reason: "", newLeader: "pg2"),
            .init(timeline: Timeline(2), switchLSN: LSN(0x500_0000), reason: "", newLeader: "pg1"),
        ])
        picture.settings = settings
        picture.sync = sync
        picture.configuration = ["ttl": 30]
        if settings.synchronous.isOn {
            picture.configuration["synchronous_mode"] = settings.synchronous.mode == .quorum ? "quorum" : true
        }
        for number in 1...count {
            var status = PeerStatus(name: "pg\(number)", askedAt: .distantPast, state: .running)
            status.role = number == 1 ? .primary : .replica
            status.isInRecovery = number != 1
            status.isStreaming = number != 1
            status.timeline = Timeline(3)
            status.position = picture.position
            status.guardCoverage = .guarded
            var member = ClusterPicture.Member(status)
            change(&member)
            picture.members.append(member)
        }
        return picture
    }

    private static func synchronous(_ mode: SynchronousSettings.Mode, isStrict: Bool = false) -> MachineSettings {
        var settings = MachineSettings()
        settings.synchronous = SynchronousSettings(mode: mode, isStrict: isStrict)
        return settings
    }

    @Test func `a cluster goes on from its picture as if nothing had happened`() {
        let cluster = SimulatedCluster(Self.picture(), seed: 1)
        defer { cluster.end() }
        cluster.run(for: .seconds(60))
        #expect(cluster.isHealthy(cluster.all), "\(cluster.story())")
        #expect(cluster.primary == "pg1")
        #expect(cluster.store.terms.count == 1)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
        #expect(!cluster.lines.contains { $0.decision.weight == .warning }, "\(cluster.story())")
    }

    @Test(arguments: [false, true])
    func `commits that wait for no standby can be lost, and rule out a takeover`(commitsLocally: Bool) {
        var settings = Self.synchronous(.on)
        settings.takeoverAfter = .seconds(1)
        var picture = Self.picture(sync: SyncState(leader: "pg1", standbys: ["pg2"]), settings: settings)
        picture.commitsLocally = commitsLocally
        let forecast = picture.forecast(losing: ["pg1"])
        #expect(forecast.leaders == ["pg2"])
        #expect(forecast.mayLoseCommits == commitsLocally)
        #expect(forecast.steps.contains { $0.decision.rule == "takeover.ended" } == !commitsLocally)
        #expect(!picture.forecast(losing: ["pg3"]).mayLoseCommits)
    }

    @Test func `in asynchronous mode, only a standby that logical clients wait for may lead`() {
        var (sync, settings) = (SyncState(), MachineSettings())
        sync.awaited = AwaitedStandbys(leader: "pg1", standbys: ["pg2"])
        settings.slots.standbySlots = .managed
        var picture = Self.picture(sync: sync, settings: settings) {
            $0.serverVersion = 180_006
            if $0.status.name == "pg3" { $0.status.position = LSN(0x900_0000 - 100) }
        }
        picture.configuration["manage_synchronized_standby_slots"] = true
        #expect(picture.forecast(losing: ["pg1"]).leaders == ["pg2"])
        #expect(picture.forecast(losing: ["pg1", "pg2"]).leaders == [])
        #expect(picture.successors()?.fit == ["pg2"])
        #expect(picture.successors()?.refused.first?.why.contains("do not wait for it") == true)
    }

    // MARK: - Switchover

    @Test func `a switchover: either standby may take over, and nothing is lost`() {
        let picture = Self.picture()
        let forecast = picture.forecast(.switchover(leader: "pg1", candidate: nil, scheduledAt: nil))
        #expect(forecast.answer?.isSuccess == true)
        #expect(Set(forecast.leaders).isSubset(of: ["pg2", "pg3"]) && !forecast.leaders.isEmpty)
        #expect(!forecast.mayLoseCommits)
        #expect(forecast.steps.contains { $0.decision.rule == "switchover.release" })
        #expect(picture.successors()?.fit.sorted() == ["pg2", "pg3"])
    }

    typealias Change = @Sendable (inout ClusterPicture.Member) -> Void

    @Test func `a leader with a full disk is still the leader when the switchover is requested`() {
        var settings = MachineSettings()
        settings.minimumFreeSpace = 256 << 20
        let picture = Self.picture(settings: settings) {
            if $0.status.name == "pg1" { $0.keptFromLeadingBy = ["its disk is nearly full"] }
        }
        let forecast = picture.forecast(.switchover(leader: "pg1", candidate: nil, scheduledAt: nil))
        #expect(forecast.answer?.isSuccess == true, "\(forecast.answer?.text ?? "")")
        #expect(picture.successors()?.fit.sorted() == ["pg2", "pg3"])
    }

    static let refusals: [(String, Change)] = [
        ("its tags forbid a promotion", { $0.status.tags = Tags(["nofailover": true]) }),
        ("bytes behind", { $0.status.position = LSN(0x100_0000) }),
        ("not ready yet", { $0.status.hasUnprovenSlots = true }),
        ("its watchdog cannot be used", { $0.keptFromLeadingBy = ["its watchdog cannot be used"] }),
        ("its disk is nearly full", { $0.keptFromLeadingBy = ["its disk is nearly full"] }),
        ("does not respond", { $0.answers = false }),
        ("not a running standby", { $0.status.state = .crashed }),
    ]

    @Test(arguments: refusals)
    func `a member that could not take over is named with the reason`(
        reason: String, change: Change
    ) throws {
        var settings = MachineSettings()
        settings.minimumFreeSpace = 256 << 20
        let picture = Self.picture(settings: settings) { if $0.status.name == "pg2" { change(&$0) } }
        let successors = try #require(picture.successors())
        #expect(successors.fit == ["pg3"], "\(successors)")
        #expect(successors.refused.map(\.name) == ["pg2"])
        #expect(successors.refused.first?.why.contains(reason) == true, "\(successors)")
        let forecast = picture.forecast(.switchover(leader: "pg1", candidate: "pg2", scheduledAt: nil))
        #expect(forecast.answer?.isSuccess != true, "\(forecast)")
        #expect(forecast.leaders == ["pg1"], "\(forecast)")
    }

    @Test func `a scheduled switchover is carried out at its time`() {
        let at = WallTime(seconds: 2_000_000_000)
        let forecast = Self.picture().forecast(.switchover(leader: "pg1", candidate: "pg3", scheduledAt: at))
        #expect(forecast.answer?.code == .accepted)
        #expect(forecast.leaders == ["pg3"])
    }

    // MARK: - Failover

    @Test func `a failover without a leader may lose what the candidate lacks`() {
        var picture = Self.picture { member in
            if member.status.name == "pg1" { member.answers = false } else { member.status.position = LSN(0x800_0000) }
        }
        picture.leader = nil
        let forecast = picture.forecast(.failover(candidate: "pg3"))
        #expect(forecast.answer?.isSuccess == true, "\(forecast)")
        #expect(forecast.leaders == ["pg3"], "\(forecast)")
        #expect(forecast.mayLoseCommits)
    }

    @Test func `a failover that times out is carried out when a long lease has expired`() {
        var settings = MachineSettings()
        settings.ttl = .seconds(90)
        var picture = Self.picture(settings: settings) { $0.answers = $0.status.name != "pg1" }
        picture.configuration["ttl"] = 90
        let forecast = picture.forecast(.failover(candidate: "pg3"))
        #expect(forecast.answer?.code == .unavailable, "\(forecast)")
        #expect(forecast.leaders == ["pg3"], "\(forecast)")
    }

    // MARK: - Losses

    @Test(arguments: [SynchronousSettings.Mode.off, .on])
    func `only a synchronous standby has all commits of a leader that is already lost`(mode: SynchronousSettings.Mode) {
        let sync = mode == .on ? SyncState(leader: "pg1", standbys: ["pg2"]) : SyncState()
        let picture = Self.picture(sync: sync, settings: Self.synchronous(mode)) {
            $0.answers = $0.status.name != "pg1"
        }
        let forecast = picture.forecast(losing: ["pg1"])
        #expect(forecast.takesWrites, "\(forecast)")
        #expect(forecast.mayLoseCommits == (mode == .off))
        #expect(forecast.gap > .seconds(25), "its lease of 30 s may have just been renewed")
    }

    /// With `quorum`, pg2 needs the vote of pg3. Otherwise pg3 is the only synchronous standby.
    @Test(arguments: [SynchronousSettings.Mode.on, .quorum], [false, true])
    func `a stalled leader cannot replace a lost synchronous standby`(mode: SynchronousSettings.Mode, isLost: Bool) {
        let sync =
            mode == .quorum
            ? SyncState(leader: "pg1", quorum: 1, standbys: ["pg2", "pg3"])
            : SyncState(leader: "pg1", standbys: ["pg3"])
        let picture = Self.picture(isLost ? 2 : 3, sync: sync, settings: Self.synchronous(mode)) {
            $0.isStalled = $0.status.name == "pg1"
        }
        for forecast in [picture.forecast(losing: ["pg1"]), picture.forecast(losing: [])] {
            #expect(forecast.takesWrites == !isLost, "\(forecast)")
            #expect(forecast.leaders.contains { $0 != "pg1" } == !isLost, "\(forecast)")
        }
    }

    @Test func `without synchronous replication, the last commits may be lost with the leader`() {
        let picture = Self.picture()
        let forecast = picture.forecast(losing: ["pg1"])
        #expect(Set(forecast.leaders).isSubset(of: ["pg2", "pg3"]) && !forecast.leaders.isEmpty, "\(forecast)")
        #expect(forecast.takesWrites)
        #expect(forecast.mayLoseCommits)
        #expect(forecast.gap > .seconds(15) && forecast.gap < .seconds(45), "\(forecast.gap)")
        #expect(picture.lastStraws(after: ["pg1"]).isEmpty)
        #expect(picture.lastStraws(after: ["pg1", "pg2"]) == ["pg3"])
    }

    @Test func `with synchronous replication, only the synchronous standby can lead, and has all`() {
        let picture = Self.picture(
            sync: SyncState(leader: "pg1", standbys: ["pg2"]), settings: Self.synchronous(.on))
        let one = picture.forecast(losing: ["pg1"])
        #expect(one.leaders == ["pg2"], "\(one)")
        #expect(one.takesWrites && !one.mayLoseCommits, "\(one)")
        let both = picture.forecast(losing: ["pg1", "pg2"])
        #expect(both.leaders.isEmpty && !both.takesWrites, "\(both)")
        #expect(both.standings.first?.text.contains("not a synchronous standby") == true, "\(both.standings)")
        let standby = picture.forecast(losing: ["pg2"])
        #expect(standby.leaders == ["pg1"] && standby.takesWrites, "\(standby)")
        #expect(standby.gap > .zero && standby.gap < .seconds(15), "\(standby.gap)")
    }

    @Test func `in strict mode the last member takes no commits`() {
        let picture = Self.picture(
            2, sync: SyncState(leader: "pg1", standbys: ["pg2"]), settings: Self.synchronous(.on, isStrict: true))
        #expect(!picture.forecast(losing: ["pg2"]).takesWrites)
        #expect(!picture.forecast(losing: ["pg1"]).takesWrites)
    }

    @Test func `with a quorum, the other voter must confirm`() {
        let picture = Self.picture(
            sync: SyncState(leader: "pg1", quorum: 1, standbys: ["pg2", "pg3"]), settings: Self.synchronous(.quorum))
        let one = picture.forecast(losing: ["pg1"])
        #expect(one.takesWrites && !one.mayLoseCommits, "\(one)")
        let two = picture.forecast(losing: ["pg1", "pg3"])
        #expect(!two.takesWrites, "\(two)")
        #expect(two.standings.first?.text.contains("can confirm") == true, "\(two.standings)")
        #expect(two.standings.first?.text.contains("(waiting for pg3)") == true, "\(two.standings)")
    }

    @Test(arguments: [true, false])
    func `without the store the leader goes on only in failsafe mode`(isFailsafe: Bool) {
        var picture = Self.picture()
        if isFailsafe { picture.configuration["failsafe_mode"] = true }
        let forecast = picture.forecast(losing: [], andStore: true)
        #expect(forecast.takesWrites == isFailsafe, "\(forecast)")
    }

    @Test func `during a pause no member takes over`() {
        var picture = Self.picture()
        picture.configuration["pause"] = true
        let forecast = picture.forecast(losing: ["pg1"])
        #expect(forecast.leaders.isEmpty && !forecast.takesWrites, "\(forecast)")
    }

    @Test func `a standby cluster has another leader, which streams from the remote cluster`() {
        var settings = MachineSettings()
        settings.standbyCluster = RemoteCluster(host: "10.9.9.9", port: "5432")
        var picture = Self.picture(settings: settings) { member in
            member.status.isInRecovery = true
            member.status.isStreaming = true
            if member.status.name == "pg1" { member.status.role = .standbyLeader }
        }
        picture.configuration["standby_cluster"] = ["host": "10.9.9.9", "port": 5432]
        let lost = picture.forecast(losing: ["pg1"])
        #expect(Set(lost.leaders).isSubset(of: ["pg2", "pg3"]) && !lost.leaders.isEmpty, "\(lost)")
        #expect(lost.takesWrites && !lost.mayLoseCommits, "\(lost)")
    }

    // MARK: - Restarts

    @Test func `restarts one after another leave the leader in place`() {
        let forecasts = Self.picture().forecast(restarting: ["pg2", "pg3", "pg1"], RestartRequest())
        #expect(forecasts.map { $0.answer?.isSuccess } == [true, true, true], "\(forecasts)")
        #expect(forecasts.last?.leaders == ["pg1"])
    }

    @Test func `a restart for older versions only is refused by a newer server`() {
        let picture = Self.picture { $0.serverVersion = 150_018 }
        let forecast = picture.forecast(restarting: ["pg2"], RestartRequest(postgresVersion: "15.9")).first
        #expect(forecast?.answer?.text.contains("conditions are not satisfied") == true)
    }
}
