import ChildProcesses
import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import SystemServices

/// What pg_verifybackup does for a directory. It reads tar files only from PostgreSQL 18 on, and not from a pipe.
extension PackedBackup {
    /// Reads the backup from the archive, compares each file with the manifest, and has pg_waldump read the backup's WAL.
    ///
    /// Only that WAL is unpacked. It is not if the backup is encrypted, so that no plain text is left anywhere.
    func check(_ context: JobContext) async throws(PluginFailure) {
        let flow = ArchiveFlow()
        let wal: String? =
            backup.isEncrypted
            ? nil
            : try await flow.watch(place) { _ throws(PluginFailure) in
                // The archive has room for WAL, but may be read-only.
                try flow.touching { () throws(PluginFailure) in
                    if let beside = try? makeTemporaryDirectory(in: place) { return beside }
                    return try makeTemporaryDirectory()
                }
            }
        var failure: PluginFailure?
        do throws(PluginFailure) {
            let (ranges, hasRoom) = try await flow.watch(place) { isCancelled throws(PluginFailure) in
                let read = try open(flow, step: "checking the backup \(backup.name)", context)
                return try checkFiles(TarReader(name: file, read: read), unpackingWALTo: wal, flow, isCancelled)
            }
            if let wal, hasRoom { try await checkWAL(ranges, in: wal, context) }
            if let wal, !hasRoom {
                context.logger.warning(
                    "the records of the WAL in the backup \(backup.name) are not checked: there is no room to unpack it in \(wal)"
                )
            }
        } catch {
            failure = error
        }
        if let wal, !flow.isStuck { await BackupMaker.remove([wal], context) }
        if let failure { throw failure }
    }

    /// What stays free for the archiver when WAL is unpacked.
    private static let reserve: UInt64 = 256 << 20

    /// Returns the WAL that the backup needs, and whether there was room to unpack it.
    private func checkFiles(
        _ tar: TarReader, unpackingWALTo wal: String?, _ flow: ArchiveFlow, _ isCancelled: () -> Bool
    ) throws(PluginFailure) -> ([BackupManifest.WALRange], hasRoom: Bool) {
        var hasRoom = true
        var files: [[UInt8]: BackupManifest.File] = [:]
        var segments: [WALSegment] = []
        var manifest: [UInt8] = []
        var control: [UInt8] = []
        while !isCancelled(), let (path, size) = try tar.next() {
            if path.elementsEqual(BackupManifest.name.utf8) {
                try tar.content(size) { manifest += $0 }
            } else if BackupManifest.isWAL(path) {
                let name = ArchivedName(String(decoding: path.dropFirst("pg_wal/".utf8.count), as: UTF8.self))
                if let name, name.kind == .segment, let segment = name.segment(size: size) { segments.append(segment) }
                let target = try flow.touching { () throws(PluginFailure) -> ByteTarget? in
                    guard let wal, let name, name.kind == .segment else { return nil }
                    hasRoom = hasRoom && (freeSpace(of: wal) ?? .max) >= Self.reserve + min(size, 1 << 30)
                    return !hasRoom ? nil : try ByteTarget("\(wal)/\(name.text)", .replacing)
                }
                try tar.content(size) { piece throws(PluginFailure) in
                    try flow.touching { () throws(PluginFailure) in try target?.write(piece) }
                }
                _ = try flow.touching { () throws(PluginFailure) in try target?.finish() }
            } else {
                let isControl = path.elementsEqual("global/pg_control".utf8)
                var sum = CRC32C()
                try tar.content(size) { piece in
                    sum.add(piece[...])
                    if isControl, control.isEmpty { control = piece }
                }
                files[path] = BackupManifest.File(size: size, checksum: sum.value)
            }
        }
        do throws(PluginFailure) {
            let manifest = try BackupManifest(manifest)
            try manifest.require(files)
            try manifest.require(segments)
            let identifier = control.prefix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            if String(identifier) != backup.systemIdentifier { throw PluginFailure("it is from another cluster") }
            return (manifest.ranges, hasRoom)
        } catch {
            throw PluginFailure("the backup \(backup.name) is damaged: \(error)")
        }
    }

    private func checkWAL(
        _ ranges: [BackupManifest.WALRange], in wal: String, _ context: JobContext
    ) async throws(PluginFailure) {
        for range in ranges {
            let arguments = [
                "--quiet", "--path=\(wal)", "--timeline=\(range.timeline.number)", "--start=\(range.start)",
                "--end=\(range.end)",
            ]
            let tail = LineTail()
            let end = await context.run(PluginCommand(context.binary("pg_waldump"), arguments)) { tail.add($0) }
            guard end.isSuccess else {
                throw PluginFailure(
                    "cannot read the WAL in the backup \(backup.name): pg_waldump \(end.explanation)\(tail.suffix)")
            }
        }
    }
}
