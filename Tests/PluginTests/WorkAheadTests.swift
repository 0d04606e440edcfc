import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices
import TestServers
import Testing

@testable import WALArchive

private typealias Place = WALArchiveTests.Place

private func name(_ number: Int) -> String { WALSegment(LSN(UInt64(number) << 20), Timeline(1), size: 1 << 20).name }
private func archived(_ number: Int) throws -> ArchivedName { try #require(ArchivedName(name(number))) }

private func reach(at place: SourceLocation = #_sourceLocation, _ condition: () -> Bool) async throws {
    try #require(await eventually(within: .seconds(30), condition), sourceLocation: place)
}

extension Place {
    fileprivate func path(_ number: Int) -> String { "\(data)/pg_wal/\(name(number))" }
    fileprivate func status(_ number: Int) -> String { "\(data)/pg_wal/archive_status/\(name(number))" }
    fileprivate var shelf: String { "\(root)/demo/77/0000000100000000" }
    /// All files in the archive, temporary ones too.
    fileprivate var files: [String] { (SystemFiles.names(in: shelf) ?? []).sorted() }
    fileprivate var fetched: [String] { (SystemFiles.names(in: data + "/pg_wal/fetched_ahead") ?? []).sorted() }

    fileprivate var backlog: BacklogPush {
        BacklogPush(
            directory: ArchiveDirectory(root: root, scope: "demo", form: .plain, timeout: .seconds(60)),
            dataDirectory: data, identifier: 77)
    }

    fileprivate func queue(_ numbers: ClosedRange<Int>) throws {
        mkdir(data + "/pg_wal/archive_status", 0o700)
        for number in numbers {
            try write(segment(UInt64(number)), to: "/pg_wal/" + name(number))
            try write([], to: "/pg_wal/archive_status/\(name(number)).ready")
        }
    }

    fileprivate func runServer(_ status: String, process: Int32 = getpid()) throws {
        try write(Array("\(process)\n\(data)\n1\n5432\n\n*\n1 1\n\(status)\n".utf8), to: "/postmaster.pid")
    }

    fileprivate func pushAhead(
        _ numbers: ClosedRange<Int>, during server: ServerRun? = nil, whereOneTakes one: Duration = .seconds(120)
    ) async throws {
        let names = try numbers.map(archived)
        let run = server ?? ServerRun(dataDirectory: data)
        await blocking { [backlog] in
            backlog.push(names, during: run, BacklogPush.Pace(width: 3, one: one, time: .seconds(120)))
        }
    }
}

@Suite(.timeLimit(.minutes(5))) struct BacklogPushTests {
    @Test("A push takes the waiting segments along, and leaves their status to PostgreSQL")
    func backlog() async throws {
        let place = try Place()
        try place.queue(1...3)
        try place.runServer("ready   ")
        try await place.archive(["compression": "none", "timeout": "3600"]).push(
            place.path(1), name: name(1), dataDirectory: place.data)
        #expect(place.files == (1...3).map(name))
        #expect((1...3).allSatisfy { access(place.status($0) + ".ready", F_OK) == 0 })
        #expect(try place.backlog.hasPushed(place.path(3), archived(3)))
        await place.playground.remove()
    }

    @Test("Only an unbroken row of ready segments waits, and none on a standby or behind a copy")
    func queue() async throws {
        let place = try Place()
        try place.queue(1...6)
        func waiting(behind path: String? = nil, atMost count: Int = 16) throws -> [String] {
            try place.backlog.waiting(behind: path ?? place.path(1), archived(1), atMost: count).map(\.text)
        }
        #expect(try waiting(atMost: 2) == (2...3).map(name))
        rename(place.status(5) + ".ready", place.status(5) + ".withheld")
        #expect(try waiting() == (2...4).map(name))
        try place.write(place.segment(1), to: "/" + name(1))
        #expect(try waiting(behind: "\(place.data)/\(name(1))").isEmpty)
        try place.write([], to: "/standby.signal")
        #expect(try waiting().isEmpty)
        await place.playground.remove()
    }

    @Test(
        "No segment gets its name behind one that has none, and no temporary file stays",
        arguments: ["damaged", "different", "withheld"])
    func order(_ trouble: String) async throws {
        let place = try Place()
        try place.queue(1...5)
        switch trouble {
        case "damaged": try place.write([1, 2, 3], to: "/pg_wal/" + name(3))
        case "withheld": rename(place.status(3) + ".ready", place.status(3) + ".withheld")
        default:
            try place.write(place.segment(3, filling: 2), to: "/other")
            try place.backlog.directory.push(place.data + "/other", archived(3), of: 77)
        }
        try await place.pushAhead(1...5)
        try await reach { place.files == (trouble == "different" ? 1...3 : 1...2).map(name) }
        #expect(try !place.backlog.hasPushed(place.path(3), archived(3)))
        await place.playground.remove()
    }

    @Test("Nothing is pushed ahead once the server stops", arguments: ["stopping", "stopped", "killed", "replaced"])
    func stop(_ event: String) async throws {
        let place = try Place()
        try place.queue(1...2)
        try place.runServer("ready   ", process: event == "killed" ? .max : getpid())
        let run = ServerRun(dataDirectory: place.data)
        if event == "stopping" { try place.runServer("stopping") }
        if event == "stopped" { unlink(place.data + "/postmaster.pid") }
        if event == "replaced" { try place.runServer("ready   ", process: getppid()) }
        try await place.pushAhead(1...2, during: run)
        #expect(place.files.isEmpty)
        await place.playground.remove()
    }

    @Test("Pushing ahead rests if it was slower than one file after another", arguments: [false, true])
    func rest(isSlower: Bool) async throws {
        let place = try Place()
        try place.queue(1...4)
        // As if a file alone took a minute less than no time.
        try await place.pushAhead(1...2, whereOneTakes: .seconds(isSlower ? -60 : 120))
        #expect(try place.backlog.waiting(behind: place.path(3), archived(3), atMost: 16).isEmpty == isSlower)
        #expect(try place.backlog.hasPushed(place.path(2), archived(2)))
        await place.playground.remove()
    }

    @Test("Recovery passes a gap in the archive only with a complete segment of its backup")
    func gap() async throws {
        let place = try Place()
        try place.queue(1...4)
        let directory = place.backlog.directory
        try directory.push(place.path(4), archived(4), of: 77)
        // A recycled file is no proof that its predecessor is complete.
        rename(place.path(4), place.path(3))
        let target = place.data + "/pg_wal/RECOVERYXLOG"
        #expect(try !directory.fetch(archived(1), to: target, of: 77))
        #expect(throws: PluginFailure.self) { try directory.fetch(archived(2), to: target, of: 77) }
        #expect(throws: PluginFailure.self) { try directory.fetch(archived(1), to: place.data + "/pg_wal/x", of: 77) }
        await place.playground.remove()
    }

    @Test("Two archives keep their receipts apart")
    func twoArchives() async throws {
        let place = try Place()
        try place.queue(1...2)
        mkdir(place.root + "/second", 0o700)
        for root in [place.root, place.root + "/second"] {
            try await place.archive(["compression": "none", "timeout": "3600"], at: root)
                .push(place.path(1), name: name(1), dataDirectory: place.data)
        }
        #expect(try place.backlog.hasPushed(place.path(2), archived(2)))
        await place.playground.remove()
    }

    @Test("A receipt does not count if the segment or its copy has changed")
    func receipt() async throws {
        let place = try Place()
        try place.queue(1...2)
        try await place.pushAhead(1...2)
        let archive = try place.archive(["compression": "none", "timeout": "3600"])
        unlink("\(place.shelf)/\(name(1))")
        try await archive.push(place.path(1), name: name(1), dataDirectory: place.data)
        #expect(place.files == (1...2).map(name))
        try place.write(place.segment(2, filling: 2), to: "/other")
        rename(place.data + "/other", place.path(2))
        await #expect(throws: PluginFailure.self) {
            try await archive.push(place.path(2), name: name(2), dataDirectory: place.data)
        }
        await place.playground.remove()
    }

    @Test(
        "Files that go together would end in time even one after another",
        arguments: [(0.01, 60, 16), (2, 60, 7), (16, 60, 0), (16, 3600, 16), (0.1, 1, 2)])
    func width(_ one: Double, _ timeout: Int, _ expected: Int) {
        #expect(WorkAhead.width(whereOneTakes: .seconds(one), timeout: .seconds(timeout)) == expected)
    }
}

