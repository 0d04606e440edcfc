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
        // By bytes: an old cluster has a thousand of these files, each with up to a thousand lines.
        var steps: [Step] = []
        for line in Array(text.utf8).split(separator: UInt8(ascii: "\n")) {
            var rest = Self.trimmed(line)
            if rest.isEmpty || rest.first == UInt8(ascii: "#") { continue }
            guard let number = Self.number(Self.takeField(&rest), radix: 10), number > 0, number < timeline.number,
                number > steps.last?.timeline.number ?? 0, let position = Self.position(Self.takeField(&rest))
            else { return nil }
            let reason = String(decoding: rest, as: UTF8.self)
            steps.append(Step(timeline: Timeline(number), switchpoint: position, reason: reason))
        }
        self.init(timeline: timeline, steps: steps)
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) }

    private static func trimmed(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let end = text.lastIndex { !isSpace($0) }.map { $0 + 1 } ?? text.startIndex
        return text[..<end].drop(while: isSpace)
    }

    private static func takeField(_ text: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let field = text.prefix { !isSpace($0) }
        text = text[field.endIndex...].drop(while: isSpace)
        return field
    }

    private static func number(_ digits: ArraySlice<UInt8>, radix: Int) -> UInt32? {
        digits.allSatisfy(Hexadecimal.isDigit) ? UInt32(String(decoding: digits, as: UTF8.self), radix: radix) : nil
    }

    private static func position(_ text: ArraySlice<UInt8>) -> LSN? {
        guard let slash = text.firstIndex(of: UInt8(ascii: "/")), let high = number(text[..<slash], radix: 16),
            let low = number(text[(slash + 1)...], radix: 16)
        else { return nil }
        return LSN(UInt64(high) << 32 | UInt64(low))
    }

    /// Where the given timeline ended in this history; nil if it is not an ancestor.
    public func switchpoint(of timeline: Timeline) -> LSN? {
        steps.lastIndex { $0.timeline == timeline }.flatMap { steps[$0...].lazy.map(\.switchpoint).min() }
    }

    /// The timeline that wrote the last byte before this position. Recovery reads the segment from its WAL.
    public func owner(ofSegmentEndingAt end: LSN) -> Timeline {
        // Each step up to the last one that ends earlier has really ended earlier: see `actualSteps`.
        let index = steps.lastIndex { $0.switchpoint < end }.map { $0 + 1 } ?? 0
        return index < steps.count ? steps[index].timeline : timeline
    }

    /// Where this history leaves another one; nil if it does not, or if they have no common beginning.
    public func fork(from other: TimelineAncestry) -> LSN? { fork(from: other, by: \.actualSteps) }

    /// The same as pg_rewind computes it, which believes each line of the history files.
    package func claimedFork(from other: TimelineAncestry) -> LSN? { fork(from: other, by: \.steps) }

    /// The steps with the positions at which the WAL has really left each ancestor.
    ///
    /// A standby chooses a timeline as soon as it has the history file. If it is promoted before it reaches that timeline,
    /// PostgreSQL still copies that history, and adds a line with an earlier position. The earlier position is the true one.
    public var actualSteps: [Step] {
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

    /// The timeline whose history file has this name; nil for other files.
    ///
    /// - Parameter ending: what follows that name, such as `.done`.
    package static func timeline(ofFile name: String, followedBy ending: String = "") -> Timeline? {
        let bytes = name.utf8
        guard bytes.count == 16 + ending.utf8.count, name.hasSuffix(".history" + ending),
            let digits = String(bytes.prefix(8)), let number = UInt32(digits, radix: 16), number < .max
        else { return nil }
        return Timeline(number)
    }

    /// The name of a timeline's history file.
    public static func fileName(_ timeline: Timeline) -> String {
        let digits = String(timeline.number, radix: 16, uppercase: true)
        return String(repeating: "0", count: 8 - digits.count) + digits + ".history"
    }
}
