import ClusterModel
import HighAvailability

/// The guarantees for a logical replication client: every leader has what it has received, and no standby delays it for long.
extension SimulatedCluster {
    /// Gives all members PostgreSQL 18. Asynchronous mode requires the setting, and the synchronous modes imply it.
    package func manageStandbySlots(explicitly: Bool) {
        for member in all {
            member.postgres.version = 180_001
            member.postgres.standbySlots = ModelStandbySlots()
            member.settings.slots.standbySlots = .managed
            if explicitly { member.settings.bootstrapConfiguration?["manage_synchronized_standby_slots"] = true }
        }
    }

    package func connectLogicalClient() {
        logicalClient = ModelLogicalClient(gap: (.clientNotProtectedYet, now))
    }

    /// The server reads the value that the agent's job has written. A running server does so shortly after the job.
    func takeUpStandbySlots(_ node: SimulatedMember, isStart: Bool) {
        guard node.postgres.standbySlots != nil else { return }
        node.postgres.standbySlots?.inFile = node.standbySlots ?? ""
        let read = { [unowned node] in
            let text = node.postgres.standbySlots?.inFile ?? ""
            node.postgres.standbySlots?.inEffect = text
        }
        if isStart { read() } else { at(now + random.duration(upTo: .milliseconds(10)), read) }
    }

    /// The members that the store allows to lead; nil if it allows all.
    package var admittedMembers: [SimulatedMember]? {
        guard let sync = store.sync?.value, let configuration = store.configuration?.value else { return nil }
        if ClusterMode(configuration: configuration).isSynchronous {
            return sync.isEmpty ? nil : all.filter { sync.admits($0.name) }
        }
        guard configuration["manage_synchronized_standby_slots"]?.flag == true else { return nil }
        return sync.awaited.map { awaited in all.filter { awaited.admits($0.name) } }
    }

    /// The primary that holds the leader key.
    package var leadingPrimary: SimulatedMember? {
        all.first { $0.postgres.run?.isPrimary == true && holdsLeaderKey($0) }
    }

    // MARK: - Safety

    /// The client reads what the primaries let it have, and the leader must have all of that.
    package func checkLogicalClient() {
        guard var client = logicalClient else { return }
        for source in all where source.canAcknowledge { read(from: source, &client) }
        if let leader = leadingPrimary { judge(leader, &client) }
        client.overtaken = client.overtaken.filter { !client.isCovered(by: self[$0].postgres) }
        logicalClient = client
    }

    private func read(from source: SimulatedMember, _ client: inout ModelLogicalClient) {
        let position = source.postgres.logicalLimit
        guard !client.has(position, of: source.postgres), let value = source.postgres.standbySlots else { return }
        let branch = source.postgres.branch(at: position)
        // A standby that was promoted by hand also serves the WAL that it has received, whichever standbys lack it.
        if source.postgres.isPromotedByHand, !holdsLeaderKey(source), branch != source.postgres.branch.number { return }
        client.received[branch] = position
        for member in all where value.unconfirmed.contains(member.name) && value.names.contains(member.name) {
            if member.postgres.end(ofBranch: branch) < position { client.overtaken.insert(member.name) }
        }
    }

    private func judge(_ leader: SimulatedMember, _ client: inout ModelLogicalClient) {
        let reason = whyMayLackChanges(leader, client)
        if let reason {
            for other in all where other !== leader { client.abandoned[other.postgres.branch.number] = reason }
        }
        for (branch, position) in client.received.sorted(by: { $0.key < $1.key }) {
            let end = leader.postgres.end(ofBranch: branch)
            guard position > end else { continue }
            if let reason = reason ?? client.abandoned[branch]
                ?? (branchesByHand.contains(branch) ? .serverByHand : nil)
            {
                excuse(reason)
            } else {
                complain(
                    "\(leader.name) leads without \(position.bytes(aheadOf: end)) bytes of branch \(branch) "
                        + "that the logical client has received")
            }
            client.received[branch] = end == .zero ? nil : end
        }
        client.abandoned[leader.postgres.branch.number] = nil
        if let gap = client.gap, now >= gap.until, isProtected(client, by: leader) { client.gap = nil }
    }

    private func whyMayLackChanges(_ leader: SimulatedMember, _ client: ModelLogicalClient) -> Excuse? {
        if leader.isOrdered { return .orderedFailover }
        if leader.postgres.isPromotedByHand { return .serverByHand }
        if leader.wentBackAt != nil, hasPublishedWAL(leader) { return .unpublishedCommits }
        return client.overtaken.contains(leader.name) ? .slotCreatedAhead : client.gap?.excuse
    }

    /// Whether the store restricts elections to members that have what the client has, and for which it waits.
    private func isProtected(_ client: ModelLogicalClient, by leader: SimulatedMember) -> Bool {
        guard let admitted = admittedMembers, admitted.contains(where: { $0 === leader }),
            let value = leader.postgres.standbySlots, value.inFile == value.inEffect, leader.job == nil
        else { return false }
        return admitted.allSatisfy {
            client.isCovered(by: $0.postgres) && ($0 === leader || value.names.contains($0.name))
        }
    }
}
