import ClusterModel

/// Whether a demotion or a promotion of this site may go on.
///
/// Between partners, a change that loses commits, or that leaves two sites that accept writes, needs `partner.accept`. Between
/// other clusters, only a known loss does.
enum SiteChangeRules {
    enum Finding: Hashable {
        case wait(String)
        case refuse(String, RuleCode = "site.refused")
        /// The step is complete, with a warning about what could not be verified.
        case pass(warning: String? = nil)
        /// The same for a demotion that hands over to this standby site.
        case handOver(SiteReport)
    }

    /// How long a promotion waits without progress, and how long at most.
    static let patience: Duration = .seconds(10)
    static let longestWait: Duration = .seconds(120)

    private static let unsent = "the commits that it has not sent are lost"
    private static let unchecked = "nothing verifies that it has this site's last commits"
    private static let acceptLoss = "To accept a loss of commits, add --accept-loss"

    static func judge(_ world: World, _ change: SiteChange) -> Finding {
        guard let remote = change.remote else { return promotion(world, change) }
        let time = world.now - change.since
        switch change.step {
        case .asking: return demotion(world, change, remote)
        case .checkpointing, .lastCheckpoint:
            return time < HandoverRules.checkpointLimit ? .wait("a checkpoint") : .pass()
        case .catchingUp: return catchingUp(world, change)
        case .hooks:
            return time < (world.settings.hookTimeout ?? .zero) + .seconds(10)
                ? .wait("pre_switchover and before_stop") : .refuse("pre_switchover has not finished in time")
        case .passed: return .pass()
        }
    }

    /// What cannot be verified is a warning, unless the operator accepts nothing.
    private static func unverified(_ change: SiteChange, _ why: String, _ consequence: String) -> Finding {
        change.accepted == .nothing ? .refuse(why) : .pass(warning: "\(why): \(consequence)")
    }

    private static func loss(_ change: SiteChange, _ why: String) -> Finding {
        if change.acceptsLoss { return .pass(warning: "\(why). The operator has accepted the loss") }
        return .refuse(change.accepted == .nothing ? why : "\(why). \(acceptLoss)")
    }

    // MARK: - Demotion

    private static func demotion(_ world: World, _ change: SiteChange, _ remote: RemoteCluster) -> Finding {
        let partner = world.partner(in: change)
        let isBound = partner.isBinding
        if !remote.servers.isEmpty {
            if let finding = judgeServer(remote, world, change) { return finding }
        } else if !partner.exists {
            return unverified(change, "the other cluster is known only by its archive", unchecked)
        }
        let other = world.otherSite(of: change)
        guard other.isSettled else { return .wait("a response from the other site's agents") }
        guard let site = other.site else {
            return isBound ? loss(change, other.unreachable) : unverified(change, other.unreachable, unchecked)
        }
        guard site.isStandby, site.role != .replaced else {
            if PartnerRules.replaces(site, world) || partner.role == .independent { return .pass() }
            let why =
                "\(other.name) does not follow this site, so this site's commits since they diverged would be removed"
            return isBound && partner.includes(site) ? loss(change, why) : unverified(change, why, "see `diverged`")
        }
        guard site.isMeantToStream else {
            return unverified(change, "\(other.name) receives WAL only from an archive", unchecked)
        }
        guard let leader = other.leader else { return loss(change, "\(other.name) has no leader that responds") }
        if leader.member.isPaused, isBound || change.accepted == .nothing {
            return loss(change, "\(other.name) is paused, so it cannot be promoted")
        }
        if change.relation != .fits || leader.reach.timeline > world.dataTimeline ?? Timeline(0) {
            let why = "\(other.name) has another history than this site"
            return isBound && partner.includes(site) ? loss(change, why) : unverified(change, why, "see `diverged`")
        }
        return .handOver(site)
    }

    /// Nil if the server that this site would follow belongs to the same cluster, and its agents can be asked.
    private static func judgeServer(_ remote: RemoteCluster, _ world: World, _ change: SiteChange) -> Finding? {
        switch change.upstream {
        case nil:
            return world.now - change.since < longestWait
                ? .wait("a response from \(remote.text)") : .refuse("\(remote.text) could not be checked in time")
        case .facts(let theirs)? where theirs.systemIdentifier != world.systemIdentifier:
            return .refuse(
                "\(remote.text) belongs to another cluster (system identifier \(theirs.systemIdentifier)). "
                    + "Correct the host", "demote.otherCluster")
        case .facts(let theirs)? where theirs.startTime == world.sample?.postmasterStartTime:
            return .refuse("\(remote.text) is this server. Correct the host", "demote.itself")
        case .facts(let theirs)? where theirs.apiURL == nil:
            return unverified(change, "\(remote.text) is not managed by this release of Matriarch", unchecked)
        case .facts?: return nil
        case .silent(let why, _)?, .refuses(let why)?:
            let why = "cannot connect to \(remote.text): \(why)"
            return world.partner(in: change).isBinding ? loss(change, why) : unverified(change, why, unchecked)
        }
    }

