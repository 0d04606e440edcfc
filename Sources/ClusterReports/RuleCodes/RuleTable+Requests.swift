extension RuleTable {
    /// The rules about operators' requests and the store.
    static let requests = """
        member.removed
        An operator has removed a missing member with `matriarch remove-member`. The members drop its replication slot.

        member.renamed
        This member was renamed. The agent updates its keys in the store to the new name.

        migration.begin migration.copy migration.step migration.cut migration.cutting migration.done migration.follow
        The cluster is migrating to another store.

        migration.cleared
        The leader removes what an earlier migration left in the store.

        migration.refused migration.notPrepared migration.back migration.abandoned
        The migration to another store was refused or cancelled.
        Fix the cause that the message reports, and repeat the command.

        migration.unknown
        The store has not responded to the last step of the migration. The agent reads the store to learn the outcome.

        migration.movedAway migration.notHereYet migration.elsewhere
        The cluster uses, or may use, a different store than the one in this member's configuration file.
        Put the section for the correct store into the configuration file, and restart the agent.

        migration.unreadable
        The key `migration` cannot be read, so this member takes part in no election.
        If no migration is in progress, delete that key.

        number.notBelieved
        The store or a member reports a term or a timeline that cannot exist. The agent ignores it.
        Find out which program wrote that value.

        operator.asked operator.refused
        The agent has received an operator's request, or has refused it.

        operator.request
        A request that changes the cluster has ended. The line has its sender, the reason that was given, what it asked for, and the result.

        configuration.changed
        The dynamic configuration has changed. The line has the old and the new values, with secrets masked.

        record.thinned
        To stay within its size, the member's record has only changes and elections from before this time.

        record.gap
        The member could not write some decisions to `state_dir`, because the disk was full or did not respond.
        Look for them in the member's log.

        primary.seen
        A member has seen a new primary, and has measured the time since the last sign of the former one. `matriarch history` shows it.

        pause.begin pause.end pause.leading
        The cluster is paused (maintenance mode), or has been resumed.

        pause.down pause.damaged pause.noLeader
        While the cluster is paused, the agent does not start PostgreSQL and holds no election.
        Run `matriarch resume` when the maintenance is finished.

        pause.mayReturn pause.releaseLead
        The cluster is paused, and the leader's PostgreSQL is not running as the primary. The leader releases the leader key within a few seconds.

        pause.primaryLeads pause.candidate pause.otherCandidate
        While the cluster is paused, a free leader key goes to the running primary, or to the candidate that you specified.

        pause.inherit
        The leader's agent was replaced during a pause. The new agent takes over the leader key without waiting until it expires.

        pause.formerSession
        The cluster is paused, and the leader key has this member's name but belongs to another session. The agent does not take it over, for example because `postgresql.connect_address` has changed, or because no other member streams from this server. `/primary` fails until the key has expired.
        Wait for one `ttl`, until the log shows `lease.acquired`. If you resume before that, the agent stops the primary. Make sure that no other agent has the same name.

        pause.startPrimary pause.startStandby
        Although the cluster is paused, the agent starts PostgreSQL, because the agent stopped it itself or because you requested a restart.

        pause.replaced pause.secondPrimary
        The cluster is paused, and this server is a primary that does not hold the leader key. This risks a split brain.
        Keep clients from connecting to it. The agent stops it when the cluster is resumed.

        reload.begin
        PostgreSQL reloads its changed settings.

        restart.begin
        PostgreSQL restarts as requested.

        restart.dropped restart.refused
        A requested restart does not take place. The message gives the reason.

        restart.otherFile restart.raised
        The agent restarts PostgreSQL, because another program started it with a different configuration file, or because replay is paused until a setting matches the primary's.

        session.change session.moving session.changed session.unknown
        The leader moves its keys to a new session with the store, for example after a change of `ttl`.

        session.kept session.abandoned
        The change to a new session was cancelled. The previous session and its lease duration stay in effect for now.

        stop.asked stop.starting stop.settle stop.waitJob stop.cancelJob stop.cancelling
        The agent was asked to stop. It first finishes or cancels the work in progress.

        stop.successor
        After a switchover, the stopping agent waits up to 10 s for the next primary. This host may run a server of the store, which stops next.

        stop.handover stop.noSuccessor
        A leader whose agent is stopping first switches over, if another member can be promoted.

        stop.stop stop.stopping stop.release stop.leave stop.leaving
        The agent stops PostgreSQL, releases the leader key and exits.

        stop.paused
        The agent exits while the cluster is paused. PostgreSQL keeps running.

        stop.abandonJob stop.kill stop.stuck stop.unknown
        While the agent is stopping, a job or PostgreSQL does not exit in time, or the state of PostgreSQL is unknown.
        Check for leftover processes, and check the disks.

        stop.unsettled
        The agent exits although the store has not responded for 5 s. Its keys in the store will expire.

        store.session store.reachable
        The agent has opened a session with the store, or can reach the store again.

        store.waiting store.noSession store.stale
        The agent waits for a response from the store.
        If this persists, run `matriarch doctor`.

        store.refuses
        The store responds, but refuses a request because of a missing permission, a quota or a lack of space. The agent repeats the request. A failover may be impossible meanwhile.
        Do what the message says. `matriarch doctor` tests the permissions, and shows ZooKeeper's quotas.

        store.accepts
        The store has accepted the request that it had refused.

        store.unreachable
        The store is unreachable.
        Run `matriarch doctor`, which tests the connection and reports the cause.

        store.readOnly
        The store is unreachable, so the agent starts PostgreSQL as a standby to serve read-only queries.

        store.sessionUnusable
        The session with the store has expired or is no longer usable. The agent opens a new one.

        store.lifetime
        The store has changed the session's lifetime. The duration of the lease changes with it.
        `matriarch doctor` shows the lifetime that the store grants now.

        store.unannounced
        A key in the store has changed without a notification. The agent reads all keys again.

        store.unreadable
        A key in the store has an invalid value. The agent ignores it.
        Correct or delete the key that the facts list.

        store.returned store.oldLeader
        The store has lost data, or has gone back to an older state.
        Keep all agents running. They restore the keys.

        store.lostCluster
        The store has lost the cluster's keys, and no primary is running. Only the last leader registers the cluster again, once every member that could have led after it has responded.
        Start all members. If a host or its `state_dir` is lost for good, run the `matriarch failover` command that `matriarch list` shows.

        stop.keepKey
        The agent has exited without releasing the leader key, because commits do not wait for a standby and none had received all WAL.
        Start the agent again before the lease expires. Otherwise a standby can be promoted without the last commits.

        store.register store.rebuilt
        This member restores the keys that the store has lost.

        switchover.begin switchover.asking switchover.measuring switchover.catchingUp
        A switchover has started. The leader checks which candidates are eligible and have caught up.

        switchover.unlogged
        The databases have unlogged tables. A standby does not receive their rows, so they are empty after the switchover.
        To keep the rows in later switchovers, run `ALTER TABLE ... SET LOGGED`.

        switchover.mismatch
        The candidate's host has another version of a collation than the databases expect, or lacks an extension. The switchover proceeds.
        Install what is missing, or rebuild the indexes on text on the new leader before clients write.

        switchover.handOver switchover.checkpoint switchover.hooks
        The leader runs its hooks and a checkpoint before the switchover. The primary still accepts writes.

        switchover.stop switchover.stopping switchover.stopHarder
        The agent stops the old primary.

        switchover.confirm switchover.confirming switchover.release switchover.releasing switchover.handOverKey
        The leader releases the leader key once the candidate has received all WAL.

        switchover.noCandidate switchover.refused switchover.interrupted
        The switchover was refused or cancelled.
        The message gives the reason. `matriarch plan switchover` shows which members could take over.

        switchover.notLeader switchover.stale switchover.toItself
        The leader removes a switchover request, because its candidate is already the leader, it specifies the wrong leader, or its scheduled time has passed.

        switchover.prepare switchover.preparing switchover.prepared
        The candidate prepares for its promotion while the primary still accepts writes.

        switchover.stopAgain
        Another program has started PostgreSQL during a switchover. The agent stops it again.
        Find that program, and prevent it from starting PostgreSQL.

        switchover.notReady
        The candidate did not become ready, so the switchover was cancelled before the primary was stopped. The message shows what the candidate is waiting for.
        If it has WAL to replay, try again later or specify another candidate. Otherwise run `matriarch doctor` on its host.

        switchover.takeBack switchover.takenBack
        The candidate may lack WAL, so the switchover is cancelled and the old primary starts again. No commit is lost.
        Find out why the candidate is not streaming, or specify another candidate.

        switchover.candidateBehind switchover.releaseUnconfirmed switchover.notClean switchover.noData switchover.leaseLost
        The switchover turns into a failover, because no candidate is known to have all WAL.
        `matriarch diverged` on the old primary shows whether writes were lost.
        """
}
