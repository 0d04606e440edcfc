import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices

/// A directory, on a disk that may hang.
struct DirectoryPlace: ArchivePlace {
    var directory: ArchiveDirectory
    var dataDirectory: String?

    var timeout: Duration {
        get { directory.timeout }
        set { directory.timeout = newValue }
    }

    func knowing(_ dataDirectory: String) -> any ArchivePlace {
        var place = self
        place.dataDirectory = dataDirectory
        place.directory.known = KnownDirectories(dataDirectory: dataDirectory)
        return place
    }

    /// The file that was asked for goes first and alone, so nothing that is pushed ahead can make it fail.
    func push(_ path: String, _ name: ArchivedName, of identifier: UInt64) async throws(PluginFailure) {
        let backlog = dataDirectory.map { BacklogPush(directory: directory, dataDirectory: $0, identifier: identifier) }
        let server = dataDirectory.map(ServerRun.init)
        let rest = try await inTime(timeout, directory.root) {
            () throws(PluginFailure) -> (names: [ArchivedName], pace: BacklogPush.Pace)? in
            if backlog?.hasPushed(path, name) == true { return nil }
            let began = ContinuousClock.now
            let busyBefore = Self.processorTime
            // Otherwise the following ones are probably there too, and each call would compare them all.
            guard try directory.push(path, name, of: identifier) else { return nil }
            let took = ContinuousClock.now - began
            // No more than keep four processors busy.
            let affordable = Int(4 * (took / max(Self.processorTime - busyBefore, .milliseconds(1))))
            // PostgreSQL's archiver waits meanwhile.
            let timeout = min(timeout, .seconds(240))
            let width = min(WorkAhead.width(whereOneTakes: took, timeout: timeout), affordable)
            guard width > 1, let names = backlog?.waiting(behind: path, name), !names.isEmpty else { return nil }
            return (names, BacklogPush.Pace(width: width, one: took, time: WorkAhead.time(of: timeout)))
        }
        guard let backlog, let server, let rest else { return }
        try? await inTime(rest.pace.limit + .seconds(1), directory.root) {
            backlog.push(rest.names, during: server, rest.pace)
        }
    }

    /// Of the calling thread.
    private static var processorTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Duration(time)
    }

    func fetch(_ name: ArchivedName, to path: String, of identifier: UInt64) async throws(PluginFailure) -> Bool {
        try await inTime(directory.timeout, directory.root) { [directory] () throws(PluginFailure) in
            try directory.fetch(name, to: path, of: identifier)
        }
    }
}

/// Does work with the archive on a thread of its own, which is left alone if the disk does not answer. The work itself stops
/// at the time limit.
func inTime<Value: Sendable>(
    _ limit: Duration, _ root: String, _ work: @escaping @Sendable () throws(PluginFailure) -> Value
) async throws(PluginFailure) -> Value {
    guard let value = try await blocking(within: limit + .milliseconds(500), work) else {
        throw PluginFailure("the archive \(root) does not respond")
    }
    return value
}

/// Does work that may take hours on a thread of its own. If the caller is cancelled, the thread learns it and is left alone.
func onThread<Value: Sendable>(
    _ work: @escaping @Sendable (_ isCancelled: @Sendable () -> Bool) throws(PluginFailure) -> Value
) async -> Result<Value, PluginFailure> {
    let result = OneShot<Result<Value, PluginFailure>>()
    return await withTaskCancellationHandler {
        // While the work runs, only a cancellation can have set the result.
        startBlocking { result.finish(Result { () throws(PluginFailure) in try work { result.isFinished } }) }
        return await result.value
    } onCancel: {
        result.finish(.failure(PluginFailure("it was cancelled")))
    }
}

/// Commands of another tool. They know the cluster by their own configuration.
struct CommandPlace: ArchivePlace {
    let push: String
    let fetch: String
    var timeout: Duration
    let run: @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd

    func knowing(_: String) -> any ArchivePlace { self }

    func push(_ path: String, _ name: ArchivedName, of _: UInt64) async throws(PluginFailure) {
        let (end, output) = await call(push, path, name)
        guard end.isSuccess else { throw PluginFailure("push_command \(end.explanation)\(output)") }
    }

    /// As with `restore_command`, another exit status than 0 means that the file is not there, unless PostgreSQL would
    /// stop because of it.
    func fetch(_ name: ArchivedName, to path: String, of _: UInt64) async throws(PluginFailure) -> Bool {
        let (end, output) = await call(fetch, path, name)
        switch end {
        case .exited(0): return access(path, F_OK) == 0
        case .exited(let code) where code <= 125: return false
        default: throw PluginFailure("fetch_command \(end.explanation)\(output)")
        }
    }

    private func call(_ command: String, _ path: String, _ name: ArchivedName) async -> (CommandEnd, String) {
        let last = Mutex("")
        let script = ArchiveCommandLine.expand(command, path: ArchiveCommandLine.quoted(path), file: name.text)
        let end = await run(PluginCommand("/bin/sh", ["-c", script], deadline: timeout)) { line in
            if !line.isEmpty { last.withLock { $0 = line } }
        }
        let line = last.withLock { $0 }
        return (end, line.isEmpty ? "" : ": " + line)
    }
}
