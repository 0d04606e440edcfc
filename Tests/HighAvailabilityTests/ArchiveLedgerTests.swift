import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// A leader that is shown surveys of its WAL, and the outcomes of its work.
private struct Leader {
    var machine: HAMachine
    var data: WALSurvey

    static func name(_ timeline: UInt32, _ segment: UInt64) -> String {
        WALSegment(LSN(segment << 24), Timeline(timeline), size: 16 << 20).name
    }

    /// It was promoted from timeline 1 in `forkSegment`, and has the segments from 5 on.
    ///
    /// - Parameter published: up to which segment its predecessor has published proofs; nil if it has published nothing.
    init(
        timeline: UInt32 = 2, published: UInt64? = 10, forkSegment: UInt64 = 10, mode: ArchiveMode = .on,
        canReadBack: Bool = true
    ) throws {
        let cluster = SimulatedCluster(1) { _, _ in }
        defer { cluster.end() }
        cluster.startAll()
        cluster.run(until: { $0["pg1"].machine?.world.isRunningPrimary == true }, within: .seconds(60))
        cluster.run(for: .seconds(5))
        machine = try #require(cluster["pg1"].machine)
        var sample = try #require(machine.world.sample)
        sample.archiveMode = mode
        sample.takenAt = machine.world.now
        machine.handle(sample)
        let fork = TimelineAncestry.Step(timeline: Timeline(1), switchpoint: LSN(forkSegment << 24 + 100))
        data = WALSurvey(
            systemIdentifier: "7", history: TimelineAncestry(timeline: Timeline(timeline), steps: [fork]),
            segmentSize: 16 << 20)
        data.canReadBack = canReadBack
        data.end = fork.switchpoint
        for segment in 5..<forkSegment { data.files[Self.name(1, segment)] = .done }
        var view = try #require(machine.world.view)
        view.status?.archive = published.map { segment in
            var progress = ArchiveProgress(systemIdentifier: "7", timeline: Timeline(1))
            progress.position = LSN(segment << 24)
            progress.archived = RangeSet(.zero..<progress.position)
            return progress
        }
        machine.world.store.show(view)
        machine.walSurveyed(data)
        data.isPrimary = true
        data.files[TimelineAncestry.fileName(Timeline(timeline))] = .done
    }

    /// Returns the work that the survey begins.
    @discardableResult
    mutating func survey(after seconds: Int = 1) -> ArchiveWork? {
        let world = machine.world
        machine.world.advance(to: Moment(now: world.now + .seconds(seconds), wall: world.wall + .seconds(seconds)))
        machine.walSurveyed(data)
        return machine.world.archiveLedger.work?.step
    }

    /// The next survey must begin this work, which then ends so.
    mutating func expect(
        _ work: ArchiveWork, _ outcome: ArchiveWork.Outcome, after seconds: Int = 1,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let begun = survey(after: seconds)
        try #require(begun == work, sourceLocation: sourceLocation)
        machine.archiveWorkEnded(try #require(machine.world.archiveLedger.work?.id), outcome)
        if case .keep(let names) = work { data.kept.formUnion(names) }
        if case .mark(let names, let status) = work { for name in names { data.files[name] = status } }
    }

    /// The archiver finishes a new segment.
    mutating func archive(_ segment: UInt64) {
        let name = Self.name(data.history.timeline.number, segment)
        data.files[name] = .ready
        #expect(survey() == nil)
        data.files[name] = .done
    }

    func isArchived(_ name: String) -> Bool { machine.world.archiveLedger.isArchived(name) }
    var warnings: [String] { machine.world.archive.warnings }
}

/// When a file counts as archived. The schedules `archive: …` have the whole cluster.
struct ArchiveLedgerTests {
    private let inherited = Leader.name(1, 9)
    private let first = Leader.name(2, 10)
    private let second = Leader.name(2, 11)
    private let placeholder = "00000002.history"

