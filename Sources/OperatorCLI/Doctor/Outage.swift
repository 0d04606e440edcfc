import HighAvailability

/// How long a fault stops writes. Every estimate that is not simulated comes from here, so that no two contradict each other.
struct Outage: Hashable, Sendable {
    enum Fault {
        /// `takeover`: how long the leader must be unreachable for one; nil if there would be none.
        case lostHost(lease: Duration, takeover: Duration?)
        /// `startTimeout`: nil if no standby would replace the primary.
        case crash(recovery: Duration, startTimeout: Duration?)
    }

    /// What ends an outage.
    enum End { case leaseExpiry, takeover, recovery, failover }

    var duration: Duration
    var end: End

    private static let election = Duration.seconds(1)
    private static let noticingCrash = Duration.seconds(1)

    /// The standbys wait until a leader that is only cut off has stopped, and vote meanwhile.
    private static func promotion(after takeover: Duration) -> Duration { takeover * 4 / 3 + election * 2 }

    static func estimate(_ fault: Fault) -> Outage {
        switch fault {
        case .lostHost(let lease, let takeover?) where promotion(after: takeover) < lease:
            Outage(duration: promotion(after: takeover), end: .takeover)
        case .lostHost(let lease, _): Outage(duration: lease, end: .leaseExpiry)
        case .crash(let recovery, let limit?) where limit < recovery:
            Outage(duration: limit + noticingCrash + election, end: .failover)
        case .crash(let recovery, _): Outage(duration: recovery, end: .recovery)
        }
    }
}

extension TakeoverFacts {
    var isOn: Bool { after.map { $0 > .zero } ?? false }

    /// What the loss of the leader's host would mean with this lease.
    func outage(lease: Duration) -> Outage {
        Outage.estimate(.lostHost(lease: lease, takeover: isOn && obstacles.isEmpty ? timeout : nil))
    }

    /// With the obstacle that only this host knows.
    func including(_ host: HostFacts?) -> TakeoverFacts {
        guard let version = host?.runningVersion, !TakeoverReadiness.isSafe(serverVersion: version) else { return self }
        var facts = self
        facts.obstacles.append("this release of PostgreSQL may complete the first commits after a start too early")
        return facts
    }
}
