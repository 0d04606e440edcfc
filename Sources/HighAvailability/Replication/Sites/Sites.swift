import ClusterModel

/// What this member knows of another site: its partner, or the cluster that it follows or is about to follow.
struct Sites: Hashable, Sendable {
    /// What one member of that site has reported.
    struct Word: Hashable, Sendable {
        var member: PeerStatus
        var site: SiteReport
    }

    /// The questions to one address.
    struct Line: Hashable, Sendable {
        var askedAt = Instant.distantPast
        var isInFlight = false
        /// When the last question that has ended was asked, and when it ended.
        var settledFor = Instant.distantPast
        var settledAt = Instant.distantPast
        /// Why that question got no response; nil if `word` is its response.
        var trouble: String?
        var word: Word?
    }

    /// A demotion that has passed its checks.
    struct Approval: Hashable, Sendable {
        var servers: [RemoteCluster.Server]
        var relation: DataRelation
        var at: Instant
    }

    /// The section `partner` of the last view.
    private(set) var partner = Partnership(nil)
    private(set) var lines: [String: Line] = [:]
    /// The REST API that a server of the remote cluster in `standby_cluster` has reported, if any, and when it was asked.
    private(set) var remoteURLs: [String] = []
    private(set) var remoteExaminedAt = Instant.distantPast
    private var remoteServers: [RemoteCluster.Server] = []
    var change: SiteChange?
    var approval: Approval?
    /// When this leader approved a promotion that replaces a partner which responded.
    var claimedAt = Instant.distantPast
    /// Whether the partner's leader has responded, or this site has been seen to accept writes, since the agent started.
    var hasResumed = false
    /// Whether the rest of the WAL has to be streamed from the demoted site, which has no primary.
    var fetchesRest = false
    var watch = PartnerWatch()

    mutating func see(_ configuration: JSONObject?) {
        partner = Partnership(configuration)
    }

    /// Forgets the addresses of a remote cluster that has other servers.
    mutating func look(at servers: [RemoteCluster.Server]) {
        if servers == remoteServers { return }
        remoteServers = servers
        remoteURLs = []
        remoteExaminedAt = .distantPast
    }

    /// A server of the remote cluster has reported the address of its agent, or that it has none.
    mutating func examined(apiURL: String?, at now: Instant) {
        remoteExaminedAt = now
        guard let url = apiURL.flatMap(ServiceURL.apiBase(of:)) else { return remoteURLs = [] }
        remoteURLs = [url]
    }

    /// These addresses, and those of the other members that the members there have reported.
    func members(at urls: [String]) -> [String] {
        var seen: Set<String> = []
        let all = urls + urls.flatMap { lines[$0]?.word?.site.urls ?? [] }
        return Array(all.filter { seen.insert($0).inserted }.prefix(2 * Partnership.mostAddresses))
    }

    mutating func keep(only urls: [String]) {
        if lines.keys.contains(where: { !urls.contains($0) }) { lines = lines.filter { urls.contains($0.key) } }
    }

    mutating func ask(_ url: String, at now: Instant) {
        lines[url, default: Line()].askedAt = now
        lines[url]?.isInFlight = true
    }

    mutating func answered(_ url: String, askedAt: Instant, _ answer: SiteAnswer, at now: Instant) {
        guard var line = lines[url], askedAt >= line.settledFor else { return }
        line.settledFor = askedAt
        line.settledAt = now
        line.isInFlight = askedAt < line.askedAt
        switch answer {
        case .none(let why): line.trouble = why
        case .member(let member, let site):
            line.word = Word(member: member, site: site)
            line.trouble = nil
            // Another member may not know yet that its leader was promoted.
            if partner.includes(site) || partner.urls.contains(url), !site.isOutdated,
                site.leader ?? member.name == member.name
            {
                hasResumed = true
            }
        }
        lines[url] = line
    }

