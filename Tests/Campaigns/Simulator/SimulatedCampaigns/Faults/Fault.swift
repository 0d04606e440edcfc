import ClusterModel

/// A kind of fault, or something that an operator does at a bad moment.
package enum FaultKind: String, CaseIterable, Sendable {
    // Processes.
    case killAgent, freezeAgent, killGuard, freezeGuard, freezeAgentAndGuard
    case crashServer, freezeServer, freezeAgentAndServer, killHost, killEverything
    // Network.
    case cutStore, cutPeers, cutHost, deaf, splitZones, lossyNetwork
    // Store.
    case storeOutage, storeElection, slowStore, lateAnswers
    // PostgreSQL.
    case slowStart, slowPromotion, hangingStop, failingStart, diskFull, heldReplication, rewindImpossible
    // Operators.
    case switchover, failover, restart, reinitialize, changeConfiguration, pause, stopAgent
    // Migrations to another store, and outages of one of the two stores.
    case migrate, oneStoreOutage, cutOneStore, lateCutOver
    // The store is away for many leases, is emptied, or returns to an older state. Drawn separately from the other
    // kinds.
    case storeLost, storeEmptied, storeSetBack
    // The leader loses the store, and a member does not know of its grant. Drawn separately as well.
    case grantorForgets, unlistedReturns
    // What operators do past the agent: to PostgreSQL with its own programs, to a member's name, to its host's clock.
    // Drawn separately as well.
    case stopByHand, startByHand, restartByHand, killByHand, promoteByHand, renameMember, setClock
    // Operators change `ttl`, or how long the store's sessions may last. Drawn separately as well.
    case changeTTL, changeSessionLimit
    // Operators turn the synchronous mode off and on. Drawn only for runs about takeovers.
    case changeSynchrony
    // What happens to a host besides. Added to a share of the runs, see `Scenario.addHostFaults`.
    case stateDirFull, stateDirHangs, restoreData, rollBackHost, failingPromotion, lowDiskSpace, brokenWatchdog
    case restartAgent, pausedUpgrade, mistakenTTL
    // An operator restores the cluster in place, or undoes that. Drawn separately, see `Scenario.restores`.
    case restoreInPlace
    // Work that takes long, and makes progress. Drawn separately, see `Scenario.addCrashes`.
    case repeatedCrash, replayBacklog
    // Members change their addresses or names, or join an election late. Drawn separately, see `Scenario.addIdentityFaults`.
    case reuseAddress, renameWithoutPrimary, joinElection
    // Residual risks: tried only on request, and counted separately.
    case freezeGuardAndServer, pauseHost

    /// Whether docs/concepts/safety.md lists this fault under "Not covered". Its effect is measured, and
    /// nothing is promised.
    package var isResidual: Bool { self == .freezeGuardAndServer || self == .pauseHost }

    /// Faults for a cluster that moves to another store. They are added to the others, see `Scenario`.
    package var isOfMigrations: Bool { [.migrate, .oneStoreOutage, .cutOneStore, .lateCutOver].contains(self) }

    /// The store loses data.
    package var isStoreLoss: Bool { self == .storeLost || self == .storeEmptied || self == .storeSetBack }

    /// A run lasts for as long as these faults do.
    var isLongWork: Bool { self == .repeatedCrash || self == .replayBacklog }

    /// The sessions get another lifetime.
    package var isOfSessions: Bool { self == .changeTTL || self == .changeSessionLimit }

    /// Faults for a cluster in failsafe mode, because the dangerous combinations are rare without them.
    package var isOfFailsafe: Bool { self == .grantorForgets || self == .unlistedReturns }

    /// The kinds that `Scenario.addHostFaults` draws.
    package static let ofHosts: [FaultKind] = [
        .stateDirFull, .stateDirHangs, .restoreData, .rollBackHost, .failingPromotion, .lowDiskSpace, .brokenWatchdog,
        .restartAgent, .pausedUpgrade, .mistakenTTL,
    ]

    /// The kinds that `Scenario.addIdentityFaults` draws.
    static let ofIdentities: [FaultKind] = [.reuseAddress, .renameWithoutPrimary, .joinElection]

    /// Whether it can remove or bypass the records that show that a member's data has gone back in time.
    var hidesRestore: Bool { isStoreLoss || isOfMigrations || Self.acts.contains(self) }

    /// What operators do past the agent. Added to the others, see `Scenario`.
    package static let acts: [FaultKind] = [
        .stopByHand, .startByHand, .restartByHand, .killByHand, .promoteByHand, .renameMember, .setClock,
    ]

    /// The kinds that most runs draw from. Some add faults of the other kinds.
    package static let usual = allCases.filter {
        !$0.isResidual && !$0.isStoreLoss && !$0.isOfMigrations && !$0.isOfFailsafe && !acts.contains($0)
            && !$0.isOfSessions && $0 != .changeSynchrony && $0 != .restoreInPlace && !ofHosts.contains($0)
            && !$0.isLongWork && !ofIdentities.contains($0)
    }

    /// The kinds of `--residual`. The others have promises only in the combinations in which a `Scenario` adds them.
    package static let usualAndResidual = usual + allCases.filter(\.isResidual)
}

/// A planned fault: its kind, its member, when it begins and how long it lasts.
package struct Fault: Sendable, CustomStringConvertible {
    package var kind: FaultKind
    /// When it begins, counted from the first moment at which the cluster was healthy.
    package var at: Duration
    package var lasts: Duration
    /// The member's number. Ignored for faults of the store.
    package var target: Int
    /// A random number for details of the fault, such as another member or a direction.
    package var choice: UInt64
    /// Whether it hits the member that leads by then, or led last, instead of `target`.
    package var hitsLeader = false

    package init(_ kind: FaultKind, at: Duration, lasts: Duration, target: Int, choice: UInt64 = 0) {
        self.kind = kind
        self.at = at
        self.lasts = lasts
        self.target = target
        self.choice = choice
    }

    package var description: String {
        "\(at.milliseconds) ms: \(kind.rawValue) \(hitsLeader ? "the leader" : "pg\(target + 1)") for \(lasts.milliseconds) ms (choice \(choice % 1000))"
    }
}
