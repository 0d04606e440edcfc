import ClusterModel
import ConfigurationTree
import Glibc
import PluginInterfaces
import Testing

@testable import WALArchive

/// The archive as a directory, with files that look like PostgreSQL's.
@Suite(.timeLimit(.minutes(5))) struct WALArchiveTests {
    /// A data directory and an archive.
    struct Place {
        let playground: Playground
        let data: String
        let root: String

        init(identifier: UInt64 = 77) throws {
            playground = try Playground()
            data = playground.path + "/data"
            root = playground.path + "/archive"
            for directory in [data, data + "/global", data + "/pg_wal", root] {
                mkdir(directory, 0o755)
                // Commands run as another account if this is root.
                chmod(directory, 0o777)
            }
            try write((0..<8).map { UInt8(truncatingIfNeeded: identifier >> (8 * $0)) }, to: "/global/pg_control")
        }

        func write(_ bytes: [UInt8], to name: String) throws {
            guard let file = fopen(data + name, "we") else { throw Trouble("cannot write \(name)") }
            fwrite(bytes, 1, bytes.count, file)
            fclose(file)
        }

        func read(_ name: String) -> [UInt8]? {
            (try? ByteSource(data + name))?.flatMap { try? $0.read(32 << 20) }
        }

        func archive(_ extra: Yaml = [:], at root: String? = nil) throws -> any WALArchive {
            var pairs: [(String, Yaml)] = [("directory", .plain(root ?? self.root))]
            if case .map(let more) = extra { pairs += more }
            return try WALArchivePlugin().makeArchive(Yaml.map(pairs).node, scope: "demo") {
                [playground] command, onLine in
                await playground.run(command, onLine)
            }
        }

        /// A segment of one megabyte whose pages repeat a number.
        func segment(_ low: UInt64, filling: UInt8 = 1, identifier: UInt64 = 77) -> [UInt8] {
            var bytes = [UInt8](repeating: filling, count: 1 << 20)
            func put(_ value: UInt64, _ offset: Int, _ count: Int) {
                for index in 0..<count { bytes[offset + index] = UInt8(truncatingIfNeeded: value >> (8 * index)) }
            }
            put(0xD110, 0, 2)
            put(2, 2, 2)
            put(1, 4, 4)
            put(low << 20, 8, 8)
            put(identifier, 24, 8)
            put(1 << 20, 32, 4)
            return bytes
        }
    }

    private static let first = "000000010000000000000001"

    @Test(
        "A file comes back as it was, and may be pushed again", arguments: ["zstd", "none"], [false, true])
    func roundTrip(_ compression: String, isEncrypted: Bool) async throws {
        let place = try Place()
        var section: [(String, Yaml)] = [("compression", .plain(compression))]
        if isEncrypted {
            try place.write(Array((String(repeating: "0aF9", count: 16) + "\n").utf8), to: "/key")
            section.append(("encryption_key_file", .plain(place.data + "/key")))
        }
        let archive = try place.archive(.map(section))
        try place.write(place.segment(1), to: "/pg_wal/\(Self.first)")
        try place.write(Array("1\t0/3000000\tno recovery target specified\n".utf8), to: "/pg_wal/00000002.history")
        for name in [Self.first, "00000002.history", Self.first] {
            try await archive.push("\(place.data)/pg_wal/\(name)", name: name, dataDirectory: place.data)
        }
        for name in [Self.first, "00000002.history"] {
            let found = try await archive.fetch(name, to: "\(place.data)/pg_wal/back", dataDirectory: place.data)
            #expect(found)
            #expect(place.read("/pg_wal/back") == place.read("/pg_wal/\(name)"))
        }
        #expect(try await !archive.fetch("00000003.history", to: "\(place.data)/x", dataDirectory: place.data))
        await place.playground.remove()
    }

    @Test("An encrypted file needs its key, and shows damage")
    func encrypted() async throws {
        let place = try Place()
        func archive(_ digit: String) throws -> any WALArchive {
            try place.write(Array(String(repeating: digit, count: 64).utf8), to: "/key")
            return try place.archive(["encryption_key_file": .plain(place.data + "/key")])
        }
        let (right, wrong) = (try archive("1"), try archive("2"))
        try place.write(place.segment(1), to: "/pg_wal/\(Self.first)")
        try await right.push("\(place.data)/pg_wal/\(Self.first)", name: Self.first, dataDirectory: place.data)
        func failure(_ archive: any WALArchive) async -> String? {
            do {
                _ = try await archive.fetch(Self.first, to: "\(place.data)/back", dataDirectory: place.data)
                return nil
            } catch {
                return "\(error)"
            }
        }
        #expect(await failure(right) == nil)
        // After a change of the key, and from a member that has none.
        try place.write(Array(String(repeating: "1", count: 64).utf8), to: "/old")
        try place.write(Array(String(repeating: "2", count: 64).utf8), to: "/key")
        let files: Yaml = .list([.plain(place.data + "/key"), .plain(place.data + "/old")])
        #expect(await failure(try place.archive(["encryption_key_file": files])) == nil)
        try place.write(place.segment(2), to: "/pg_wal/\(Self.first.dropLast())2")
        await #expect(throws: PluginFailure.self) {
            try await place.archive().push(
                "\(place.data)/pg_wal/\(Self.first.dropLast())2", name: Self.first.dropLast() + "2",
                dataDirectory: place.data)
        }
        #expect(await failure(wrong)?.contains("another key") == true)
        #expect(await failure(try place.archive())?.contains("set wal_archive.encryption_key_file") == true)
        let kept = "\(place.root)/demo/77/0000000100000000/\(Self.first).zst.enc"
        // Without its last piece, and with half of it.
        for size in [60, 24] {
            #expect(truncate(kept, size) == 0)
            #expect(await failure(right) != nil)
        }
        #expect(throws: ConfigurationComplaints.self) { try archive("x") }
        await place.playground.remove()
    }

    @Test("Another file with the same name is refused, and the first one stays")
    func conflict() async throws {
        let place = try Place()
        let archive = try place.archive()
        let path = "\(place.data)/pg_wal/\(Self.first)"
        try place.write(place.segment(1), to: "/pg_wal/\(Self.first)")
        try await archive.push(path, name: Self.first, dataDirectory: place.data)
        try place.write(place.segment(1, filling: 2), to: "/pg_wal/\(Self.first)")
        await #expect(throws: PluginFailure.self) {
            try await archive.push(path, name: Self.first, dataDirectory: place.data)
        }
        #expect(try await archive.fetch(Self.first, to: path, dataDirectory: place.data))
        #expect(place.read("/pg_wal/\(Self.first)") == place.segment(1))
        await place.playground.remove()
    }

    @Test("What is not a segment of this cluster is refused")
    func foreign() async throws {
        let place = try Place()
        let archive = try place.archive()
        let other = place.segment(1, identifier: 78)
        for bytes in [other, place.segment(2), Array(place.segment(1).dropLast()), []] {
            try place.write(bytes, to: "/pg_wal/\(Self.first)")
            await #expect(throws: PluginFailure.self) {
                try await archive.push(
                    "\(place.data)/pg_wal/\(Self.first)", name: Self.first, dataDirectory: place.data)
            }
        }
        await #expect(throws: PluginFailure.self) {
            try await archive.push("\(place.data)/global/pg_control", name: "pg_control", dataDirectory: place.data)
        }
        await place.playground.remove()
    }

    @Test("Damage, and an archive that is gone, are errors and not the end of the WAL")
    func damaged() async throws {
        let place = try Place()
        let archive = try place.archive()
        try place.write(place.segment(1), to: "/pg_wal/\(Self.first)")
        try await archive.push("\(place.data)/pg_wal/\(Self.first)", name: Self.first, dataDirectory: place.data)
        let kept = "\(place.root)/demo/77/0000000100000000/\(Self.first).zst"
        #expect(truncate(kept, 100) == 0)
        await #expect(throws: PluginFailure.self) {
            try await archive.fetch(Self.first, to: "\(place.data)/back", dataDirectory: place.data)
        }
        #expect(access("\(place.data)/back", F_OK) != 0)
        let gone = try place.archive(at: "/nonexistent/archive")
        await #expect(throws: PluginFailure.self) {
            try await gone.fetch(Self.first, to: "\(place.data)/back", dataDirectory: place.data)
        }
        await place.playground.remove()
    }

    @Test("A disk that is not mounted is no empty archive, and one that hangs is left alone")
    func unreachable() async throws {
        let place = try Place()
        func fetch(timeout: String = "120") async throws -> Bool {
            try await place.archive(["timeout": .plain(timeout)]).fetch(
                Self.first, to: "\(place.data)/back", dataDirectory: place.data)
        }
        await #expect(throws: PluginFailure.self) { try await fetch() }
        for directory in ["/demo", "/demo/77", "/demo/77/0000000100000000"] { mkdir(place.root + directory, 0o755) }
        #expect(try await !fetch())
        // Opening a pipe without a writer waits for ever, as a network file system can.
        #expect(mkfifo("\(place.root)/demo/77/0000000100000000/\(Self.first).zst", 0o600) == 0)
        await #expect(throws: PluginFailure.self) { try await fetch(timeout: "1") }
        await place.playground.remove()
    }

    @Test("A member that has seen the archive writes nothing to its empty mount point", arguments: [true, false])
    func unmounted(hasPushed: Bool) async throws {
        let place = try Place()
        let archive = try place.archive()
        try place.write(place.segment(1), to: "/pg_wal/" + Self.first)
        func push() async throws {
            try await archive.push("\(place.data)/pg_wal/\(Self.first)", name: Self.first, dataDirectory: place.data)
        }
        if hasPushed {
            try await push()
        } else {
            for directory in ["/demo", "/demo/77"] { mkdir(place.root + directory, 0o755) }
            _ = try await archive.fetch("00000002.history", to: place.data + "/back", dataDirectory: place.data)
        }
        #expect(rename(place.root + "/demo", place.root + "/hidden") == 0)
        await #expect(throws: PluginFailure.self) { try await push() }
        #expect(access(place.root + "/demo", F_OK) != 0)
        #expect(rename(place.root + "/hidden", place.root + "/demo") == 0)
        try await push()
        await place.playground.remove()
    }

    @Test("A recovery renews its sign with each segment, and the promoted server removes it")
    func reader() async throws {
        let place = try Place()
        let archive = try place.archive(["fetch_ahead": .plain("0")])
        let path = "\(place.data)/pg_wal/\(Self.first)"
        try place.write(place.segment(1), to: "/pg_wal/" + Self.first)
        try await archive.push(path, name: Self.first, dataDirectory: place.data)
        let reader = BackupReader(backup: place.root)
        try reader.handOver(to: place.data)
        #expect(BackupReader.isPresent(in: place.root))
        #expect(utimes(reader.path, [timeval(), timeval()]) == 0 && !BackupReader.isPresent(in: place.root))
        #expect(try await archive.fetch(Self.first, to: place.data + "/pg_wal/RECOVERYXLOG", dataDirectory: place.data))
        #expect(BackupReader.isPresent(in: place.root))
        try await archive.push(path, name: Self.first, dataDirectory: place.data)
        #expect(!BackupReader.isPresent(in: place.root))
        await place.playground.remove()
    }

    @Test("A backup that a recovery reads stays, with the one that it adds to")
    func inUse() {
        var all = backups([24, 48, 72, 96])
        all[1].base = all[0].name
        all[1].isInUse = true
        #expect(BackupRetention(count: 1).expired(all, at: WallTime(seconds: 97 * 3600)) == [all[2]])
    }

    @Test("Commands of another tool keep and return the files")
    func commands() async throws {
        let place = try Place()
        let section: Yaml = [
            "push_command": .quoted("cp %p '\(place.root)'/%f"), "fetch_command": .quoted("cp '\(place.root)'/%f %p"),
        ]
        let archive = try WALArchivePlugin().makeArchive(section.node, scope: "demo") { command, onLine in
            await place.playground.run(command, onLine)
        }
        try place.write(place.segment(1), to: "/pg_wal/\(Self.first)")
        try await archive.push("\(place.data)/pg_wal/\(Self.first)", name: Self.first, dataDirectory: place.data)
        #expect(try await archive.fetch(Self.first, to: "\(place.data)/back", dataDirectory: place.data))
        #expect(place.read("/back") == place.segment(1))
        #expect(try await !archive.fetch("00000002.history", to: "\(place.data)/x", dataDirectory: place.data))
        await place.playground.remove()
    }

    @Test(
        "Names",
        arguments: [
            ("00000001000000000000002A", true), ("00000001000000000000002A.partial", true), ("00000002.history", true),
            ("00000001000000000000002A.00000028.backup", true), ("RECOVERYXLOG", false), ("", false), ("../x", false),
            ("00000001000000000000002a", false), ("00000001000000000000002A.", false), ("2.history", false),
        ])
    func names(_ text: String, _ isValid: Bool) {
        #expect((ArchivedName(text) != nil) == isValid)
    }

    @Test(
        "The time of a commit is read from pg_waldump",
        arguments: [
            "COMMIT 2026-01-31 10:00:00.250000 UTC", "COMMIT 2026-01-31 10:00:00.250000 UTC; inval msgs: catcache 7",
            "COMMIT_PREPARED 735: 2026-01-31 10:00:00.250000 UTC",
        ])
    func commitTime(_ record: String) {
        let line = "rmgr: Transaction len (rec/tot): 34/34, tx: 735, lsn: 0/03000060, prev 0/03000028, desc: \(record)"
        #expect(Archive.commitTime(in: line) == WallTime(microseconds: 1_769_853_600_250_000))
    }

    @Test("WAL that recovery would miss is found along the timelines")
    func missing() throws {
        func wal(_ names: [String], _ histories: [UInt32: String] = [:]) -> ArchivedWAL {
            var wal = ArchivedWAL(segmentSize: 16 << 20)
            for segment in names.compactMap({ WALSegment(named: $0, size: 16 << 20) }) {
                let number = segment.start.bytes / segment.size
                wal.add(number..<number + 1, on: segment.timeline)
            }
            for (number, text) in histories {
                wal.histories[Timeline(number)] = TimelineAncestry(timeline: Timeline(number), text: text)
            }
            return wal
        }
        func name(_ timeline: Int, _ number: Int) -> String { "0000000\(timeline)000000000000000\(number)" }
        let straight = wal([name(1, 2), name(1, 3), name(1, 6)])
        #expect(straight.missing(from: LSN(0x2_000_028), of: Timeline(1)) == [name(1, 4), name(1, 5)])
        #expect(straight.missing(from: LSN(0x5_000_000), of: Timeline(1)) == [name(1, 5)])
        #expect(
            straight.missing(from: LSN(0x6_000_000), of: Timeline(1)) == [] && straight.end(on: nil) == LSN(0x7_000_000)
        )
        #expect(straight.missing(from: LSN(0x2_000_000), of: Timeline(1), limit: 1) == [name(1, 4)])
        #expect(wal([]).missing(from: .zero, of: Timeline(1)) == [])
        // Timeline 2 began within segment 4. Segment 5 of the first timeline is not of its history.
        let history = "1\t0/4100000\tno recovery target specified\n"
        let all = [name(1, 2), name(1, 3), name(2, 4), name(2, 5)]
        #expect(wal(all + [name(1, 5)], [2: history]).missing(from: LSN(0x2_000_000), of: Timeline(1)) == [])
        #expect(
            wal([all[0], all[3]], [2: history]).missing(from: LSN(0x2_000_000), of: Timeline(1)) == [
                name(1, 3), name(2, 4),
            ])
        #expect(wal(all).missing(from: LSN(0x2_000_000), of: Timeline(1)) == ["00000002.history"])
        // PostgreSQL would not find timeline 3 without the history of the second.
        let third = [3: history + "2\t0/6000000\tno recovery target specified\n"] as [UInt32: String]
        let later = wal(all + [name(3, 6)], third)
        #expect(later.missing(from: LSN(0x2_000_000), of: Timeline(1)) == ["00000002.history"])
        #expect(later.missing(from: LSN(0x2_000_000), of: Timeline(1), on: Timeline(3)) == [])
        #expect(later.missing(from: LSN(0x4_000_000), of: Timeline(2)) == [])
        // A backup from the part of a timeline that the cluster has left.
        var backup = BaseBackup(name: "", systemIdentifier: "7")
        for (end, reaches) in [(0x4_000_000, true), (0x4_200_000, false)] as [(UInt64, Bool)] {
            backup.end = LSN(end)
            #expect(later.reaches(backup, on: nil) == reaches && later.reaches(backup, on: Timeline(1)))
        }
    }

    @Test("After a restore and its undo, each history has its own backups and WAL")
    func histories() throws {
        let size: UInt64 = 16 << 20
        // Timeline 2 restored the data of segment 3. Timeline 3 returned to the end of timeline 1, in segment 7.
        var wal = ArchivedWAL(segmentSize: size)
        for (timeline, numbers) in [(1, 1...6), (2, 3...9), (3, 7...8)] as [(UInt32, ClosedRange<UInt64>)] {
            wal.add(Range(numbers), on: Timeline(timeline))
        }
        wal.histories[Timeline(2)] = TimelineAncestry(timeline: Timeline(2), text: "1\t0/3000100\trestore\n")
        wal.histories[Timeline(3)] = TimelineAncestry(timeline: Timeline(3), text: "1\t0/7000100\tundo\n")
        let backups = ([(1, 2), (1, 5), (2, 8)] as [(UInt32, UInt64)]).map { timeline, segment in
            var backup = BaseBackup(name: "", systemIdentifier: "1")
            (backup.timeline, backup.end) = (Timeline(timeline), LSN(segment * size + 100))
            return backup
        }
        #expect(backups.map { wal.reaches($0, on: nil) } == [true, true, false])
        #expect(backups.map { wal.reaches($0, on: Timeline(2)) } == [true, false, true])
        for timeline in [nil, Timeline(1), Timeline(2)] {
            #expect(wal.missing(from: backups[0].end, of: Timeline(1), on: timeline) == [])
        }
        #expect(wal.owned(from: .zero, on: Timeline(3)).map(\.timeline.number) == [1, 1, 1, 1, 1, 1, 3, 3])
        #expect(wal.branches(off: Timeline(3)) { wal.histories[$0] } == [Timeline(2): LSN(0x300_0100)])
    }

    @Test("The WAL that a backup needs is read from the end of its manifest")
    func ranges() {
        let end = """
            "Last-Modified": "2026-01-31 03:00:00 GMT", "Checksum-Algorithm": "CRC32C", "Checksum": "ab" }
            ],
            "WAL-Ranges": [
            { "Timeline": 2, "Start-LSN": "0/4000000", "End-LSN": "0/5000100" },
            { "Timeline": 1, "Start-LSN": "0/2000028", "End-LSN": "0/4000000" }
            ],
            "Manifest-Checksum": "cd"}
            """
        let found = BackupManifest.ranges(inEnd: end)
        #expect(found?.map(\.timeline) == [Timeline(2), Timeline(1)])
        #expect(found?.last?.start == LSN(0x2_000_028) && found?.first?.end == LSN(0x5_000_100))
        #expect(BackupManifest.ranges(inEnd: "") == nil)
    }

    /// Complete backups that ended at these hours.
    private func backups(_ hours: [Int]) -> [BaseBackup] {
        hours.map { hour in
            var backup = BaseBackup(
                name: BackupName.name(at: WallTime(seconds: Int64(hour) * 3600)), systemIdentifier: "7")
            backup.finishedAt = WallTime(seconds: Int64(hour) * 3600)
            backup.end = LSN(UInt64(hour) << 24)
            return backup
        }
    }

    @Test(
        "Backups that the rules do not keep go, but never the last one, nor one that another needs",
        arguments: [
            (nil, nil, []), (2, nil, [0, 1, 2]), (10, nil, []), (nil, 25, [0, 1, 2]), (nil, 1, [0, 1, 2, 3]),
            (1, 49, [0, 1]),
        ] as [(Int?, Int?, [Int])])
    func retention(_ count: Int?, _ hours: Int?, _ gone: [Int]) {
        var all = backups([24, 48, 72, 96, 120])
        let now = WallTime(seconds: 97 * 3600 + 24 * 3600)
        let rules = BackupRetention(count: count, age: hours.map { .seconds($0 * 3600) })
        let expired = rules.expired(all, at: now).map(\.name)
        #expect(expired == gone.map { all[$0].name })
        all[4].base = all[3].name
        all[3].base = all[0].name
        #expect(BackupRetention(count: 1).expired(all, at: now).map(\.name) == [all[1].name, all[2].name])
        all[1].isUnreadable = true
        all[1].finishedAt = nil
        #expect(BackupRetention(count: 1).expired(all, at: now).map(\.name) == [all[2].name])
        // The cluster has gone back to a moment before this one. It goes with the backups of its time.
        all[2].isLeftBehind = true
        #expect(BackupRetention(count: 1).expired(all, at: now).map(\.name) == [all[2].name])
        #expect(BackupRetention(count: 3).expired(all, at: now) == [])
        all[4].finishedAt = nil
        all[4].isRunning = true
        #expect(!BackupRetention(count: 1).expired(all, at: now).map(\.name).contains(all[4].name))
    }

    @Test(
        "The WAL of a backup ends at the first missing segment",
        arguments: [([1, 2, 3, 5, 6], [2, 3]), ([1, 3], [])])
    func continuation(archived: [UInt64], expected: [UInt64]) {
        func segment(_ number: UInt64) -> WALSegment { WALSegment(LSN(number << 24), Timeline(1), size: 1 << 24) }
        var backup = BaseBackup(name: "a", systemIdentifier: "77")
        backup.end = LSN(2 << 24 + 100)
        #expect(backup.continuation(in: archived.map(segment)) == expected.map(segment))
    }

    @Test("The backup is the newest from before the target")
    func chosen() throws {
        let all = backups([1, 2, 3])
        func choose(_ section: Yaml) throws -> String {
            let place: Yaml = ["directory": "/a"]
            let method = try WALArchivePlugin().makeBootstrapMethod(
                place.node, scope: "demo", section.node, fetchCommand: "x")
            return try #require(method as? RestoredCluster).choose(all, cluster: nil).name
        }
        #expect(try choose([:]) == all[2].name)
        #expect(try choose(["recovery_target_time": "1970-01-01 02:30:00+00"]) == all[1].name)
        #expect(try choose(["recovery_target_lsn": "0/2000000"]) == all[1].name)
        #expect(try choose(["recovery_target_xid": "7", "backup": .plain(all[0].name)]) == all[0].name)
        let refused: [Yaml] = [
            ["recovery_target_time": "1970-01-01 00:30:00+00"], ["recovery_target_time": "1970-01-01 02:30:00"],
            ["recovery_target_xid": "7"], ["recovery_target_xid": "7", "recovery_target_lsn": "0/1"],
            ["backup": "19700101T050000Z"], ["recovery_target": "soon"], ["colour": "red"],
        ]
        for section in refused { #expect(complaints { _ = try choose(section) } != nil, "\(section)") }
    }

    @Test("A section without a place is refused, with its position")
    func refused() {
        for yaml: Yaml in [
            [:], ["directory": "relative"], ["push_command": "x %p"], ["directory": "/a", "fetch_command": "y %p"],
            ["push_command": "x", "fetch_command": "y"], ["directory": "/a", "compression": "lzma"],
        ] { #expect(WALArchivePlugin().check(yaml.node).containsError) }
    }
}