    /// The example in the description of `ArchiveLedger`.
    @Test func `a received segment holds the position back until the command has succeeded for it`() throws {
        var leader = try Leader(published: 9, canReadBack: false)
        leader.data.files[first] = .done
        leader.data.end = LSN(11 << 24 + 100)
        leader.survey()
        #expect(leader.data.files[inherited] == .done)
        #expect([Leader.name(1, 8), inherited, first].map(leader.isArchived) == [true, false, true])
        #expect(leader.machine.world.archiveLedger.progress?.position == LSN(9 << 24))
        try leader.expect(.offer([inherited], past: []), .tried(archived: [inherited], failed: nil))
        #expect(leader.survey() == nil && leader.isArchived(inherited))
        #expect(leader.machine.world.archiveLedger.progress?.position == LSN(11 << 24))
    }

    @Test func `a survey may leave out a history file only once it is archived`() throws {
        var leader = try Leader(timeline: 3, canReadBack: false)
        leader.data.files[placeholder] = .done
        #expect(leader.survey() == .offer([placeholder], past: []))
        #expect(!leader.machine.finishedHistories.contains(2))
        let work = try #require(leader.machine.world.archiveLedger.work)
        leader.machine.archiveWorkEnded(work.id, .tried(archived: [placeholder], failed: nil))
        #expect(leader.machine.finishedHistories.contains(2))
        leader.data.files[placeholder] = nil
        #expect(leader.survey() == nil && leader.isArchived(placeholder))
        #expect(leader.machine.finishedHistories.contains(2))
    }

    @Test(arguments: ["pushed", "not pushed", "queued", "copied", "a placeholder", "on a standby"])
    func `a history file that the built-in archive has needs no command`(kind: String) throws {
        var leader = try Leader(timeline: 3)
        leader.data.files[placeholder] = kind == "queued" ? .ready : .done
        if kind != "not pushed" { leader.data.pushedHistories = [placeholder] }
        if kind == "copied" { leader.data.kept = [placeholder] }
        if kind == "a placeholder" { leader.data.placeholders = [placeholder] }
        if kind == "on a standby" { leader.data.isPrimary = false }
        leader.survey()
        #expect(leader.isArchived(placeholder) == (kind == "pushed"))
    }

    @Test func `another member's proof does not take a segment of the primary's own timeline out of its queue`() throws
    {
        var leader = try Leader(published: 9)
        var twin = Member(name: "pg2")
        twin.archive = ArchiveProgress(systemIdentifier: "7", timeline: Timeline(2))
        twin.archive?.archived = RangeSet(LSN(9 << 24)..<LSN(12 << 24))
        var view = try #require(leader.machine.world.view)
        view.members.append(twin)
        leader.machine.world.store.show(view)
        leader.data.files[first] = .ready
        leader.data.end = LSN(11 << 24 + 100)
        #expect(leader.survey() == nil)
        #expect([inherited, first, second].map(leader.isArchived) == [true, false, false])
    }

    @Test func `an inherited segment that reads back equal still goes to the archiver`() throws {
        var leader = try Leader(published: 9)
        try leader.expect(.readBack(inherited), .done)
        #expect(!leader.isArchived(inherited))
        try leader.expect(.offer([inherited], past: []), .tried(archived: [inherited], failed: nil))
        #expect(leader.isArchived(inherited))
    }

    @Test func `equal files go to the archiver before a whole backlog is read back`() throws {
        var leader = try Leader(published: 5, forkSegment: 30)
        let batch = (UInt64(5)...12).map { Leader.name(1, $0) }
        for name in batch { try leader.expect(.readBack(name), .done) }
        try leader.expect(.offer(batch, past: []), .tried(archived: batch, failed: nil))
        #expect(batch.allSatisfy(leader.isArchived) && !leader.isArchived(Leader.name(1, 13)))
    }

