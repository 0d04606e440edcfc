import ClusterModel
import Testing

@testable import ClusterReports

/// What the page tells of the members' decisions.
@Suite struct ClusterStoryTests {
    /// Each line is a second, a member, a rule, and perhaps the member that its facts name.
    private func events(_ lines: String...) -> [StoryEvent] {
        let decisions = lines.compactMap { line -> MemberDecision? in
            let words = line.split(separator: " ").map(String.init)
            let at = WallTime(microseconds: 1_800_000_000_000_000) + .seconds(Int(words[0]) ?? 0)
            let facts: JSONValue =
                words.count > 3 ? ["before": .string(words[3]), "confirmed": .string(words[3])] : [:]
            return MemberDecision(
                member: words[1],
                ["at": .string(at.iso8601()), "rule": .string(words[2]), "text": "so", "facts": facts])
        }
        return ClusterStory(decisions, history: TimelineHistory()).events
    }

    @Test func `a failover has its phases, counted from the sign that was no false alarm`() throws {
        let event = try #require(
            events(
                "-900 a lease.lost", "1 b leader.suspected", "10 b leader.suspected", "40 b leader.none a",
                "40 b race.acquire", "41 b lease.acquired", "43 b promote.done", "90 a rejoin.rewind"
            ).first)
        #expect(event.title == "Failover from a to b")
        #expect(event.phases.map(\.length) == [.seconds(30), .seconds(1), .seconds(2)])
        #expect(event.sentences.first?.text.hasPrefix("a stopped responding") == true)
        #expect(event.sentences.last?.text.contains("pg_rewind") == true)
    }

    @Test(arguments: ["stall.giveWay", "stall.ordered"])
    func `a failover after a stall is counted from the beginning of the stall`(rule: String) throws {
        let event = try #require(
            events(
                "-900 a stall.begin", "-890 a stall.end", "-300 a stall.begin", "20 a \(rule)", "21 a lease.released",
                "21 b leader.none a", "22 b lease.acquired", "24 b promote.done"
            ).first)
        #expect(event.title == "Failover from a to b")
        #expect(event.phases.map(\.name) == ["stalled", "stopping a", "election", "promotion"])
        #expect(event.phases.map(\.length) == [.seconds(320), .seconds(1), .seconds(1), .seconds(2)])
        let texts = event.sentences.map(\.text)
        #expect(
            Array(texts.prefix(3)) == [
                "a reported a stall.", "a could not continue as the leader: so.", "It released the leader key.",
            ])
    }

    @Test func `a switchover that was taken back is shown as failed`() throws {
        let event = try #require(
            events("9 a switchover.confirm", "10 a switchover.takeBack", "10 a leader.none a", "11 a lease.acquired")
                .first)
        #expect(event.title == "A switchover failed, and a is the leader again" && event.isWarning)
    }

    @Test(arguments: [
        (["8 a switchover.begin"], "An operator requested the switchover."),
        (["8 a stop.handover"], "The agent of a was asked to stop"),
        (["7 a zone.return", "8 a switchover.begin"], "a started the switchover itself"),
        (["7 a stall.switchover", "8 a switchover.begin"], "a started the switchover itself"),
    ])
    func `a switchover says who wanted it`(beginning: [String], why: String) throws {
        let event = try #require(
            events(
                beginning[0], beginning.last ?? "", "9 a switchover.confirm", "10 b leader.none a",
                "11 b lease.acquired",
                "12 a switchover.release b"
            ).first)
        #expect(event.kind == .switchover)
        #expect(event.sentences[0].text.hasPrefix(why))
        #expect(event.sentences[1].text.contains("no commit was lost"))
    }

    @Test func `a resumed term is no event, and a change that all have seen is one`() {
        let found = events("1 a lease.acquired", "5 a configuration.changed", "5 b configuration.changed")
        #expect(found.map(\.kind) == [.configuration])
    }

    private static let causes: [([(Int, String, String)], String)] = [
        ([], "switchover requested by dora"),
        ([(-50, "operator.asked", "operator request: cancel switchover")], "switchover requested by an operator"),
        (
            [(-50, "operator.asked", "operator request: switchover"), (-49, "operator.refused", "")],
            "switchover requested by dora"
        ),
        ([(-5, "rolling.step", "rolling restart: restarting c")], "switchover requested by dora"),
        (
            [(-5, "rolling.step", "rolling restart: switching over from a")],
            "switchover for a rolling restart requested by an operator"
        ),
        (
            [(3, "promote.done", ""), (6, "primary.startAsStandby", "")],
            "no failover: b promoted its PostgreSQL again after it was down"
        ),
        ([(5, "configuration.changed", "standby_cluster is removed")], "promotion of the standby cluster"),
    ]

    /// dora has scheduled a switchover, and then these things happen.
    @Test(arguments: causes)
    func `a change is attributed only to the request that has caused it`(more: [(Int, String, String)], cause: String) {
        let zero = WallTime(seconds: 1_800_000_000)
        let lines = [
            (-90, "operator.request", ""), (0, "switchover.confirm", ""), (1, "leader.none", ""),
            (2, "lease.acquired", ""),
        ]
        let decisions = (lines + more).compactMap { second, rule, text in
            let facts: JSONValue = ["before": "a", "request": "POST /switchover", "operator": "dora", "status": 202]
            let at = (zero + .seconds(second)).iso8601()
            return MemberDecision(
                member: second > 0 ? "b" : "a",
                ["at": .string(at), "rule": .string(rule), "text": .string(text), "facts": facts])
        }
        let row = TimelineHistory.Row(
            timeline: Timeline(1), switchLSN: .zero, reason: "", timestamp: (zero + .seconds(9)).iso8601(),
            newLeader: "b")
        #expect(TimelineHistory(rows: [row]).explained(by: decisions).map(\.cause) == [cause])
    }

    private typealias Line = (second: Int, member: String, rule: String, text: String, facts: JSONValue)

    /// The history of a, b and c, which led in turn. Only c is left, and its clock is ahead by `skew` seconds.
    private func witnessed(_ more: [Line], skew: Int = 0) -> [TimelineHistory.ExplainedRow] {
        let zero = WallTime(seconds: 1_800_000_000)
        let lines: [Line] = [
            (-99, "c", "leader.changed", "", ["leader": "a", "fence": "1"]),
            (-1, "c", "takeover.end", "", ["leader": "a"]), (0, "c", "leader.none", "", ["before": "a"]),
            (1, "c", "leader.changed", "", ["leader": "b", "fence": "2"]),
            (2, "c", "primary.seen", "", ["leader": "b", "timeline": 2, "gap_ms": 4000]),
            (20, "c", "leader.none", "", ["before": "b"]), (21, "c", "lease.acquired", "", ["fence": "3"]),
        ]
        let decisions = (lines + more).compactMap { line in
            let at = (zero + .seconds(line.second + skew)).iso8601()
            return MemberDecision(
                member: line.member,
                ["at": .string(at), "rule": .string(line.rule), "text": .string(line.text), "facts": line.facts])
        }
        let rows = [(1, 2, "b"), (2, 22 + skew, "c")].map { timeline, second, leader in
            TimelineHistory.Row(
                timeline: Timeline(UInt32(timeline)), switchLSN: .zero, reason: "",
                timestamp: (zero + .seconds(second)).iso8601(), newLeader: leader)
        }
        return TimelineHistory(rows: rows).explained(by: decisions)
    }

    @Test(arguments: [0, 40, -400])
    func `a witness tells the cause and the length of a failover, whatever its clock says`(skew: Int) {
        let rows = witnessed([], skew: skew)
        #expect(rows[0].cause == "failover: a stopped responding")
        #expect(rows.map(\.gap) == [.seconds(4), nil])
    }

    @Test(arguments: [
        (19, "switchover.prepare", "", "switchover; the log of b shows why"),
        (18, "leader.suspected", "the WAL receiver has exited", "b gave up the leader key; its log shows why"),
        (10, "leader.suspected", "the WAL receiver has exited", "failover: b stopped responding"),
        (18, "leader.suspected", "b does not respond", "failover: b stopped responding"),
    ])
    func `an orderly stop soon after a failover is no failover`(second: Int, rule: String, text: String, cause: String)
    {
        #expect(witnessed([(second, "c", rule, text, [:])])[1].cause == cause)
    }

    @Test func `a false alarm before a switchover does not make it a failover`() {
        let lines: [Line] = [(9, "c", "leader.suspected", "", [:]), (19, "c", "switchover.prepare", "", [:])]
        #expect(witnessed(lines)[1].cause == "switchover; the log of b shows why")
    }

    @Test func `the new primary's own measurement counts, and else the longest`() {
        func gap(_ member: String, _ milliseconds: Int64) -> Duration? {
            let facts: JSONValue = ["leader": "b", "timeline": 2, "gap_ms": .integer(milliseconds)]
            return witnessed([(2, member, "primary.seen", "", facts)])[0].gap
        }
        #expect(gap("b", 3000) == .seconds(3) && gap("d", 1) == .seconds(4))
    }
}
