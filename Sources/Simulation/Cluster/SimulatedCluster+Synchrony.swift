import ClusterModel
package import HighAvailability

/// Synchronous replication as PostgreSQL does it, with what goes wrong there.
extension SimulatedCluster {
    /// An operator changes `synchronous_mode`. Every agent hears of it.
    package func change(synchronousMode mode: SynchronousSettings.Mode) {
        store.setConfiguration("synchronous_mode", mode == .quorum ? "quorum" : .bool(mode == .on))
        noteChange(synchronousMode: mode)
        for member in all {
            member.settings.synchronous.mode = mode
            if mode == .off { member.isBoundBySync = false }
            if logicalClient != nil, store.configuration?.value["manage_synchronized_standby_slots"] == nil {
                member.settings.slots.standbySlots = mode == .off ? .off : .managed
            }
            deliver(member, .settings(member.settings))
        }
        signalAll()
    }

    /// The server takes up the value that the agent's jobs write. `isStart`: it has only just started.
    func takeUpNames(_ node: SimulatedMember, isStart: Bool = false) {
        if node.keepsStandbyNames, !isStart { return }
        takeUpStandbySlots(node, isStart: isStart)
        let before = node.postgres.standbyNames
        let names = node.standbyNames.flatMap { SynchronousNames($0) } ?? .noStandby
        node.postgres.standbyNames = names
        if isStart || names.number == 0 || before.number > 0 {
            node.postgres.isWaiting = names.number > 0
            return
        }
        // The checkpointer tells the sessions. It does not do so while it writes a checkpoint.
        let started = node.postgres.run?.started
        after(random.percent(50) ? .milliseconds(1) : random.duration(upTo: .seconds(3))) { [unowned node] in
            guard node.postgres.run?.started == started, node.postgres.standbyNames.number > 0 else { return }
            node.postgres.isWaiting = true
        }
    }

    package func proveSynchronous(_ node: SimulatedMember, _ id: EffectID, _ names: String, isFirst: Bool) {
        let started = node.postgres.run?.started
        after(isFirst ? .milliseconds(40) : .milliseconds(5)) { [unowned self, unowned node] in
            guard node.canAcknowledge, node.postgres.run?.started == started, node.postgres.standbyNames.text == names
            else { return self.deliver(node, .synchronousProved(id, nil)) }
            if isFirst { node.postgres.isWaiting = true }
            node.postgres.lsn = LSN(node.postgres.lsn.bytes + 64)
            let position = node.postgres.lsn
            self.replicate()
            self.deliver(node, .synchronousProved(id, position), after: .milliseconds(1))
        }
    }

    /// The standbys that stream from a server.
    func senders(of node: SimulatedMember) -> [PostgresSample.Sender] {
        let members = standbys(of: node).map { standby in
            var sender = PostgresSample.Sender(
                applicationName: standby.login, flushLSN: standby.postgres.lsn, replayLSN: standby.postgres.lsn)
            sender.pid = senderID(of: standby)
            return sender
        }
        let clients = (node.postgres.run?.walClients ?? []).map { client in
            let confirmed = LSN(node.postgres.lsn.bytes - min(client.lag, node.postgres.lsn.bytes))
            var sender = PostgresSample.Sender(
                applicationName: client.backend.application, user: client.backend.user, flushLSN: confirmed)
            sender.pid = client.backend.pid
            sender.logicalSlot = client.logicalSlot
            return sender
        }
        return members + clients + staleSenders
            + strangers.map {
                PostgresSample.Sender(applicationName: $0, flushLSN: node.postgres.lsn, replayLSN: node.postgres.lsn)
            }
    }

    /// A synchronous standby keeps its old data, and in a strict mode it stays synchronous until another can take its place.
    package func makeRoomOnAwaitedStandbys() {
        let named = all.filter { store.sync?.value.standbys.contains($0.name) == true }
        for node in named where node.postgres.lacksRoom && node.settings.synchronous.isStrict {
            guard isExcused(.noRoomOnAwaitedStandby, if: !node.postgres.isStreaming) else { continue }
            node.postgres.lacksRoom = false
            // The agent looks for room only now and then, and its message recommends this command.
            after(ttl * 2) { [unowned self, unowned node] in
                if node.postgres.run == nil, node.job == nil {
                    self.ask(node.name, .reinitialize(force: false, fromLeader: false))
                }
            }
        }
    }

    private func standbys(of node: SimulatedMember) -> [SimulatedMember] {
        all.filter { $0.postgres.isStreaming && $0.postgres.run?.upstream == node.name && !$0.isHostDown }
    }

    /// Whether a synchronous mode promises that what this member acknowledges now is never lost. That holds for a server
    /// that was frozen, too: it can acknowledge nothing without its standbys.
    func isPromised(by node: SimulatedMember) -> Bool {
        guard ClusterMode(configuration: store.configuration?.value).isSynchronous else { return false }
        return store.sync?.value.leader == node.name || node.postgres.isWaiting
    }

    /// Whether PostgreSQL acknowledges what was written last.
    package func isAcknowledged(by node: SimulatedMember) -> Bool {
        let names = node.postgres.standbyNames
        guard node.postgres.isWaiting, names.number > 0 else { return true }
        let wanted = names.folded
        let having = standbys(of: node).count { standby in
            // PostgreSQL goes by the reported position, whatever history it belongs to.
            wanted.contains(SynchronousNames.fold(standby.login)) && standby.postgres.lsn >= node.postgres.lsn
        }
        return having + strangers.count { wanted.contains(SynchronousNames.fold($0)) } >= names.number
    }
}

extension SimulatedMember {
    /// The name under which its PostgreSQL streams.
    fileprivate var login: String { postgres.run?.login ?? name }
}