    /// The checkpoint has written new WAL, so a site that has it is streaming now, whatever its WAL receiver reports.
    private static func catchingUp(_ world: World, _ change: SiteChange) -> Finding {
        if change.successor == nil { return .pass() }
        let other = world.otherSite(of: change)
        var why = other.unreachable
        if let leader = other.leader, let target = change.position {
            let member = leader.member
            let received = leader.member.position ?? .zero
            if received < target {
                why =
                    "\(other.name) \(member.isStreaming ? "does not catch up with" : "is not streaming from") this site: "
                    + "it lacks \(PartnerStatus.size(target.bytes(aheadOf: received))) of WAL"
                    + (leader.site.trouble.map { " (\($0))" } ?? "")
            } else if change.accepted == .nothing, member.replayBacklog > ReplayRules.tolerableBacklog {
                why = "\(other.name) still has to replay \(FreeSpace.size(member.replayBacklog)) of WAL"
            } else {
                return .pass()
            }
        }
        return world.now - change.since < HandoverRules.catchUpLimit
            ? .wait("the other site to catch up") : loss(change, why)
    }

    // MARK: - Promotion

    private static func promotion(_ world: World, _ change: SiteChange) -> Finding {
        if change.accepted == .independence { return .pass() }
        // A demotion is taken back after this site's leader has changed.
        if let name = world.partner(in: change).lastPrimary, name != world.me, !hasAllWAL(of: name, world) {
            return loss(change, "\(name), the last primary of this site, is down or has WAL that \(world.me) lacks")
        }
        let other = world.otherSite(of: change)
        guard other.isSettled else { return .wait("a response from the other site") }
        let isPartner = world.partner(in: change).exists || other.site.map(world.isPartner(of:)) == true
        let isPatient =
            !change.acceptsLoss && world.now - change.advancedAt < patience && world.now - change.beganAt < longestWait
        let twoWriters = "nothing stops it from accepting writes too"
        let missing = other.finalPosition.flatMap { $0 > world.position ?? .zero ? lack(upTo: $0, world, other) : nil }
        guard let site = other.site else {
            if let missing { return isPatient ? .wait("the other site's last WAL") : loss(change, missing) }
            if change.accepted == .nothing, isPatient { return .wait("a response from the other site") }
            return isPartner
                ? unverified(change, other.unreachable, unsent)
                : unverified(change, "the remote cluster is not a partner of this one", twoWriters)
        }
        // In a swap, this request can arrive before the other site's members have read their own demotion from the store.
        if change.accepted == .nothing, !site.isStandby, isPatient { return .wait("the other site's demotion") }
        let followsThirdSite = other.leader?.member.isStreaming == true && site.lastPrimary == nil
        if !isPartner, !site.isStandby || followsThirdSite {
            return unverified(change, "\(other.name) is not a partner of this one", twoWriters)
        }
        if !site.isStandby, other.mayAcceptWrites {
            return replacement(of: site, other, change)
        }
        guard let why = unsentWAL(of: site, other, world) ?? missing else {
            if site.isStandby, !site.isOutdated || other.finalPosition != nil { return .pass() }
            return unverified(change, "\(other.name) has no leader that responds", unsent)
        }
        return isPatient ? .wait("the other site's last WAL") : loss(change, why)
    }

    /// The partner accepts writes. It is replaced only on an order, and only if it will stop.
    private static func replacement(of site: SiteReport, _ other: OtherSite, _ change: SiteChange) -> Finding {
        if change.accepted == .replacement {
            guard site.partnerURLs != nil, site.role == .primary, other.leader?.member.isPaused != true else {
                return .refuse(
                    "\(other.name) would not stop: it is paused, or does not have this site as its partner")
            }
            return .pass(warning: "replacing \(other.name), which accepts writes")
        }
        return .refuse(
            "\(other.name) is reachable and accepts writes. Use `matriarch swap-sites --cluster THAT_SITE` to lose nothing. "
                + "To stop that site and lose what it has not sent, add --replace-partner. For a copy that leaves "
                + "it running, add --independent")
    }

    /// Why the other site may have WAL that this one lacks; nil if none of its members does.
    private static func unsentWAL(of site: SiteReport, _ other: OtherSite, _ world: World) -> String? {
        if other.mayAcceptWrites { return "\(other.name) has not stopped its primary yet" }
        if let name = site.lastPrimary, other.finalPosition == nil {
            return
                "the final WAL position of \(other.name) is unknown, because its last primary \(name) does not report it"
        }
        guard let ahead = other.words.first(where: world.lacksWAL(of:)) else { return nil }
        return lack(upTo: ahead.reach.position, on: ahead.reach.timeline, world, other)
    }

    private static func hasAllWAL(of name: String, _ world: World) -> Bool {
        if let final = world.partner.finalPosition { return final <= world.position ?? .zero }
        guard let peer = world.peers[name], !world.peers.isUnreachable(name), peer.isInRecovery == true,
            let theirs = peer.position, let own = world.position
        else { return false }
        return theirs <= own
    }

    private static func lack(upTo end: LSN, on timeline: Timeline? = nil, _ world: World, _ other: OtherSite) -> String
    {
        "\(other.name) has WAL up to \(end)\(timeline.map { " on timeline \($0)" } ?? ""), but this site has received it "
            + "only up to \(world.position ?? .zero) on timeline \(world.dataTimeline ?? Timeline(0))"
    }
}

extension Partnership {
    /// Whether there is a partner, and only one of both sites may accept writes.
    var isBinding: Bool { exists && role != .independent }
}
