public import ClusterModel

/// Another member's REST API.
public struct PeerAddress: Hashable, Sendable {
    public var name: String
    public var apiURL: String

    public init(name: String, apiURL: String) {
        self.name = name
        self.apiURL = apiURL
    }
}

/// How PostgreSQL is stopped.
public enum StopMode: String, Hashable, Sendable {
    /// SIGINT: sessions are ended, a shutdown checkpoint is written.
    case fast
    /// SIGQUIT: it stops at once, and the next start needs crash recovery.
    case immediate
}

/// The role in which PostgreSQL is started.
public enum StartRole: Hashable, Sendable {
    /// As the primary of this term, crash recovery included.
    case primary(Fence)
    /// As a standby of this upstream; nil if there is none yet.
    case standby(UpstreamTarget?)
}

/// The member to stream from.
public struct UpstreamTarget: Hashable, Sendable {
    public var name: String
    public var connURL: String
    /// The replication slot, if one is used.
    public var slot: String?
    /// The name under which this member logs in; nil: its own.
    public var login: String?
    /// The term in which the upstream was chosen, when it is the leader.
    public var fence: Fence?
    /// The remote cluster, if this is no member.
    public var remote: RemoteCluster?
    /// Copy its data with pg_basebackup, whatever methods are configured.
    public var isCopiedDirectly = false

    public init(name: String, connURL: String, slot: String? = nil, fence: Fence? = nil) {
        self.name = name
        self.connURL = connURL
        self.slot = slot
        self.fence = fence
    }

    init(_ remote: RemoteCluster) {
        self.init(name: RemoteCluster.name, connURL: "", slot: remote.slot)
        self.remote = remote
    }
}

/// A long job. A member has one at a time.
public enum Job: Hashable, Sendable {
    /// Creates the first data directory and its roles. PostgreSQL is stopped afterwards.
    case bootstrap
    /// Runs `post_bootstrap` on the new cluster's primary.
    case postBootstrap
    /// Moves aside what a failed bootstrap left.
    case discardBootstrap
    /// Copies a member's data next to the existing data, and replaces that. Without a member, only methods that need
    /// none are used, such as restoring a backup. `removesOld`: the old data may be removed once the new copy streams.
    case clone(UpstreamTarget?, removesOld: Bool)
    case start(StartRole)
    case stop(StopMode)
    /// Stops a primary that becomes a standby of a remote cluster, and archives its last WAL.
    case demote
    /// The hook before a promotion.
    case prePromote(Fence)
    /// The guard promotes PostgreSQL, from one timeline to another. The numbers between are skipped, because other
    /// promotions may have used them. The job ends when writes are possible.
    case promote(Fence, from: Timeline, to: Timeline)
    case rewind(UpstreamTarget)
    /// Changes the upstream of the running standby with a reload.
    case follow(UpstreamTarget?)
    /// Stops and starts in the same role.
    case restart(StartRole)
    /// Writes the configuration files of the running server, and has it read them.
    case reload(StartRole)
    /// A reload that changes `synchronous_standby_names`. No callback runs.
    case nameStandbys(StartRole)
    /// A reload that suspends `restore_command` or `max_standby_archive_delay`, or restores it.
    case switchArchive(StartRole)
    /// Checks that the recovered data of this restore is sealed and can be installed, while PostgreSQL runs. Ends with
    /// ``JobEnd/sealed(_:)``.
    case checkRestore(String)
    /// Replaces the data with that of this restore, which is on this timeline, and keeps the former data. Changes nothing if it
    /// is installed already. Ends with ``JobEnd/made(_:)``.
    case installRestore(String, Timeline)

    /// In words, for people.
    public var name: String {
        switch self {
        case .bootstrap: "bootstrap"
        case .postBootstrap: "post_bootstrap"
        case .discardBootstrap: "moving the failed bootstrap aside"
        case .clone(let source, _): source.map { "clone from \($0.name)" } ?? "clone without a leader"
        case .start(.primary): "start as primary"
        case .start(.standby): "start as standby"
        case .stop(let mode): "stop (\(mode.rawValue))"
        case .demote: "demotion"
        case .prePromote: "pre_promote"
        case .promote: "promote"
        case .rewind(let source): "rewind to \(source.name)"
        case .follow(let upstream): upstream.map { "follow \($0.name)" } ?? "stop following"
        case .restart: "restart"
        case .reload: "reload"
        case .nameStandbys: "change of synchronous_standby_names"
        case .switchArchive: "change of recovery settings"
        case .checkRestore: "check of the recovered data"
        case .installRestore: "installation of the recovered data"
        }
    }

    /// Whether the job only writes the running server's settings. Nothing has to wait for it, except another job.
    public var onlyWritesSettings: Bool {
        switch self {
        case .reload, .nameStandbys, .switchArchive: true
        default: false
        }
    }

