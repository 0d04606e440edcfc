import ClusterModel
import Testing

@testable import HighAvailability

/// What counts as archived, and what a member does about the rest. The schedules `archive: …` have the whole cluster.
struct ArchiveRulesTests {
    /// Timeline 1 ended in the segment 5, timeline 2 with the segment 8; 3 goes on.
    private static let history = TimelineAncestry(
        timeline: Timeline(3),
        steps: [
            .init(timeline: Timeline(1), switchpoint: LSN(0x5000100)),
            .init(timeline: Timeline(2), switchpoint: LSN(0x9000000)),
        ])
    private static let data = WALSurvey(systemIdentifier: "7", history: history, segmentSize: 16 << 20)

    private static func start(_ segment: UInt64) -> LSN { LSN(segment << 24) }

    private static func name(_ timeline: UInt32, _ segment: UInt64) -> String {
        WALSegment(start(segment), Timeline(timeline), size: 16 << 20).name
    }

    private static func progress(_ timeline: UInt32, upTo segment: UInt64) -> ArchiveProgress {
        var progress = ArchiveProgress(systemIdentifier: "7", timeline: Timeline(timeline))
        (progress.position, progress.archived) = (start(segment), RangeSet(.zero..<start(segment)))
        return progress
    }

    @Test(arguments: [
        (name(1, 4), true, false), (name(1, 5), false, true), (name(1, 6), false, true), (name(2, 5), true, false),
        (name(2, 8), true, false), (name(2, 9), false, true), (name(3, 255), true, false), (name(4, 1), false, false),
        (name(1, 5) + ".partial", false, false), ("00000002.history", false, false), ("", false, false),
    ])
    func `a segment is on the history or abandoned`(_ file: String, _ isRead: Bool, _ isAbandoned: Bool) {
        #expect((Self.data.range(of: file) != nil, Self.data.isAbandoned(file)) == (isRead, isAbandoned))
    }

    @Test func `a former primary's word holds only up to the fork`() {
        #expect(Self.progress(1, upTo: 7).on(Self.data)?.archived == RangeSet(.zero..<Self.start(5)))
        #expect(Self.progress(4, upTo: 7).on(Self.data) == nil)
        var other = Self.progress(3, upTo: 7)
        other.systemIdentifier = "8"
        #expect(other.on(Self.data) == nil)
    }

    @Test func `the store keeps the progress, and forgets proofs rather than gaps`() throws {
        func stored(_ progress: ArchiveProgress) throws -> ArchiveProgress {
            var status = ClusterStatus()
            status.archive = progress
            return try #require(ClusterStatus.read(Array(status.storedValue().serialized().utf8)).status?.archive)
        }
        var progress = Self.progress(3, upTo: 500)
        progress.archived.remove(contentsOf: Self.start(3)..<Self.start(4))
        progress.add("0000000B.history", of: Self.data)
        #expect(try stored(progress) == progress)
        #expect(["0000000A.history", "0000000B.history"].map { progress.has($0, of: Self.data) } == [false, true])
        for gap in stride(from: UInt64(10), to: 400, by: 2) {
            progress.archived.remove(contentsOf: Self.start(gap)..<Self.start(gap + 1))
        }
        #expect(try stored(progress).archived.isStrictSubset(of: progress.archived))
    }

    @Test func `a rewind keeps the shared WAL that is not known to be archived`() {
        var old = WALSurvey(
            systemIdentifier: "7", history: TimelineAncestry(timeline: Timeline(1)), segmentSize: 16 << 20)
        old.end = Self.start(7)
        for segment in UInt64(1)...6 { old.files[Self.name(1, segment)] = segment < 4 ? .done : .ready }
        func kept(_ published: ArchiveProgress?) -> [String] {
            WALCopies.toKeep(old, leader: Self.history, published: published).sorted()
        }
        // On a standby, `done` only says that the segment was received.
        #expect(kept(Self.progress(3, upTo: 2)) == [2, 3, 4].map { Self.name(1, $0) })
        old.isPrimary = true
        #expect(kept(Self.progress(3, upTo: 2)) == [Self.name(1, 4)])
        #expect(kept(nil) == [Self.name(1, 4)])
        #expect(kept(Self.progress(3, upTo: 5)) == [])
    }

    @Test(arguments: [
        (UInt64(1 << 40), UInt64?.none, UInt64(20)), (800 << 20, nil, 35), (1 << 40, 640 << 20, 70), (0, nil, 60),
    ])
    func `a standby retains what is not archived, up to a limit`(_ free: UInt64, _ limit: UInt64?, _ from: UInt64) {
        let now = Instant(nanoseconds: 1_000_000_000)
        var world = World(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: "postgres://pg1", apiURL: "http://pg1"),
            settings: MachineSettings(), at: Moment(now: now, wall: WallTime(seconds: 1)))
        var view = ClusterView(revision: StoreRevision(number: 7), requestedAt: now)
        view.status = ClusterStatus()
        view.status?.archive = Self.progress(3, upTo: 20)
        world.store.show(view)
        world.server.started(isAdopted: false, at: now)
        var sample = PostgresSample(takenAt: now, isInRecovery: true, serverVersion: 150_000, timeline: Timeline(3))
        (sample.replayLSN, sample.archiveMode, sample.slotLimit) = (Self.start(100), .on, limit)
        sample.slots = [ReplicationSlot(name: ArchiveProgress.slot, isActive: false, restartLSN: Self.start(20))]
        var machine = HAMachine(identity: world.identity, settings: world.settings, at: world.moment)
        machine.world = world
        machine.handle(sample)
        var data = Self.data
        data.free = free
        machine.walSurveyed(data)
        #expect(machine.world.archiveRetention?.position == Self.start(from))
        #expect(machine.world.archive.warnings.count { $0.contains("no longer retains") } == (from > 20 ? 1 : 0))
    }
}
