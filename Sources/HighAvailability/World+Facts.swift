package import ClusterModel

/// Facts that follow from several parts.
extension World {
    // MARK: - Store

    /// Whether this member makes a cluster that no other may use before `post_bootstrap` has succeeded.
    package var isMakingCluster: Bool { bootstrap.version != nil && settings.hasPostBootstrap && !isStandbyCluster }

    /// Whether the leader key in the view is ours: our name and our session.
    package var isLeaderKeyOurs: Bool {
        guard let leader = view?.leader, let facts = store.facts else { return false }
        return leader.name == me && leader.session == facts.id
    }

    /// Whether the view is newer than what this member has settled about the leader key.
    package var isViewFresh: Bool {
        guard let view else { return false }
        // After a lower revision the store may have gone back. The next view tells.
        return store.reads.believes(view) && rollback.lowerRevision == nil
    }

    package var isPaused: Bool {
        if let view, view.configuration != nil { return view.isPaused }
        guard let configuration = memory.configuration else { return false }
        var view = ClusterView(revision: StoreRevision(number: 0), requestedAt: now)
        view.configuration = configuration
        return view.isPaused
    }

    /// Where a timeline ended according to the store. That is enough to compare positions, but not to judge data.
    package func end(of timeline: Timeline) -> LSN? {
        view?.history?.rows.last { $0.timeline == timeline }?.switchLSN
    }

    // MARK: - This member's PostgreSQL

    package var dataDirectory: DataDirectoryFacts? {
        if case .down(let facts) = server.phase { return facts }
        return nil
    }

    package var isRunningStandby: Bool { isServerUp && sample?.isInRecovery == true && !server.mayAcknowledge }
    /// The role of a standby on this member, as callback scripts are told.
    var standbyRole: MemberRole { term != nil && isStandbyCluster ? .standbyLeader : .replica }
    var isLedByOther: Bool { view?.leader.map { $0.name != me } ?? false }
    package var isRunningPrimary: Bool { isServerUp && sample?.isInRecovery == false }

    /// Whether the server or the data here is a primary's.
    var wasPrimary: Bool {
        guard let control else { return isRunningPrimary }
        return !control.isStandby
    }

    /// Whether a job makes this PostgreSQL a primary.
    var isBecomingPrimary: Bool {
        switch job?.job {
        case .promote?, .start(.primary)?, .restart(.primary)?: true
        default: false
        }
    }

    /// Whether PostgreSQL on this member can accept no write.
    var acceptsNoWrites: Bool {
        server.isGone || server.shutDown != nil || !server.mayAcknowledge && (!isServerUp || server.isKilled)
    }

    /// What pg_control says of a server that writes nothing more, although its last processes may still be ending.
    var finalControl: ControlData? { control ?? server.shutDown }

    package var systemIdentifier: String? { sample?.systemIdentifier ?? control?.systemIdentifier }

    /// Our position, for comparison with others.
    package var position: LSN? { isServerUp ? sample?.position : nil }

    /// The timeline of the data, running or not; nil if neither the server nor `pg_control` has told it yet.
    package var dataTimeline: Timeline? {
        sample?.timeline ?? (control ?? server.controlBeforeStart).map(timeline(of:))
    }

    /// The timeline of the running server. After a restart, a standby may report that of its last restartpoint.
    func reachedTimeline(_ sample: PostgresSample) -> Timeline {
        max(sample.timeline, lineage.marker?.timeline ?? sample.timeline)
    }

    /// The timeline on which the data is. Until the first checkpoint after a promotion, `pg_control` names the one
    /// before; a standby may have gone beyond the timeline of its last restartpoint.
    package func timeline(of control: ControlData) -> Timeline {
        switch control.state {
        case .inProduction, .shuttingDown, .inCrashRecovery:
            // A promotion by another program has no marker.
            let timeline = max(control.timeline, control.minimumRecoveryTimeline)
            guard let marker = lineage.marker, marker.timeline > timeline else { return timeline }
            return marker.timeline
        case .shutDownInRecovery, .inArchiveRecovery:
            return max(control.timeline, control.minimumRecoveryTimeline)
        case .startingUp, .shutDown, .unrecognized:
            return control.timeline
        }
    }

