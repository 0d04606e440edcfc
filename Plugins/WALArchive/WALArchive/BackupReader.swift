import Glibc
import PluginInterfaces

/// The sign that a recovery reads a backup or the WAL after it, so that retention spares them. Blocks.
///
/// It is an empty file beside `backup.json`, and counts for as long as somebody renews its time.
struct BackupReader: Sendable {
    private static let prefix = "reader."
    let path: String

    init(backup place: String) {
        path = "\(place)/\(Self.prefix)\(UInt64.random(in: 0 ... .max))"
    }

    /// The reader that a data directory's recovery has taken over.
    init?(dataDirectory: String) {
        guard let bytes = try? ByteSource(Self.note(in: dataDirectory))?.read(4096) else { return nil }
        path = String(decoding: bytes, as: UTF8.self)
        guard path.split(separator: "/").last?.hasPrefix(Self.prefix) == true else { return nil }
    }

    private static func note(in dataDirectory: String) -> String { dataDirectory + "/pg_wal/matriarch_reader" }

    static func isPresent(in place: String) -> Bool {
        ((try? fileNames(in: place)) ?? []).contains { name in
            var facts = stat()
            return name.hasPrefix(prefix) && stat("\(place)/\(name)", &facts) == 0
                && time(nil) - facts.st_mtim.tv_sec < BackupRecord.longestSilence
        }
    }

    /// A recovery also works with an archive that it cannot write to.
    func renew() {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        futimens(descriptor, nil)
        close(descriptor)
    }

    func remove() {
        unlink(path)
    }

    /// From now on, each `matriarch wal fetch` for this data renews the sign.
    func handOver(to dataDirectory: String) throws(PluginFailure) {
        renew()
        let target = try ByteTarget(Self.note(in: dataDirectory), .replacing)
        try target.write(Array(path.utf8))
        _ = try target.finish()
    }

    /// The recovery of this data has ended.
    static func release(dataDirectory: String) {
        BackupReader(dataDirectory: dataDirectory)?.remove()
        unlink(note(in: dataDirectory))
    }
}