    /// What the site at these addresses has responded to questions that were asked since then.
    func other(at given: [String], since: Instant) -> OtherSite {
        let urls = members(at: given)
        let known = urls.compactMap { lines[$0] }
        let ended = known.filter { $0.settledFor >= since }
        return OtherSite(
            words: ended.filter { $0.trouble == nil }.compactMap(\.word), earlier: known.compactMap(\.word),
            trouble: ended.compactMap(\.trouble).first, hasAskedAll: ended.count == urls.count)
    }
}

/// Another site, according to its members' responses.
struct OtherSite {
    var words: [Sites.Word]
    /// The last response of each member, however old.
    var earlier: [Sites.Word]
    /// Why one of the members has not responded.
    var trouble: String?
    var hasAskedAll: Bool

    var leader: Sites.Word? { words.first { $0.site.leader == $0.member.name } }
    var lastPrimary: Sites.Word? { words.first { $0.member.name == site?.lastPrimary } }
    /// The leader's report is preferred, because another member's view of the store may be older.
    var site: SiteReport? {
        let current = words.filter { !$0.site.isOutdated }
        return (leader ?? (current.isEmpty ? words : current).max { $0.member.askedAt < $1.member.askedAt })?.site
    }
    /// Where the WAL of a demoted site ends. That does not change, however old the report is.
    var finalPosition: LSN? {
        let reports = site.map { [$0] } ?? earlier.map(\.site)
        let name = reports.compactMap(\.lastPrimary).first
        let own = (site == nil ? earlier : words).first { $0.member.name == name }?.site.end
        return own ?? reports.compactMap(\.finalPosition).max()
    }
    /// Whether further responses would change nothing, so that a member that is down delays nothing.
    var isSettled: Bool {
        hasAskedAll || leader != nil && (site?.lastPrimary == nil || lastPrimary != nil || finalPosition != nil)
    }
    var name: String { (site ?? earlier.first?.site).map { "the site '\($0.scope)'" } ?? "the other site" }
    var unreachable: String { "\(name) is unreachable" + (trouble.map { " (\($0))" } ?? "") }

    /// Whether a member accepts writes, or is about to.
    var mayAcceptWrites: Bool {
        site.map { !$0.isStandby && $0.leader != nil } == true
            || words.contains { $0.member.isInRecovery == false && $0.site.end == nil }
            || leader.map { $0.member.isInRecovery == nil && !$0.member.acceptsNoWrites && $0.site.end == nil } == true
    }
}

extension Sites.Word {
    /// How far this member's WAL goes.
    var reach: (timeline: Timeline, position: LSN) {
        (member.timeline ?? Timeline(0), site.end ?? member.position ?? .zero)
    }
}

extension World {
    var partner: Partnership { sites.partner }

    /// The partner, according to responses that are recent enough to decide whether this site may accept writes.
    var partnerSite: OtherSite { sites.other(at: partner.urls, since: siteAnswersCountFrom) }

    /// The responses to earlier questions are too old. A site that is being promoted asks again once its own claim is
    /// visible, so that of two sites that are promoted at the same time, at least one sees the other.
    var siteAnswersCountFrom: Instant {
        sites.change?.since ?? (isClaiming ? memory.configuredAt : now - PartnerRules.longestAge)
    }

    var isClaiming: Bool { now < sites.claimedAt + PartnerRules.handOverLimit && !isRunningPrimary }

    /// Whether another site has this one as its partner.
    func isPartner(of site: SiteReport) -> Bool {
        site.partnerURLs?.contains(where: (view?.memberURLs ?? []).contains) == true
    }

    /// Whether this member lacks WAL that a member of another site has.
    func lacksWAL(of word: Sites.Word) -> Bool {
        (sample.map(reachedTimeline) ?? Timeline(0), position ?? .zero) < word.reach
    }

    /// Where this member's WAL ends, if it accepts no writes. The last record of a clean shutdown ends after its start.
    var endOfWAL: LSN? {
        if server.mayAcknowledge { return nil }
        if let sample, sample.isInRecovery, sample.hasReadOwnWAL { return sample.position }
        guard let control = finalControl ?? server.controlBeforeStart, control.state == .shutDown else { return nil }
        return LSN(min(control.checkpoint, .last).bytes + 1)
    }
}
