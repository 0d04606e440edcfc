import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

/// How long a fault stops writes. `doctor`, `what-if` and the web page all take their figures from here.
struct Outage: Hashable, Sendable {
    /// What ends an outage.
    enum End { case leaseExpiry, takeover, recovery, failover }

    var duration: Duration
    var end: End

    /// With the promotion, and the first standby's connection to the new primary.
    fileprivate static let election = Duration.seconds(1)
    private static let noticingCrash = Duration.seconds(1)

    /// - Parameter startTimeout: nil if no standby would replace the primary.
    static func ofCrash(recovery: Duration, startTimeout: Duration?) -> Outage {
        guard let startTimeout, startTimeout < recovery else { return Outage(duration: recovery, end: .recovery) }
        return Outage(duration: startTimeout + noticingCrash + election, end: .failover)
    }
}

/// What decides how long the loss of the leader's host stops writes.
struct TakeoverFacts: Hashable, Sendable {
    /// `takeover_after`; nil: it is not set.
    var after: Duration?
    /// What would prevent a takeover now.
    var obstacles: [String] = []
    /// How long the leader must be unreachable, with the present members.
    var timeout = Duration.zero
    /// The factor by which recent takeovers have extended that time.
    var caution = 1.0
    /// How long the leader's lease lasts; nil if there is no leader.
    var lease: Duration?
    /// What the simulation needs beyond the waits of the rules, as for WAL that the next leader has yet to replay.
    var delay = Duration.zero

    var isOn: Bool { after.map { $0 > .zero } ?? false }

    /// The outage in whole seconds, if the host is lost just after it has renewed a lease of this length.
    func outage(lease: Duration) -> Outage {
        var wait = lease
        var end = Outage.End.leaseExpiry
        if let after, isOn, obstacles.isEmpty, timeout * caution < lease {
            // The standbys wait until a leader that is only cut off has missed a heartbeat and stopped.
            let stop: Duration = TakeoverReadiness.grace + TakeoverReadiness.stopTakes
            wait = timeout * caution + TakeoverReadiness.heartbeatInterval(timeout: after) + stop
            end = .takeover
        }
        return Outage(duration: .seconds((wait + Outage.election).seconds.rounded()) + delay, end: end)
    }

    /// With another `takeover_after`, once the recent takeovers no longer count.
    func with(after other: Duration) -> TakeoverFacts {
        var facts = self
        facts.timeout = other * max(1, timeout / max(after ?? .seconds(1), .milliseconds(1)))
        facts.after = other
        facts.caution = 1
        return facts
    }

    /// With the obstacle that only this host knows.
    func including(_ host: HostFacts?) -> TakeoverFacts {
        guard let version = host?.runningVersion, !TakeoverReadiness.isSafe(serverVersion: version) else { return self }
        var facts = self
        facts.obstacles.append("this release of PostgreSQL may complete the first commits after a start too early")
        return facts
    }
}

extension TakeoverFacts {
    /// For the loss of the leader's host alone. Only a standby that is behind makes it worth a simulation.
    init(_ live: LivePicture) {
        self.init(live, losing: [])
        let members = live.picture.members
        guard let leader = live.picture.leader, members.count <= LivePicture.mostMembers,
            members.contains(where: \.status.isReplayBehind)
        else { return }
        allow(for: restricting(live.picture).forecast(losing: [leader]))
    }

    /// - Parameter lost: the members that are lost together with the leader.
    init(_ live: LivePicture, losing lost: Set<String>) {
        let picture = live.picture
        var view = live.view
        let standbys = Set(view.members.map(\.name).filter { $0 != picture.leader })
        let gone = standbys.intersection(lost.union(picture.members.filter { !$0.answers }.map(\.status.name)))
        for index in view.members.indices where gone.contains(view.members[index].name) {
            view.members[index].state = .stopped
        }
        // Without the setting, the timeout is that for one second.
        let configured = picture.settings.takeoverAfter ?? .seconds(1)
        self.init(
            after: picture.settings.takeoverAfter,
            obstacles: TakeoverReadiness.forecast(view, picture.settings.synchronous),
            timeout: TakeoverReadiness.timeout(configured, standbys: standbys.count - gone.count, view))
        guard let leader = picture.leader else { return }
        lease = view.member(leader)?.lease ?? view.members.compactMap(\.lease).reduce(live.ttl, max)
        if isOn, let stop = picture.members.first(where: { $0.status.name == leader })?.status.stopsIsolatedAfter {
            let usual = TakeoverReadiness.timeout(configured, standbys: standbys.count, view)
            caution = max(1, (stop - TakeoverReadiness.grace) / usual)
        }
    }

    /// The simulated members all run this release, so they would take over where the real ones do not. Their store grants any
    /// lease.
    func restricting(_ picture: ClusterPicture) -> ClusterPicture {
        var picture = picture
        if !obstacles.isEmpty { picture.settings.takeoverAfter = nil }
        if let lease { picture.settings.ttl = min(picture.settings.ttl, lease) }
        return picture
    }

    /// Extends the estimate if the simulated loss has stopped writes for longer.
    mutating func allow(for forecast: Forecast) {
        guard let lease, forecast.takesWrites else { return }
        delay += max(.zero, .seconds(forecast.gap.seconds.rounded(.up)) - outage(lease: lease).duration)
    }
}
