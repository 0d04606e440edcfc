import ClusterModel
import Glibc
import PluginInterfaces
import SystemServices
import Testing

@testable import MethodConformance
@testable import WALArchive

/// Base backups as one compressed tar file.
@Suite(.timeLimit(.minutes(5))) struct PackedBackupTests {
    private static func complete(_ name: String = "20260131T030000Z", isPacked: Bool) -> BaseBackup {
        var backup = BaseBackup(name: name, systemIdentifier: "77")
        backup.version = 17
        backup.finishedAt = backup.startedAt
        backup.bytes = 1000
        backup.isPacked = isPacked
        backup.storedBytes = isPacked ? 200 : nil
        return backup
    }

    private static func maker(level: Int? = 1) -> BackupMaker {
        BackupMaker(
            roots: ArchiveRoots(wal: "/a", backups: "/a", scope: "demo", form: FileForm(level: level)), maximumRate: nil
        )
    }

    @Test func `the check finds what pg_verifybackup finds, in a file that decompresses well`() async throws {
        let site = try MethodSite(volume: "volume", hasTablespace: false, timeout: .seconds(120))
        await #expect(throws: Never.self) { try await damage(at: site) }
        await site.remove()
    }

    private func damage(at site: MethodSite) async throws {
        let source = try await site.source()
        try await source.query("CREATE TABLE planted AS SELECT 'a planted row'", "SELECT pg_switch_wal()")
        let script = #""$0" --dbname="$1" --checkpoint=fast --pgdata=- --format=tar --wal-method=fetch >whole.tar"#
        try await site.run(
            PluginCommand(
                "/bin/sh", ["-c", script, site.binary("pg_basebackup"), source.upstream.connectionString],
                environment: source.upstream.programEnvironment))
        let whole = try #require(SystemFiles.read(site.directory + "/whole.tar"))
        func place(_ text: String) throws -> Int {
            try #require(whole.withUnsafeBytes { all in Self.search(text, in: all) })
        }
        func failure(of identifier: String? = nil, after change: (inout [UInt8]) throws -> Void) async throws -> String
        {
            var bytes = whole
            try change(&bytes)
            let backup = BaseBackup(name: "b", systemIdentifier: identifier ?? source.systemIdentifier)
            let packed = PackedBackup(backup: backup, place: site.directory, form: FileForm(level: 1))
            let target = try ByteTarget(packed.file + ".zst", .replacing, packed.form)
            try target.write(bytes)
            _ = try target.finish()
            do {
                try await packed.check(site.context(upstream: nil))
                return "none"
            } catch {
                return "\(error)"
            }
        }
        #expect(try await failure { _ in } == "none")
        #expect(try await failure(of: "77") { _ in }.contains("from another cluster"))
        #expect(try await failure { $0[try place("a planted row")] ^= 1 }.contains("the size and the checksum"))
        #expect(try await failure { $0[try place("Last-Modified")] ^= 1 }.contains("manifest is missing or damaged"))
        // The label is the first file, and has one block.
        #expect(try await failure { $0.removeFirst(1024) }.contains("backup_label is missing"))
        // With two letters swapped, the header keeps its checksum.
        #expect(
            try await failure { $0 = [$0[1], $0[0]] + $0[2..<1024] + $0 }.contains(
                "abckup_label is not in the manifest"))
        #expect(try await failure { $0[0] ^= 1 }.contains("invalid tar header"))
        #expect(try await failure { $0.removeLast($0.count - 700) }.contains("is truncated"))
        // In the first record, after the headers of the file and of the page.
        #expect(try await failure { $0[try place("pg_wal/0000") + 512 + 40 + 4] ^= 1 }.contains("pg_waldump exited"))
        #expect(try fileNames(in: site.directory)?.contains { $0.hasPrefix("matriarch-backup.") } == false)
        #expect(
            try await failure {
                let header = try place("pg_wal/0000")
                $0.removeSubrange(header..<header + 512 + 16 << 20)
            }.contains("its WAL is missing"))
        try await giveWay(at: site, source.upstream, of: source.systemIdentifier)
    }

    /// A compressed backup for which the upstream has no room becomes a directory, and leaves nothing behind.
    private func giveWay(at site: MethodSite, _ upstream: Upstream, of identifier: String) async throws {
        let roots = ArchiveRoots(wal: nil, backups: site.directory, scope: "demo", form: FileForm(level: 1))
        var order = BackupOrder(systemIdentifier: identifier)
        order.mayCompress = true
        order.isChecked = false
        var context = site.context(upstream: upstream)
        context.watchUpstreamRoom = { _ in "the disk is full" }
        let made = try await BackupMaker(roots: roots, maximumRate: nil).make(order, context)
        #expect(made.isComplete && !made.isPacked)
        #expect(try roots.cluster(identifier).listBackups().map(\.name) == [made.name])
    }

    private static func search(_ text: String, in bytes: UnsafeRawBufferPointer) -> Int? {
        guard let start = bytes.baseAddress, let first = text.utf8.first else { return nil }
        let count = text.utf8.count
        var from = 0
        while let found = memchr(start + from, Int32(first), bytes.count - count - from) {
            let place = start.distance(to: UnsafeRawPointer(found))
            if memcmp(found, text, count) == 0 { return place }
            from = place + 1
        }
        return nil
    }

    @Test func `release 0.5.0 finds a compressed backup unreadable, and reads the other forms`() throws {
        // Without one of these, it does. It then keeps the backup, and removes no WAL.
        let required = ["system_identifier", "started", "finished", "timeline", "start_lsn", "end_lsn", "postgresql"]
        var encrypted = Self.complete(isPacked: true)
        encrypted.isEncrypted = true
        for (backup, found) in [
            (Self.complete(isPacked: true), []), (Self.complete(isPacked: false), required), (encrypted, required),
        ] {
            let text = BackupRecord.text(backup)
            let value = try JSONValue.parse(text)
            #expect(required.filter { value[$0] != nil } == found)
            #expect(BackupRecord.decode(text, name: backup.name, identifier: "77") == backup)
        }
    }

    @Test(arguments: [("", false), (#","encrypted":true"#, true)])
    func `the backups of earlier releases keep their form`(more: String, isPacked: Bool) throws {
        let text = """
            {"system_identifier":"77","member":"pg2","postgresql":15,"started":"2026-01-31T03:00:00+00:00","timeline":1,\
            "start_lsn":"0/2000028","end_lsn":"0/2000100","bytes":9,"tablespaces":[],"finished":"2026-01-31T03:01:00+00:00"\(more)}
            """
        let backup = try #require(BackupRecord.decode(text, name: "20260131T030000Z", identifier: "77"))
        #expect(backup.isComplete && backup.isPacked == isPacked && backup.storedBytes == nil)
    }

    @Test(arguments: [
        ("FEHLER:  das angeforderte WAL-Segment 000000010000000000000004 wurde schon entfernt", true),
        (#"ERROR:  could not find WAL file "00000001000000000000000A""#, true),
        ("write-ahead log start point: 0/2000028; checksum verification failure", false),
    ])
    func `lost WAL is recognized in any language`(text: String, isLost: Bool) {
        #expect(BackupMaker.namesSegment(PluginFailure(text)) == isLost)
    }

    @Test func `tablespaces and incremental chains keep directories`() throws {
        var order = BackupOrder(systemIdentifier: "77")
        #expect(!Self.maker().compresses(order, beside: []))
        order.mayCompress = true
        let full = Self.complete(isPacked: false)
        var incremental = Self.complete("20260201T030000Z", isPacked: false)
        incremental.base = full.name
        #expect(Self.maker().compresses(order, beside: [full]))
        #expect(!Self.maker().compresses(order, beside: [full, incremental]))
        #expect(!Self.maker(level: nil).compresses(order, beside: []))
        order.tablespaces = ["/disk"]
        #expect(!Self.maker().compresses(order, beside: []))
        #expect(try Self.maker().base(among: [full]) == full)
        let refusal = #expect(throws: PluginFailure.self) {
            try Self.maker().base(among: [Self.complete(isPacked: true)])
        }
        #expect(refusal?.description.contains("summarize_wal") == true)
    }

    @Test func `the space that a backup needs follows the last compressed one`() {
        let packed = Self.complete(isPacked: true)
        let plain = Self.complete(isPacked: false)
        #expect(BackupMaker.room(for: 4000, packed, after: [plain, packed, plain]) == 1000)
        #expect(BackupMaker.room(for: 4000, packed, after: [plain]) == 4000)
        #expect(BackupMaker.room(for: 4000, plain, after: [packed]) == 4000)
    }
}
