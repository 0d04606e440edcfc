import ClusterModel

/// The WAL senders that hold up the fast shutdown of a server, which accepts no connections meanwhile.
///
/// The sender of the next leader is never terminated. The others are terminated in order, the least important first.
enum ShutdownRules {
    private enum Receiver {
        /// A logical client that can go on from where it is, here or on the next leader.
        case logicalClient
        /// A logical client whose slot the next leader lacks. It never gets what it has not received by the shutdown.
        case slotlessClient
        case physicalClient, member, successor
    }

    /// A client that lacks so much WAL is disconnected at once if writes wait for the shutdown.
    static let hopelessLag: UInt64 = 1 << 20
    /// How long any sender may hold up a shutdown for which no writes wait.
    static let usualPatience: Duration = .seconds(1)
    /// How long the sender of a remote cluster that is about to replace this one may delay the shutdown.
    static let remotePatience: Duration = .seconds(30)

    /// The senders to terminate now.
    static func victims(_ world: World, _ wait: ShutdownWait) -> [PostgresSample.Sender] {
        let path = pathToSuccessors(world)
        let receivers = wait.senders.map { receiver(of: $0, world, path) }
        // It may have connected after the senders were listed.
        let isUnknown = !path.isEmpty && !receivers.contains(.successor)
        let hasLogical = wait.senders.contains { $0.logicalSlot != nil }
        return zip(wait.senders, receivers).filter { sender, receiver in
            if isUnknown, sender.applicationName.isEmpty { return false }
            guard var patience = patience(receiver, world, wait.stage) else { return false }
            if receiver == .member, wait.stage == .beforeCheckpoint, isFurthest(sender, world, path) {
                patience = HandoverRules.takingBackLimit + .milliseconds(500)
            }
            guard case .begins(let position) = wait.stage else {
                // While a logical sender is left, the others are not known to be in the way.
                return wait.lasted >= patience && (sender.logicalSlot != nil || !hasLogical)
            }
            guard let received = sender.receivedLSN else { return false }
            // It has had its time while the primary still accepted writes.
            if receiver == .slotlessClient { return world.handover?.position.map { received < $0 } == true }
            return receiver != .member && patience < usualPatience && position.bytes(aheadOf: received) > hopelessLag
        }.map(\.0)
    }

    /// Whether this member has more WAL than the candidate, whose sender is then the one in the way.
    private static func isFurthest(_ sender: PostgresSample.Sender, _ world: World, _ path: Set<String>) -> Bool {
        guard let name = world.member(servedBy: sender), !world.peers.isUnreachable(name),
            let position = world.peers[name]?.position
        else { return false }
        let candidates = world.handover?.isCandidateStuck == true ? world.handover?.candidates ?? [] : Array(path)
        return candidates.contains { world.peers[$0]?.position.map { $0 < position } == true }
    }

    /// nil: unlimited.
    private static func patience(_ receiver: Receiver, _ world: World, _ stage: ShutdownWait.Stage) -> Duration? {
        let isCutOver = world.restore.cutOver?.phase == .stopping
        let isRestart = if case .restart(.primary)? = world.job?.job { true } else { isCutOver }
        let isHandover = world.handover?.candidates.isEmpty == false && stage != .afterCheckpoint
        switch receiver {
        case .successor: return nil
        case .physicalClient where world.job?.job == .demote: return remotePatience
        case .logicalClient where isRestart || isHandover: return .milliseconds(100)
        case .physicalClient where isRestart || isHandover: return .milliseconds(300)
        case .member where isRestart || isHandover: return .milliseconds(600)
        case .logicalClient, .slotlessClient, .physicalClient, .member: return usualPatience
        }
    }

    /// The members that may lead after this shutdown, and those through which they stream. A candidate that has become
    /// unreachable, or has stopped receiving, will not lead.
    private static func pathToSuccessors(_ world: World) -> Set<String> {
        guard let handover = world.handover, !handover.isCandidateStuck else { return [] }
        let names = world.succession.notice.map { [$0.candidate] } ?? handover.candidates
        var next = names.filter { !world.peers.isUnreachable($0) }
        var path: Set<String> = []
        while let name = next.popLast() {
            guard path.insert(name).inserted, let upstream = world.view?.member(name)?.tags.replicateFrom else {
                continue
            }
            next.append(upstream)
        }
        return path
    }

    private static func receiver(of sender: PostgresSample.Sender, _ world: World, _ path: Set<String>) -> Receiver {
        if sender.logicalSlot != nil { return world.losesSlot(of: sender) ? .slotlessClient : .logicalClient }
        guard let name = world.member(servedBy: sender) else { return .physicalClient }
        return path.contains(name) ? .successor : .member
    }
}

