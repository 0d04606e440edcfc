import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// The WAL that waits for the archive in `state_dir`. See ``WALCopies``.
extension JobRunner {
    var copies: String { state.path + "/unarchived" }

    /// Saves what stopped data has and the archive may lack, before the data becomes a standby, is rewound or is replaced.
    ///
    /// - Parameter leader: see ``WALCopies/toKeep(_:leader:published:)``.
    func keepUnarchivedWAL(upTo leader: TimelineAncestry? = nil) async {
        await returnWithheldWAL()
        guard let survey = await surveyWAL() else { return }
        surveyed(survey)
        let wanted = WALCopies.toKeep(survey, leader: leader, published: inputs.archiveProgress)
        let all = wanted.filter { !survey.kept.contains($0) }
        guard let first = all.first else { return }
        let moved = Set(await move(all, survey, before: leader?.fork(from: survey.history)))
        let rest = all.filter { !moved.contains($0) }
        let (copied, failure) = await copy(Array(rest.prefix(WALCopies.room(beforeStart: survey))))
        _ = await perform(.mark(copied, .done))
        if moved.count + copied.count > 0 {
            logger.info("keeping \(moved.count + copied.count) WAL files, from \(first) on, until they are archived")
        }
        guard let left = rest.dropFirst(copied.count).first else { return }
        let why = failure ?? "it makes at most \(WALCopies.most) copies, and leaves free space in state_dir"
        logger.warning(
            "\(all.count) WAL files are not archived yet. This member keeps no copies from \(left) on, because \(why): only the leader can archive those"
        )
    }

    /// Returns the files that have left `pg_wal`. A link would not do, because PostgreSQL recycles a segment in place.
    private func move(_ names: [String], _ survey: WALSurvey, before fork: LSN?) async -> [String] {
        await blocking { [directory = layout.dataDirectory, copies] in
            let needed = min(UnarchivedWAL.neededFrom(dataDirectory: directory), fork ?? .last)
            return WALCopies.toMove(names, survey, needed: needed).prefix { name in
                (try? UnarchivedWAL.move(name, to: copies, dataDirectory: directory)) != nil
            }
        }
    }

    /// Copies a few files at a time, so that a failure costs only the rest.
    func copy(_ names: [String]) async -> (copied: [String], failure: String?) {
        var copied: [String] = []
        while copied.count < names.count {
            let next = Array(names.dropFirst(copied.count).prefix(8))
            let end = await copyWAL(next, to: copies)
            guard end.isSuccess else { return (copied, "copying \(end.explanation)") }
            copied += next
        }
        return (copied, nil)
    }

    func discard(_ names: [String]) async throws(PostgresError) {
        try await blocking { [directory = layout.dataDirectory, copies] () throws(PostgresError) in
            for name in names { try Files.remove("\(copies)/\(name)") }
            for (former, file) in try RestorePlace(dataDirectory: directory).unarchivedFormerWAL()
            where names.contains(file) {
                try UnarchivedWAL.markArchived(file, dataDirectory: former)
            }
        }
    }

    /// Where a file is that waits for the archive. Blocks.
    func path(of name: String) throws(PostgresError) -> String {
        let directory = layout.dataDirectory
        let copy = "\(copies)/\(name)"
        if Files.exists(copy) { return copy }
        let former = try RestorePlace(dataDirectory: directory).unarchivedFormerWAL().first { $0.file == name }
        return "\(former?.dataDirectory ?? directory)/pg_wal/\(name)"
    }

    /// Copies files of `pg_wal` into a directory, and syncs them.
    ///
    /// - Parameter isLinked: makes links to the files instead, if both are on the same disk.
    func copyWAL(_ files: [String], to place: String, isLinked: Bool = false) async -> CommandEnd {
        await ChildProcess.run(
            PluginCommand(
                "/bin/sh",
                [
                    "-c",
                    """
                    set -e; place=$1; shift; new="$place.new"; rm -rf "$new"; trap 'rm -rf "$new"' EXIT; mkdir -p "$place" "$new"
                    \(isLinked ? "cp -l -- \"$@\" \"$new/\" || " : "")cp -- "$@" "$new/"; sync "$new"/*; mv -f -- "$new"/* "$place/"; sync "$place"
                    """, "sh", place,
                ] + files.map { "\(layout.dataDirectory)/pg_wal/\($0)" }, deadline: .seconds(60)), logger: logger)
    }
}
