import ClusterModel

/// A demotion or a promotion of this site, which its leader checks before it carries it out.
///
/// A request is checked before it changes the configuration. If another program or another member has stored the change, a
/// promotion is undone if it is refused. A demotion is first moved to `partner.pending`, because a standby cluster has no
/// synchronous mode, and the checks take time.
struct SiteChange: Hashable, Sendable {
    /// A promotion has only the first step.
    enum Step: Hashable, Sendable {
        case asking
        case checkpointing(EffectID)
        /// The other site has to receive that checkpoint.
        case catchingUp
        case hooks(EffectID)
        /// It keeps the checkpoint of the shutdown short.
        case lastCheckpoint(EffectID)
        case passed
    }

    /// The wanted configuration, and the one in the store when the change began.
    var document: JSONObject
    var base: JSONObject
    /// Nil if the change was found in the store.
    var request: PendingRequest?
    /// The cluster to follow; nil for a promotion.
    var remote: RemoteCluster?
    var beganAt: Instant
    private(set) var step = Step.asking
    /// When the step began.
    private(set) var since: Instant
    /// What a server of `remote` has reported, and how this member's data relates to it.
    var upstream: UpstreamAnswer?
    var relation = DataRelation.fits
    /// The standby site that takes over from this one.
    var successor: SiteReport?
    /// In a demotion, the position that the successor has to reach. In a promotion, this member's own.
    var position: LSN?
    /// When a promotion last came closer to the other site's final position.
    var advancedAt: Instant
    /// What the change waits for, as last logged.
    var waitsFor: String?

    init(to document: JSONObject, from base: JSONObject, request: PendingRequest?, at now: Instant) {
        self.document = document
        self.base = base
        self.request = request
        remote = RemoteCluster(configuration: document)
        beganAt = now
        since = now
        advancedAt = now
    }

    var accepted: Partnership.Acceptance? { Partnership(document).accepted }
    var acceptsLoss: Bool { accepted == .loss || accepted == .replacement }
    var name: String { remote == nil ? "promotion" : "demotion" }

    mutating func enter(_ step: Step, at now: Instant) {
        self.step = step
        since = now
        position = nil
    }
}

extension World {
    /// The partnership as the wanted configuration of a change has it. Its state is the agents' own, so it comes from the store.
    func partner(in change: SiteChange) -> Partnership {
        guard change.document["partner"] != nil else { return Partnership(nil) }
        var result = partner
        result.given = Partnership(change.document).given
        return result
    }

    /// The site that a change concerns.
    func otherSite(of change: SiteChange) -> OtherSite {
        let isNamed = change.remote?.servers.isEmpty == false || !partner(in: change).exists
        return sites.other(at: isNamed ? sites.remoteURLs : partner.urls, since: change.since)
    }

    /// The remote cluster whose servers have to report the address of their agent.
    var remoteToExamine: UpstreamTarget? {
        if let change = sites.change, let remote = change.remote {
            return change.upstream == nil && !remote.servers.isEmpty ? UpstreamTarget(remote) : nil
        }
        guard isStandbyLeader, !partner.exists, now >= sites.remoteExaminedAt + .seconds(60),
            sites.other(at: sites.remoteURLs, since: siteAnswersCountFrom).words.isEmpty,
            let target = remoteTarget, target.remote?.servers.isEmpty == false
        else { return nil }
        return target
    }
}
