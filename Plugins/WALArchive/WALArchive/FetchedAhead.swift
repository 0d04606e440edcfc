import ClusterModel
import Glibc
import SystemServices

/// Segments that were fetched before recovery asked for them, in a directory beside the WAL. Blocks.
///
/// The directory belongs to the one ``SegmentFetcher`` that holds its lock, and its files count only while that runs. So they are
/// never old, and need not survive a crash of the host.
struct FetchedAhead: Sendable {
    private let directory: String

    init(dataDirectory: String) {
        directory = dataDirectory + "/pg_wal/fetched_ahead"
    }

    func path(_ name: ArchivedName) -> String { "\(directory)/\(name.text)" }

    private func claim(_ name: ArchivedName) -> String { path(name) + ".under_way" }

    /// Whether a fetcher runs. If none does, this removes what the last one has left.
    func isKept() -> Bool {
        switch lock() {
        case .held: return true
        case .acquired(let descriptor): release(descriptor)
        case .impossible: break
        }
        return false
    }

    /// The segment that recovery has asked for last; nil if it wants no more.
    var position: ArchivedName? { SystemFiles.linkTarget(directory + "/position").flatMap { ArchivedName($0) } }

    func note(position: ArchivedName) {
        let new = "\(directory)/position.\(getpid())"
        if symlink(position.text, new) != 0 || rename(new, directory + "/position") != 0 { dismissFetcher() }
    }

    func dismissFetcher() { unlink(directory + "/position") }

    func isUnderWay(_ name: ArchivedName) -> Bool { access(claim(name), F_OK) == 0 }

    /// Moves the segment to where recovery wants it. Returns false if it is not here.
    func take(_ name: ArchivedName, to path: String) -> Bool { rename(self.path(name), path) == 0 }

    // MARK: - For the fetcher

    /// Makes the directory, empty. Returns a descriptor that holds its lock; nil if another process has that.
    func acquire() -> Int32? {
        mkdir(directory, 0o700)
        guard case .acquired(let descriptor) = lock() else { return nil }
        removeFiles()
        return descriptor
    }

    func release(_ descriptor: Int32) {
        removeFiles()
        unlink(directory + "/lock")
        rmdir(directory)
        close(descriptor)
    }

    /// Returns where to write the segment. A command that has outlived an earlier fetcher writes elsewhere.
    func begin(_ name: ArchivedName) -> String {
        close(open(claim(name), O_WRONLY | O_CREAT | O_CLOEXEC, 0o600))
        return "\(path(name)).\(String(UInt64.random(in: .min ... .max), radix: 36))"
    }

    /// Returns whether recovery can take the segment now.
    func end(_ name: ArchivedName, at unfinished: String, isFound: Bool) -> Bool {
        defer {
            unlink(unfinished)
            unlink(claim(name))
        }
        return isFound && rename(unfinished, path(name)) == 0
    }

    private enum Lock {
        case acquired(Int32)
        case held, impossible
    }

    private func lock() -> Lock {
        let descriptor = open(directory + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return .impossible }
        var facts = stat()
        let isLocked = flock(descriptor, LOCK_EX | LOCK_NB) == 0
        let isHeld = !isLocked && errno == EWOULDBLOCK
        // The former owner may have just removed the file.
        if isLocked, fstat(descriptor, &facts) == 0, facts.st_nlink > 0 { return .acquired(descriptor) }
        close(descriptor)
        return isHeld ? .held : .impossible
    }

    private func removeFiles() {
        for name in SystemFiles.names(in: directory) ?? [] where name != "lock" { unlink("\(directory)/\(name)") }
    }
}
