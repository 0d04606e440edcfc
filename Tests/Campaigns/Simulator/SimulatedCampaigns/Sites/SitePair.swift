import ClusterModel
import HighAvailability
import Simulation

/// Two simulated clusters and the link between them. Both run the real state machine, and their clocks advance together.
///
/// The address in `standby_cluster` leads to the other site's leader, as a virtual address would.
final class SitePair {
    static let section: JSONValue = ["host": "10.9.9.9", "port": 5432]
    /// How long WAL takes to cross the link.
    private static let slice: Duration = .milliseconds(10)

    let east: SimulatedCluster
    let west: SimulatedCluster
    var sites: [SimulatedCluster] { [east, west] }
    /// Until when nothing crosses the link.
    var cutUntil = Instant.distantPast
    /// Until when the agents reach each other, but the PostgreSQL servers do not.
    var blocksWALUntil = Instant.distantPast
    /// Called whenever the clocks have advanced.
    var check: () -> Void = {}

    var now: Instant { east.now }
    var hasFailed: Bool { sites.contains { !$0.violations.isEmpty } }

    /// East is the primary site. No agent runs yet.
    init(east: SimulatedCluster, west: SimulatedCluster) {
        self.east = east
        self.west = west
        // Branches are compared across the sites.
        west.lastBranch = 1_000_000
        for member in west.all {
            member.apiURL = "http://west-\(member.name):8008/patroni"
            member.settings.bootstrapConfiguration?["standby_cluster"] = Self.section
            member.settings.standbyCluster = RemoteCluster(configuration: member.settings.bootstrapConfiguration)
        }
        for site in sites {
            site.addRemote()
            site.otherSite = { [unowned self, unowned site] url, now in answer(of: url, in: other(than: site), at: now)
            }
        }
    }

    func other(than site: SimulatedCluster) -> SimulatedCluster { site === east ? west : east }

    func name(of site: SimulatedCluster) -> String { site === east ? "east" : "west" }

    func run(for duration: Duration) { run(within: duration) { false } }

    /// Returns whether the condition holds in time, and before any promise is broken.
    @discardableResult
    func run(within limit: Duration, until condition: () -> Bool) -> Bool {
        let end = now + limit
        while !hasFailed, now < end {
            if condition() { return true }
            for site in sites { mirrorOtherSite(in: site) }
            for site in sites { site.run(for: Self.slice) }
            check()
        }
        return false
    }

    /// Shows a site the server of the other site's leader.
    private func mirrorOtherSite(in site: SimulatedCluster) {
        let other = other(than: site)
        guard let remote = site.remote else { return }
        guard now >= max(cutUntil, blocksWALUntil), let leader = other.leader.flatMap(other.member) else {
            return remote.postgres.run = nil
        }
        if leader.apiURL == remote.apiURL, leader.postgres.state == .shutDown, remote.postgres.isWritable {
            // A primary sends its shutdown checkpoint before it exits.
            remote.postgres.lsn = leader.postgres.lsn
            site.replicate()
        }
        remote.postgres = leader.postgres
        remote.isServerFrozen = leader.isServerFrozen
        remote.apiURL = leader.apiURL
    }

    /// The response to `GET /patroni?site=true`; nil if there is none.
    private func answer(of url: String, in site: SimulatedCluster, at now: Instant) -> SiteAnswer? {
        guard now >= cutUntil, let member = site.all.first(where: { $0.apiURL.hasPrefix(url) }), !member.isFrozen,
            var status = member.machine?.status
        else { return nil }
        let upstream = member.postgres.run?.upstream.flatMap(site.member)?.postgres
        if !member.isServerFrozen, let sample = member.postgres.sample(at: now, upstream: upstream) {
            status.sample = sample
        }
        let document = MemberReport.document(of: LiveStatus(status, now: now), withSite: true)
        guard let report = SiteReport(json: document[Member.ownField]?["site"]) else {
            return SiteAnswer.none("it has not read its store yet")
        }
        return .member(PeerStatus.read(name: member.name, document: document, askedAt: now), report)
    }
}

extension SimulatedCluster {
    var isStandbySite: Bool { ClusterMode(configuration: store.configuration?.value).isStandbyCluster }

    var writer: SimulatedMember? { all.first(where: \.canAcknowledge) }
}