    /// Whether the job replaces the data of a member of this cluster, which may have acknowledged commits.
    var replacesMembersData: Bool {
        switch self {
        case .clone(let source?, _), .rewind(let source): source.remote == nil
        case .clone(nil, _): true
        default: false
        }
    }

    /// Whether the job replaces data.
    public var isDataCopy: Bool {
        switch self {
        case .clone, .rewind, .bootstrap: true
        default: false
        }
    }
}

/// What the guard has to enforce.
public enum GuardPosture: String, Hashable, Sendable {
    case replica
    case primary
    /// Its deadline comes from the members' grants, not from the store.
    case failsafe
    /// PostgreSQL is being stopped: the deadlines no longer move.
    case stopping
    /// Suspended: nothing is enforced.
    case paused
    case resumed
}

/// Something to be done outside of the machine. The effects of one reaction are started in their order.
public enum Effect: Hashable, Sendable {
    /// On this connection to a store; see ``StoreEffect``. The first effect on a second connection to the current store
    /// opens it, and `closeSession` closes it.
    case store(StoreLinkID, StoreEffect)
    /// Makes the second connection to the current store the only one. The former session has no keys any more: it ends
    /// after the last commit that was sent through it.
    case changeSessions(StoreLinkID)
    /// Makes the store that was prepared for this migration the current one. If `keepingSession` is false, a session is
    /// opened next, or resumed if an earlier instance left one. The old store is no longer needed: its session ends.
    case changeStores(String, keepingSession: Bool)
    /// Puts the dynamic configuration into effect. `isMixed`: the cluster has Patroni members, whose timing must fit
    /// too.
    case applyConfiguration(JSONObject, isMixed: Bool)
    /// Moves the guard's deadline; answered with `guardArmed` the first time in a term.
    case arm(Fence, LeaseDeadlines)
    /// The same for a term that goes on under another number, in another store or another session.
    case succeed(Fence, LeaseDeadlines)
    /// Moves the guard's deadline to an earlier time in the same term. Answered with `guardArmed`.
    case shorten(Fence, LeaseDeadlines)
    /// The term is over: the guard accepts no more of it.
    case endTerm
    case posture(GuardPosture)
    /// Stops PostgreSQL now, whatever job is running. The answer is that it is down.
    case stopServer(StopMode)
    /// Sends SIGKILL to the postmaster before it is stopped. After any other signal it would first write to its disk, and keep
    /// its port open while it waits for that.
    case killPostmaster
    /// Turns the fast shutdown that is in progress into an immediate one. The term goes on.
    case quitPostmaster
    /// Reads the data directory of a stopped server again.
    case readData
    /// Cancels the queries of some processes of PostgreSQL, and terminates others. `waking`: the process that waits for them,
    /// which would notice their end only after a pause.
    case signalBackends(cancel: [Int32], terminate: [Int32], waking: Int32?)
    /// Ends a pause of the running standby's replay.
    case resumeReplay
    /// Asks `restore_command` whether the archive has the history of this timeline; answered with `archiveAsked`.
    case askArchive(EffectID, Timeline, within: Duration)
    /// Looks for unlogged tables in the stopped data. If there are some, or if the data `hasOwnWork`, also asks the archives what
    /// has followed its shutdown. Answered with `directStartChecked`.
    case checkDirectStart(EffectID, hasOwnWork: Bool, within: Duration)
    case startJob(EffectID, Job)
    case cancelJob(EffectID)
    /// Whether the old data may be removed before there is a new copy. `refusal`: why it stays; nil if it may go.
    case answerCopy(RequestID, refusal: String?)
    /// Takes one sample of PostgreSQL.
    case sample
    /// Opens and closes a session with PostgreSQL; answered with `loginChecked`.
    case checkLogin(EffectID)
    /// Makes the running standby connect to its upstream now, instead of at its next attempt.
    case wakeReceiver
    /// Asks an upstream for its state, and whether it has the WAL from this position on; answered with
    /// `upstreamExamined`.
    case examineUpstream(EffectID, UpstreamTarget, from: LSN?)
    /// Asks a server whether it is there, without logging in; answered with `serverAsked`.
    case askServer(EffectID, UpstreamTarget, within: Duration)
    /// Asks each of these members once.
    case queryPeers([PeerAddress], within: Duration)
    /// Asks the member of another site that has this REST API; answered with `siteAnswered`.
    case askSite(String, askedAt: Instant, within: Duration)
    /// Keeps one connection to each of these members.
    case watchPeers([PeerAddress])
    case persistMarker(EffectID, PromotionMarker)
    /// Records on disk which `initialize` is ours, so that the next instance can resume an interrupted bootstrap; nil
    /// if there is none.
    case persistBootstrap(EntryVersion?)
    /// Replaces the record of grants on disk. Answered with `persisted` once it is durable.
    case persistGrant(EffectID, GrantRecord)
    /// Asks all of these members for their grants. Each answer is one `grantAnswered`. Giving grants back is not
    /// answered.
    case requestGrants(EffectID, [PeerAddress], GrantRequest, within: Duration)
    /// Asks these members to turn away from the last leader. Each answer is one `grantAnswered`.
    case askToTurnAway(EffectID, [PeerAddress], TurnAwayRequest, within: Duration)
    /// Answers a leader that asked for a grant, or a candidate that asked this member to turn away.
    case answerGrant(RequestID, GrantAnswer)
    /// Removes the data that was replaced by the copy which streams now.
    case removeOldData
    /// Removes diverged data that is kept on this host, by its names.
    case removeKeptData([String])
    case checkpoint(EffectID)
    /// Runs the hooks before this leader stops for a planned change of leader: `pre_switchover`, which may refuse it unless the agent
    /// exits, and `before_stop`. The candidate is nil if there are several.
    case askHooks(EffectID, Fence, candidate: String?, isLeaving: Bool)
    /// Changes replication slots of the running server; answered with `slotsChanged`.
    case changeSlots(EffectID, [SlotChange])
    /// Changes logical slots of the running server; answered with `logicalSlotsChanged`. A new slot waits for running
    /// transactions.
    case changeLogicalSlots(EffectID, [LogicalSlotChange])
    /// Looks at slots of the leader; answered with `leaderSlots`.
    case lookAtSlots(EffectID, UpstreamTarget, [String])
    /// From now on jobs write this value of `synchronous_standby_names`; nil: the administrator's own.
    case useStandbyNames(String?)
    /// From now on PostgreSQL starts with the settings with which it last ran, or with the configured ones again.
    case useLastSettings(Bool)
    /// Waits until the running primary goes by this value of `synchronous_standby_names`; answered with
    /// `synchronousProved`. `isFirst`: until now commits waited for no standby, so it is not certain that they do.
    case proveSynchronous(EffectID, String, isFirst: Bool)
    /// Records the slot names of members for the next instance of this agent.
    case persistSlotNames([String])
    /// Records which logical slots of this member are complete. The agent reads it when it starts again.
    case persistCompleteSlots(CompleteSlots)
    /// Records on disk, before the next effect begins, whether the data was replaced and may lack what this member has
    /// acknowledged.
    case persistIncomplete(Bool)
    /// Records whether the data has other WAL than the cluster on the same timeline.
    case persistForked(Bool)
    /// Records that both clusters created a timeline with this number, and that our data is on ours; nil: not any more.
    case persistTwin(Timeline?)
    /// Replaces the list of what `restore_command` does not deliver. A start or a rewind that begins later waits for that.
    case hideWAL(HiddenWAL)
    /// Makes the primary complete its WAL segment, so that it is archived.
    case switchWAL
    /// Reads the history file of the running server's timeline.
    case readHistory(EffectID)
    case callback(CallbackCall)
    /// No longer emitted: a backup in `wal_archive` is a ``runBackupJob(_:)``.
    case makeBackup(BackupPlan)
    /// Runs the job's command; answered with `backupJobEnded`, also after `stopBackupJob`.
    case runBackupJob(BackupJob)
    case stopBackupJob
    /// Answered by ``Event/archiveWorkEnded(_:_:)``.
    case archive(EffectID, ArchiveWork)
    case answer(RequestID, OperatorAnswer)
    case probeDuplicate(apiURL: String)
    /// Exits the agent with this status.
    case exit(Int32, String)
}

/// The events for which callback scripts are run.
public enum CallbackAction: String, Hashable, Sendable {
    case onStart = "on_start"
    case onStop = "on_stop"
    case onRestart = "on_restart"
    case onReload = "on_reload"
    case onRoleChange = "on_role_change"
}

/// What callback scripts are told of an event.
public struct CallbackCall: Hashable, Sendable {
    public var action: CallbackAction
    public var role: MemberRole
    /// The role in the call before this one; nil if there was none.
    public var oldRole: MemberRole?
    /// The term, if this member leads.
    public var fence: Fence?
    public var timeline: Timeline?
    /// The last known position of this member's WAL.
    public var position: LSN?
    /// In words, for people.
    public var cause: String?

    public init(_ action: CallbackAction, _ role: MemberRole) {
        self.action = action
        self.role = role
    }
}

/// The machine's answer to one event.
public struct Reaction: Sendable {
    public var effects: [Effect] = []
    public var decisions: [Decision] = []
    /// When the machine wants a `wake` at the latest.
    public var wakeAt: Instant = .distantFuture
    /// The invariant that the machine's state violates; nil if the state is consistent.
    public var contradiction: String?

    public init() {}
}
