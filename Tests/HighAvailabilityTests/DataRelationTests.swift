import ClusterModel
import Testing

@testable import HighAvailability

/// Whether a member's data can follow a remote cluster's.
struct DataRelationTests {
    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        /// Our timeline, our position, and where the timelines before it ended.
        var timeline: UInt32
        var position: UInt64
        var ours: [UInt32: UInt64] = [:]
        var theirTimeline: UInt32
        var theirPosition: UInt64 = 1000
        var theirs: [UInt32: UInt64] = [:]
        var isPrimary = true
        var isMadeHere = false
        var relation: String
    }

    static let rows = [
        Row(
            testDescription: "behind on the same timeline", timeline: 1, position: 900, theirTimeline: 1,
            relation: "fits"),
        Row(testDescription: "beyond a primary", timeline: 1, position: 1100, theirTimeline: 1, relation: "diverged"),
        Row(
            testDescription: "a standby may be behind", timeline: 1, position: 1100, theirTimeline: 1, isPrimary: false,
            relation: "fits"),
        Row(
            testDescription: "its new timeline begins behind us", timeline: 1, position: 500, theirTimeline: 2,
            theirs: [1: 600], relation: "fits"),
        Row(
            testDescription: "its new timeline begins before our end", timeline: 1, position: 700, theirTimeline: 2,
            theirs: [1: 600], relation: "diverged"),
        Row(
            testDescription: "both sites have made a timeline 2", timeline: 2, position: 700, ours: [1: 500],
            theirTimeline: 2, theirs: [1: 600], relation: "twin"),
        Row(
            testDescription: "both have made one from the same position", timeline: 2, position: 700, ours: [1: 500],
            theirTimeline: 2, theirs: [1: 500], isMadeHere: true, relation: "twin"),
        Row(
            testDescription: "a standby of ours has our timeline", timeline: 2, position: 700, ours: [1: 500],
            theirTimeline: 2, theirs: [1: 500], isPrimary: false, isMadeHere: true, relation: "fits"),
        Row(
            testDescription: "both have made one, and the other has gone on", timeline: 2, position: 700,
            ours: [1: 500],
            theirTimeline: 3, theirs: [1: 600, 2: 800], relation: "diverged"),
        Row(
            testDescription: "its timeline 3 has another parent", timeline: 3, position: 700, ours: [1: 500],
            theirTimeline: 3, theirs: [1: 500, 2: 600], relation: "twin"),
        Row(
            testDescription: "its timeline 3 has another parent, and it has gone on", timeline: 3, position: 700,
            ours: [1: 500], theirTimeline: 4, theirs: [1: 500, 2: 600, 3: 800], relation: "diverged"),
        Row(
            testDescription: "ours is not in its history", timeline: 2, position: 700, ours: [1: 500], theirTimeline: 3,
            theirs: [1: 500], relation: "diverged"),
        Row(
            testDescription: "a primary on an older timeline", timeline: 2, position: 700, ours: [1: 500],
            theirTimeline: 1,
            relation: "diverged"),
    ]

    @Test(arguments: rows) func `the data of two clusters`(row: Row) {
        func history(_ ends: [UInt32: UInt64], _ timeline: UInt32) -> TimelineHistory {
            TimelineHistory(
                rows: ends.sorted { $0.key < $1.key }.map {
                    .init(timeline: Timeline($0.key), switchLSN: LSN($0.value), reason: "")
                }, timeline: Timeline(timeline))
        }
        let theirs = UpstreamFacts(
            systemIdentifier: "7", timeline: Timeline(row.theirTimeline), position: LSN(row.theirPosition),
            isInRecovery: !row.isPrimary, history: history(row.theirs, row.theirTimeline))
        let relation = DataRelation(
            timeline: Timeline(row.timeline), isMadeHere: row.isMadeHere, position: LSN(row.position),
            history: history(row.ours, row.timeline), to: theirs)
        let name =
            switch relation {
            case .fits: "fits"
            case .diverged: "diverged"
            case .twin: "twin"
            }
        #expect(name == row.relation, "\(relation)")
    }
}
