package import ClusterModel
import Glibc

/// The queue of PostgreSQL's archiver, which may be running. Blocks.
package struct ArchiverQueue: Sendable {
    package let dataDirectory: String

    package init(dataDirectory: String) {
        self.dataDirectory = dataDirectory
    }

    package var statusDirectory: String { dataDirectory + "/pg_wal/archive_status" }

    private func path(_ file: String) -> String { "\(dataDirectory)/pg_wal/\(file)" }
    private func status(_ file: String) -> String { "\(statusDirectory)/\(file)" }

    package func has(_ file: String) -> Bool { Files.exists(path(file)) }
    package func isWaiting(_ file: String) -> Bool { Files.exists(status(file) + ".ready") }
    package func isFinished(_ file: String) -> Bool { Files.exists(status(file) + ".done") }

    /// Puts a file into the queue. Returns whether `pg_wal` has got a file that it did not have.
    ///
    /// - Parameter source: where the file is; that may be outside of `pg_wal`.
    package func add(_ file: String, from source: String, _ data: WALSurvey) throws(PostgresError) -> Bool {
        let isNew = !has(file)
        guard isHarmless(file, data) else {
            throw PostgresError(
                .refused, "it does not fit this server's history, so archive \(source) by hand, and remove it")
        }
        // The server's own file is right if a recovery reads it.
        let replaces = isNew || data.isAbandoned(file) || TimelineNumbers.isPlaceholder(at: path(file))
        if replaces, source != path(file) { try Files.copyTree(source, to: path(file)) }
        guard has(file) else { throw PostgresError(.file, "\(source) does not exist any more") }
        try UnarchivedWAL.mark(file, as: .ready, dataDirectory: dataDirectory)
        // Monitoring takes this time for the beginning of its wait.
        utimes(status(file) + ".ready", nil)
        return isNew
    }

    /// Whether the server cannot take the file for WAL that it has yet to write or to replay.
    private func isHarmless(_ file: String, _ data: WALSurvey) -> Bool {
        guard let number = UInt32(file.prefix(8), radix: 16), number <= data.history.timeline.number else {
            return false
        }
        guard let segment = WALSegment(named: file, size: data.segmentSize), segment.timeline == data.history.timeline
        else { return true }
        return segment.end <= data.end || data.files[file].map { $0 != .unmarked } == true
    }

    /// Takes back a file that was added, and gives it its former status. Returns false if it was not in the queue any more.
    package func takeBack(_ file: String, wasDone: Bool) throws(PostgresError) -> Bool {
        try wasDone ? change(file, from: ".ready", to: ".done") : Files.remove(status(file) + ".ready")
    }

    /// Hides a file from the archiver for a moment. Returns false if it was not in the queue any more.
    ///
    /// PostgreSQL keeps a file without a status, and `pg_backup_stop` goes on waiting for it. In time, a checkpoint queues it again.
    package func withhold(_ file: String) throws(PostgresError) -> Bool {
        try change(file, from: ".ready", to: Self.withheld)
    }

    /// The waiting segments in which a base backup ends. `pg_backup_stop` waits only for that one, and relies on the archiver's order
    /// for the earlier ones.
    package func backupEnds() throws(PostgresError) -> [String] {
        var ends: [String] = []
        for file in try Files.list(path("")) ?? [] where file.hasSuffix(".backup") {
            // `0/3000138 (file 000000010000000000000003)`
            guard let place = BackupLabel(try Files.readText(path(file)) ?? "")["STOP WAL LOCATION"] else { continue }
            ends.append(String(place.dropLast().suffix(24)))
        }
        return ends.filter(isWaiting)
    }

    /// Returns all hidden files to the queue, also those of an agent that was killed.
    package func returnWithheld() throws(PostgresError) {
        for name in try Files.list(status("")) ?? [] where name.hasSuffix(Self.withheld) {
            let file = String(name.dropLast(Self.withheld.count))
            if has(file), !isFinished(file) {
                _ = try change(file, from: Self.withheld, to: ".ready")
            } else {
                try Files.remove(status(name))
            }
        }
    }

    private static let withheld = ".withheld"

    private func change(_ file: String, from old: String, to new: String) throws(PostgresError) -> Bool {
        if rename(status(file) + old, status(file) + new) == 0 { return true }
        guard errno == ENOENT else { throw Files.failure("rename", status(file) + old) }
        return false
    }

    /// Removes a file that ``add(_:from:_:)`` has brought. A checkpoint would queue it again if its status went first.
    package func remove(_ file: String) throws(PostgresError) {
        try Files.remove(path(file))
        try UnarchivedWAL.removeStatus(of: file, dataDirectory: dataDirectory)
    }

    /// Makes the archiver look at the queue: after three failures it sleeps for a minute. Nil if it is not running.
    package func wake() -> RunningPostmaster? {
        Postmaster.running(dataDirectory: dataDirectory)?.signalArchiver(SIGUSR1)
    }
}
