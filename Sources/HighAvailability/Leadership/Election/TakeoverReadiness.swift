package import ClusterModel

/// What a cluster needs for takeovers. The rules and `doctor` both ask this.
public enum TakeoverReadiness {
    /// How much longer than the standbys an isolated leader waits, so that one that they would not have replaced gets an answer.
    package static let grace: Duration = .milliseconds(1500)
    /// How long its sessions then take to end. The new leader's claim and promotion add to that.
    package static let stopTakes: Duration = .milliseconds(100)

    package static func heartbeatInterval(timeout: Duration) -> Duration { max(.milliseconds(50), timeout / 3) }

    /// Whether the first commits after a start of PostgreSQL wait for standbys. They do since these releases.
    public static func isSafe(serverVersion version: Int) -> Bool {
        let least = [13: 21, 14: 18, 15: 13, 16: 9, 17: 5]
        return version % 10_000 >= least[version / 10_000] ?? 0
    }

    /// What the keys in the store say against any takeover. `sync` is the one in force.
    static func obstacles(in view: ClusterView, _ sync: SyncState) -> [String] {
        guard let leader = view.leader?.name else { return [] }
        var found: [String] = []
        if view.isPaused { found.append("the cluster is paused") }
        if sync != view.sync || sync.standbys.isEmpty
            || sync.leader.map(SynchronousNames.fold) != SynchronousNames.fold(leader)
        {
            found.append("no standby is known to have all commits")
        }
        if view.migration?.isUnderWay == true { found.append("the cluster is moving to another store") }
        for member in view.members where member.lease == nil {
            let what = member.isMatriarch ? "a PostgreSQL that needs a minor update" : "Patroni"
            found.append("\(member.name) runs \(what)")
        }
        if view.member(leader) == nil { found.append("the leader has no member key in the store") }
        if let why = view.member(leader)?.localCommits { found.append(obstacle(localCommits: why)) }
        return found
    }

    static func obstacle(localCommits why: String) -> String {
        "\(why.printable), so a replaced leader could still confirm commits"
    }

    /// Why these standbys, besides the one that would lead, are too few; nil if they are enough.
    static func shortage(of others: [String], _ view: ClusterView, _ settings: SynchronousSettings)
        -> String?
    {
        if others.count(where: view.sync.hasVoter) < view.sync.quorum { return "too few synchronous standbys respond" }
        let isShort = settings.isStrict && others.count < settings.count
        return isShort ? "too few standbys would be left, and synchronous_mode_strict is on" : nil
    }

    /// How long the leader must be unreachable if so many standbys respond.
    package static func timeout(_ configured: Duration, standbys: Int, _ view: ClusterView) -> Duration {
        standbys * 2 > view.members.count ? configured : configured * TakeoverRules.withoutMajority
    }

    /// What would be in the way of a takeover if the leader's host were lost now.
    package static func forecast(_ view: ClusterView, _ settings: SynchronousSettings) -> [String] {
        let mode = ClusterMode(view: view)
        guard mode.isSynchronous else { return ["synchronous_mode is off"] }
        guard !mode.isStandbyCluster else { return ["a standby cluster has no synchronous mode"] }
        var found = obstacles(in: view, view.sync)
        let running = view.members.filter { $0.state == .running }
        // Each of them may be the leader one day. In a pause no guard enforces anything.
        for member in running where member.isMatriarch && member.guardCoverage != .guarded && !view.isPaused {
            found.append("no guard would stop \(member.name)")
        }
        guard !view.sync.standbys.isEmpty else { return found }
        return found + [lackOfStandbys(view, settings)].compactMap(\.self)
    }

    /// Whether the standbys could depose this leader.
    ///
    /// The store does not notify about the members' keys, so the standbys may have read newer ones. The leader therefore judges
    /// itself by its present state, and its standbys only by how they are configured.
    static func mayReplace(_ leader: Member, _ view: ClusterView, _ settings: SynchronousSettings) -> Bool {
        let standbys = view.members.filter { $0.name != leader.name }
        var view = view
        view.members = standbys + [leader]
        guard leader.guardCoverage == .guarded, obstacles(in: view, view.sync).isEmpty,
            let heir = standbys.first(where: { view.sync.hasVoter($0.name) && !$0.tags.isNoFailover })
        else { return false }
        return shortage(of: standbys.map(\.name).filter { $0 != heir.name }, view, settings) == nil
    }

    private static func lackOfStandbys(_ view: ClusterView, _ settings: SynchronousSettings) -> String? {
        let standbys = view.members.filter { $0.state == .running && $0.name != view.leader?.name }
        guard let heir = standbys.first(where: Eligibility(view: view).admits) else {
            return "no synchronous standby can be promoted"
        }
        return shortage(of: standbys.map(\.name).filter { $0 != heir.name }, view, settings)
    }
}
