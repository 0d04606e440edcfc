import ClusterModel
import Simulation

/// The promises between partner sites. Each site also checks those of a single cluster.
struct SiteJudge {
    /// Until when both sites may accept writes, because an operator has promoted one while the other was running.
    var allowsTwoWritersUntil = Instant.distantPast
    /// Whether an operator has accepted the loss of what the last primary site has not sent.
    var isLossAccepted = false
    /// The end of the last primary's WAL, while that accepted writes.
    private var lastCommit: (site: SimulatedCluster, branch: Int, end: LSN)?
    /// Whether that primary's site has been demoted since. Otherwise a loss is one of an ordinary failover.
    private var wasDemoted = false

    /// The primary may stop before the next check.
    mutating func noteCommit(of site: SimulatedCluster) {
        guard let postgres = site.writer?.postgres, postgres.branch.number == lastCommit?.branch else { return }
        lastCommit?.end = postgres.lsn
    }

    mutating func check(_ pair: SitePair) {
        let writing = pair.sites.filter { $0.writer != nil }
        if writing.count > 1, pair.now >= allowsTwoWritersUntil { pair.east.complain("both sites accept writes") }
        if lastCommit?.site.isStandbySite == true { wasDemoted = true }
        guard writing.count == 1, let site = writing.first, let postgres = site.writer?.postgres else { return }
        if let last = lastCommit, wasDemoted || last.site !== site, !isLossAccepted,
            postgres.end(ofBranch: last.branch) < last.end
        {
            site.complain("a change of sites has lost commits of \(pair.name(of: last.site)) that no operator gave up")
        }
        lastCommit = (site, postgres.branch.number, postgres.lsn)
        wasDemoted = false
    }
}
