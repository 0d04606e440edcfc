import Glibc
import Synchronization
import SystemServices

/// A small synchronous write to one file system.
///
/// The file has a name, because ZFS does not wait for the disk when a file without one is synchronized. PostgreSQL's programs
/// skip it by its prefix. It stays open and is overwritten in place, because creating one each time would make the file system
/// commit its journal. It also stays when the probe ends, because `pg_rewind` fails if a file vanishes from its target.
package final class DiskProbe: Sendable {
    package enum Outcome: Hashable, Sendable {
        case written
        /// The file system does not work, with the error's text.
        case failed(String)
        /// The write says nothing about the file system: it is full, or the directory is missing, empty or not ours.
        case notPossible(String)
    }

    static let name = "pgsql_tmp_matriarch"
    /// After so many writes to a file that was removed or moved, a new one is created. Not at once, because someone may be
    /// emptying the directory.
    static let patience = 30

    private let path: String
    private let descriptor: Int32
    private let strayWrites = Atomic(0)

    /// Nil, with `errno` set, if the file cannot be opened.
    private init?(in directory: String) {
        // In a data directory it lies where it is neither watched nor copied, and cannot be all that is left.
        let place = Files.exists(directory + "/global") ? directory + "/global" : directory
        guard let names = SystemFiles.names(in: place) else { return nil }
        guard names.contains(where: DataDirectory.isContent) else {
            // initdb and pg_basebackup need an empty directory to stay so.
            errno = ENODATA
            return nil
        }
        let path = place + "/" + Self.name
        // If the directory has group access, so have all its files.
        let mode = mode_t(0o600 | (Files.facts(place)?.mode ?? 0) & 0o040)
        let descriptor = open(path, O_CREAT | O_NOFOLLOW | O_WRONLY | O_CLOEXEC, mode)
        guard descriptor >= 0 else { return nil }
        self.path = path
        self.descriptor = descriptor
    }

    deinit {
        close(descriptor)
    }

    /// Writes with this probe, or with a new one. Returns the probe for the next write. Blocks, for ever if the disk hangs.
    package static func write(in directory: String, with probe: DiskProbe?) -> (Outcome, DiskProbe?) {
        let usable = probe?.isDueForRenewal() == false ? probe : DiskProbe(in: directory) ?? probe
        guard let probe = usable else { return (outcome(of: errno), nil) }
        defer { withExtendedLifetime(probe) {} }
        let block = [UInt8](repeating: UInt8.random(in: 1...255), count: 4096)
        var count: Int
        repeat { count = pwrite(probe.descriptor, block, block.count, 0) } while count < 0 && errno == EINTR
        guard count >= 0, fdatasync(probe.descriptor) == 0 else { return (outcome(of: errno), nil) }
        return (.written, probe)
    }

    private func isDueForRenewal() -> Bool {
        if FileIdentity(path) == FileIdentity("/proc/self/fd/\(descriptor)") { return false }
        return strayWrites.add(1, ordering: .relaxed).newValue > Self.patience
    }

    /// Removes the file from a directory for WAL or a tablespace that no server uses. Blocks.
    static func removeFile(in directory: String) {
        unlink(directory + "/" + name)
    }

    static func outcome(of code: Int32) -> Outcome {
        let text = String(cString: strerror(code))
        let isBroken = [EIO, EROFS, ESTALE, ENODEV, ENXIO, ENOTCONN, ETIMEDOUT, EUCLEAN, ESHUTDOWN].contains(code)
        return isBroken ? .failed(text) : .notPossible(text)
    }
}
