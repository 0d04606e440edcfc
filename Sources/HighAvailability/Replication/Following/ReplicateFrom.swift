import ClusterModel

/// Who streams from whom, by the tag `replicatefrom`.
enum Cascade {
    /// The member that another one streams from; nil: the leader.
    ///
    /// The leader replaces a member that is not there, and one that would lead back to where it began: members that name
    /// each other would never get any WAL.
    ///
    /// - Parameter sources: the tag's value of each member that is there; nil if it has none.
    static func source(of name: String, _ sources: [String: String?], leader: String?) -> String? {
        guard let wanted = sources[name] ?? nil, wanted != name, wanted != leader, sources[wanted] != nil else {
            return nil
        }
        var seen: Set<String> = [name]
        var next: String? = wanted
        while let current = next, current != leader {
            guard seen.insert(current).inserted else { return nil }
            next = sources[current] ?? nil
            // From a member that is not there, the chain goes on with the leader.
            if let name = next, sources[name] == nil { next = nil }
        }
        return wanted
    }
}

extension World {
    /// What to stream from now. In a pause, no rule stops a standby whose timeline only shares its number with the leader's.
    package var wantedUpstream: UpstreamTarget? {
        guard !isPaused || hasUniqueTimeline else { return nil }
        return assignedUpstream.flatMap { mayFollow($0) ? $0 : nil }
    }

    /// Why the agent gives no upstream to a standby that has none.
    var whyNoUpstream: String? {
        guard server.receiving.upstream == .some(nil), let assigned = assignedUpstream, wantedUpstream == nil,
            let timeline = dataTimeline
        else { return nil }
        if isPaused, !hasUniqueTimeline {
            return "the leader may have another timeline \(timeline); resume the cluster or reinitialize this member"
        }
        return mayBeLedByTwin
            ? "both sites have used timeline \(timeline), and the leader has not reported that it has the remote cluster's"
            : "its timeline \(timeline) is not known to fit that of \(assigned.name)"
    }

    /// The member to stream from if our data fits its own: the one that our tags name, or else the leader.
    var assignedUpstream: UpstreamTarget? {
        if settings.tags.isNoStream { return nil }
        if term != nil, isStandbyCluster { return remoteTarget }
        if settings.tags.replicateFrom != nil, let name = Cascade.source(of: me, cascade, leader: view?.leader?.name),
            !server.receiving.avoids(name, under: view?.leader?.fence), let member = view?.member(name),
            let url = member.connURL, member.state == .running
        {
            var target = UpstreamTarget(name: name, connURL: url, slot: upstreamSlot, fence: view?.leader?.fence)
            target.login = login(knownAtUpstream: member.knowsLogins)
            return target
        }
        return leaderTarget
    }

    /// Whether the member that lacked the WAL for this standby can serve it now.
    func hasCaughtUpWithAvoidedSource(_ sample: PostgresSample) -> Bool {
        guard let name = server.receiving.avoided, let source = view?.member(name) else { return false }
        return source.replicationState == .streaming && source.position ?? .last <= sample.replayLSN ?? .zero
    }

    /// The value of `replicatefrom` of each member, ours included.
    var cascade: [String: String?] {
        var sources: [String: String?] = [:]
        for member in view?.members ?? [] { sources[member.name] = .some(member.tags.replicateFrom) }
        sources[me] = .some(settings.tags.replicateFrom)
        return sources
    }
}
