import ClusterModel

/// Finds the timeline of one running server, which elections compare.
///
/// In SQL, a standby shows only the timeline of its WAL receiver, and that of its control file, which lags until the next
/// restartpoint. `IDENTIFY_SYSTEM` shows the timeline of its replay, but needs a connection of its own.
///
/// The receiver's timeline counts as soon as it is seen, because the WAL that it has confirmed must count in a vote. But replay may
/// never reach it. If the archive lacks a timeline's first segment, PostgreSQL restores that of the timeline before, and replays it
/// beyond the switchpoint. It then requests the new timeline's next segment, which it cannot use.
struct StandbyTimeline {
    /// The server's answer on a replication connection.
    struct Answer {
        var replayed: Timeline
        var position: LSN
        /// The history of the timeline in the question, if replay has not reached that.
        var ancestry: TimelineAncestry?
    }

    /// The pause after a question that has failed.
    static let retryInterval: Duration = .seconds(5)

    let postmasterStartTime: String
    /// The highest timeline that the server has shown.
    private(set) var highest = Timeline(0)
    /// The highest timeline that replay is known to have reached.
    private var replayed = Timeline(0)
    /// Whether replay has gone beyond the end of ``replayed``, as the history of ``highest`` has it.
    private var hasMissedSwitchpoint = false
    private var hasStreamed = false
    /// Where replay was when its timeline was last checked, and ``highest`` at that time.
    private var checked: (position: LSN?, highest: Timeline)?
    /// When to repeat the last question; nil if it was answered.
    private var retryAt: Instant?

    init(postmasterStartTime: String) {
        self.postmasterStartTime = postmasterStartTime
    }

    /// - Parameter recorded: the highest timeline in the control file.
    mutating func note(_ sample: PostgresSample, recorded: Timeline) {
        highest = max(highest, sample.timeline)
        noteReplay(on: sample.isInRecovery ? recorded : sample.timeline)
        guard sample.receiver?.status == "streaming" else { return }
        hasStreamed = true
        if replayed == highest { checked = (sample.replayLSN, highest) }
    }

    /// Whether to ask the server before this sample is used.
    func needsAnswer(for sample: PostgresSample) -> Bool {
        guard sample.isInRecovery else { return false }
        let hasMoved = checked == nil || checked?.position != sample.replayLSN
        // The archive may have brought another timeline.
        if sample.receiver == nil, hasMoved { return true }
        guard replayed < highest else { return false }
        return retryAt.map { sample.takenAt >= $0 } ?? (hasMoved || checked?.highest != highest)
    }

    /// How long the question may take; nil: as long as the sample, because nothing else shows the timeline after a start.
    ///
    /// A slow login must not delay a failover. A repetition gets more time, or such a server would never be checked.
    var patience: Duration? {
        guard hasStreamed else { return nil }
        return retryAt != nil && replayed < highest ? .milliseconds(1500) : .milliseconds(500)
    }

    /// Takes the answer to a question about a timeline, asked after the sample; nil if there was none.
    mutating func take(_ answer: Answer?, about timeline: Timeline, after sample: PostgresSample) {
        checked = (sample.replayLSN, timeline)
        retryAt = answer == nil ? sample.takenAt + Self.retryInterval : nil
        guard let answer else { return }
        // A promotion may have ended in between, so a higher timeline must be about a position that the sample has too.
        if answer.position <= sample.position { highest = max(highest, answer.replayed) }
        noteReplay(on: min(answer.replayed, highest))
        // Until it has replayed the first record of the next timeline, a sound standby is exactly at the switchpoint.
        if answer.replayed == replayed, let end = answer.ancestry?.switchpoint(of: replayed),
            sample.replayLSN ?? .zero > end
        {
            hasMissedSwitchpoint = true
        }
    }

    /// Gives the sample the timeline of the data. A standby that has missed a switchpoint has none of what its receiver fetches.
    func apply(to sample: inout PostgresSample) {
        guard hasMissedSwitchpoint, sample.isInRecovery else {
            sample.timeline = highest
            return
        }
        sample.timeline = replayed
        sample.hasMissedSwitchpoint = true
        sample.receiveLSN = sample.replayLSN
        if sample.receiver?.status == "streaming" { sample.receiver?.status = "restarting" }
    }

    private mutating func noteReplay(on timeline: Timeline) {
        guard timeline > replayed else { return }
        replayed = timeline
        hasMissedSwitchpoint = false
    }
}
