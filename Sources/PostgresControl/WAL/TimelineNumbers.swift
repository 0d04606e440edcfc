package import ClusterModel
import Glibc
import SystemServices

/// Controls the number of the timeline that a promotion creates.
///
/// A promoted standby uses the number after the newest timeline whose history file it finds, searching upwards from
/// its own (`findNewestTimeLine` in PostgreSQL). If two servers are promoted from the same timeline without knowing of
/// each other, both create the same number, and a standby of one can stream from the other without an error. So
/// numbers that another promotion may have used are skipped, by writing a placeholder history file for each.
///
/// The placeholder says that its timeline branched off at the very beginning of the WAL. No server will follow it
/// (`rescanLatestTimeLine` rejects a timeline that branched off before the replayed position), and standbys that fetch
/// all history files up to the primary's timeline find one.
package enum TimelineNumbers {
    /// Distinguishes a placeholder from a real file.
    static let reason = "this number was left out, for another promotion may have used it"

    /// Makes the next promotion from one timeline create the given one. Keeps the files of real timelines.
    ///
    /// Throws if a file cannot be written or if too many would be needed: then the server must not be promoted.
    package static func leaveOut(
        dataDirectory: String, from: Timeline, to target: Timeline
    ) async throws(PostgresError) {
        guard target.isPossible(after: from) else {
            throw PostgresError(
                .refused,
                "no promotion from timeline \(from) can create timeline \(target): the timeline numbers are too far apart"
            )
        }
        try await blocking { () throws(PostgresError) in
            // Placeholders of an earlier promotion may go further than this one.
            try removeUnused(dataDirectory)
            try fill(dataDirectory, from: from, to: target)
        }
    }

    /// PostgreSQL also skips the numbers that it finds in the archive, and leaves no files for them. Standbys request these.
    package static func complete(dataDirectory: String, promotedFrom from: Timeline) throws(PostgresError) {
        let names = (try Files.list(dataDirectory + "/pg_wal") ?? []).filter { $0.hasSuffix(".history") }
        guard let reached = names.compactMap({ UInt32($0.prefix(8), radix: 16) }).max().map({ Timeline($0) }),
            reached.isPossible(after: from)
        else { return }
        try fill(dataDirectory, from: from, to: reached)
        try TimelineAncestry.read(dataDirectory: dataDirectory, timeline: reached)?.ancestry
            .writeAncestors(dataDirectory: dataDirectory)
    }

    private static func fill(_ dataDirectory: String, from: Timeline, to target: Timeline) throws(PostgresError) {
        var number = from.next
        while number < target {
            let path = path(dataDirectory, number)
            if try Files.readText(path) == nil {
                try Files.replace(path, with: Array("\(from)\t0/1\t\(reason)\n".utf8), mode: 0o600)
            }
            number = number.next
        }
    }

    /// Removes the placeholders of a promotion that did not happen: a server that starts as a standby would search for
    /// the WAL of such a timeline and refuse to start. Placeholders below an existing timeline stay, because the
    /// server finds that timeline only through them, and other servers may request them.
    package static func takeBack(dataDirectory: String) async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in try removeUnused(dataDirectory) }
    }

    /// Whether a history file exists, and is no placeholder. Blocks.
    package static func isHistory(at path: String) -> Bool {
        (try? Files.readText(path))?.contains(reason) == false
    }

    /// Blocks.
    package static func isPlaceholder(at path: String) -> Bool {
        (try? Files.readText(path))?.contains(reason) == true
    }

    /// The same for one of many files. A placeholder is one short line, so a long history is not read. Blocks.
    static func isPlaceholder(_ name: String, in directory: String) throws(PostgresError) -> Bool {
        let path = directory + "/" + name
        if let size = Files.facts(path)?.size, size > 2 * reason.utf8.count { return false }
        return try Files.readText(path)?.contains(reason) == true
    }

    /// Replaces placeholders with the real history files that other data has, so that no placeholder reaches the archive
    /// before the real file. The other data remains responsible for archiving them.
    static func replacePlaceholders(in dataDirectory: String, withHistoriesOf other: String) throws(PostgresError) {
        for name in try Files.list(other + "/pg_wal") ?? [] where name.hasSuffix(".history") {
            let path = "\(dataDirectory)/pg_wal/\(name)"
            guard try Files.readText(path)?.contains(reason) == true,
                let real = try Files.readText("\(other)/pg_wal/\(name)"), !real.contains(reason)
            else { continue }
            try UnarchivedWAL.markArchived(name, dataDirectory: dataDirectory)
            try Files.replace(path, with: Array(real.utf8), mode: 0o600)
        }
    }

    private static func removeUnused(_ dataDirectory: String) throws(PostgresError) {
        guard let own = try ControlFile.read(dataDirectory: dataDirectory)?.data else { return }
        var number = max(own.timeline, own.minimumRecoveryTimeline).next
        var unused: [Timeline] = []
        // Search upwards as the server does: it stops at the first number without a file.
        while number < Timeline(.max), let text = try Files.readText(path(dataDirectory, number)) {
            if text.contains(reason) { unused.append(number) } else { unused = [] }
            number = number.next
        }
        for number in unused { unlink(path(dataDirectory, number)) }
    }

    private static func path(_ dataDirectory: String, _ timeline: Timeline) -> String {
        "\(dataDirectory)/pg_wal/\(TimelineAncestry.fileName(timeline))"
    }
}
