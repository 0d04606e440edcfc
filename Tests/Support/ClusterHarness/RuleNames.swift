/// The rules that the tests expect as explanations of faults. Change them only here.
package enum Rules {
    /// This member has taken the leader key, with the term's fence.
    package static let acquired = ["lease.acquired"]
    /// A follower sees that there is no leader.
    package static let leaderGone = ["leader.none"]
    package static let promoted = ["promote.done"]
    /// PostgreSQL ended unasked.
    package static let crashed = ["postgres.exited"]
    /// Why a holder's term ended against its will.
    package static let leaseOver = [
        "lease.deadline", "lease.lost", "lease.tooLate", "guard.stopping", "postgres.exited",
    ]
    /// The guard is not there, or said that it stops PostgreSQL.
    package static let guardTrouble = [
        "guard.lost", "guard.stopping", "guard.refused", "postgres.exited", "lease.deadline",
    ]
    /// A server that an operator promoted past the agent was stopped.
    package static let promotedByHandStopped = ["guard.stopping", "follow.demote", "postgres.exited"]
    package static let switchoverBegun = ["switchover.begin", "operator.asked"]
    package static let handedOver = ["lease.released", "switchover.release"]
    /// Diverged data is replaced by a copy, because pg_rewind could not repair it.
    package static let copiedAgain = ["rejoin.clone"]
    package static let bootstrapped = ["bootstrap.begin"]
}
