package import ClusterModel
package import PluginInterfaces
import Synchronization
import SystemServices

extension CommittedTransactions {
    /// Reads with `pg_waldump` what committed after a fork.
    ///
    /// - Parameters:
    ///   - wal: the directory with the segments.
    ///   - history: the timeline of that WAL, with its ancestors.
    ///   - last: where the WAL ends; nil if that is not known. Then pg_waldump waits 5 s for more.
    ///   - program: the path of `pg_waldump`.
    ///   - limit: how many transactions are described; all are counted.
    ///   - run: runs a command and passes on its lines.
    package static func read(
        wal: String, history: TimelineAncestry, fork: LSN, last: LSN?, program: String, limit: Int,
        within time: Duration,
        run: @Sendable (PluginCommand, @escaping @Sendable (String) -> Void) async -> CommandEnd
    ) async throws(PostgresError) -> CommittedTransactions {
        // Records with other names would look like WAL without transactions.
        if await blocking({ WALFormat.isUnknown(in: wal) }) { throw PostgresError(.refused, WALFormat.complaint) }
        let found = Mutex(CommittedTransactions(after: fork, limit: limit))
        let until = SystemClock.now() + time
        for part in DivergedWAL.parts(of: history, from: fork) {
            var arguments = ["-p", wal, "-t", part.timeline.description, "-s", part.start.description]
            if let end = part.end ?? last { arguments += ["-e", end.description] }
            let messages = LineCollector(limit: 5)
            let end = await run(
                PluginCommand(
                    program, arguments, environment: ["LC_ALL": "C", "TZ": "UTC"], deadline: until - SystemClock.now())
            ) { line in
                if line.hasPrefix("rmgr: ") { found.withLock { $0.take(line) } } else { messages.append(line) }
            }
            let isRead =
                end.isSuccess || end == .exited(1) && isEnd(messages.ending, found.withLock { $0.hasRecords })
            guard isRead else {
                throw PostgresError(.program, "pg_waldump \(end.explanation): \(messages.ending)")
            }
        }
        return found.withLock { $0 }
    }

    /// How many there are in a range of a server's own history.
    package static func count(in range: Range<LSN>, _ search: WALSearch) async throws -> Int {
        let found = Mutex(CommittedTransactions(after: range.lowerBound, limit: 0))
        try await search.each(in: range) { record in found.withLock { $0.take(record) } }
        return found.withLock { $0.count }
    }

    /// pg_waldump cannot know where the WAL ends, so it ends with an error there.
    static func isEnd(_ message: String, _ hasRecords: Bool) -> Bool {
        message.contains("error in WAL record at") || message.contains("could not find a valid record after")
            || hasRecords && message.contains("could not find file")
    }
}
