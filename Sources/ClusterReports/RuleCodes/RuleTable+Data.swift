extension RuleTable {
    /// The rules about PostgreSQL and its data.
    static let data = """
        archive.incomplete
        WAL files are missing from the archive or unconfirmed, the archive cannot be read or has a foreign timeline, a recovery would end at a skipped timeline, archiving is off or too slow, or a scheduled backup or rehearsal has failed or was not made. The message says which.
        Repair the archive as the message says. If WAL is permanently lost, take a new backup.

        archive.inherited archive.late
        This member archives WAL that a former primary, or its own archiver, has not archived.

        archive.passed
        archive_command fails for a file that the archive already has, although it succeeds for other files. The member goes on without it.
        Nothing, if the command refuses files that exist. If it has several destinations, check within an hour that each has the file.

        backup.begun backup.made
        This member has started or completed a scheduled backup or rehearsal.

        backup.expired
        A command or a scheduled backup has removed old base backups or WAL. The line says who ran it.

        backup.failed
        A scheduled backup or rehearsal has failed. It is tried again later.
        Fix the cause that the message reports. The agent's log on that member has the command's whole output.

        bootstrap.race bootstrap.reading bootstrap.begin bootstrap.standbyCluster bootstrap.script bootstrap.finish bootstrap.register
        The store contains no cluster, so this member bootstraps a new one.

        bootstrap.wait
        Another member is bootstrapping the cluster.
        If that member is permanently down, delete the key `initialize` in the store.

        bootstrap.lost
        Another member bootstrapped the cluster first. This member moves its own data aside and takes a base backup from the leader.

        bootstrap.failed bootstrap.obstacle bootstrap.noSettings
        This member cannot bootstrap the cluster.
        Fix the cause that the log reports, and start the agent again.

        bootstrap.interrupted bootstrap.undo bootstrap.discard
        A bootstrap failed or was interrupted. The agent moves the incomplete data aside.

        bootstrap.invalid
        The key `initialize` does not hold a system identifier.
        Start the last primary, which writes the key again.

        bootstrap.noFailover bootstrap.notAllowed
        This member has no `bootstrap` section or has the tag `nofailover`, so it does not bootstrap a cluster. It waits for a leader.
        Start a member that has a `bootstrap` section and does not have the tag `nofailover`.

        bootstrap.paused
        The data directory is empty, and the agent does not initialize it while the cluster is paused.
        Run `matriarch resume`.

        bootstrap.placeholder
        The configuration file still has `change-me` or `#FIXME` for a password. Everybody knows these, so the member creates no cluster.
        Set a real password, and reload the agent.

        bootstrap.besideData
        The cluster is not registered in the store, but another member has a database. This member has none, and does not create a new cluster beside it.
        `matriarch list` shows what the other member waits for. If you do want a new cluster, stop its agent.

        bootstrap.storeLost
        The store has lost the cluster's keys. This member knows that the cluster exists, so it does not bootstrap a new one.
        Start the last primary, and check that this member's data directory is mounted. If you do want a new cluster, stop this agent, remove the file `grants` from `state_dir`, and start it again.

        clone.begin clone.withoutLeader
        This member initializes its data directory from another member or from a backup.

        clone.wait clone.waitForLeader
        This member waits for a server from which it can take a base backup.
        If this persists, find out with `matriarch list` why the cluster has no running leader.

        clone.noData
        The cluster exists in the store, but no running member has a database to copy.
        Start a member that has the data. If there is none, stop all agents, run `matriarch remove CLUSTER`, and bootstrap again, from a backup if you have one.

        clone.noRoom clone.keepOldData
        There is not enough disk space for a new base backup next to the old data directory.
        Free disk space, or set `postgresql.remove_data_directory_if_copy_does_not_fit`.

        clone.removeOldData
        The agent removes the old data directory before the new base backup is complete, because both do not fit on the disk and the configuration allows it.

        data.removeOld data.removeDiverged
        The agent removes old data, because the reinitialized standby is streaming or because the limits in `diverged_data` are exceeded.

        demote.asking demote.begin
        `standby_cluster` is set, so the primary is demoted to a standby of the remote cluster.

        demote.itself demote.otherCluster
        `standby_cluster` specifies this server itself, or a server of another cluster. The demotion is refused.
        Correct `host` and `port` in `standby_cluster`.

        state.unwritable
        A write to `state_dir` has failed, or has not completed within 5 s. This member cannot be promoted.
        Free disk space there, or check the disk and the directory's owner. The agent retries every 5 s.

        state.writable
        `state_dir` can be written again.

        disk.filling
        A disk that PostgreSQL writes to will soon be full.
        Free disk space. Check whether a replication slot or a failing archive retains WAL.

        follow.streaming
        This standby is streaming from its upstream server. This is the normal state.

        follow.upstream follow.noStream
        This standby switches to another upstream server, or stops streaming because of the tag `nostream`.

        follow.unverified
        In a standby cluster, this standby's timeline may come from a manual promotion. The standby resumes streaming after its timeline history has been compared with that of its upstream server.

        follow.notStreaming follow.stale
        This standby is not streaming WAL. If the agent withholds the upstream server because of the timeline, the message says so.
        If this persists, remove the cause that the message names. If it names none, read PostgreSQL's log.

        follow.demote
        Another member is the leader, so the agent stops this primary immediately to prevent a split brain.
        Afterwards, `matriarch diverged` shows whether writes were lost.

        follow.diverged follow.twin
        This standby has diverged: it has WAL that the leader does not have. The agent stops it, and then rewinds or reinitializes it.

        follow.forked
        This standby has replayed other WAL than its upstream has on the same timeline, usually because the primary was reverted to a snapshot. Its rows are wrong, and pg_rewind cannot repair that. The agent stops and reinitializes it. It cannot be elected until then.
        Move the abandoned WAL out of the archive, and take a new base backup. See docs/tasks/snapshots.md.

        follow.fixedTimeline
        This standby was started on its own timeline, because its data did not fit the newest one in the archive. It fits the leader's, so the agent restarts it to follow the leader.

        restart.afterCrash
        This member has crashed as the primary, has recovered as a standby, and follows another leader. After such a recovery, PostgreSQL may no longer record how far its data goes, and a later rewind would be incomplete. One restart prevents that.

        follow.tornRecord archive.switch
        A standby cannot get onto the leader's timeline until the archive has that timeline's first segment. The leader completes that segment. A standby that waits within a record of the former primary is then restarted once. It fails `/replica` while it waits.
        If the standby still does not stream, run `select pg_switch_wal()` on the leader, wait until that segment is archived, and restart the standby.

        follow.abandonedTimeline
        This standby receives no WAL, and the leader's history leaves out a timeline. If the standby has chosen that timeline, PostgreSQL refuses the leader's until it is restarted. The agent restarts it once.
        If it still does not stream, read PostgreSQL's log.

        follow.overridden
        Another program has changed or emptied `primary_conninfo`. The agent restores its own value.
        To stream from another member, use the tag `replicatefrom`.

        follow.walGone
        The upstream server no longer has the WAL that this standby needs. The standby tries the leader instead, or is reinitialized.
        If this happens repeatedly, raise `member_slots_ttl` or use a WAL archive.

        identity.checking
        The agent checks whether another running agent uses this member's name.

        identity.duplicate
        Another agent is running under the same name, so this agent exits.
        Give each member its own `name`.

        identity.otherCluster identity.otherClusterInPause identity.releaseInPause
        The system identifier of the data directory differs from the one in the store. The agent does not change the data.
        Check `scope`, `data_dir` and the store's addresses. If they are right and the member is to join this cluster, move the data directory aside while neither the agent nor PostgreSQL runs. The agent then copies the leader's data.

        identity.standbyBeforePrimary
        This server is a standby of a cluster that is not registered in the store yet.
        Start the primary's agent first.

        identity.unusableData
        The agent cannot use the data directory.
        Fix the cause that the message reports, or move the directory elsewhere.

        job.running job.done job.cancelling job.cancelled
        A job, such as a start, a stop, a rewind or a base backup, is running, has finished or was cancelled.

        job.overtaken job.sourceChanged job.termOver
        A job is abandoned, because another program has started PostgreSQL, the leader has changed, or this member is no longer the leader.

        job.failed job.backoff job.methodBackoff
        A job has failed. The agent retries it at increasing intervals.
        Fix the cause that the message reports.

        job.slow
        A job has made no progress for 5 minutes.
        Check PostgreSQL's log, its processes and its disks.

        postgres.unknown postgres.running postgres.stopped
        The agent reports whether PostgreSQL is running.

        postgres.dataChanged
        Somebody has changed the stopped data during a pause, for example in single-user mode. The agent judges the data as it is now.

        postgres.exited
        PostgreSQL has crashed or exited unexpectedly.
        Read PostgreSQL's log and the kernel's log.

        postgres.noAnswer
        PostgreSQL is running, but does not respond to the agent.
        If this persists, read PostgreSQL's log.

        postgres.found postgres.shutDown
        Another program has started or stopped PostgreSQL.
        If that was not you, disable PostgreSQL's own system service.

        postgres.promotedByHand
        Another program has promoted this standby. Unless the cluster is paused, the agent stops it.
        To promote a standby, use `matriarch switchover`.

        recovery.commandFailed
        PostgreSQL has exited because `restore_command` or `recovery_end_command` could not be run, was killed, or delivered a WAL file of the wrong size. The agent starts or promotes it without that command. A standby gets the command back when it streams, or after a pause.
        Repair the command, or move the damaged file out of the archive.

        recovery.waits recovery.stopping recovery.leaveOut
        A command such as `restore_command` blocks recovery. If the command does not finish, the agent restarts PostgreSQL without it, and tries it again later. A standby that has no other source of WAL keeps waiting for the command.
        Repair the archive. If the command still hangs then, run `matriarch restart NAME` for that member.

        recovery.retry
        A standby gets back a recovery command that had hung, or had made PostgreSQL exit.

        reinitialize.stop
        The agent stops PostgreSQL to reinitialize this member.

        reinitialize.cancelled
        An operator has cancelled the reinitialization of this member. The agent starts PostgreSQL with the old data.

        reinitialize.leads
        This member has become the leader, so it is not reinitialized.
        Switch over to another member first.

        rejoin.start rejoin.clean
        This member's data has not diverged from the leader's, so PostgreSQL starts as a standby.

        rejoin.wait rejoin.waitCheckpoint rejoin.waitHistory
        This member waits to rejoin the cluster, for example until the new leader's server has told its timeline history or completed its first checkpoint, or until `state_dir` is writable.

        rejoin.noHistory
        This member cannot rejoin, because the leader's server does not tell its timeline history.
        Let the replication user connect from this host to the leader. The message has the error.

        rejoin.waitTurn
        This member must be rewound, and waits until another member's rewind has ended. An interrupted rewind destroys the data, so two at once could leave only the leader's copy.

        rejoin.rewind
        This member has diverged. pg_rewind removes the changes that the leader does not have.
        `matriarch diverged` shows the lost transactions.

        rejoin.clone rejoin.giveUpRewind
        This member is reinitialized with a new base backup, for example because it cannot be rewound. The message gives the reason.
        `matriarch diverged` shows what is kept of the old data.

        restore.useless
        The restored backup cannot be used for this cluster, so the agent does not restore it again.
        Correct the restore method or its recovery target, then run `matriarch reload`.

        logical.waits
        The leader has changed `synchronized_standby_slots`. Logical replication clients receive a change only after these standbys have it.

        logical.alone
        No standby is available, so logical replication clients receive changes that only the primary has. No standby is eligible for a failover.
        Start or repair a standby.

        logical.mayBeAhead
        After a failover, the client of a logical slot may have changes that the new primary lacks. It would then skip the changes that replace them.
        Compare the client's position before it reconnected with the position in the message, and resynchronize the client if it was beyond it. Then run `matriarch flush slot-warning --slot NAME`.

        logical.ahead
        After a failover, the client of a logical slot has requested a position that the new primary has not reached. The leader disconnects it and drops the slot.
        Recreate the slot, and resynchronize the client.

        logical.lost
        The former primary had a logical slot of which the new primary has no usable copy.
        Recreate the slot, and resynchronize its client.

        logical.resumed
        The client of a logical slot has connected since a failover. `requested` is the position at which it continues; 0/0 means the position of the slot. The leader cannot tell whether this is the client's first session.
        If `requested` is beyond `position`, look in the client's log. If this was its first session since the failover, resynchronize the client.

        logical.dismissed
        An operator has dismissed the warning about a logical slot.

        logical.overridden
        PostgreSQL's own configuration files set `synchronized_standby_slots`, so the agent cannot maintain it.
        Remove the parameter from those files, and run `matriarch reload`.

        slots.create slots.drop
        The agent creates or drops replication slots to match the members and the configuration.

        slots.copy slots.ready slots.unproven
        This standby copies the leader's logical slots. When it is promoted, it drops the copies that may be incomplete.

        slots.notCopied
        The next leader does not have a logical slot, because it is neither permanent nor a failover slot, or because its copy is not ready.
        Check whether its client has missed changes. Add the slot to `slots`, or create it with `failover = true` (PostgreSQL 17 or later).

        slots.blocked
        A logical slot is missing or unusable. The agent does not recreate it, because its client would miss changes.
        Resynchronize that client's data, then remove the slot from `slots` and add it back.

        slots.collision
        The names of several members map to the same replication slot name.
        Rename all but one of these members.

        slots.disk slots.idle
        A replication slot retains a large amount of WAL.
        Start its client, or drop the slot. For the agent's own slots, follow the advice in the message.

        slots.failed
        PostgreSQL has refused to change a replication slot.
        The message gives the reason. Often `max_replication_slots` is too low.

        standbyLeader.leading
        This member is the leader of a standby cluster. This is the normal state.

        standbyLeader.applying standbyLeader.asking standbyLeader.start standbyLeader.follow
        The leader of a standby cluster starts to replicate from the remote cluster.

        standbyLeader.diverged standbyLeader.rewind standbyLeader.clone standbyLeader.disown
        This member has diverged from the remote cluster, and is rewound or reinitialized.

        standbyLeader.notStreaming standbyLeader.giveWay
        The standby leader is not receiving WAL from the remote cluster. If its PostgreSQL does not start, it steps down in favor of another member.
        If this persists, read PostgreSQL's log.

        standbyLeader.noSettings
        `standby_cluster` is set, but is not in effect on this member.
        Correct the error that the log reports.

        start.lastSettings start.configuredSettings
        PostgreSQL does not start with the configured settings. The agent tries the settings with which it last ran, and returns to the configured ones if that fails too.
        Correct the parameter that `matriarch list` reports.
        """
}
