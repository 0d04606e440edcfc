import ClusterModel

/// The WAL senders that hold up the fast shutdown of a server, which accepts no connections meanwhile.
///
/// The sender of the member that is to lead is never ended. The others are, in the order in which they can be spared.
enum ShutdownRules {
    private enum Receiver {
        case logicalClient, physicalClient, member, successor
    }

    /// A client that has not confirmed so much WAL is disconnected at once if writes wait for the shutdown.
    static let hopelessLag: UInt64 = 1 << 20
    /// How long any sender may hold up a shutdown for which no writes wait.
    static let usualPatience: Duration = .seconds(1)
    /// The same for a remote cluster that is about to take this cluster's place.
    static let remotePatience: Duration = .seconds(30)

    /// The senders to terminate now.
    static func victims(_ world: World, _ wait: ShutdownWait) -> [PostgresSample.Sender] {
        let successors = successors(world)
        let receivers = wait.senders.map { receiver(of: $0, world, successors) }
        // It may stream through another member, or have connected a moment ago.
        let isIndirect = !successors.isEmpty && !receivers.contains(.successor)
        return zip(wait.senders, receivers).filter { sender, receiver in
            if isIndirect, receiver == .member || sender.applicationName.isEmpty { return false }
            guard let patience = patience(receiver, world, wait.stage) else { return false }
            guard case .begins(let position) = wait.stage else { return wait.lasted >= patience }
            return receiver != .member && patience < usualPatience
                && sender.flushLSN.map { position.bytes(aheadOf: $0) > hopelessLag } == true
        }.map(\.0)
    }

    /// nil: unlimited.
    private static func patience(_ receiver: Receiver, _ world: World, _ stage: ShutdownWait.Stage) -> Duration? {
        let isRestart = if case .restart(.primary)? = world.job?.job { true } else { false }
        let isHandover = world.handover?.candidates.isEmpty == false && stage != .afterCheckpoint
        switch receiver {
        case .successor: return nil
        case .physicalClient where world.job?.job == .demote: return remotePatience
        case .logicalClient where isRestart || isHandover: return .milliseconds(100)
        case .physicalClient where isRestart || isHandover: return .milliseconds(300)
        case .member where isRestart || isHandover: return .milliseconds(600)
        case .logicalClient, .physicalClient, .member: return usualPatience
        }
    }

    /// The members that may lead after this shutdown. One that has become unreachable will not.
    private static func successors(_ world: World) -> [String] {
        let names = world.succession.notice.map { [$0.candidate] } ?? world.handover?.candidates ?? []
        return names.filter { !world.peers.isUnreachable($0) }
    }

    private static func receiver(of sender: PostgresSample.Sender, _ world: World, _ successors: [String]) -> Receiver {
        guard let name = world.member(servedBy: sender) else {
            return sender.isLogical ? .logicalClient : .physicalClient
        }
        return successors.contains(name) ? .successor : .member
    }
}

extension World {
    /// The member that streams through this sender; nil for any other client.
    fileprivate func member(servedBy sender: PostgresSample.Sender) -> String? {
        guard !sender.isLogical else { return nil }
        let name = SynchronousNames.fold(StandbyLogin.memberName(sender.applicationName))
        return view?.members.first { SynchronousNames.fold(String($0.name.prefix(63))) == name }?.name
    }

    /// The clients of this primary's WAL that are not members.
    var walClients: [WALClient] {
        guard isRunningPrimary, !isSampleOld, let sample else { return [] }
        return sample.senders.filter { $0.state != "backup" && member(servedBy: $0) == nil }.map {
            WALClient($0.backend, isLogical: $0.isLogical, lag: $0.flushLSN.map(sample.position.bytes(aheadOf:)) ?? 0)
        }
    }

    /// Whether a primary that has written its shutdown checkpoint has to go on sending, because its successor lacks WAL.
    package var isSuccessorReceiving: Bool {
        if case .confirming? = handover?.phase { true } else { false }
    }
}

extension HAMachine {
    mutating func shutdownWaits(_ id: EffectID, _ wait: ShutdownWait) {
        guard world.job?.id == id else { return }
        let victims = ShutdownRules.victims(world, wait).map(\.backend)
        if victims.isEmpty { return }
        report("shutdown.sender", "disconnecting WAL clients that hold up the shutdown", victims)
        // A sender that cannot send its last message to the client obeys only the second signal.
        signal(terminate: victims)
    }
}
