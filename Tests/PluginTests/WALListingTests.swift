import ClusterModel
import Glibc
import PluginInterfaces
import Testing

@testable import WALArchive

/// What an agent remembers of an archive.
struct WALListingTests {
    private let playground: Playground
    private let roots: ArchiveRoots
    private let cluster: String

    init() throws {
        playground = try Playground()
        let settings = ArchiveSettings.read(Yaml.map([("directory", .plain(playground.path))]).node).settings
        roots = ArchiveRoots(wal: playground.path, backups: playground.path, scope: "demo", form: settings.form)
        cluster = playground.path + "/demo/77"
    }

    private func name(_ timeline: UInt32, _ number: UInt64) -> String {
        WALSegment(LSN(number << 24), Timeline(timeline), size: 16 << 20).name
    }

    private func path(_ name: String) throws -> String {
        "\(cluster)/\(try #require(ArchivedName(name)).directory)/\(name)"
    }

    /// By default, the header of a segment of 16 MB.
    private func write(_ name: String, _ text: String? = nil) throws {
        var header = [UInt8](repeating: 0, count: SegmentHeader.size)
        header[0] = 1
        header[2] = 2
        header[35] = 1
        let bytes = text.map { Array($0.utf8) } ?? header
        try makeDirectories(for: try path(name), below: playground.path)
        let file = try #require(fopen(try path(name), "we"))
        fwrite(bytes, 1, bytes.count, file)
        fclose(file)
    }

    /// As if the files had been written a minute ago.
    private func look(_ listing: inout WALListing) throws -> ArchiveContent {
        listing.beginPass(wall: time(nil) + 60)
        return try roots.overview(of: "77", on: nil, &listing)
    }

    @Test func `a directory is read again when it has changed, was just changed, or after ten minutes`() throws {
        var memory = ListingMemory<Int>()
        var reads = 0
        let began = ContinuousClock.now
        func count(after seconds: Int, age: Int = 60) throws -> Int {
            memory.beginPass(at: began + .seconds(seconds), wall: time(nil) + age)
            return try memory.value(at: playground.path) {
                reads += 1
                return reads
            }
        }
        var recent = [timespec(tv_sec: time(nil) + 100, tv_nsec: 0), timespec(tv_sec: time(nil) + 100, tv_nsec: 0)]
        #expect(try [count(after: 0), count(after: 15), count(after: 299)] == [1, 1, 1])
        #expect(try [count(after: 600), count(after: 615)] == [2, 2])
        #expect(utimensat(AT_FDCWD, playground.path, &recent, 0) == 0)
        #expect(try [count(after: 630, age: 100), count(after: 645, age: 100)] == [3, 4])
        #expect(try [count(after: 660, age: 200), count(after: 675, age: 200)] == [5, 5])
    }

    @Test func `a gap, its repair and a lost mount show in the next overview`() throws {
        for number in 254...258 as ClosedRange<UInt64> { try write(name(1, number)) }
        var listing = WALListing()
        #expect(try look(&listing).missing == [])
        // A change within one tick of the clock is not what this is about.
        var old = [timespec(tv_sec: 1000, tv_nsec: 0), timespec(tv_sec: 1000, tv_nsec: 0)]
        let directory = "\(cluster)/\(name(1, 255).prefix(16))"
        #expect(utimensat(AT_FDCWD, directory, &old, 0) == 0)
        #expect(try look(&listing).newest == name(1, 258))
        unlink(try path(name(1, 255)))
        #expect(try look(&listing).missing == [name(1, 255)])
        // Even if the directory does not show the repair, a gap is never told from memory.
        listing.beginPass(wall: time(nil) + 60)
        let wasRemembered = listing.doubt([name(1, 255)], in: cluster)
        #expect(wasRemembered)
        try write(name(1, 255))
        #expect(try look(&listing).missing == [])
        let away = playground.path + ".away"
        #expect(rename(playground.path, away) == 0)
        defer { rename(away, playground.path) }
        #expect(throws: PluginFailure.self) { try look(&listing) }
    }

    @Test func `only the histories that a recovery needs are read`() throws {
        var text = ""
        for timeline in 1...4 as ClosedRange<UInt32> {
            try write(name(timeline, UInt64(timeline)))
            if timeline > 1 { try write(TimelineAncestry.fileName(Timeline(timeline)), text) }
            text += "\(timeline)\t0/\(timeline + 1)0000A0\tno recovery target specified\n"
        }
        try write("00000002.history", "damaged")
        let directory = try roots.cluster("77")
        let latest = try #require(try directory.archivedWAL(on: nil, since: Timeline(3)))
        #expect(Array(latest.histories.keys) == [Timeline(4)] && latest.otherHistories.isEmpty)
        #expect(latest.owned(from: .zero, on: Timeline(4)).map(\.name) == (1...4).map { name($0, UInt64($0)) })
        #expect(latest.missing(from: LSN(3 << 24), of: Timeline(3)) == [])
        let all = try #require(try directory.archivedWAL(on: nil, since: Timeline(1)))
        #expect(all.missing(from: LSN(1 << 24), of: Timeline(1)) == ["00000002.history"])
    }

    @Test(arguments: [
        ("", true), (".zst", true), (".enc", true), (".zst.enc", true), (".partial", false), (".new", false),
    ])
    func `a segment is known by its name`(_ ending: String, _ isSegment: Bool) {
        let file = "000000010000000A000000FE" + ending
        #expect(ArchivedName.segmentNumber(ofFile: file, in: "000000010000000A") == (isSegment ? 0xFE : nil))
        #expect((ArchivedName(file: file)?.kind == .segment) == isSegment)
        #expect(ArchivedName.segmentNumber(ofFile: file, in: "000000010000000B") == nil)
    }
}
