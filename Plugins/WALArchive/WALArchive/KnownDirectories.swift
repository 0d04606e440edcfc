import Glibc
import PluginInterfaces

/// The directories of the archive that a member has seen. Blocks.
///
/// A mount point without its file system looks like a new archive, so only this memory shows that files would go to the local disk.
/// It is kept in `pg_wal`, of which backups have no copy.
struct KnownDirectories: Sendable {
    private let file: String

    init(dataDirectory: String) {
        file = dataDirectory + "/pg_wal/matriarch_archives"
    }

    private var all: [String] {
        guard let bytes = try? ByteSource(file)?.read(1 << 16) else { return [] }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// Throws if a directory has existed, and does not any more.
    func require(_ directory: String) throws(PluginFailure) {
        guard access(directory, F_OK) != 0, errno == ENOENT, all.contains(directory) else { return }
        throw PluginFailure(
            "\(directory) has disappeared, so the archive is probably not mounted. If you have emptied the archive on "
                + "purpose, create that directory, and take a new base backup")
    }

    /// Remembers a directory if it exists. A failure only leaves it unknown.
    func note(_ directory: String) {
        let known = all
        guard !known.contains(directory), access(directory, F_OK) == 0, let target = try? ByteTarget(file, .replacing),
            (try? target.write(Array((known.suffix(15) + [directory]).map { $0 + "\n" }.joined().utf8))) != nil
        else { return }
        _ = try? target.finish()
    }
}
