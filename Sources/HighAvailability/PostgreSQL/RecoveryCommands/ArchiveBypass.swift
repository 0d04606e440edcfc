import ClusterModel

/// Standbys do without `restore_command` for the moments of a switchover.
///
/// PostgreSQL runs that command about five times between the end of the old primary's stream and the first commit, on the
/// candidate and on the standbys that follow it. All WAL comes from the old primary, so the archive can tell only one thing: that
/// the number of the new timeline is taken. The candidate asks that beforehand.
package struct ArchiveBypass: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        case off
        /// The candidate has asked the archive for the history of its next timeline.
        case asking(EffectID)
        case on
    }

    /// How long the archive has to answer.
    static let askingLimit: Duration = .seconds(2)
    /// How long the bypass lasts after the old leader has released its key.
    static let afterRelease: Duration = .seconds(2)

    /// No supported version has a longer checkpoint record, with the header of a page that it may cross.
    private static let longestCheckpoint: UInt64 = 192

    private(set) var phase = Phase.off
    /// The handover that it is for.
    private(set) var notice: HandoverNotice?
    /// The candidate's position once it has received the shutdown checkpoint.
    private(set) var finalPosition: LSN?
    private(set) var endsAt: Instant?
    /// Whether PostgreSQL's files lack the command; nil if a job has failed to change that.
    private(set) var isInFiles: Bool? = false
    /// What the running job writes.
    private var writing: Bool?
    private var writtenAt: Instant = .distantPast
    private(set) var nextTryAt: Instant = .distantPast

    package init() {}

    var hasAllWAL: Bool { finalPosition != nil }

    /// Whether jobs write PostgreSQL's files without the command.
    package var isOn: Bool { phase == .on }

    /// Whether PostgreSQL's files are not yet as they are going to be.
    var isPending: Bool { phase != .off && isInFiles != true }

    /// `question`: nil if the archive need not be asked.
    mutating func begin(_ notice: HandoverNotice, question: EffectID?) {
        self.notice = notice
        phase = question.map(Phase.asking) ?? .on
        finalPosition = nil
        endsAt = nil
    }

    mutating func answered(_ id: EffectID, hasTimeline: Bool) {
        if phase == .asking(id) { phase = hasTimeline ? .off : .on }
    }

    /// The old primary may have been started again before the candidate has heard of its shutdown checkpoint.
    mutating func noteAllWAL(upTo position: LSN, after checkpoint: LSN) {
        finalPosition = LSN(checkpoint.bytes + min(position.bytes - checkpoint.bytes, Self.longestCheckpoint))
    }

    mutating func limit(to instant: Instant) {
        endsAt = endsAt ?? instant
    }

    /// The command is restored at once, even after a failed attempt to suspend it: a promotion may need the archive.
    mutating func end() {
        phase = .off
        notice = nil
        finalPosition = nil
        endsAt = nil
        nextTryAt = .distantPast
    }

    /// Whether a sample shows a bypass that this instance of the agent does not know: an earlier one has left it.
    func isLeftOver(in sample: PostgresSample) -> Bool {
        sample.bypassesArchive && isInFiles == false && writing == nil && sample.takenAt > writtenAt + .seconds(1)
    }

    mutating func adopt() {
        isInFiles = true
    }

    mutating func jobBegins(_ job: Job) {
        switch job {
        case .start, .restart, .follow, .reload, .nameStandbys, .switchArchive: writing = isOn
        case .bootstrap, .postBootstrap, .discardBootstrap, .checkRestore, .installRestore, .clone, .stop, .demote,
            .prePromote, .promote, .rewind:
            writing = nil
        }
    }

    mutating func jobEnded(isDone: Bool, at now: Instant) {
        guard let written = writing else { return }
        writing = nil
        writtenAt = now
        if isDone {
            isInFiles = written
        } else if isInFiles != written {
            isInFiles = nil
            // Only a repetition of the same change waits.
            if written == isOn { nextTryAt = now + .seconds(5) }
        }
    }
}

extension World {
    /// The handover that the leader prepares or carries out, as long as it holds the leader key.
    fileprivate var currentNotice: HandoverNotice? {
        guard let leader = view?.leader, leader.name != me, !peers.isUnreachable(leader.name),
            let notice = peers[leader.name]?.handover, notice.term == leader.fence
        else { return nil }
        return notice
    }

    /// PostgreSQL 13 reads `restore_command` only when it starts.
    fileprivate var mayBypassArchive: Bool {
        guard isRunningStandby, !isStandbyCluster, let sample, sample.serverVersion >= 140_000 else { return false }
        return sample.replayWait?.cause != .delay && (sample.hasRestoreCommand || bypass.isInFiles != false)
            && sample.replicationState == .streaming
    }

    /// Whether the archive may have something that this member needs after all.
    fileprivate var needsArchiveAgain: Bool {
        // Somebody has started the old primary again.
        if let final = bypass.finalPosition, let position, position > final, !server.isPromoteSignalled { return true }
        return !isServerUp || isRunningPrimary || bypass.endsAt.map { now >= $0 } == true
            || !lease.isNone && !bypass.hasAllWAL
    }
}

extension HAMachine {
    mutating func keepBypass() -> Instant? {
        if let sample = world.sample, world.bypass.isLeftOver(in: sample) { world.bypass.adopt() }
        if world.bypass.notice != nil { followHandover() }
        if let notice = world.currentNotice, notice.final == nil, notice != world.bypass.notice, world.mayBypassArchive,
            !world.needsArchiveAgain
        {
            beginBypass(notice)
        }
        guard world.bypass.isInFiles != world.bypass.isOn, world.job == nil, world.isServerUp, let role = runningRole
        else { return world.bypass.endsAt }
        if world.now >= world.bypass.nextTryAt { start(.switchArchive(role)) }
        return world.earliest(world.bypass.endsAt, world.bypass.nextTryAt)
    }

    private mutating func beginBypass(_ notice: HandoverNotice) {
        guard notice.candidate == world.me, let view = world.view, let sample = world.sample else {
            return world.bypass.begin(notice, question: nil)
        }
        let id = newID()
        world.bypass.begin(notice, question: id)
        let timeline = PromotionRules.nextTimeline(world, view, after: sample.timeline, era: view.era ?? 0)
        emit(.askArchive(id, timeline, within: ArchiveBypass.askingLimit))
    }

    private mutating func followHandover() {
        if world.bypass.notice?.candidate == world.me, !world.bypass.hasAllWAL,
            let final = world.election.candidacy?.notice.final, let position = world.position, position > final
        {
            world.bypass.noteAllWAL(upTo: position, after: final)
        }
        if world.currentNotice == nil { world.bypass.limit(to: world.now + ArchiveBypass.afterRelease) }
        if world.needsArchiveAgain { world.bypass.end() }
    }

    /// The role for which the running server's files are written; nil while it changes.
    private var runningRole: StartRole? {
        if world.isRunningPrimary { return world.handover == nil ? world.term.map { .primary($0.fence) } : nil }
        guard world.isRunningStandby else { return nil }
        if let upstream = world.server.receiving.upstream { return .standby(upstream) }
        // A new agent learns the upstream from the leader. If that is this member, there is none.
        return world.term != nil && !world.isStandbyCluster ? .standby(nil) : nil
    }
}
