/// The ancestors of a timeline and where each of them ended: the content of a `.history` file.
public struct TimelineAncestry: Hashable, Sendable {
    /// One earlier timeline.
    public struct Step: Hashable, Sendable {
        public var timeline: Timeline
        /// Where it ended and the next one started.
        public var switchpoint: LSN
        public var reason: String

        public init(timeline: Timeline, switchpoint: LSN, reason: String = "") {
            self.timeline = timeline
            self.switchpoint = switchpoint
            self.reason = reason
        }
    }

    /// The timeline whose ancestors these are.
    public var timeline: Timeline
    public var steps: [Step]

    public init(timeline: Timeline, steps: [Step] = []) {
        self.timeline = timeline
        self.steps = steps
    }

    /// Parses a history file; nil if any line is invalid, because an incomplete history is useless.
    public init?(timeline: Timeline, text: String) {
        var steps: [Step] = []
        for line in text.split(whereSeparator: { $0 == "\n" || $0 == "\r\n" }) {
            let line = Self.trimmed(line)
            if line.isEmpty || line.hasPrefix("#") { continue }
            let fields = line.split(maxSplits: 2, whereSeparator: { $0 == "\t" || $0 == " " })
            guard fields.count >= 2, let number = UInt32(fields[0]), number > 0, let lsn = LSN(text: fields[1]) else {
                return nil
            }
            let step = Step(
                timeline: Timeline(number), switchpoint: lsn,
                reason: fields.count > 2 ? String(Self.trimmed(fields[2])) : "")
            guard number < timeline.number, steps.last.map({ $0.timeline < step.timeline }) ?? true else { return nil }
            steps.append(step)
        }
        self.init(timeline: timeline, steps: steps)
    }

    private static func trimmed(_ text: Substring) -> Substring {
        var text = text.drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }

    /// Where the given timeline ended in this history; nil if it is not an ancestor.
    public func switchpoint(of timeline: Timeline) -> LSN? {
        actualSteps.first { $0.timeline == timeline }?.switchpoint
    }

    /// The timeline that wrote the last byte before this position. Recovery reads the segment from its WAL.
    public func owner(ofSegmentEndingAt end: LSN) -> Timeline {
        actualSteps.first { $0.switchpoint >= end }?.timeline ?? timeline
    }

    /// Where this history leaves another one; nil if it does not, or if they have no common beginning.
    public func fork(from other: TimelineAncestry) -> LSN? { fork(from: other, by: \.actualSteps) }

    /// The same as pg_rewind computes it, which believes each line of the history files.
    package func claimedFork(from other: TimelineAncestry) -> LSN? { fork(from: other, by: \.steps) }

    /// The steps with the positions at which the WAL has really left each ancestor.
    ///
    /// A standby chooses a timeline as soon as it has the history file. If it is promoted before it reaches that timeline,
    /// PostgreSQL still copies that history, and adds a line with an earlier position. The earlier position is the true one.
    private var actualSteps: [Step] {
        var actual = steps
        for index in actual.indices.dropLast().reversed() {
            actual[index].switchpoint = min(actual[index].switchpoint, actual[index + 1].switchpoint)
        }
        return actual
    }

    private func fork(from other: TimelineAncestry, by stepsOf: (TimelineAncestry) -> [Step]) -> LSN? {
        func ends(_ history: TimelineAncestry) -> [Step] {
            stepsOf(history) + [Step(timeline: history.timeline, switchpoint: LSN(.max))]
        }
        var common: LSN?
        for (own, theirs) in zip(ends(self), ends(other)) {
            if own.timeline != theirs.timeline { return common }
            if own.switchpoint != theirs.switchpoint { return min(own.switchpoint, theirs.switchpoint) }
            common = own.switchpoint
        }
        return nil
    }

    /// The name of a timeline's history file.
    public static func fileName(_ timeline: Timeline) -> String {
        let digits = String(timeline.number, radix: 16, uppercase: true)
        return String(repeating: "0", count: 8 - digits.count) + digits + ".history"
    }
}
