extension RuleTable {
    /// The rules about queries and WAL clients that hold up a promotion or a shutdown.
    static let blockers = """
        replay.cancel replay.terminate
        A query blocks WAL replay on a member that is about to be promoted, or for which an election waits. The agent cancels the query, and terminates the session if it is idle or still blocks replay. The message shows its user, application and process ID.
        Run the query again. To prevent the promotion of a standby that serves reports, set its tag `nofailover`.

        replay.suspendDelay replay.restoreDelay
        Queries have blocked replay on a standby that does not stream yet, for more than half of the greater of `max_standby_archive_delay` and `max_standby_streaming_delay`. The agent sets the first to 0 until the standby has caught up. After the current wait, PostgreSQL cancels the queries that conflict with replay.
        Run the query again when the standby streams. To let queries delay a standby without a limit, set either parameter to `-1`.

        replay.resume
        Replay was paused on the candidate of a switchover. The agent resumes it while the old primary still accepts writes.

        replay.slotWorker
        The promotion waits for PostgreSQL's slot synchronization worker, which waits for the unreachable primary. The agent terminates the worker.

        switchover.drain
        A logical replication client has not received all changes, and its slot is not copied to the other members. The primary keeps accepting writes, and waits until the client has caught up or has made no progress for 8 s.
        Add the slot to `slots` in the dynamic configuration, so that the client can continue on the next leader.

        switchover.candidateStuck
        The candidate has received no WAL for 1.5 s, and its WAL sender blocks the shutdown of PostgreSQL. The old primary stays the leader if it can.
        Check the candidate's disk and network, or specify another candidate.

        shutdown.waiting shutdown.immediate
        A session or a background worker does not exit in a fast shutdown. The message shows its title and process ID. If it only sleeps, the agent changes to an immediate shutdown after 10 s, or after 60 s if that would empty unlogged tables.
        Find out what the process waits for. An extension's worker often waits for a synchronous standby.

        shutdown.sender
        PostgreSQL cannot shut down because a subscriber, `pg_receivewal` or another standby does not read or confirm WAL. The agent terminates that client's WAL sender. The message shows its user, application and process ID.
        Check that the client reconnects. If this happens at every switchover, find out why the client confirms WAL late.
        """
}
