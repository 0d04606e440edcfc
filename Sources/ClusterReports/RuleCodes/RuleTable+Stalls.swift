extension RuleTable {
    /// The rules about a server that runs but does not serve its clients.
    static let stalls = """
        stall.begin
        This server is stalled: a write to one of its disks does not complete, WAL is not flushed, PostgreSQL does not respond to new connections, or every login fails. The message says which.
        Check the host's disks, the kernel's log and PostgreSQL's log. A stalled leader steps down after `primary_stall_timeout` if another member can be promoted.

        stall.end
        The stall has ended.
        If stalls recur, find their cause. `matriarch list` shows their number and the longest duration.

        stall.stays
        The leader has been stalled for longer than `primary_stall_timeout`, but does not step down. The message gives the reason.
        Repair the leader, or remove the obstacle that the message reports. `matriarch plan failover --candidate NAME` shows what a manual failover would lose.

        stall.giveWay
        The leader has been stalled for longer than `primary_stall_timeout`. Its PostgreSQL is killed without a checkpoint, and another member is promoted.
        Repair the disk or the host; the member then rejoins by itself. If the stall would have ended soon, raise `primary_stall_timeout`.

        stall.ordered
        An operator has requested a failover, and the leader has had no working primary for 3 s. Its PostgreSQL is killed without a checkpoint, and its running job is cancelled.
        Repair the disk or the host; the member then rejoins by itself.

        stall.switchover
        The leader's `health_check` has failed too often, and for longer than `primary_stall_timeout`. The leader switches over to another member.
        Repair what the check reports. `matriarch list` shows its result.

        healthCheck.failed
        The check in the section `health_check` has failed, or has exceeded its `timeout`.
        Repair what the check reports, or run it on this host as the agent's user.

        healthCheck.passed
        The check in the section `health_check` passes.

        postgres.recovering
        A PostgreSQL process has crashed, so the postmaster has terminated all sessions and is running crash recovery. On the leader, `primary_start_timeout` limits a recovery that makes progress, and `primary_stall_timeout` limits one that does not.
        Read PostgreSQL's log, and look for the OOM killer in the kernel's log.

        postgres.shuttingDown
        Another program is shutting PostgreSQL down, so it refuses new connections. Unless the cluster is paused, the agent starts it again when the shutdown is complete.
        A smart shutdown completes only when all clients have disconnected. Use `matriarch restart NAME`, or run `matriarch pause` before you manage PostgreSQL manually.

        postgres.killed
        PostgreSQL was killed, but some of its processes have not exited, usually because they wait for a disk. The agent does not start, rewind or reinitialize this member until they have exited.
        Repair the disk, or reboot the host.
        """
}