    @Test func `a file that reads back equal stays in the queue for as long as later files fail too`() throws {
        var leader = try Leader()
        leader.data.files.merge([first: .ready, second: .ready]) { _, new in new }
        leader.data.failing = first
        for _ in 0..<5 {
            try leader.expect(.readBack(first), .done, after: 60)
            try leader.expect(.offer([], past: [first]), .tried(archived: [], failed: second))
        }
        #expect(leader.survey() == nil)
        #expect(!leader.isArchived(first) && leader.machine.world.archiveLedger.passedFiles.isEmpty)
    }

    @Test func `a file is passed over after another one's success, and its copy stays for an hour`() throws {
        var leader = try Leader()
        leader.data.files.merge([first: .ready, second: .ready]) { _, new in new }
        leader.data.failing = first
        try leader.expect(.readBack(first), .done)
        try leader.expect(.offer([], past: [first]), .tried(archived: [second], failed: nil))
        leader.data.files[second] = .done
        try leader.expect(.keep([first]), .done)
        try leader.expect(.mark([first], .done), .done)
        #expect(leader.machine.world.archiveLedger.passedFiles == [first])
        #expect(leader.survey(after: 600) == nil, "a failure without a success before it would show nothing")
        leader.archive(12)
        try leader.expect(.readBack(first), .done)
        try leader.expect(.offer([first], past: []), .tried(archived: [], failed: first))
        leader.archive(13)
        #expect(leader.survey(after: 600) == nil)
        #expect(!leader.isArchived(first) && leader.warnings == [])
        try leader.expect(.readBack(first), .done, after: 3000)
        try leader.expect(.offer([first], past: []), .tried(archived: [], failed: first))
        try leader.expect(.discard([first]), .done)
    }

    @Test(arguments: [("00000002000000000000000A", true), ("00000001000000000000000A.partial", false)])
    func `a different file in the archive is said to end a recovery only if a recovery reads it`(
        name: String, endsRecovery: Bool
    ) throws {
        var leader = try Leader()
        leader.data.kept = [name]
        try leader.expect(.readBack(name), .different)
        leader.survey(after: 20)
        leader.machine.reviewArchive()
        let warning = try #require(leader.warnings.first { $0.contains("has a different \(name)") })
        #expect(warning.contains("no recovery can pass it") == endsRecovery, "\(warning)")
    }

    @Test func `a file that the agent has taken back is not archived`() throws {
        var leader = try Leader(published: 9, canReadBack: false)
        try #require(leader.survey() == .offer([inherited], past: []))
        leader.data.files[inherited] = .ready
        leader.survey()
        leader.data.files[inherited] = .done
        try leader.expect(.offer([inherited], past: []), .tried(archived: [], failed: inherited))
        #expect(leader.survey() == nil && !leader.isArchived(inherited))
    }

    @Test func `a file that has failed delays newer WAL only now and then`() throws {
        var leader = try Leader(published: 9, canReadBack: false)
        try leader.expect(.offer([inherited], past: []), .tried(archived: [], failed: inherited))
        leader.data.files[first] = .ready
        #expect(leader.survey(after: 12) == nil)
        #expect(leader.survey(after: 3) == .offer([inherited], past: []))
    }

    @Test func `behind a file that fails, the archiver tries the newest, and another only when the wait has doubled`()
        throws
    {
        var leader = try Leader(canReadBack: false)
        let names = (10...15).map { Leader.name(2, $0) }
        for name in names.prefix(4) { leader.data.files[name] = .ready }
        leader.data.failing = first
        leader.data.kept = Set((UInt64(0)..<200).map { "\(Leader.name(1, $0)).partial" })
        try leader.expect(.offer([], past: Array(names.prefix(3))), .tried(archived: [], failed: names[3]))
        for name in names { leader.data.files[name] = .ready }
        try leader.expect(.offer([], past: Array(names.prefix(3))), .tried(archived: [], failed: names[3]), after: 10)
        try leader.expect(
            .offer([], past: Array(names.prefix(5))), .tried(archived: [names[5]], failed: nil), after: 20)
        leader.data.files[names[5]] = .done
        #expect(leader.survey() == .keep([first]), "the limit of the copies would stop all archiving")
    }

