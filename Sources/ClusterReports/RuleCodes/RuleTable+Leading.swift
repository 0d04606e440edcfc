extension RuleTable {
    /// The rules about who leads.
    static let leading = """
        adopt.register adopt.candidate adopt.standbyCluster
        The cluster is not registered in the store. This member registers it with its existing data, and takes the leader key.

        adopt.waitForPrimary
        The cluster is not registered in the store. This standby waits for its primary to register it.
        Start the primary's agent. If it is running, check that it uses the same store, `namespace` and `scope`, and not etcd's v2 API. Only if no primary is running and none will return, run `matriarch failover --candidate NAME` with the standby that has the newest data.

        adopt.streaming
        The cluster is not registered in the store, but this standby is streaming from another server. It waits for the primary to register the cluster.
        Start the primary's agent. If it is running, check that it uses the same store, `namespace` and `scope`, and not etcd's v2 API.

        adopt.behind
        This former primary does not register the cluster, because another member has reported a newer timeline. It goes on waiting if that member fails.
        Start the latest primary. If it is permanently lost, run `matriarch failover --candidate NAME` with the member that has the newest data.

        adopt.notInSync
        The store has lost the cluster's keys. This member's PostgreSQL is a primary, but the last `sync` key did not list it, so it may lack acknowledged commits.
        Run `matriarch failover --candidate NAME` with the member that has the latest data.

        adopt.livePrimary
        Another member reports that it is a running primary. This member waits for it to register the cluster.

        failsafe.active failsafe.leading
        The store is unreachable, or does not extend the lease. The leader stays the primary in failsafe mode, because the other members have given it grants: promises not to elect another leader.
        Repair the store. No failover is possible until then, so leave the members running.

        failsafe.inherited
        The leader's agent has restarted while the store is unreachable, and continues as the leader in failsafe mode.

        failsafe.end failsafe.grantOver
        The leader can reach the store again. Failsafe mode ends, and the members are released from their grants.

        failsafe.grant
        The leader cannot reach the store. This member has given it a grant: a promise not to take the leader key for a limited time.
        Find out why that leader cannot reach the store.

        failsafe.granted failsafe.grantedElsewhere
        The leader key is free, but the last leader still holds a failsafe grant. This member takes part in no election until the grant expires.

        failsafe.follow
        PostgreSQL starts as a standby, or connects to the leader, while the leader runs in failsafe mode.

        failsafe.sitOut
        This member has no record of the failsafe grants that it may have given, so it takes part in no election for one `ttl`, or for the last leader's lease if that was longer.

        failsafe.missing failsafe.refused
        A member has refused the leader a failsafe grant, or has not responded.
        Start that member, or repair the network. If the leader has too few grants, it stops its primary when its lease expires.

        failsafe.leaseGone failsafe.retake failsafe.oldEntry
        The store has lost the leader key, or shows an outdated one. The leader takes the key again while its failsafe grants are valid.

        failsafe.noDisk
        This member cannot write its record of failsafe grants to `state_dir`, so it gives no grants.
        Free disk space in `state_dir`, or correct the directory's owner.

        failsafe.notListed
        The key `failsafe` does not list this member, so it is ineligible for promotion.
        Start a listed member. If all of them are down, `matriarch failover --candidate NAME` takes effect after one `ttl` without a leader.

        fence.byHand fence.dataInWork
        Fencing: another program has started or promoted PostgreSQL although this member must not run a primary, or while its data is being replaced. The agent stops PostgreSQL.
        Disable PostgreSQL's own system service. Run `matriarch pause` before you manage PostgreSQL manually.

        fence.foreignSession
        The leader key has this member's name, but belongs to a session that this agent cannot renew. The agent stops the primary.
        Wait for one `ttl`. Make sure that no other agent has the same name.

        fence.noLease
        The agent found a running primary when it started, but cannot get a lease because the store is unreachable. It stops the primary.
        Restore the connection to the store.

        guard.waiting
        The agent waits for its guard, the process that stops PostgreSQL when the lease expires.
        If this persists, run `matriarch doctor`.

        guard.lost
        The agent has lost the connection to its guard, and starts a new guard.
        Check the kernel's log to see what killed the guard.

        guard.refused guard.postureRefused
        The guard has refused a lease deadline or a change of state.
        If this happens repeatedly, report it as a bug and include the log.

        guard.stopping
        The guard is stopping PostgreSQL, usually because the lease has expired.
        The preceding decisions show the cause.

        leader.changed leader.none
        The cluster has a new leader, or has no leader.

        leader.suspected leader.silent
        This member has lost contact with the leader.

        leader.notSuspected leader.renews leader.heardAgain
        The leader responds again, or is still renewing its lease. It was a false alarm.

        leader.expire leader.expired
        On Consul, this member checks whether the leader is still renewing its lease. If the lease has expired, the leader key is deleted.

        leader.obstacle leader.move
        This member should not be the leader, for example because its disk is nearly full or its watchdog cannot be used. It switches over if a better member is available.
        Fix the cause that the message reports.

        leader.stay
        The leader's disk has less free space than `minimum_free_space`, but it does not switch over. Either temporary files are the cause, no member with enough space can take over, or the former leader had the same shortage less than 30 minutes ago.
        Free some space, or run `matriarch switchover`.

        lease.acquiring lease.unresolved lease.proving lease.backoff
        This member is taking the leader key, and waits for the store to confirm its lease.

        lease.acquired
        This member is the leader.

        lease.refused
        Another member took the leader key first. If this is logged as a warning, the lease that the store grants is too short.
        If it is a warning, raise `ttl` or the store's maximum session timeout.

        lease.unknown lease.releaseUnknown
        The store has not responded to a change of the leader key. The agent reads the key to learn the outcome.

        lease.resumed lease.resuming lease.renaming
        The agent has restarted, and continues with the leader key that it held before.

        lease.tooShort
        The lease expires too soon to start the primary. The agent waits for a renewal.

        lease.deadline lease.tooLate lease.unproven
        The store has not confirmed the lease in time, so this member steps down.
        Check the store and the network. To keep the primary running during such an outage, raise `ttl` or turn on `failsafe_mode`.

        lease.expiredInPause
        The lease has expired while the cluster is paused. PostgreSQL keeps running, unless the store failed before `matriarch pause --wait` could succeed. The guard then stops it.
        Restore the connection to the store before you run `matriarch resume`.

        lease.lost
        The leader key has disappeared from the store, or another member holds it.
        `matriarch explain` shows which member has taken it, and why.

        lease.unguarded
        No guard enforces the lease, so this member steps down.
        If this happens repeatedly, run `matriarch doctor`.

        lease.silencing lease.over lease.release lease.releasing lease.released
        This member steps down: it stops PostgreSQL, and then releases the leader key.

        machine.contradiction
        The agent's internal state is inconsistent. This member releases the leader key if it holds it.
        Restart the agent. Report this as a bug and include the log.

        majority.on majority.off
        Failsafe mode now requires grants from only a majority of the members (`majority.on`), or from all members again (`majority.off`). The facts show why.

        majority.needsMode
        The leader turns `failsafe_mode` on, because `failsafe_majority` is on.
        To turn failsafe mode off, set both to false.

        majority.asking majority.turnedAway
        Before a candidate takes the leader key, at least half of the members must promise to refuse the last leader further failsafe grants.

        majority.bound
        A failsafe grant that this member gave may still be valid, so it does not take the leader key yet.

        majority.tooFew
        Fewer than half of the members respond, and the others may still have a primary in failsafe mode.
        Start the other members. If you know that they are down, run `matriarch failover --candidate NAME --others-are-down`.

        primary.leading
        This member is the leader, and its PostgreSQL is the primary. This is the normal state.

        primary.restartInPlace primary.startAsStandby
        The leader's PostgreSQL is down, and the agent starts it.

        primary.recoversInPlace
        The crash recovery has exceeded `primary_start_timeout`, but the leader stays. Another leader has given way after a crash within the last ten minutes, or is still rejoining, so the cause probably moves with the clients. A recovery that fails or hangs still causes a failover.
        Read PostgreSQL's log to find the query that causes the crashes, and look for the OOM killer in the kernel's log.

        primary.stays
        The leader's PostgreSQL has not come back in time, but the leader does not step down, because no other member could be elected. The message gives the reason. The agent goes on with the recovery or the start, and steps down as soon as an election can succeed.
        Read PostgreSQL's log on this member, or bring back the members that the message names. `matriarch failover --candidate NAME` promotes a standby without an election, which can lose commits.

        primary.crashLoop primary.giveWay primary.hangs
        The leader's PostgreSQL crashes repeatedly, hangs, or does not become the primary in time. The leader steps down so that another member can be promoted.
        Read PostgreSQL's log on this member.

        primary.diskFull
        PostgreSQL does not start, and one of its disks is full. The leader steps down so that another member can be promoted.
        Free disk space. Never remove files from `pg_wal`.

        primary.damaged primary.stale
        The leader's data is damaged, or is on an older timeline than the cluster. This member releases the leader key, and rejoins as a standby.

        primary.dataVanished
        The leader's data directory is empty, so it releases the leader key.
        Check whether the disk is mounted.

        primary.unseen
        The primary is running, but the agent cannot open a session.
        Allow the agent's superuser in `pg_hba`, or end some sessions if clients have taken all connections.

        promote.prepare promote.preparing promote.arming promote.names promote.leaseTooShort
        The new leader prepares its promotion: it records the promotion, arms the guard and sets `synchronous_standby_names`.

        promote.ownTimeline
        This standby has WAL that the last leader never received, and lacks that leader's timeline. PostgreSQL may have chosen that timeline nevertheless, and would write a false history. The agent restarts it once before the promotion.

        promote.hook
        The agent runs the `pre_promote` script.

        promote.begin promote.waiting promote.done
        The agent promotes PostgreSQL.

        promote.standbyCluster
        PostgreSQL is not promoted, because `standby_cluster` is set.

        promote.waits promote.leaveOut
        The promotion waits for `restore_command` or `recovery_end_command`. If the command does not finish, PostgreSQL is restarted and promoted without it.
        Repair the archive.

        promote.repeat
        The promotion hangs or has failed, and no other member can be promoted. The agent restarts PostgreSQL and promotes it again. If that fails too, it releases the leader key for one `ttl`.
        Read PostgreSQL's log.

        promote.failed promote.stuck promote.namesRefused
        The promotion has failed. This member steps down so that another member can be promoted.
        Read PostgreSQL's log and the output of `pre_promote`.

        promote.noIntent promote.notArmed promote.obstacle
        The store, the guard or the host is not ready for the promotion.
        Run `matriarch doctor` on this host.

        race.begin race.asking race.measuring race.startFirst
        The cluster has no leader, so an election has started. The members compare their WAL positions.

        race.standBy race.formerSession
        This member was the leader, and its agent cannot resume its session with the store, for example after a reboot. Until the leader key expires, PostgreSQL runs as a standby, so that its last commits count in the election.

        race.checkResume race.resume
        This member was the primary, and was shut down cleanly. If it has unlogged tables or work from single-user mode, and the WAL archive has nothing later, it takes the leader key and starts as the primary, on the same timeline.

        race.noResume
        This member was the primary, and was shut down cleanly. It starts as a standby, because the WAL archive cannot be read or has later WAL, as it does after the hosts were reverted to a snapshot. That empties its unlogged tables.
        Load the unlogged tables again, and check whether your work in single-user mode is there.

        race.acquire race.candidate race.handedOver race.copier
        This member takes the leader key, because it has won the election or is the requested candidate. The facts show why it is eligible.

        race.behind race.holdBack race.gaveWay race.sitOut
        This member leaves the leader key to another member for a limited time. The message gives the reason.

        race.lastLeaderStarts
        The last leader was shut down cleanly and its agent runs, but its PostgreSQL has not reported a WAL position yet. A promotion of this standby would lose commits or logical slots, so it waits for up to `primary_start_timeout`.
        Read that member's log: its PostgreSQL may refuse the agent's login. To accept the loss, run `matriarch failover --candidate NAME`.

        race.prePromote
        `pre_promote` has failed on this member, which stays out of elections for `ttl`.
        Repair the script. To try again at once, reload this agent, or run `matriarch failover --candidate NAME` with this member.

        race.letGo
        This standby disconnects from the last primary, so that its vote counts in the election.

        race.backoff race.endedTerm
        The last leader may still be running, so this member waits for a limited time.

        race.votes race.notInSync race.incomplete
        This member cannot be promoted, because it cannot prove that it has every acknowledged commit.
        Start the last leader or the synchronous standbys. If replay is paused on one of them, run `SELECT pg_wal_replay_resume()` there. To accept a loss of commits, run `matriarch failover --candidate NAME`.

        race.notAwaited
        This member cannot be promoted, because logical replication clients may have received changes that it lacks.
        Start the last leader or a standby that the message lists. Otherwise run `matriarch failover --candidate NAME`, and resynchronize the clients.

        race.lacksCommits primary.lacksCommits
        This member lacks commits that were acknowledged, or WAL that it had confirmed itself. It may have been restored from a backup or a snapshot.
        Start a member that has the commits. To accept their loss, run `matriarch failover --candidate NAME`.

        race.lag race.timeline
        This member is ineligible for promotion: its replication lag exceeds `maximum_lag_on_failover`, or it is on an older timeline.
        Start a member with newer data. To accept the loss of data, run `matriarch failover --candidate NAME`.

        race.needsClone race.twin
        This member must be reinitialized, so it cannot be promoted.
        Start another member. If an operator has requested the copy, `matriarch reinit --cancel NAME` returns to the old data.

        race.noFailover
        This member has the tag `nofailover`, so it cannot be promoted.

        race.noAnswer race.noGuard race.obstacle
        This member cannot be promoted, because PostgreSQL, the guard or the host is not ready.
        If this persists, run `matriarch doctor` on this host.

        race.livePrimary
        Another member reports that it is a running primary, so this member does not take the leader key.
        If this persists, check whether that member can reach the store.

        race.unfencedHolder
        A former primary may still accept writes: it lost the leader key during a pause, or it is the server from which this standby was streaming. The election waits, to prevent a split brain.
        Stop its PostgreSQL, or start its agent. If it was renamed, or another member has its address, all members must respond. No time ends the wait for a host that does not respond. If you know that no primary is running, run `matriarch failover --candidate NAME`.

        sync.modeAhead
        The configuration names no `synchronous_mode`. The leader sets it to `quorum` once all members have been healthy for ten minutes, unless the message names something that holds that up.
        To keep replication asynchronous, run `matriarch edit-config -s synchronous_mode=false`.

        sync.modeSet
        The configuration named no `synchronous_mode`, so the leader has set it to `quorum`. Commits now wait for a standby.

        sync.modeRemoved
        Somebody has removed `synchronous_mode` from the configuration, so the leader has set it to `false`. A failover can lose commits.
        If that was not intended, run `matriarch edit-config -s synchronous_mode=quorum`.

        sync.elect sync.cleared
        The leader records in `/sync` which standbys are eligible for a failover, or empties `/sync` because `synchronous_mode` is off.

        sync.restored
        A promotion did not take place, so `/sync` again lists the members that were eligible before it.

        sync.names
        The leader changes the synchronous standbys for which commits wait.
        If no standby is available, start or repair one.

        sync.leaving
        This synchronous standby is about to stop. It first waits until the leader has removed it from the synchronous standbys.

        zone.alone
        No standby outside the leader's zone is streaming, so commits wait only for standbys inside that zone.
        Start or repair a member in another zone. With `synchronous_zone_strict`, commits wait until then.

        zone.candidate
        A switchover specifies a site (a zone), and the leader has chosen the best member there as the candidate.

        zone.return
        Automatic failback: the leader switches over to a member in `preferred_zone` that has been healthy for `preferred_zone_after`.

        sync.giveWay
        The leader cannot acknowledge commits: it reaches no standby in strict mode, or it lost contact with the store during its promotion. It steps down so that another member can be promoted.
        Check this host's network.

        sync.namesake sync.sharedName
        Another server streams from the primary with the name of a member as its `application_name`.
        Give that server another `application_name`.

        sync.staleConnection
        A standby has reconnected after a network outage, and its old connection is still open on the primary. The agent terminates that connection, so that the standby can be synchronous again.

        sync.overridden
        `synchronous_standby_names` was changed manually. The agent restores its own value.
        Use `synchronous_node_count` and tags instead.

        sync.slowCheckpoint
        A checkpoint has been running for over a minute. No standby is eligible for a failover until it completes.
        Check the primary's disks.

        takeover.end takeover.ended
        Takeover: the standbys delete the leader key of an unreachable leader before its lease expires, and then hold an election.
        If the leader's host was only slow, raise `takeover_after`.

        takeover.waits takeover.refused
        The leader is unreachable, but the standbys do not delete its leader key. The message gives the reason.

        takeover.isolated takeover.stopping takeover.unknown
        This leader has reached neither the store nor a standby for longer than `takeover_after`, so it may have been replaced. It stops
        PostgreSQL, so that clients do not read stale data. Check the network.

        takeover.none
        The leader that had stopped PostgreSQL still holds the lease, and starts PostgreSQL again.

        takeover.would
        With `takeover_after: 1s`, the standbys would have replaced the leader now.
        """
}
