import Glibc
import Logging

/// The file for the standard output and error of PostgreSQL or of the guard. The agent limits its size.
///
/// The writer keeps the file open for appending. So the agent copies its content to numbered files (`<path>.1` is the
/// newest) and then truncates it.
struct ServerLog: Sendable {
    var path: String
    /// The size in bytes at which the file is rotated.
    var limit: Int
    /// The number of old files to keep.
    var count: Int

    /// The guard takes no part in the rotation, so it cannot be delayed by it, and may be of any release.
    static func ofGuard(in stateDirectory: String) -> ServerLog {
        ServerLog(path: stateDirectory + "/guard.log", limit: 256 << 10, count: 1)
    }

    /// Blocks. Throws if the copy fails; the file then grows to twice the size before it is truncated anyway.
    func keepSmall() throws(AgentError) {
        var facts = stat()
        guard lstat(path, &facts) == 0, Int(facts.st_size) > limit else { return }
        var failure: AgentError?
        do throws(AgentError) {
            if count > 0 { try copy() }
        } catch {
            failure = error
        }
        if failure == nil || Int(facts.st_size) / 2 > limit, truncate(path, 0) != 0 {
            throw AgentError("cannot empty \(path): \(errnoText())")
        }
        if let failure { throw failure }
    }

    private func copy() throws(AgentError) {
        let new = path + ".new"
        unlink(new)
        let source = open(path, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw AgentError("cannot read \(path): \(errnoText())") }
        defer { close(source) }
        let target = open(new, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard target >= 0 else { throw AgentError("cannot write \(new): \(errnoText())") }
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        var isWritten = true
        // Only the end of a flood is kept, and the copy ends even if the flood goes on.
        lseek(source, max(0, lseek(source, 0, SEEK_END) - off_t(2 * limit)), SEEK_SET)
        var left = 3 * limit
        while isWritten, left > 0 {
            let count = read(source, &buffer, min(buffer.count, left))
            if count <= 0 { break }
            left -= count
            isWritten = write(target, buffer, count) == count
        }
        let why = errnoText()
        close(target)
        guard isWritten else {
            unlink(new)
            throw AgentError("cannot write \(new): \(why)")
        }
        for number in (1..<max(count, 1)).reversed() { rename("\(path).\(number)", "\(path).\(number + 1)") }
        guard rename(new, path + ".1") == 0 else { throw AgentError("cannot create \(path).1: \(errnoText())") }
    }
}