@Suite(.timeLimit(.minutes(5))) struct SegmentFetcherTests {
    /// Has segments 1 to 20, and delivers each only when the test lets it.
    private final class Gate: ArchivePlace {
        var timeout: Duration {
            get { .seconds(3600) }
            set {}
        }
        let requested = Mutex<[String]>([])
        let open = Mutex("")

        func knowing(_: String) -> any ArchivePlace { self }
        func push(_: String, _: ArchivedName, of _: UInt64) async throws(PluginFailure) {}

        func fetch(_ wanted: ArchivedName, to path: String, of _: UInt64) async throws(PluginFailure) -> Bool {
            requested.withLock { $0.append(wanted.text) }
            while open.withLock({ $0 < wanted.text }), (try? await Task.sleep(for: .milliseconds(2))) != nil {}
            guard wanted.text <= name(20) else { return false }
            let target = try ByteTarget(path, .replacing)
            try target.write(Array(wanted.text.utf8))
            return try target.finish()
        }
    }

    private struct Recovery {
        let place: Place
        let gate = Gate()
        let archive: Archive
        var target: String { place.data + "/pg_wal/RECOVERYXLOG" }

        init() throws {
            place = try Place()
            try place.queue(1...1)
            try place.runServer("standby ")
            let roots = ArchiveRoots(wal: nil, backups: nil, scope: "demo", form: .plain)
            archive = Archive(place: gate, ahead: 4, roots: roots, maximumRate: nil)
        }

        func start(free: @escaping @Sendable (String) -> UInt64? = { _ in .max }) async throws -> Task<Void, Never> {
            var fetcher = try #require(archive.fetcher(place.data))
            fetcher.freeBytes = free
            let task = Task { [fetcher, first = try archived(1)] in await fetcher.run(after: first) }
            try await reach { gate.requested.withLock { $0 } == [name(2)] }
            return task
        }

        func restore(_ number: Int) async throws -> String? {
            guard try await archive.fetch(name(number), to: target, dataDirectory: place.data) else { return nil }
            return place.read("/pg_wal/RECOVERYXLOG").map { String(decoding: $0, as: UTF8.self) }
        }
    }

    @Test("Each segment is fetched once, several at a time, and nothing stays at the end of the archive")
    func replay() async throws {
        let recovery = try Recovery()
        let fetcher = try await recovery.start()
        #expect(!recovery.archive.wantsMore(after: name(1), at: recovery.target, dataDirectory: recovery.place.data))
        for number in 2...20 {
            recovery.gate.open.withLock { $0 = name(number) }
            #expect(try await recovery.restore(number) == name(number))
            try await reach { recovery.gate.requested.withLock { $0.count } == number + 3 }
        }
        #expect(recovery.gate.requested.withLock { $0.sorted() } == (2...24).map(name))
        recovery.gate.open.withLock { $0 = name(99) }
        #expect(try await recovery.restore(21) == nil)
        await fetcher.value
        #expect(access(recovery.place.data + "/pg_wal/fetched_ahead", F_OK) != 0)
        await recovery.place.playground.remove()
    }

    @Test("The fetcher removes its segments and ends", arguments: ["stop", "full disk", "promotion"])
    func end(_ event: String) async throws {
        let recovery = try Recovery()
        let place = recovery.place
        let fetcher = try await recovery.start { _ in access(place.data + "/full", F_OK) == 0 ? 31 << 20 : .max }
        recovery.gate.open.withLock { $0 = name(2) }
        try await reach { place.fetched.contains(name(2)) }
        switch event {
        case "stop": try place.runServer("stopping")
        case "full disk": try place.write([], to: "/full")
        default: try await recovery.archive.push(place.path(1), name: name(1), dataDirectory: place.data)
        }
        try await reach { access(place.data + "/pg_wal/fetched_ahead", F_OK) != 0 }
        await fetcher.value
        await place.playground.remove()
    }

    @Test("What a killed fetcher has left is not replayed")
    func leftovers() async throws {
        let recovery = try Recovery()
        recovery.gate.open.withLock { $0 = name(99) }
        mkdir(recovery.place.data + "/pg_wal/fetched_ahead", 0o700)
        try recovery.place.write([0], to: "/pg_wal/fetched_ahead/" + name(2))
        try recovery.place.write([], to: "/pg_wal/fetched_ahead/\(name(2)).under_way")
        #expect(try await recovery.restore(2) == name(2))
        #expect(recovery.place.fetched.isEmpty)
        await recovery.place.playground.remove()
    }

    @Test("Only recovery gets fetched segments: pg_rewind and the agent read the archive")
    func others() async throws {
        let recovery = try Recovery()
        let place = recovery.place
        let fetcher = try await recovery.start()
        recovery.gate.open.withLock { $0 = name(2) }
        try await reach { place.fetched.contains(name(2)) }
        #expect(try await recovery.archive.fetch(name(2), to: place.data + "/back", dataDirectory: place.data))
        #expect(recovery.gate.requested.withLock { $0 } == [name(2), name(2)])
        fetcher.cancel()
        await fetcher.value
        #expect(!recovery.archive.wantsMore(after: name(1), at: place.path(1), dataDirectory: place.data))
        await place.playground.remove()
    }
}