extension World {
    /// The member that streams through this sender; nil for any other client.
    fileprivate func member(servedBy sender: PostgresSample.Sender) -> String? {
        guard sender.logicalSlot == nil else { return nil }
        let name = SynchronousNames.fold(StandbyLogin.memberName(sender.applicationName))
        return view?.members.first { SynchronousNames.fold(String($0.name.prefix(63))) == name }?.name
    }

    /// Whether a member that responds has more WAL than a candidate whose sender may not be terminated.
    fileprivate var isCandidateOvertaken: Bool {
        let names = succession.notice.map { [$0.candidate] } ?? handover?.candidates ?? []
        let least = names.map { peers[$0]?.position ?? .zero }.min() ?? .zero
        return peers.all.contains { !peers.isUnreachable($0.name) && $0.position ?? .zero > least }
    }

    /// Whether this logical client's slot stays behind in the handover that is under way.
    fileprivate func losesSlot(of sender: PostgresSample.Sender) -> Bool {
        guard let slot = sender.logicalSlot, handover?.candidates.isEmpty == false else { return false }
        return !settings.slots.permanent.contains { $0.name == slot } && !readySlots.contains(slot)
    }

    /// How many bytes the clients that lose their slots lack of what was written when the handover began.
    var lagOfSlotlessClients: UInt64 {
        guard let position = handover?.position, let sample else { return 0 }
        return sample.senders.filter(losesSlot).compactMap(\.receivedLSN).map(position.bytes(aheadOf:)).max() ?? 0
    }

    /// The clients of this primary's WAL that are not members.
    var walClients: [WALClient] {
        guard isRunningPrimary, !isSampleOld, let sample else { return [] }
        return sample.senders.filter { $0.state != "backup" && member(servedBy: $0) == nil }.map {
            WALClient(
                $0.backend, logicalSlot: $0.logicalSlot, lag: $0.receivedLSN.map(sample.position.bytes(aheadOf:)) ?? 0)
        }
    }

    /// Whether a primary that has written its shutdown checkpoint has to go on sending, because its successor lacks WAL.
    package var isSuccessorReceiving: Bool {
        guard let handover, case .confirming = handover.phase else { return false }
        return !withholdsKey || !handover.isCandidateStuck && !handover.candidates.isEmpty
    }
}

extension HAMachine {
    mutating func shutdownWaits(_ id: EffectID, _ wait: ShutdownWait) {
        guard world.job?.id == id else { return }
        if case .sessions(let holdouts) = wait.stage { return shutdownWaits(for: holdouts, lasted: wait.lasted) }
        var wait = wait
        // The server may not have answered the job before its shutdown.
        wait.senders = wait.senders.map { sender in
            sender.applicationName.isEmpty ? world.sample?.senders.first { $0.pid == sender.pid } ?? sender : sender
        }
        if wait.stage == .beforeCheckpoint { watchCandidate(heldUpFor: wait.lasted) }
        let victims = ShutdownRules.victims(world, wait).map(\.backend)
        if victims.isEmpty { return }
        report("shutdown.sender", "disconnecting WAL clients that block the shutdown", victims)
        // A sender that cannot send its last message to the client obeys only the second signal.
        signal(terminate: victims)
    }

    /// The members' positions tell whose sender holds up the checkpoint.
    private mutating func watchCandidate(heldUpFor time: Duration) {
        guard let handover = world.handover, case .stopping = handover.phase, !handover.isCandidateStuck,
            !handover.candidates.isEmpty, time > .milliseconds(300)
        else { return }
        // Otherwise the named candidate leads in any case, and needs its sender to get the last commits.
        let isDispensable = handover.candidate == nil || HandoverRules.isOptional(handover, world)
        // The last commits depend on it if no other member has got further. The checkpoint needs the rest of the lease.
        let isNeeded = world.leavesWithCommits && !world.isCandidateOvertaken
        let patience = isNeeded ? LastWALRules.patience(world) / 2 : HandoverRules.takingBackLimit
        let stuckAt = min(handover.lastAdvance(since: world.now - time) + patience, world.endOfLastWAL)
        if isDispensable, world.now > stuckAt {
            world.succession.giveUpCandidate()
            return record(
                "switchover.candidateStuck", .warning,
                "the candidate has stopped receiving WAL, which blocks the shutdown: not waiting for it any longer")
        }
        guard world.now - (handover.askedAgainAt ?? .distantPast) >= HandoverRules.laterAskInterval else { return }
        world.succession.askedAgain(at: world.now)
        askPeers()
    }
}
