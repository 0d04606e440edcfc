import ClusterModel

/// A leader that lost its key during a pause. Nothing stops its PostgreSQL, so it may still accept writes.
package struct UnfencedHolder: Hashable, Sendable {
    let leader: UnfencedLeader
    /// Whether it is only known as the server from which this standby was streaming. It is waited for while it answers.
    let isOnlyUpstream: Bool
    /// Whether it last said that it accepts no writes.
    var isHarmless = false

    package var name: String { leader.name }
    var serverAddress: HostAddress? { leader.connURL.flatMap { ServiceURL($0) }?.address }

    init(_ leader: UnfencedLeader, isOnlyUpstream: Bool = false) {
        self.leader = leader
        self.isOnlyUpstream = isOnlyUpstream
    }
}

extension HAMachine {
    /// Takes what a member says of itself. A former leader that accepts no writes is no danger any more.
    mutating func noteUnfenced(_ status: PeerStatus) {
        if let former = world.memory.leftBehind, world.isAccountedFor(former) {
            world.memory.heardUnfenced(former.name, isHarmless: true)
        }
        let isUnfenced = world.memory.unfenced?.name == status.name
        guard isUnfenced ? world.isUnfencedHolderBelieved : world.memory.leftBehind?.name == status.name else { return }
        world.memory.heardUnfenced(status.name, isHarmless: world.isHarmless(status))
    }
}

extension World {
    /// Whether a member can accept no write of this cluster.
    func isHarmless(_ status: PeerStatus) -> Bool {
        isForeign(status) || status.isInRecovery == true || status.acceptsNoWrites
    }

    /// Whether an agent has the data of another cluster.
    private func isForeign(_ status: PeerStatus) -> Bool {
        guard let theirs = status.systemIdentifier, let ours = systemIdentifier else { return false }
        return theirs != ours
    }

    /// Whether a server has the data of another cluster by now.
    func isForeign(_ answer: UpstreamAnswer) -> Bool {
        guard case .facts(let theirs) = answer, let ours = systemIdentifier else { return false }
        return theirs.systemIdentifier != ours
    }

    /// Whether a member has said since the last pause that it knows of its end.
    func hasResumed(_ status: PeerStatus?) -> Bool {
        guard let status, view != nil, !isPaused else { return false }
        return !status.isPaused && status.askedAt >= memory.resumedAt
    }

    /// Whether a member has reported a pause whose end this member has not seen. A store that has lost data may never show it.
    func isPausedUnseen(_ status: PeerStatus?) -> Bool {
        status.map { $0.isPaused && $0.askedAt > memory.resumedAt } ?? false
    }

    /// The leader that lost its key during a pause; nil if there is none.
    var unfencedName: String? { memory.unfenced.flatMap { $0.isOnlyUpstream ? nil : $0.name } }

    /// The former leader that this member must wait for before it competes, if there is one.
    ///
    /// With synchronous replication there is none: its commits need a standby that has left its stream. Otherwise it is
    /// waited for until it is known to accept no writes. Silence does not show that, because it may only be cut off.
    var awaitedUnfencedHolder: String? {
        guard let holder = memory.unfenced, !isStandbyCluster, !doCommitsWait else { return nil }
        let name = holder.name
        let asked = election.askedAt ?? .distantPast
        if let peer = peers[name], isHarmless(peer), peer.askedAt >= asked, isUnfencedHolderBelieved { return nil }
        let answer = unfencedAnswer
        if let answer, isForeign(answer) { return nil }
        // A server in recovery may be in the middle of its promotion, unless it streams. The name of a stream alone proves
        // nothing, because a standby of another cluster may use it.
        if case .facts(let facts)? = answer, facts.isInRecovery == true,
            holder.isOnlyUpstream || attachedStandbys.contains(name)
        {
            return nil
        }
        if isRenameSettled { return nil }
        guard case .silent(_, let isDown)? = answer else { return name }
        if holder.isOnlyUpstream { return nil }
        let isAgentGone = holder.leader.apiURL == nil || peers.isUnreachable(name) && !isOccupantWritable(at: name)
        return isDown && isAgentGone && !isRenameInDoubt && !mayStream(from: holder) ? nil : name
    }

    /// Whether the agent with the former leader's name speaks for its PostgreSQL. If its key gives another address, it may be
    /// a replacement, so a standby first asks the recorded one.
    fileprivate var isUnfencedHolderBelieved: Bool {
        guard isRunningStandby, let holder = memory.unfenced, unfencedServer != nil, let address = holder.serverAddress,
            let namesake = view?.member(holder.name), namesake.serverAddress != address
        else { return true }
        guard case .facts(let facts)? = unfencedAnswer else { return unfencedAnswer != nil }
        return facts.isInRecovery == true
    }

    /// What the server at the former leader's address has last said; nil if it has not been asked.
    var unfencedAnswer: UpstreamAnswer? { unfencedServer.flatMap { server.receiving.check.answer(of: $0) } }

    /// The member whose key gives this address for its PostgreSQL.
    func member(serving address: HostAddress) -> Member? {
        view?.members.first { $0.serverAddress == address }
    }

    /// The members that stream from this member's PostgreSQL.
    private var attachedStandbys: Set<String> {
        let streaming = sample?.senders.filter { $0.state == "streaming" } ?? []
        return Set(streaming.map { StandbyLogin.memberName($0.applicationName) })
    }

    /// Whether a standby may still stream from the former leader. A stream that is known to have another source does not count.
    private func mayStream(from holder: UnfencedHolder) -> Bool {
        if let sample, sample.receiver?.status == "streaming", settings.tags.replicateFrom == nil {
            if let address = sample.upstreamAddress, address == holder.serverAddress { return true }
            let found = sample.upstreamAddress.flatMap(member(serving:))
            let source = found?.name ?? server.receiving.upstream.flatMap { $0?.name }
            if source == nil || source == holder.name { return true }
        }
        let attached = attachedStandbys
        return peers.all.contains {
            $0.isStreaming && $0.tags.replicateFrom == nil && !peers.isUnreachable($0.name)
                && !attached.contains($0.name)
        }
    }

    /// Its PostgreSQL, to be asked whether it is there.
    var unfencedServer: UpstreamTarget? {
        guard let holder = memory.unfenced, view?.leader == nil, holder.name != me, let url = holder.leader.connURL
        else { return nil }
        return UpstreamTarget(name: holder.name, connURL: url)
    }

    /// What an operator should know after an election that did not wait for it.
    package var unfencedWarning: String? {
        // Its host may have been replaced long ago.
        guard now - memory.leftBehindAt < .seconds(86_400) else { return nil }
        return memory.leftBehind.map {
            "\($0.name) lost the leader key during a pause, and has not responded since. If its PostgreSQL is still running, it accepts writes too (split brain): stop it there"
        }
    }
}

extension Member {
    var serverAddress: HostAddress? { connURL.flatMap { ServiceURL($0) }?.address }
}

extension PostgresSample {
    /// The address of the server from which this standby is set to stream.
    var upstreamAddress: HostAddress? {
        upstream.flatMap { HostAddress(($0.host.contains(":") ? "[\($0.host)]" : $0.host) + ":\($0.port)") }
    }
}
