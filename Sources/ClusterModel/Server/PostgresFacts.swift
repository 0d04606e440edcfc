/// The content of `pg_control`, which the agent reads without a running server.
public struct ControlData: Hashable, Sendable {
    public enum State: String, Hashable, Sendable {
        case startingUp = "starting up"
        case shutDown = "shut down"
        case shutDownInRecovery = "shut down in recovery"
        case shuttingDown = "shutting down"
        case inCrashRecovery = "in crash recovery"
        case inArchiveRecovery = "in archive recovery"
        case inProduction = "in production"
        case unrecognized = "unrecognized"
    }

    public var systemIdentifier: String
    public var state: State
    public var timeline: Timeline
    public var checkpoint: LSN
    /// Where the last record before a shutdown checkpoint begins, if a change of the WAL's segment lies between them. A
    /// standby that lacks only the rest of that segment lacks no data.
    public var lastRecordBeforeSwitch: LSN?
    public var minimumRecoveryEnd: LSN
    public var minimumRecoveryTimeline: Timeline
    /// Whether data checksums are enabled.
    public var hasChecksums: Bool
    public var walLogHints: Bool
    /// Settings that must not be lower on a standby, such as `max_connections`, by name.
    public var settings: [String: Int64]

    public init(
        systemIdentifier: String, state: State, timeline: Timeline, checkpoint: LSN, minimumRecoveryEnd: LSN = .zero,
        minimumRecoveryTimeline: Timeline = Timeline(0), hasChecksums: Bool = false, walLogHints: Bool = false,
        settings: [String: Int64] = [:]
    ) {
        self.systemIdentifier = systemIdentifier
        self.state = state
        self.timeline = timeline
        self.checkpoint = checkpoint
        self.minimumRecoveryEnd = minimumRecoveryEnd
        self.minimumRecoveryTimeline = minimumRecoveryTimeline
        self.hasChecksums = hasChecksums
        self.walLogHints = walLogHints
        self.settings = settings
    }
}

/// A sample of a running PostgreSQL, taken with SQL queries.
public struct PostgresSample: Hashable, Sendable {
    /// One row of `pg_stat_replication`.
    public struct Sender: Hashable, Sendable {
        public var applicationName: String
        public var user: String
        public var clientAddress: String?
        public var state: String
        public var syncState: String
        public var syncPriority: Int
        public var sentLSN: LSN?
        public var flushLSN: LSN?
        public var replayLSN: LSN?
        public var pid: Int32 = 0
        /// The slot for which it decodes WAL; nil for a physical sender.
        public var logicalSlot: String?
        public var writeLSN: LSN?

        /// How much its client has received. Many clients report a flush only now and then.
        public var receivedLSN: LSN? { [writeLSN, flushLSN].compactMap(\.self).max() }

        public var backend: Backend { Backend(pid: pid, user: user, application: applicationName) }

        public init(
            applicationName: String, user: String = "", clientAddress: String? = nil, state: String = "streaming",
            syncState: String = "async", syncPriority: Int = 0, sentLSN: LSN? = nil, flushLSN: LSN? = nil,
            replayLSN: LSN? = nil
        ) {
            self.applicationName = applicationName
            self.user = user
            self.clientAddress = clientAddress
            self.state = state
            self.syncState = syncState
            self.syncPriority = syncPriority
            self.sentLSN = sentLSN
            self.flushLSN = flushLSN
            self.replayLSN = replayLSN
        }
    }

    /// The running WAL receiver.
    public struct Receiver: Hashable, Sendable {
        public var status: String
        public var receivedTimeline: Timeline
        public var host: String?
        public var port: Int?
        public var slotName: String?
        public var latestEndLSN: LSN?
        /// The beginning of the segment with which it began to stream.
        public var startLSN: LSN?

        public init(
            status: String, receivedTimeline: Timeline, host: String? = nil, port: Int? = nil, slotName: String? = nil,
            latestEndLSN: LSN? = nil
        ) {
            self.status = status
            self.receivedTimeline = receivedTimeline
            self.host = host
            self.port = port
            self.slotName = slotName
            self.latestEndLSN = latestEndLSN
        }
    }

    /// The server that a setting names as upstream.
    public struct Upstream: Hashable, Sendable {
        public var host: String
        public var port: Int

        public init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// A checkpoint that has completed.
    public struct Checkpoint: Hashable, Sendable {
        /// Where its record begins.
        public var location: LSN
        /// Where a recovery from it begins.
        public var redo: LSN

        public init(location: LSN, redo: LSN) {
            self.location = location
            self.redo = redo
        }
    }

