import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// A method may run PostgreSQL on the directory that it was given, for example to replay an archive.
extension JobRunner {
    /// Runs work to which a directory belongs, with any server on it. A server that the work leaves running is stopped.
    ///
    /// The state machine hears nothing of such a server, so it does not stop it, and the health checks send it no clients.
    func lending<Value>(_ directory: String, to work: () async -> Value) async throws(PostgresError) -> Value {
        let data = layout.dataDirectory
        let isOwn = await blocking { DataDirectory(directory).resolved.path == DataDirectory(data).resolved.path }
        link.search.isLent.store(isOwn, ordering: .releasing)
        defer { link.search.isLent.store(false, ordering: .releasing) }
        try await blocking { () throws(PostgresError) in try Postmaster.requireNone(on: directory) }
        let value = await work()
        guard let server = await blocking({ Postmaster.running(dataDirectory: directory) }) else { return value }
        logger.info("stopping the server that is still running on \(directory) (process \(server.processID))")
        // The checkpoint saves a crash recovery. Nobody needs the data of a cancelled job.
        if await !Self.stop(server, SIGINT, within: .seconds(600)) {
            // In a task of its own, because one that is cancelled cannot wait.
            guard await Task(operation: { await Self.stop(server, SIGQUIT, within: .seconds(10)) }).value else {
                throw PostgresError(.refused, "the server on \(directory) (process \(server.processID)) does not stop")
            }
        }
        return value
    }

    /// Returns whether the server has exited before the limit, and before the task was cancelled.
    private static func stop(_ server: RunningPostmaster, _ signal: Int32, within limit: Duration) async -> Bool {
        let until = SystemClock.now() + limit
        if server.isRunning { kill(server.processID, signal) }
        while server.isRunning {
            guard SystemClock.now() < until, (try? await Task.sleep(for: .milliseconds(20))) != nil else {
                return false
            }
        }
        return true
    }
}

extension PluginFailure {
    /// What a method throws; nil if it succeeds.
    static func of(_ call: () async throws(PluginFailure) -> Void) async -> PluginFailure? {
        do {
            try await call()
            return nil
        } catch {
            return error
        }
    }
}
