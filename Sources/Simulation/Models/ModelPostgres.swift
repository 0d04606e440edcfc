package import ClusterModel
package import HighAvailability

/// A model of PostgreSQL with positions, timelines and crashes, but without data.
package struct ModelPostgres {
    /// One promotion's timeline. Two promotions may create the same timeline number, but never the same branch.
    package struct Branch: Hashable {
        package var timeline: Timeline
        package var number: Int
    }

    package struct Run: Hashable {
        package var isPrimary: Bool
        package var isAdopted = false
        /// An operator has started it. It does not end with the guard.
        package var isForeign = false
        /// Its guard died while it was frozen. The signal stays pending, also if another guard adopts it.
        package var hasDeathSignal = false
        /// An operator has seen that it cannot replay its upstream's WAL.
        var isKnownAsTwin = false
        package var upstream: String?
        /// The member's host in `primary_conninfo`. It stays when that member is renamed.
        var upstreamHost: String?
        /// The replication slot that it streams from.
        package var slot: String?
        /// The name under which it logs in there; nil: the member's own.
        package var login: String?
        /// The commands of a recovery that it was started without.
        package var leftOut: Set<RecoveryCommand> = []
        /// The timeline whose history file its `restore_command` does not return.
        /// Whether its agent was told that `restore_command` runs.
        var waitsForArchive = false
        /// Whether it has read settings without `restore_command` for a switchover.
        package var bypassesArchive = false
        /// How its replay lags behind what it has received; nil if it does not.
        package var replay: ModelReplay?
        /// The end of a segment whose switch it has replayed, perhaps before the rest has arrived.
        var switchedTo = LSN.zero
        /// The clients of its WAL that do not confirm, so that its shutdown waits for them.
        package var walClients: [WALClient] = []
        /// Whether a fast shutdown has begun that waits for them.
        var refusesWrites = false
        /// How long its start, its recovery or its promotion still has to replay WAL, which the agent can see.
        package var workLeft = Duration.zero
        /// Whether that work is the recovery of a primary that has crashed.
        var recoversFromCrash = false
        /// Whether the postmaster recovers by itself from the crash of one backend.
        var hasCrashedBackend = false
        /// Whether it has got the signal to promote, and has not forgotten it.
        package var isPromoting = false
        /// Whether it was started to stay on its timeline.
        var hasFixedTimeline = false
        var hasRecoveredAsStandby = false
        var missed: MissedSwitchpoint?
        /// Whether it has replayed nothing of the timeline that it has received. Only a running receiver then shows that timeline.
        package var isReplayPausedAtSwitchpoint = false
        /// Whether clients have taken all connections, so that the agent gets none.
        package var isFull = false
        /// Whether the cost of killing it has been counted.
        var isKillCounted = false
        /// Whether it answers queries.
        package var isReady = true
        /// Whether it has written its shutdown checkpoint.
        var hasShutDown = false
        /// Whether its processes have a pending SIGKILL, and wait for their disk.
        var isKilled = false
        package var started: Int
        /// A standby that lost its upstream does not connect again before this instant, unless it is woken.
        package var nextTryAt = Instant.distantPast

        package init(
            isPrimary: Bool, isAdopted: Bool = false, upstream: String? = nil, isReady: Bool = true, started: Int
        ) {
            self.isPrimary = isPrimary
            self.isAdopted = isAdopted
            self.upstream = upstream
            self.isReady = isReady
            self.started = started
        }

        /// Returns whether that changes anything.
        mutating func follow(_ target: UpstreamTarget?) -> Bool {
            upstreamHost = target.flatMap { $0.remote == nil ? ServiceURL($0.connURL)?.address.host : nil }
            guard upstream != target?.name || slot != target?.slot || login != target?.login else { return false }
            upstream = target?.name
            slot = target?.slot
            login = target?.login
            return true
        }
    }

    /// A standby has chosen a later timeline, and has then replayed its own beyond the switchpoint.
    struct MissedSwitchpoint: Hashable {
        var chosen: Timeline
        /// Until then its samples show only the receiver on the chosen timeline, because the monitor's question fails.
        var hiddenUntil: Instant
    }

    /// How every promotion on a host fails.
    package enum PromotionFailure {
        /// The promote signal cannot be given, or `pre_promote` fails if there is one.
        case beforeSignal
        /// PostgreSQL gets the signal, and crashes before it has created the timeline.
        case crash

        package init(choice: UInt64) { self = (choice >> 8) % 2 == 0 ? .beforeSignal : .crash }
    }

    /// PostgreSQL's own `wal_retrieve_retry_interval`.
    package static let retryInterval: Duration = .seconds(5)

    package var identifier: String?
    package var version = 150_018
    /// What the agent is told. The simulated clients always wait for the standbys.
    var synchronousCommit = SynchronousCommit.on
    package var branch = Branch(timeline: Timeline(1), number: 0)
    package var lsn = LSN(0x300_0000)
    package var past: [(branch: Branch, end: LSN)] = []
    /// Recorded only in clusters that recover from an archive.
    var content = WALContent()
    /// Up to where it has offered its WAL to that archive.
    var archivedTo = LSN.zero
    package var state = ControlData.State.shutDown
    package var checkpoint = LSN(0x300_0000)
    /// The timeline that pg_control shows until the first checkpoint after a promotion.
    package var controlTimeline = Timeline(1)
    /// Where a standby was when it left the timeline that its pg_control still shows; nil if that file is up to date.
    var recoveryPoint: (timeline: Timeline, position: LSN)?
    /// It has crashed with such a file.
    private(set) var hasCrashedLate = false
    /// After that crash the monitor has no earlier sample, and its own question for the timeline goes unanswered.
    package var isTimelineUnanswered = false
    package var run: Run?
    /// The latest run that has ended. Its files still say whom it followed.
    private(set) var lastRun: Run?
    package var isStreaming = false
    /// The last branch that an operator has created here.
    var branchByHand: Branch?
    package var isPromotedByHand: Bool { branchByHand == branch }
    /// Whether `post_bootstrap` has succeeded on this cluster.
    package var isPrepared = false

    // Set by tests.
    package var startTakes: Duration = .milliseconds(100)
    package var stopTakes: Duration = .milliseconds(50)
    package var promoteTakes: Duration = .milliseconds(80)
    var cloneTakes: Duration = .milliseconds(500)
    package var rewindTakes: Duration = .milliseconds(300)
    /// How long each start, crash recovery and promotion replays WAL. Unlike a delay by `startTakes`, that shows progress.
    package var replayTakes = Duration.zero
    package var startFailures = 0
    package var promotionFailure: PromotionFailure?
    package var scriptFailures = 0
    package var scriptTakes: Duration = .milliseconds(100)
    package var isReplicationHeld = false
    /// How many bytes it stays behind while it streams.
    package var streamLag: UInt64 = 0
    /// How long after their archiving it replays segments, as with `recovery_min_apply_delay`.
    package var restoreDelay = Duration.zero
    /// It cannot stream from any server.
    package var isCutOff = false
    /// What `restore_command` does not deliver. The list lasts across starts.
    var hiddenWAL = HiddenWAL()
    /// A promotion waits for the WAL receiver until the server ends.
    package var hasFrozenReceiver = false
    package var hangsInStop = false
    /// This command of a recovery never ends, so neither does the recovery.
    package var hangingCommand: RecoveryCommand?
    /// These commands of a recovery make a promotion exit.
    package var fatalCommands: Set<RecoveryCommand> = []
    /// Whether it has a `restore_command`, and the timelines whose histories that finds; nil if it has none.
    package var archive: Set<Timeline>?
    /// How many bytes lie between the last commit and the shutdown checkpoint, as with `archive_mode`.
    package var segmentRest: UInt64 = 0
    /// How many bytes it receives in 20 ms while its upstream shuts down; nil: all at once.
    package var linkRate: UInt64?
    package var rewindEnd: JobEnd?
    /// The same for a new copy.
    package var cloneEnd: JobEnd?
    /// How many bytes a new copy lacks at first, because it comes from a backup.
    package var copiesLack: UInt64 = 0
    /// A new copy fits the disk only without the old data.
    package var lacksRoom = false
    /// The disk is full: PostgreSQL exits, and cannot start until there is space again.
    package var isDiskFull = false
    /// The value of `synchronous_standby_names` by which it goes.
    package var standbyNames = SynchronousNames.noStandby
    /// Whether sessions wait for those standbys already.
    package var isWaiting = false
    /// How many bytes a standby may be behind and still stream. Nil if all WAL is kept.
    package var walKept: UInt64?
    /// The positions of replication slots, by name. WAL from these positions on is kept.
    package var slots: [String: LSN] = [:]
    /// nil before version 17.
    package var standbySlots: ModelStandbySlots?

    package init() {}

    package var isWritable: Bool { run?.isPrimary == true && run?.isReady == true && run?.refusesWrites == false }

    package var data: DataDirectoryFacts {
        guard let identifier else { return .empty }
        return .initialized(
            ControlData(
                systemIdentifier: identifier, state: state, timeline: min(controlTimeline, recordedTimeline),
                checkpoint: checkpoint,
                minimumRecoveryEnd: recoveryPoint?.position ?? lsn, minimumRecoveryTimeline: recordedTimeline))
    }

    private var recordedTimeline: Timeline { recoveryPoint?.timeline ?? branch.timeline }

    /// A restartpoint, a clean stop and a promotion do that.
    package mutating func updateControlFile() {
        recoveryPoint = nil
        hasCrashedLate = false
        isTimelineUnanswered = false
    }

    package var control: ControlData? {
        if case .initialized(let control) = data { return control }
        return nil
    }

    package func sample(at now: Instant, upstream: ModelPostgres?) -> PostgresSample? {
        guard let run, run.isReady, !run.isFull else { return nil }
        var sample = PostgresSample(
            takenAt: now, isInRecovery: !run.isPrimary, serverVersion: version,
            timeline: isStreaming || !isTimelineUnanswered ? branch.timeline : recordedTimeline)
        sample.systemIdentifier = identifier
        sample.synchronousCommit = synchronousCommit.rawValue
        sample.bypassesArchive = run.bypassesArchive
        sample.standbySlots = standbySlots?.inEffect
        sample.postmasterStartTime = "start \(run.started)"
        if run.isPrimary {
            sample.writeLSN = lsn
        } else {
            sample.receiveLSN = lsn
            sample.replayLSN = run.replay?.position(at: now, received: lsn) ?? max(lsn, run.switchedTo)
            sample.replayWait = run.replay?.wait
            sample.isReplayPaused = run.replay?.isPaused == true
            sample.hasRestoreCommand = hasRestoreCommand
            if run.upstream != nil { sample.upstream = run.upstreamHost.map { .init(host: $0, port: 5432) } }
            sample.isWaitingForWAL = !isStreaming && !run.isPromoting
            sample.hasFixedTimeline = run.hasFixedTimeline
            sample.hasRecoveredAsStandby = run.hasRecoveredAsStandby
            if !isStreaming, run.isReplayPausedAtSwitchpoint, let last = past.last {
                sample.timeline = last.branch.timeline
                sample.replayLSN = last.end
            }
            if isStreaming {
                sample.receiver = .init(
                    status: "streaming", receivedTimeline: branch.timeline, latestEndLSN: upstream?.lsn)
            } else if let missed = run.missed, now < missed.hiddenUntil {
                sample.timeline = missed.chosen
                sample.receiver = .init(status: "streaming", receivedTimeline: missed.chosen)
            } else {
                sample.hasMissedSwitchpoint = run.missed != nil
            }
        }
        return sample
    }

    package var history: TimelineHistory {
        TimelineHistory(
            rows: past.map { .init(timeline: $0.branch.timeline, switchLSN: $0.end, reason: "no recovery target") },
            timeline: branch.timeline)
    }

    /// Whether this server's data is an older state of the other's, as PostgreSQL judges it: only by timeline numbers
    /// and positions.
    func isPast(of other: ModelPostgres) -> Bool {
        if branch.timeline == other.branch.timeline { return lsn <= other.lsn }
        guard let row = other.past.last(where: { $0.branch.timeline == branch.timeline }) else { return false }
        return lsn <= row.end
    }

    /// Whether both servers are on different branches with the same timeline number. Streaming does not notice that if
    /// the positions match.
    package func isTwin(of other: ModelPostgres) -> Bool {
        // A branch has a unique number, and its past never changes.
        if branch == other.branch { return false }
        let mine = past.map(\.branch) + [branch]
        let theirs = other.past.map(\.branch) + [other.branch]
        return theirs.contains { one in mine.contains { $0.timeline == one.timeline && $0.number != one.number } }
    }

    /// A copy from a backup ends earlier than its source.
    mutating func loseEnd() {
        lsn = LSN(lsn.bytes - min(lsn.bytes, copiesLack))
    }

    package mutating func removeData() {
        identifier = nil
    }

    package mutating func promote(branchNumber: Int, to timeline: Timeline? = nil) {
        past.append((branch, lsn))
        updateControlFile()
        branch = Branch(timeline: timeline ?? branch.timeline.next, number: branchNumber)
        run?.isPrimary = true
        run?.replay = nil
        state = .inProduction
        isStreaming = false
    }

    mutating func beginReplay() {
        run?.workLeft = replayTakes
    }

    package mutating func crash() {
        hasCrashedLate = recoveryPoint != nil
        isTimelineUnanswered = hasCrashedLate
        hasFrozenReceiver = false
        guard let run else { return }
        if !run.hasShutDown { state = run.isPrimary ? .inProduction : .inArchiveRecovery }
        lastRun = run
        self.run = nil
        isStreaming = false
    }

    /// The shutdown checkpoint adds a WAL record, which connected standbys receive.
    mutating func beginCleanStop() {
        guard run?.isPrimary == true, run?.hasShutDown == false else { return }
        checkpoint = LSN(lsn.bytes + segmentRest)
        lsn = LSN(checkpoint.bytes + 120)
        controlTimeline = branch.timeline
    }

    /// The shutdown checkpoint is written, and only the last processes are left.
    mutating func shutDown() {
        run?.isReady = false
        run?.hasShutDown = true
        state = .shutDown
    }

    mutating func endCleanStop() {
        guard let run else { return }
        state = run.isPrimary ? .shutDown : .shutDownInRecovery
        updateControlFile()
        lastRun = run
        self.run = nil
        isStreaming = false
    }

    package mutating func change(_ change: SlotChange) {
        switch change {
        case .create(let name):
            guard slots[name] == nil else { return }
            // A new slot begins at the last checkpoint, which may have been a moment ago.
            slots[name] = lsn
            standbySlots?.unconfirmed.insert(name)
        case .drop(let name): slots[name] = nil
        case .advance(let name, let position): slots[name] = slots[name].map { max($0, position) }
        }
    }

    package mutating func copy(_ other: ModelPostgres) {
        identifier = other.identifier
        branch = other.branch
        lsn = other.lsn
        past = other.past
        content = other.content
        archivedTo = other.archivedTo
        checkpoint = other.checkpoint
        controlTimeline = other.controlTimeline
        updateControlFile()
        isPrepared = other.isPrepared
        state = .inArchiveRecovery
        slots = [:]
        standbySlots = other.standbySlots
    }

    /// Each member has a host with its name.
    static func connURL(of name: String) -> String { "postgres://\(name):5432/postgres" }

    /// The upstream in the files of a stopped standby.
    var writtenUpstream: UpstreamTarget? {
        guard run == nil, let lastRun, !lastRun.isPrimary, let name = lastRun.upstream else { return nil }
        var target = UpstreamTarget(name: name, connURL: Self.connURL(of: name), slot: lastRun.slot)
        target.login = lastRun.login
        return target
    }

    /// Changes the files with which an operator would start it.
    mutating func followWhileDown(_ upstream: UpstreamTarget?) {
        _ = lastRun?.follow(upstream)
    }
}
