import ClusterModel
import Testing

@testable import HighAvailability

/// What a member concludes from the marker of its timeline. It is `pg1`, and its data is on timeline 3.
struct LineageTests {
    typealias Record = PromotionRecords.Record

    private static let timeline = Timeline(3)

    private static func term(_ number: UInt64) -> Fence { Fence(era: 0, number: number) }

    private static func made(by leader: String, _ number: UInt64) -> Record {
        Record(leader: leader, fence: term(number), isMade: true)
    }

    private static func announced(by leader: String, _ number: UInt64) -> Record {
        Record(leader: leader, fence: term(number))
    }

    /// Without an origin, it is the 0.0 of an earlier release.
    private static func marker(_ origin: TimelineOrigin?) -> PromotionMarker {
        origin.map { PromotionMarker(timeline: timeline, origin: $0) }
            ?? PromotionMarker(timeline: timeline, fence: .none)
    }

    private static func promotions(_ record: Record?) -> PromotionRecords {
        PromotionRecords(records: record.map { [timeline: $0] } ?? [:])
    }

    struct Comparison: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var origin: TimelineOrigin?
        var records: [UInt32: Record] = [:]
        /// The timeline of `pg2`, which leads in term 0.20; nil if no member leads.
        var leaderTimeline: UInt32? = 3
        var isStandbyCluster = false
        var isTwin = false
        var mayBeTwin = false
    }

    static let comparisons: [Comparison] = [
        .init(testDescription: "the recorded promotion", origin: .term(term(10)), records: [3: made(by: "pg1", 10)]),
        .init(
            testDescription: "the leader took our number", origin: .term(term(10)),
            records: [3: announced(by: "pg2", 20)], isTwin: true),
        .init(
            testDescription: "the leader's line passes through an earlier term's timeline above ours",
            origin: .term(term(10)), records: [4: made(by: "pg2", 5)], leaderTimeline: 4, isTwin: true),
        .init(
            testDescription: "a later timeline of the remote cluster is no earlier term", origin: .term(term(10)),
            records: [4: .remote], leaderTimeline: 4, isStandbyCluster: true),
        .init(
            testDescription: "ours, and the cluster is on the remote cluster's", origin: .term(term(10)),
            records: [3: .remote], isStandbyCluster: true, isTwin: true),
        .init(
            testDescription: "the same after the change of sites was taken back, with no leader",
            origin: .term(term(10)), records: [3: .remote], leaderTimeline: nil),
        .init(testDescription: "by hand, and the leader has not recorded its own", origin: .byHand, mayBeTwin: true),
        .init(testDescription: "by hand, and the leader is on the timeline before", origin: .byHand, leaderTimeline: 2),
        .init(
            testDescription: "by hand, and the leader took that number", origin: .byHand,
            records: [3: made(by: "pg2", 20)], isTwin: true),
        .init(
            testDescription: "by hand, and the cluster is on the remote cluster's", origin: .byHand,
            records: [3: .remote], isStandbyCluster: true, isTwin: true),
        .init(
            testDescription: "by hand, and the number is only kept for the remote cluster", origin: .byHand,
            records: [3: Record(leader: RemoteCluster.name, fence: .none)], leaderTimeline: 2, isStandbyCluster: true),
        .init(
            testDescription: "the remote cluster's, as recorded", origin: .remote, records: [3: .remote],
            isStandbyCluster: true),
        .init(testDescription: "the remote cluster's, after this cluster was promoted", origin: .remote),
        .init(
            testDescription: "the remote cluster's, and the leader went on with its own", origin: .remote,
            records: [3: made(by: "pg2", 10)], isTwin: true),
    ]

    @Test(arguments: comparisons) func `timelines with the same number are told apart`(_ row: Comparison) {
        var view = ClusterView(revision: StoreRevision(number: 30), requestedAt: .distantPast)
        for (number, record) in row.records { view.promotions.records[Timeline(number)] = record }
        if row.leaderTimeline != nil {
            view.leader = ClusterView.Leader(
                name: "pg2", session: nil, version: EntryVersion(created: 20, number: 0), fence: Self.term(20))
        }
        let cluster = Lineage.Cluster(
            view: view, leaderTimeline: row.leaderTimeline.map { Timeline($0) }, isLedByOther: view.leader != nil,
            isStandbyCluster: row.isStandbyCluster)
        let lineage = Lineage(stored: Self.marker(row.origin))
        #expect(lineage.isTwin(on: Self.timeline, in: cluster) == row.isTwin)
        #expect(lineage.mayBeTwin(on: Self.timeline, in: cluster) == row.mayBeTwin)
        // The marker says nothing about data from before its promotion.
        #expect(!lineage.isTwin(on: Timeline(2), in: cluster))
    }

    /// The cluster of the example in the description of `Lineage`.
    ///
    /// - Parameter successors: the rows of the key `history`, as the leader that followed each timeline.
    private static func example(
        ledBy leader: String, in number: UInt64, on timeline: UInt32, records: [UInt32: Record],
        successors: [UInt32: String]
    ) -> Lineage.Cluster {
        var view = ClusterView(revision: StoreRevision(number: 40), requestedAt: .distantPast)
        view.leader = ClusterView.Leader(
            name: leader, session: nil, version: EntryVersion(created: 20, number: 0), fence: term(number))
        view.promotions.records[Timeline(2)] = made(by: "pg3", 10)
        for (number, record) in records { view.promotions.records[Timeline(number)] = record }
        view.history = TimelineHistory(
            rows: successors.sorted { $0.key < $1.key }.map {
                .init(timeline: Timeline($0.key), switchLSN: LSN(UInt64($0.key) * 100), reason: "", newLeader: $0.value)
            })
        return Lineage.Cluster(
            view: view, leaderTimeline: Timeline(timeline), isLedByOther: true, isStandbyCluster: false, me: "pg1")
    }

    @Test func `a promotion by hand is a twin of the leader's only if that one has happened`() {
        let lineage = Lineage(stored: Self.marker(.byHand))
        let promoted = Self.example(
            ledBy: "pg2", in: 20, on: 3, records: [3: Self.announced(by: "pg2", 20)], successors: [1: "pg3"])
        #expect(lineage.isTwin(on: Self.timeline, in: promoted))
        let goneOn = Self.example(
            ledBy: "pg3", in: 30, on: 4, records: [3: Self.made(by: "pg2", 20), 4: Self.made(by: "pg3", 30)],
            successors: [1: "pg3", 2: "pg2", 3: "pg3"])
        #expect(lineage.isTwin(on: Self.timeline, in: goneOn))
        let skipped = Self.example(
            ledBy: "pg3", in: 30, on: 4, records: [3: Self.announced(by: "pg2", 20), 4: Self.made(by: "pg3", 30)],
            successors: [1: "pg3", 2: "pg3"])
        #expect(!lineage.isTwin(on: Self.timeline, in: skipped))
        let leader = WALPath(timeline: Timeline(4), position: LSN(300), ancestors: skipped.view.history?.rows ?? [])
        let data = WALPath(timeline: Self.timeline, position: LSN(250))
        #expect(Divergence(of: data, from: leader) == .otherTimeline(Self.timeline))
    }

    static let origins: [(origin: TimelineOrigin?, isMadeHere: Bool, isVerified: Bool)] = [
        (.term(term(10)), true, true), (.byHand, true, false), (.remote, false, true), (nil, true, false),
    ]

    @Test(arguments: origins.indices) func `an origin speaks for its own timeline only`(_ index: Int) {
        let row = Self.origins[index]
        let lineage = Lineage(stored: Self.marker(row.origin))
        #expect(lineage.isMadeHere(Self.timeline) == row.isMadeHere)
        #expect(lineage.isVerified(Self.timeline) == row.isVerified)
        #expect(!lineage.isMadeHere(Timeline(4)) && !lineage.isVerified(Timeline(4)))
        #expect(lineage.isVerified(Timeline(1)))
    }

    /// `revised`: nil if the marker stays.
    static let revisions: [(origin: TimelineOrigin?, record: Record?, revised: TimelineOrigin?)] = [
        // The 0.0 of earlier releases.
        (nil, .remote, .remote),
        (nil, Record(leader: RemoteCluster.name, fence: .none), .remote),
        (nil, nil, .byHand),
        (nil, made(by: "pg2", 20), .byHand),
        (nil, made(by: "pg1", 20), .term(term(20))),
        // A promotion by hand gets only the number that its own member has recorded.
        (.byHand, made(by: "pg1", 20), .term(term(20))),
        (.byHand, announced(by: "pg1", 20), nil),
        (.byHand, made(by: "pg2", 20), nil),
        (.byHand, .remote, nil),
        (.remote, made(by: "pg1", 20), nil),
        (.remote, nil, nil),
        (.term(term(10)), made(by: "pg1", 20), nil),
    ]

    @Test(arguments: revisions.indices) func `the store's record settles a marker without a number`(_ index: Int) {
        let row = Self.revisions[index]
        let revised = Lineage(stored: Self.marker(row.origin)).revised(by: Self.promotions(row.record), me: "pg1")
        #expect(revised == row.revised.map { Self.marker($0) })
    }

    static let takenBack: [(origin: TimelineOrigin, before: Record, after: Record)] = [
        (.term(term(10)), .remote, made(by: "pg1", 10)),
        (.byHand, .remote, made(by: "pg1", 20)),
        (.remote, .remote, .remote),
        (.byHand, made(by: "pg2", 10), made(by: "pg2", 10)),
    ]

    @Test(arguments: takenBack.indices)
    func `a leader takes back that its own timeline is the remote cluster's`(_ index: Int) {
        let row = Self.takenBack[index]
        let lineage = Lineage(stored: Self.marker(row.origin))
        let records = lineage.takingBack(Self.promotions(row.before), leader: "pg1", in: Self.term(20))
        #expect(records == Self.promotions(row.after))
    }
}