    /// The instant just before the query was sent.
    public var takenAt: Instant
    public var isInRecovery: Bool
    public var serverVersion: Int
    public var postmasterStartTime: String
    public var systemIdentifier: String?
    /// The flush position of a primary; nil on a standby.
    public var writeLSN: LSN?
    /// The position up to which a standby has received and flushed WAL.
    public var receiveLSN: LSN?
    /// The position up to which a standby has replayed WAL.
    public var replayLSN: LSN?
    public var replayTimestamp: String?
    public var isReplayPaused: Bool
    /// What replay or a promotion waits for at this moment.
    public var replayWait: ReplayWait?
    /// For how long a standby lets queries block replay: the greater of `max_standby_streaming_delay` and
    /// `max_standby_archive_delay`. nil: one of them has no limit.
    public var conflictLimit: Duration?
    /// The settings for which a standby has stopped replaying: the primary has higher values.
    public var lowSettings: [String] = []
    public var timeline: Timeline
    public var receiver: Receiver?
    /// The upstream in the effective value of `primary_conninfo`, wherever that was set.
    public var upstream: Upstream?
    /// Whether this is a standby whose `primary_conninfo` is empty.
    public var isConnInfoEmpty = false
    public var senders: [Sender]
    /// The replication slots, without temporary ones.
    public var slots: [ReplicationSlot]
    /// `max_slot_wal_keep_size` in bytes: PostgreSQL removes the WAL of a slot that keeps more. nil: no limit.
    public var slotLimit: UInt64?
    /// `max_wal_size` in bytes.
    public var maxWALSize: UInt64?
    /// `max_replication_slots`.
    public var slotCapacity = 0
    /// The latest checkpoint; on a standby, that of the latest restartpoint.
    public var checkpoint: Checkpoint?
    /// Whether this is a standby whose `recovery_target_timeline` is not `latest`. Only a restart changes that.
    public var hasFixedTimeline = false
    /// Whether this standby has chosen a later timeline, but has replayed `timeline` beyond the switchpoint. Earlier samples may have
    /// shown that later timeline.
    package var hasMissedSwitchpoint = false
    /// Whether it is a primary that has completed no checkpoint since its promotion.
    package var lacksFirstCheckpoint = false
    public var hasRestoreCommand: Bool
    public var archiveMode = ArchiveMode.off
    /// Whether an agent has suspended `restore_command` for a switchover.
    public var bypassesArchive = false
    /// Whether an agent has suspended `max_standby_archive_delay`, so that this standby catches up.
    public var isArchiveDelaySuspended = false
    /// Whether the position of a standby counts all WAL that it has. After a start it first reads its own.
    public var hasReadOwnWAL = true
    /// Whether a standby has replayed everything that it has, and waits for more.
    public var isWaitingForWAL = false
    /// The effective value of `synchronous_standby_names`.
    public var synchronousNames = ""
    /// The effective value of `synchronized_standby_slots`; nil before version 17.
    public var standbySlots: String?
    /// The server's value of `synchronous_commit`, without the settings of roles and databases.
    public var synchronousCommit = "on"
    /// The values of `synchronous_commit` that roles and databases have.
    package var otherSynchronousCommits: Set<SynchronousCommit> = []
    /// Whether `recovery_min_apply_delay` is set.
    package var hasApplyDelay = false
    /// Whether the server was started as a standby on the data of a primary that had crashed.
    package var hasRecoveredAsStandby = false
    /// At most 100, beginning with those that do not wait for standbys.
    public var subscriptions: [Subscription] = []
    public var pendingRestart: JSONObject?

    public init(takenAt: Instant, isInRecovery: Bool, serverVersion: Int, timeline: Timeline) {
        self.takenAt = takenAt
        self.isInRecovery = isInRecovery
        self.serverVersion = serverVersion
        self.postmasterStartTime = ""
        self.isReplayPaused = false
        self.timeline = timeline
        self.senders = []
        self.slots = []
        self.hasRestoreCommand = false
    }

    /// The position for comparing members: written on a primary, the higher of received and replayed on a standby.
    public var position: LSN {
        Self.comparablePosition(
            isInRecovery: isInRecovery, written: writeLSN, received: receiveLSN, replayed: replayLSN)
    }

    /// The same for the positions that another member reports.
    package static func comparablePosition(isInRecovery: Bool, written: LSN?, received: LSN?, replayed: LSN?) -> LSN {
        if !isInRecovery { return written ?? .zero }
        return max(received ?? .zero, replayed ?? .zero)
    }

    /// How many bytes a standby has received and not replayed. A promotion replays them first.
    public var replayBacklog: UInt64 { replayLSN.map(position.bytes(aheadOf:)) ?? 0 }

    public var replicationState: ReplicationState? {
        guard isInRecovery else { return nil }
        if receiver?.status == "streaming" { return .streaming }
        return hasRestoreCommand ? .inArchiveRecovery : nil
    }
}
