package import ClusterModel

/// The files in `pg_wal`, and their status for PostgreSQL's archiver.
package enum UnarchivedWAL {
    /// The files that wait for the archiver, oldest first.
    ///
    /// - Parameter includesLast: also the segment with the shutdown checkpoint, which PostgreSQL would archive only once it
    ///   is full. After a failover the new primary archives it under another name.
    package static func files(dataDirectory: String, includesLast: Bool) throws(PostgresError) -> [String] {
        let wal = dataDirectory + "/pg_wal"
        var files = (try Files.names(in: wal + "/archive_status") ?? []).compactMap { name -> String? in
            name.hasSuffix(".ready") ? String(name.dropLast(6)) : nil
        }
        if includesLast, let read = try ControlFile.read(dataDirectory: dataDirectory), read.data.state == .shutDown,
            read.geometry.walSegmentSize >= 1 << 20
        {
            let last = WALSegment(
                read.data.checkpoint, read.data.timeline, size: UInt64(read.geometry.walSegmentSize)
            ).name
            if !files.contains(last), Files.exists("\(wal)/\(last)"),
                !Files.exists("\(wal)/archive_status/\(last).done")
            {
                files.append(last)
            }
        }
        // Histories first, as PostgreSQL does; names of segments are in the order of their positions.
        return files.sorted { ($0.hasSuffix(".history") ? 0 : 1, $0) < ($1.hasSuffix(".history") ? 0 : 1, $1) }
    }

    /// How many files wait for the archiver, and since when the first does, in seconds since 1970. It cannot wait for longer
    /// than the server has run.
    package static func queue(dataDirectory: String) throws(PostgresError) -> (count: Int, since: Int64)? {
        let status = dataDirectory + "/pg_wal/archive_status/"
        let times = try files(dataDirectory: dataDirectory, includesLast: false).compactMap {
            Files.facts("\(status)\($0).ready")?.modified
        }
        let started = PostmasterFile.read(dataDirectory: dataDirectory)?.startTime ?? 0
        return times.min().map { (times.count, max($0, started)) }
    }

    /// Nil if there is no data, or if its role has changed meanwhile.
    ///
    /// - Parameters:
    ///   - timeline: the least one that the data has reached.
    ///   - finished: earlier timelines whose history files are left out if their status is `done`.
    package static func survey(
        dataDirectory: String, timeline: Timeline?, finished: RangeSet<UInt32> = RangeSet()
    ) throws(PostgresError) -> WALSurvey? {
        let wal = dataDirectory + "/pg_wal"
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory),
            let history = try TimelineAncestry.read(
                dataDirectory: dataDirectory,
                timeline: max(control.timeline, control.minimumRecoveryTimeline, timeline ?? control.timeline))
        else { return nil }
        var survey = WALSurvey(
            systemIdentifier: control.systemIdentifier, history: history.ancestry,
            segmentSize: UInt64(geometry.walSegmentSize))
        // A backup has its source's control file, and may lack WAL up to the positions in it.
        if !Files.exists(dataDirectory + "/backup_label") {
            survey.isPrimary = ![.inArchiveRecovery, .shutDownInRecovery].contains(control.state)
            survey.end = survey.isPrimary ? control.checkpoint : control.minimumRecoveryEnd
        }
        let (marks, leftOut) = try marks(in: wal) { $0 < history.ancestry.timeline && finished.contains($0.number) }
        for name in try Files.names(in: wal) ?? [] {
            if let number = TimelineAncestry.timeline(ofFile: name) {
                if leftOut.contains(number) { continue }
                if try TimelineNumbers.isPlaceholder(name, in: wal) { survey.placeholders.insert(name) }
            }
            guard UInt32(name.prefix(8), radix: 16) != nil else { continue }
            survey.files[name] =
                marks.contains(name + ".ready") ? .ready : marks.contains(name + ".done") ? .done : .unmarked
            guard name.hasSuffix(".backup"), let text = try Files.readText("\(wal)/\(name)") else { continue }
            let label = BackupLabel(text)
            if let start = label.start, label["LABEL"] != "matriarch standby",
                survey.range(of: String(name.prefix(24))) != nil
            {
                survey.backups.append(start)
            }
        }
        survey.backups.sort()
        survey.orphans = marks.filter { $0.hasSuffix(".ready") }.map { String($0.dropLast(6)) }.filter {
            survey.files[$0] == nil && Files.exists("\(wal)/archive_status/\($0).ready")
        }
        survey.free = DiskSpace.free(wal) ?? .max
        return try ControlFile.read(dataDirectory: dataDirectory)?.data.state == control.state ? survey : nil
    }

    /// The names in `archive_status`, except for the finished history files that are `done`, whose timelines come separately.
    private static func marks(
        in wal: String, isFinished: (Timeline) -> Bool
    ) throws(PostgresError) -> (names: Set<String>, leftOut: Set<Timeline>) {
        var names: Set<String> = []
        var leftOut: Set<Timeline> = []
        for name in try Files.names(in: wal + "/archive_status") ?? [] {
            if let number = TimelineAncestry.timeline(ofFile: name, followedBy: ".done"), isFinished(number) {
                leftOut.insert(number)
            } else {
                names.insert(name)
            }
        }
        leftOut.subtract(names.compactMap { TimelineAncestry.timeline(ofFile: $0, followedBy: ".ready") })
        return (names, leftOut)
    }

    /// From where the WAL of stopped data may be read: by its recovery, or through a slot, as for a rewind. Zero if that is not
    /// known.
    package static func neededFrom(dataDirectory: String) -> LSN {
        guard !Files.exists(dataDirectory + "/backup_label"),
            let redo = try? ControlFile.read(dataDirectory: dataDirectory)?.geometry.redo,
            let slots = try? Files.list(dataDirectory + "/pg_replslot")
        else { return .zero }
        return slots.filter { $0 != ArchiveProgress.slot }.reduce(redo) { needed, slot in
            guard let start = restartPosition(of: slot, dataDirectory: dataDirectory) else { return .zero }
            return start == .zero ? needed : min(needed, start)
        }
    }

    /// A slot's `restart_lsn`; nil if its file has another layout than in PostgreSQL 13 to 18. No program of PostgreSQL prints it.
    private static func restartPosition(of slot: String, dataDirectory: String) -> LSN? {
        Files.read("\(dataDirectory)/pg_replslot/\(slot)/state", at: 0, count: 104)?.withUnsafeBytes { bytes in
            guard bytes.count == 104, (2...5).contains(bytes.loadUnaligned(fromByteOffset: 8, as: UInt32.self)),
                bytes[16...].starts(with: slot.utf8)
            else { return nil }
            return LSN(bytes.loadUnaligned(fromByteOffset: 96, as: UInt64.self))
        }
    }

    /// Moves a file out of `pg_wal`, with its status. Throws if the directory is on another file system.
    package static func move(_ file: String, to directory: String, dataDirectory: String) throws(PostgresError) {
        try Files.makeDirectory(directory, mode: 0o700)
        try Files.move("\(dataDirectory)/pg_wal/\(file)", to: "\(directory)/\(file)")
        try removeStatus(of: file, dataDirectory: dataDirectory)
    }

    package static func removeStatus(of file: String, dataDirectory: String) throws(PostgresError) {
        for ending in [".ready", ".done"] {
            try Files.remove("\(dataDirectory)/pg_wal/archive_status/\(file)\(ending)")
        }
    }

    /// Whether a file from the archive is the same as the member's. If the member has none, a segment of full size counts.
    package static func isSame(_ archived: String, as own: String, dataDirectory: String) throws(PostgresError) -> Bool
    {
        // The agent writes the files of ancestors from a later history, in its own layout.
        if own.hasSuffix(".history"), let text = try Files.readText(own) {
            let history = TimelineAncestry(timeline: Timeline(.max), text: text)
            let theirs = try Files.readText(archived).flatMap { TimelineAncestry(timeline: Timeline(.max), text: $0) }
            return history != nil && history == theirs
        }
        let size = Files.facts(archived)?.size
        guard let ownSize = Files.facts(own)?.size else {
            return try ControlFile.read(dataDirectory: dataDirectory).map { size == Int64($0.geometry.walSegmentSize) }
                == true
        }
        return size == ownSize
            && stride(from: 0, to: ownSize, by: 1 << 20).allSatisfy { offset in
                let count = Int(min(1 << 20, ownSize - offset))
                return Files.read(own, at: offset, count: count).map {
                    $0 == Files.read(archived, at: offset, count: count)
                }
                    == true
            }
    }

    package static func hasStatus(_ file: String, dataDirectory: String) -> Bool {
        [".done", ".ready"].contains { Files.exists("\(dataDirectory)/pg_wal/archive_status/\(file)\($0)") }
    }

    /// Gives a file to PostgreSQL's archiver, or takes it away.
    package static func mark(_ file: String, as status: WALSurvey.Status, dataDirectory: String) throws(PostgresError) {
        let path = dataDirectory + "/pg_wal/archive_status/" + file
        let (old, new) = status == .ready ? (".done", ".ready") : (".ready", ".done")
        if Files.exists(path + old) {
            try Files.move(path + old, to: path + new)
        } else {
            try Files.replace(path + new, with: [], mode: 0o600)
        }
    }

    package static func markArchived(_ file: String, dataDirectory: String) throws(PostgresError) {
        try mark(file, as: .done, dataDirectory: dataDirectory)
    }

    /// After a rewind or a copy, the queue is the source's. That member archives it.
    package static func clearQueue(dataDirectory: String) throws(PostgresError) {
        try ArchiverQueue(dataDirectory: dataDirectory).returnWithheld()
        for file in try files(dataDirectory: dataDirectory, includesLast: false) {
            try markArchived(file, dataDirectory: dataDirectory)
        }
    }
}