    // MARK: - Other members

    /// The other members, including those of the last view with a leader: a dead leader's key disappears with its
    /// lease.
    package var otherMembers: [Member] {
        var result = view?.members.filter { $0.name != me } ?? []
        for member in memory.lastLedView?.members ?? [] where member.name != me {
            if !result.contains(where: { $0.name == member.name }) { result.append(member) }
        }
        return result
    }

    package var peerAddresses: [PeerAddress] {
        let known = otherMembers.compactMap { member in member.apiURL.map { PeerAddress(name: member.name, apiURL: $0) }
        }
        // A candidate may need members that have no key, because they cannot reach the store.
        var others = others(in: listsToCanvass + listsWithoutUs)
        if let holder = memory.unfenced?.leader, let url = holder.apiURL {
            others.append(PeerAddress(name: holder.name, apiURL: url))
        }
        if isUnfencedAddressTaken {
            others += memory.members.roster.entries.compactMap { entry in
                entry.apiURL.map { PeerAddress(name: entry.name, apiURL: $0) }
            }
        }
        var names = Set(known.map(\.name) + [me])
        return (known + others.filter { names.insert($0.name).inserted }).sorted { $0.name < $1.name }
    }

    /// The leader as an upstream; nil while its address is not known.
    package var leaderTarget: UpstreamTarget? {
        guard let leader = view?.leader, leader.name != me else { return nil }
        let member = view?.member(leader.name) ?? memory.lastLedView?.member(leader.name)
        guard let member, let url = member.connURL else { return nil }
        var target = UpstreamTarget(name: leader.name, connURL: url, slot: upstreamSlot, fence: leader.fence)
        target.login = login(knownAtUpstream: member.knowsLogins)
        return target
    }

    /// The leader's timeline, as the leader itself reports it over its connection or in its member key.
    package var leaderTimeline: Timeline? {
        if let reported = reportedLeaderTimeline { return reported }
        guard let leader = view?.leader, let member = view?.member(leader.name), Self.leads(member.role) else {
            return nil
        }
        return member.timeline
    }

    /// The leader's timeline, if it has reported that over its connection in this term.
    private var reportedLeaderTimeline: Timeline? {
        guard let leader = view?.leader, let peer = peers[leader.name], Self.leads(peer.role),
            peer.askedAt >= memory.leaderSince
        else { return nil }
        return peer.timeline
    }

    private static func leads(_ role: MemberRole?) -> Bool { role == .primary || role == .standbyLeader }

    /// The timeline that a member reports; nil if it reports none, or one that cannot exist.
    func timeline(of peer: PeerStatus) -> Timeline? {
        guard let theirs = peer.timeline, let own = dataTimeline, own.number > 0 else { return peer.timeline }
        return theirs.isPossible(after: own) ? theirs : nil
    }

    /// Whether the last leader had a guard that stopped it before its lease could pass to another member.
    package var wasHolderGuarded: Bool {
        guard let holder = memory.lastHolder else { return false }
        return holder.guardCoverage == .guarded && !holder.wasPaused
    }

    /// A member's tags. It tells the others at once when they change, and the store does not.
    func tags(of member: Member) -> Tags {
        member.name == me ? settings.tags : peers[member.name]?.tags ?? member.tags
    }

    // MARK: - Configuration

    /// The newest dynamic configuration that is known; before there is a cluster, the one with which it would begin.
    var configurationInForce: JSONObject? {
        view?.configuration ?? memory.configuration ?? settings.bootstrapConfiguration
    }

    /// Whether the members that `/sync` lists have every acknowledged commit.
    var doCommitsWait: Bool { !syncInForce.isEmpty && view?.status?.hasLocalCommits != true }

    /// Whether `/sync` decides who may lead. Without the mode it is only a leftover.
    var isSynchronous: Bool {
        let mode = ClusterMode(configuration: configurationInForce)
        // As in Patroni, a standby cluster has no synchronous mode.
        return mode.isSynchronous && !mode.isStandbyCluster
    }
}
