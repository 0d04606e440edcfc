import ClusterModel

/// The sessions and background workers that do not exit in a fast shutdown, such as pg_cron's while it waits for a
/// synchronous standby.
///
/// PostgreSQL has sent them SIGTERM already, and treats any other end of one as a crash. So the only remedy is an immediate
/// shutdown. Like a crash, that can lose the last commits with `synchronous_commit = off`, and the following recovery empties the
/// unlogged tables.
enum HoldoutRules {
    /// When they are named in the log.
    static let reportAfter: Duration = .seconds(3)

    /// For how long all of them must have slept. A process that works, or that waits for its disk, is not ended.
    static func patience(_ world: World) -> Duration {
        // A change of leader loses the unlogged tables in any case.
        let keepsUnlogged = world.databases.hasUnloggedTables && world.handover == nil && !world.isRunningStandby
        return .seconds(keepsUnlogged ? 60 : 10)
    }
}

extension HAMachine {
    mutating func shutdownWaits(for holdouts: [ShutdownWait.Holdout], lasted: Duration) {
        guard lasted >= HoldoutRules.reportAfter, !holdouts.isEmpty else { return }
        let names =
            holdouts.prefix(5).map { "\($0.title) (process \($0.pid))" }.joined(separator: ", ")
            + (holdouts.count > 5 ? ", and \(holdouts.count - 5) more" : "")
        if world.blockers.noteHoldouts(holdouts.map(\.pid)) {
            record("shutdown.waiting", .warning, "the shutdown of PostgreSQL waits for \(names)")
        }
        let patience = HoldoutRules.patience(world)
        guard holdouts.allSatisfy({ $0.idleFor >= patience }), world.blockers.giveUpHoldouts() else { return }
        record(
            "shutdown.immediate", .warning,
            "changing to an immediate shutdown, because these processes have done nothing for \(patience.milliseconds / 1000) s: \(names)"
        )
        emit(.quitPostmaster)
    }
}