    @Test func `a restore_command that does not work delays a segment, but not for ever`() throws {
        var leader = try Leader(published: 9)
        for _ in 0..<3 {
            try leader.expect(.readBack(inherited), .failed("unreachable"), after: 10)
            #expect(leader.survey() == nil)
        }
        try leader.expect(.readBack(inherited), .failed("unreachable"), after: 10)
        #expect(leader.survey() == .offer([inherited], past: []))
    }

    @Test func `after a leader without a record, the segments that read back equal go to the archiver too`() throws {
        var leader = try Leader(published: nil)
        let equal = (UInt64(5)...8).map { Leader.name(1, $0) }
        for name in equal { try leader.expect(.readBack(name), .done) }
        try leader.expect(.readBack(inherited), .absent)
        #expect(!equal.contains(where: leader.isArchived))
        try leader.expect(.offer([inherited], past: []), .tried(archived: [inherited], failed: nil))
        try leader.expect(.offer(equal, past: []), .tried(archived: equal, failed: nil))
    }

    /// The archive has the segments 5 to 29, and the command has failed for the first and the last.
    private func withEqualBacklog() throws -> (leader: Leader, earlier: [String], last: String) {
        var leader = try Leader(published: nil, forkSegment: 30)
        let names = (UInt64(5)...29).map { Leader.name(1, $0) }
        for name in names.prefix(8) { try leader.expect(.readBack(name), .done, after: 0) }
        try leader.expect(.offer(Array(names.prefix(8)), past: []), .tried(archived: [], failed: names[0]), after: 0)
        for name in names.dropFirst(8) { try leader.expect(.readBack(name), .done, after: 0) }
        try leader.expect(.offer([names[24]], past: []), .tried(archived: [], failed: names[24]), after: 0)
        return (leader, names.dropLast(), names[24])
    }

    @Test func `a command that refuses existing files is tried on only one of many`() throws {
        var (leader, earlier, last) = try withEqualBacklog()
        leader.archive(30)
        try leader.expect(.readBack(last), .done)
        try leader.expect(.offer([last], past: []), .tried(archived: [], failed: last))
        try leader.expect(.keep([last]), .done)
        leader.archive(31)
        // A checkpoint removes one, which the standbys must not be left to archive.
        leader.data.files[earlier[0]] = nil
        try leader.expect(.readBack(earlier[0]), .done, after: 20)
        try leader.expect(.readBack(last), .done, after: 60)
        #expect(!earlier.contains(where: leader.isArchived))
        try leader.expect(.offer([last], past: []), .tried(archived: [], failed: last))
        #expect(leader.survey() == nil && earlier.allSatisfy(leader.isArchived))
        #expect(leader.machine.world.archiveLedger.progress?.position == LSN(30 << 24))
    }

    @Test func `a second destination that returns gets all segments that the first one has`() throws {
        var (leader, earlier, last) = try withEqualBacklog()
        var offered: Set<String> = []
        for _ in 0..<100 {
            switch leader.survey(after: 20) {
            case .readBack(let name)?: try leader.expect(.readBack(name), .done)
            case .offer(let names, _)?:
                try leader.expect(.offer(names, past: []), .tried(archived: names, failed: nil))
                offered.formUnion(names)
            default: break
            }
        }
        #expect(offered == Set(earlier + [last]))
    }

    @Test(arguments: [true, false])
    func `what is presumed after a leader without a record does not empty that leader's queue`(canReadBack: Bool) throws
    {
        var leader = try Leader(published: nil, canReadBack: canReadBack)
        leader.survey()
        var status = ClusterStatus()
        status.archive = leader.machine.world.publishedArchive
        let published = try #require(ClusterStatus.read(Array(status.storedValue().serialized().utf8)).status?.archive)
        var old = WALSurvey(
            systemIdentifier: "7", history: TimelineAncestry(timeline: Timeline(1)), segmentSize: 16 << 20)
        old.isPrimary = true
        old.end = leader.data.end
        for segment in UInt64(1)...9 { old.files[Leader.name(1, segment)] = segment < 3 ? .done : .ready }
        #expect(WALCopies.toKeep(old, leader: leader.data.history, published: published) == old.names(.ready))
    }

