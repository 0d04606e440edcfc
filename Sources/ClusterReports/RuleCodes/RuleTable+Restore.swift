extension RuleTable {
    /// The rules about an in-place restore.
    static let restore = """
        restore.check restore.switchover restore.leading restore.checkpoint restore.stop restore.waitStore restore.commit
        This member prepares the cut-over of an in-place restore: it becomes the leader and stops PostgreSQL.

        restore.abandoned
        The cut-over has failed before its commit point. The cluster keeps its current data.
        Fix the cause that the message reports and repeat the command, or run `matriarch restore cancel`.

        restore.unknown
        The store has not confirmed whether the cut-over was committed. PostgreSQL stays down until it does, even in failsafe mode.
        Make the store available again.

        restore.committed restore.install
        The restored history is now the cluster's. This member installs the recovered data, and keeps the former data.

        restore.leave
        This member's data is from before an in-place restore. It stops PostgreSQL. If it has replayed WAL beyond the target, it is then reinitialized. Otherwise it keeps its data.

        restore.waitPrimary
        This member's data is from before an in-place restore. PostgreSQL stays down until a primary runs on the restored data, or on the former history after a failover.
        If that takes long, check the member that has the restored data. If it is lost for good, `matriarch failover --candidate NAME` returns to the former history.
        """
}
