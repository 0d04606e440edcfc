package import ClusterModel

/// Asks the leader's server for its history. Only that says whether this member's data can follow it: the key `history` may be that
/// of an earlier leader or be trimmed, and the archive also has the timelines that the cluster has abandoned.
struct LeaderHistory: Hashable, Sendable {
    /// An answer holds until one of these changes.
    struct Question: Hashable, Sendable {
        var leader: UpstreamTarget
        var leaderTimeline: Timeline
        /// This member's. An earlier answer may be from before the promotion that has created it.
        var timeline: Timeline
    }

    private(set) var question: Question?
    private(set) var inFlight: EffectID?
    private(set) var answer: UpstreamAnswer?
    private(set) var nextAt = Instant.distantPast
    private var pauses = Backoff(first: .milliseconds(250), longest: .seconds(5))
    private var answers = 0

    /// An answer that is of use is the last one.
    var keepsFailing: Bool { answers >= 6 }

    mutating func begin(_ question: Question) {
        guard question != self.question else { return }
        self = LeaderHistory()
        self.question = question
    }

    mutating func ask(_ id: EffectID) {
        inFlight = id
    }

    mutating func answered(_ id: EffectID, _ answer: UpstreamAnswer, _ moment: Moment) {
        guard inFlight == id else { return }
        inFlight = nil
        self.answer = answer
        answers += 1
        nextAt = moment.now + pauses.pause(moment.random)
    }
}

extension Divergence {
    /// Compares data with the answer in ``LeaderHistory``. That answer is kept while the leader writes more, so the position in it
    /// does not count.
    init?(of data: WALPath, fromLeader server: UpstreamFacts) {
        var leader = WALPath(server)
        leader.position = LSN(.max)
        self.init(of: data, from: leader)
    }

    /// For the log, if the server is the leader's.
    var text: String {
        switch self {
        case .laterTimeline(let timeline), .otherTimeline(let timeline):
            "this member's timeline \(timeline) is not in the leader's history"
        case .otherSwitchpoint(let timeline, _), .otherAncestors(let timeline):
            "the history of this member's timeline \(timeline) differs from the leader's"
        case .beyond(let timeline, _): "this member's WAL goes beyond the end of timeline \(timeline)"
        case .ahead: "this member's WAL goes beyond the leader's"
        }
    }

    var facts: [Fact] {
        switch self {
        case .beyond(_, let end): [Fact("timeline_end", end)]
        case .ahead(let position): [Fact("leader_position", position)]
        case .laterTimeline, .otherTimeline, .otherSwitchpoint, .otherAncestors: []
        }
    }
}

extension World {
    /// The leader's server with its history, if it has answered since this member's data reached its timeline.
    var leaderServer: UpstreamFacts? {
        guard case .facts(let facts)? = leaderHistory.answer, leaderHistory.question == historyQuestion,
            facts.systemIdentifier == systemIdentifier ?? server.unansweredControl?.systemIdentifier,
            facts.timeline == leaderTimeline, isStandbyCluster || facts.isInRecovery != true
        else { return nil }
        return facts
    }

    /// Why there is no ``leaderServer``; nil while its first answer is awaited.
    var leaderServerTrouble: String? {
        guard let question = historyQuestion else { return "its address is not known" }
        guard leaderHistory.question == question, let answer = leaderHistory.answer else { return nil }
        return answer.trouble ?? "its server is not the primary of timeline \(question.leaderTimeline)"
    }

    /// Why the data that this control file describes cannot follow the leader; nil if it can, or if that is not known.
    func divergence(of control: ControlData) -> Divergence? {
        let position: LSN =
            switch control.state {
            case .shutDownInRecovery, .inArchiveRecovery: control.minimumRecoveryEnd
            // The shutdown checkpoint is the last record. A successor that went on behind it has received all of it.
            case .shutDown: LSN(control.checkpoint.bytes + 1)
            // A primary that has crashed may have written anything, and its recovery would write more.
            case .inProduction, .shuttingDown, .inCrashRecovery, .startingUp, .unrecognized: .last
            }
        let data = WALPath(timeline: timeline(of: control), position: position)
        return leaderServer.flatMap { Divergence(of: data, fromLeader: $0) }
    }

    /// The same for a standby that answers. Only replayed WAL counts: the rest is dropped when the timeline changes.
    func divergence(of sample: PostgresSample) -> Divergence? {
        let data = WALPath(
            timeline: sample.timeline, position: sample.replayLSN ?? .zero, history: server.timelineFile.history)
        return leaderServer.flatMap { Divergence(of: data, fromLeader: $0) }
    }

    /// The control file of a standby that runs and does not answer.
    var unansweredStandby: ControlData? {
        sample == nil ? server.unansweredControl.flatMap { $0.isStandby ? $0 : nil } : nil
    }

    fileprivate var historyQuestion: LeaderHistory.Question? {
        guard let leader = leaderTarget, let theirs = leaderTimeline,
            let own = sample?.timeline ?? (control ?? unansweredStandby).map(timeline(of:))
        else { return nil }
        return LeaderHistory.Question(leader: leader, leaderTimeline: theirs, timeline: own)
    }

    /// Whether the data may not be on the leader's history.
    fileprivate func isInDoubt(_ question: LeaderHistory.Question) -> Bool {
        guard job == nil, !stopping.isAsked, !isRunningPrimary else { return false }
        // A standby reads its own history file when it does not stream.
        return question.timeline != question.leaderTimeline
            || server.receiving.notStreamingSince != nil && server.timelineFile.history != nil
    }

    /// How a standby that is started now gets onto the right timeline.
    var timelineChoice: TimelineChoice {
        guard !isStandbyCluster, let own = dataTimeline, own != leaderTimeline else { return .latest }
        guard let leader = leaderTarget, let theirs = leaderServer else { return .unverified }
        let ancestors = theirs.history.rows.count { $0.timeline >= own }
        return own.advanced(by: UInt32(ancestors)) < theirs.timeline ? .leaders(leader, theirs.timeline) : .latest
    }
}

/// PostgreSQL follows the timeline with the highest number that it finds in `pg_wal` and in the archive, whatever that leads to.
package enum TimelineChoice: Hashable, Sendable {
    /// That one is right.
    case latest
    /// The leader's history leaves out some numbers. Without the leader's history files, one of those could be the highest.
    case leaders(UpstreamTarget, Timeline)
    /// No leader has told its history. If the data is not on the highest timeline's history, it stays on its own.
    case unverified
}

extension HAMachine {
    mutating func keepLeaderHistory() -> Instant? {
        guard let question = world.historyQuestion, world.isInDoubt(question), world.leaderServer == nil else {
            return nil
        }
        world.leaderHistory.begin(question)
        guard world.leaderHistory.inFlight == nil else { return nil }
        guard world.now >= world.leaderHistory.nextAt else { return world.leaderHistory.nextAt }
        let id = newID()
        world.leaderHistory.ask(id)
        emit(.examineUpstream(id, question.leader, from: nil))
        return nil
    }
}