    @Test func `a copy of a segment that is only presumed to be archived stays until the command has succeeded`() throws
    {
        var leader = try Leader(published: nil, canReadBack: false)
        leader.survey()
        var view = try #require(leader.machine.world.view)
        view.status?.archive = leader.machine.world.publishedArchive
        leader.machine.world.store.show(view)
        leader.data.kept = [inherited]
        try leader.expect(.offer([inherited], past: []), .tried(archived: [inherited], failed: nil))
        try leader.expect(.discard([inherited]), .done)
    }

    private func afterSkip(mode: ArchiveMode = .on, canReadBack: Bool = true) throws -> Leader {
        var leader = try Leader(timeline: 3, published: mode == .on ? 10 : nil, mode: mode, canReadBack: canReadBack)
        leader.data.files[placeholder] = .unmarked
        leader.data.placeholders = [placeholder]
        return leader
    }

    @Test func `a placeholder is archived only if its name is certainly free`() throws {
        var leader = try afterSkip()
        for _ in 0..<8 {
            try leader.expect(.readBack(placeholder), .failed("unreachable"), after: 10)
            #expect(leader.survey() == nil)
        }
        #expect(leader.warnings.count == 1 && leader.warnings[0].hasPrefix("timeline 2 was skipped"))
        try leader.expect(.readBack(placeholder), .absent, after: 10)
        try leader.expect(.offer([placeholder], past: []), .tried(archived: [placeholder], failed: nil))
        #expect(leader.survey() == nil && leader.warnings == [])
    }

    @Test func `a real history file in the archive makes a placeholder needless`() throws {
        var leader = try afterSkip()
        try leader.expect(.readBack(placeholder), .different)
        #expect(leader.survey(after: 60) == nil && leader.warnings == [])
    }

    @Test func `without a restore_command, a skipped timeline is reported until there is a newer backup`() throws {
        var leader = try afterSkip(canReadBack: false)
        leader.data.backups = [LSN(7 << 24)]
        #expect(leader.survey() == nil && leader.survey(after: 10) == nil)
        #expect(leader.warnings.count == 1 && leader.warnings[0].hasSuffix("recovery_target_timeline = 3"))
        leader.data.backups = [LSN(11 << 24)]
        leader.survey()
        #expect(leader.warnings == [] && leader.machine.world.skips.backupTimeline == Timeline(3))
    }

    @Test(arguments: [true, false])
    func `without archiving, a skipped timeline is reported only if there is an archive`(canReadBack: Bool) throws {
        var leader = try afterSkip(mode: .off, canReadBack: canReadBack)
        if canReadBack { try leader.expect(.readBack(placeholder), .absent) } else { leader.survey() }
        leader.survey(after: 10)
        #expect(leader.warnings.count == (canReadBack ? 1 : 0))
        leader.data.hasUnlabelledBackup = true
        leader.survey()
        leader.data.hasUnlabelledBackup = false
        leader.survey(after: 15)
        #expect(leader.warnings == [])
    }

    @Test(arguments: [(UInt64(1 << 40), 10, 0), (320 << 20, 10, 0), (256 << 20, 8, 4), (0, 0, 4)])
    func `a full disk keeps what fits, and moves what nothing needs`(_ free: UInt64, _ room: Int, _ moved: Int) {
        var data = WALSurvey(
            systemIdentifier: "7", history: TimelineAncestry(timeline: Timeline(1)), segmentSize: 16 << 20)
        data.freeForCopies = free
        let names = (1...10).map { Leader.name(1, $0) }
        #expect(min(10, WALCopies.room(beforeStart: data)) == room)
        #expect(WALCopies.toMove(names, data, needed: LSN(5 << 24 + 1)) == Array(names.prefix(moved)))
    }
}
