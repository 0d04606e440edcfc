import ClusterModel

/// A member's wish to take the leader key, and its grounds.
///
/// Rules only make claims. ``authorize(_:_:)`` decides, and nothing else can create the ``Authorization`` with which the
/// machine sends the transaction. A member that gets the key this way is fit to lead, for these reasons:
///
/// 1. **The last leader has stopped, or can complete no commit.** A free key means that its lease has expired or was released,
///    and its guard stops PostgreSQL before that. There are three exceptions. A leader in failsafe mode goes on while members
///    grant it, so no member with a grant claims, and a majority is broken by a canvass. A leader that the standbys have
///    deposed is waited for, unless its synchronous standbys have left it. A leader that lost its key during a pause has no
///    guard, which is one of the objections of ``Eligibility``. A key that is not free is taken only by the next agent of the
///    leader's own server (``PredecessorRules``).
/// 2. **The member has every acknowledged commit**, in the synchronous modes. The key `sync` names it, its WAL reaches the
///    published position, and with a quorum enough voters have left the last leader and are not ahead of it. It also has
///    everything that logical replication clients have received, if they wait for the members in that key. If the store has
///    lost the cluster, the member is its last leader (``LostClusterRules``).
/// 3. **Its host can hold the lease**: guard, watchdog, `state_dir` and disks work.
/// 4. **All this is still true when the key is taken.** The transaction compares the version of each key on which the decision
///    depends.
///
/// An operator who orders a failover accepts a loss of commits, and so overrides reason 2.
struct Claim {
    enum Grounds: Hashable, Sendable {
        /// No eligible member is ahead.
        case elected
        /// A failover names this member, or a switchover whose leader has confirmed that it has all WAL.
        case named
        /// The leader reports that it has released the key for this member. The store may not show that yet.
        case handedOver(HandoverNotice.Release)
        /// An operator names this member while no election is possible: in a pause, or before the cluster is registered.
        case ordered
        /// The data here is that of the cluster's primary.
        case primary
        /// The member leads a standby cluster, and so accepts no writes.
        case standbyCluster
        /// In a pause, the previous agent of this server has left the leader key and the member key in this session.
        case inherited(ClusterView.Leader, from: SessionID)
        /// The member has created the cluster.
        case bootstrapped(ControlData)
        /// The member leads in failsafe mode, and the store has lost its key.
        case retaken
        /// The member leads, and moves the cluster into the store with this content.
        case migrating(MigrationMark, into: ClusterView)
    }

    let grounds: Grounds
    /// The switchover or failover that the claim fulfils or overtakes.
    let request: FailoverRequest?
    /// The system identifier, if the cluster is registered together with the leader key.
    let identifier: String?

    init(_ grounds: Grounds, settling request: FailoverRequest? = nil, registering identifier: String? = nil) {
        self.grounds = grounds
        self.request = request
        self.identifier = identifier
    }

    /// Returns `verdict` with the transaction that takes the leader key, or the reason why this member may not take it now.
    func authorize(_ verdict: Verdict, _ world: World) -> Verdict {
        var verdict = verdict
        guard let view = world.view, world.store.facts != nil else { return ElectionRules.noSession }
        let refusal: Verdict? =
            switch grounds {
            case .elected: unfit(world) { _ in true } ?? unsafe(world, &verdict.facts)
            case .named, .handedOver: unfit(world) { !$0.concernsPosition } ?? unsafe(world, &verdict.facts)
            case .ordered where !world.needsNoComparison:
                unfit(world) { $0.holdsWithoutElection || $0.concernsPosition } ?? unsafe(world, &verdict.facts)
            case .ordered, .standbyCluster: unfit(world, \.holdsWithoutElection) ?? unsafe(world, &verdict.facts)
            case .primary, .inherited:
                replaced(world) ?? unfit(world, \.holdsWithoutElection) ?? unsafe(world, &verdict.facts)
            // There is no other copy of the data, and there was no leader before.
            case .bootstrapped: nil
            // The leadership goes on without a gap, so no other member can have led in between.
            case .retaken: world.term != nil && world.isGranted ? nil : Self.notLeading
            case .migrating: world.term != nil ? nil : Self.notLeading
            }
        if let refusal { return refusal }
        let transaction = transaction(world, view)
        verdict.intention = .elect(.acquire(Authorization(grounds, transaction)))
        return verdict
    }

    private static let notLeading = Verdict.wait("lease.lost", "this member no longer holds the lease")

    /// Reasons 2 and 3: the first objection to this member among those that count.
    private func unfit(_ world: World, _ counts: (Objection) -> Bool) -> Verdict? {
        world.ownObjections.first(where: counts)?.verdict(world)
    }

    /// Reason 2 for a primary: one that `sync` does not name was promoted by hand, or has been replaced.
    private func replaced(_ world: World) -> Verdict? {
        let sync = world.rememberedSync
        if sync.admits(world.me) || world.isOrderedToLead { return nil }
        guard world.isPaused else {
            return Verdict(
                "adopt.notInSync", .warning,
                "the cluster is not registered in the store, and this primary may lack commits of \(sync.leader ?? "the last leader"): "
                    + "waiting for an operator to run `matriarch failover --candidate` with the member that has the latest data",
                [Fact("system_identifier", identifier)] + sync.facts)
        }
        return .wait(
            "pause.replaced",
            "PAUSE: not taking the free leader key, because the key `sync` does not list this member. To keep its data, run "
                + "`matriarch failover --candidate \(world.me)`; otherwise another member becomes the leader after the pause",
            sync.facts)
    }

    /// Reason 1, and the votes of reason 2. Adds the evidence to `facts`.
    private func unsafe(_ world: World, _ facts: inout [Fact]) -> Verdict? {
        if let verdict = FailsafeRules.granted(world) ?? FailsafeRules.grantedElsewhere(world) { return verdict }
        if let verdict = FailsafeRules.returned(world) ?? LostClusterRules.doubt(world) { return verdict }
        if case .handedOver(let release) = grounds {
            // The leader has stopped, and has named the members with all of its WAL in `sync`, so that they need no votes. A
            // leader with a majority has rewritten the key `failsafe` too, which this member has not read yet.
            let isSettled = world.hasAllWALOfLeader && (release.sync.quorum == 0 || !world.isSynchronous)
            guard isSettled, world.isPreparedCandidate, world.view?.majorityLeader == nil else {
                return ElectionRules.staleView
            }
        } else if identifier == nil || !world.isRunningPrimary {
            // A running primary that registers the cluster needs no votes: its standbys wait for it.
            if let verdict = VotingRules.missingVotes(world, request, &facts) { return verdict }
        }
        return MajorityRules.unbroken(world, &facts)
    }
}

/// The permission to take the leader key, with the transaction that does it.
package struct Authorization: Hashable, Sendable {
    let grounds: Claim.Grounds
    let change: ClusterChange
    /// Whether this member has prepared as the candidate of a switchover. Then its term begins with the store's answer.
    let isPrepared: Bool
    /// The promotion that the transaction announces; nil: that is left for later.
    let marker: PromotionMarker?

    fileprivate init(_ grounds: Claim.Grounds, _ transaction: Claim.Transaction) {
        self.grounds = grounds
        change = transaction.change
        isPrepared = transaction.isPrepared
        marker = transaction.marker
    }
}

extension SyncState {
    var facts: [Fact] { [Fact("sync_leader", leader), Fact("sync_standby", standbys)] }
}
