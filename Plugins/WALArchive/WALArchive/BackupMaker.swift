import ChildProcesses
import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import Synchronization
import SystemServices

/// Makes base backups with pg_basebackup.
struct BackupMaker: Sendable {
    let roots: ArchiveRoots
    let maximumRate: String?

    private static let patience = Duration.seconds(60)

    func make(_ order: BackupOrder, _ context: JobContext) async throws(PluginFailure) -> BaseBackup {
        guard let upstream = context.upstream else { throw PluginFailure("there is no member to copy from") }
        if order.isIncremental, !order.tablespaces.isEmpty {
            throw PluginFailure("incremental backups of a cluster with tablespaces are not supported: make a full one")
        }
        let isEncrypted = !roots.form.keys.isEmpty
        if isEncrypted, !order.tablespaces.isEmpty {
            throw PluginFailure(
                "base backups of a cluster with tablespaces cannot be encrypted: use another archive, without encryption_key_file"
            )
        }
        let cluster = try roots.cluster(order.systemIdentifier)
        var new = BaseBackup(name: "", systemIdentifier: order.systemIdentifier)
        new.member = upstream.name
        new.startedAt = SystemClock.wallTime()
        new.tablespaces = order.tablespaces
        new.isEncrypted = isEncrypted
        let known = try await onDisk { () throws(PluginFailure) in
            order.isIncremental ? try cluster.content(on: context.clusterTimeline).backups : try cluster.listBackups()
        }
        if order.isIncremental { new.base = try base(among: known).name }
        new.isPacked = isEncrypted || compresses(order, beside: known)
        // Left by processes that were killed. They may fill the disk.
        let dead = known.filter { !$0.isComplete && !$0.isRunning && !$0.isUnreadable }.map {
            cluster.place(of: $0.name)
        }
        if !dead.isEmpty { await Self.remove(dead, context) }
        var givenUp: String?
        // A directory is never given up.
        while true {
            let backup = try await onDisk { [new, givenUp] () throws(PluginFailure) in
                try begin(new, order, cluster, after: givenUp)
            }
            if let made = try await take(backup, order, from: upstream, cluster, context) { return made }
            givenUp = backup.name
            new.isPacked = false
            new.startedAt = SystemClock.wallTime()
        }
    }

    /// The upstream keeps the WAL for a tar file until the end of its copy. Returns nil if it cannot: a directory streams that WAL.
    /// An encrypted backup has no other form, and fails.
    private func copyWhileWALIsKept(
        _ upstream: Upstream, _ backup: BaseBackup, _ cluster: ClusterDirectory, _ context: JobContext
    ) async throws(PluginFailure) -> PackedBackup.Written? {
        guard backup.isPacked else { return try await copy(upstream, backup, cluster, context) }
        enum End {
            case copied(Result<PackedBackup.Written, PluginFailure>)
            case objected(String)
        }
        let end = await withTaskGroup(of: End?.self) { group in
            group.addTask {
                do throws(PluginFailure) {
                    return .copied(.success(try await copy(upstream, backup, cluster, context)))
                } catch {
                    return Self.namesSegment(error) ? .objected(error.description) : .copied(.failure(error))
                }
            }
            group.addTask { await context.watchUpstreamRoom(!backup.isEncrypted).map(End.objected) }
            defer { group.cancelAll() }
            for await case let end? in group { return end }
            return .copied(.failure(PluginFailure("it was cancelled")))
        }
        switch end {
        case .copied(let result): return try result.get()
        case .objected(let why):
            if Task.isCancelled { throw PluginFailure("it was cancelled") }
            if backup.isEncrypted {
                throw PluginFailure(
                    "\(upstream.name) cannot retain the WAL until the end of an encrypted backup: \(why)")
            }
            context.logger.warning(
                "restarting the backup without compression, so that \(upstream.name) need not retain WAL: \(why)")
            return nil
        }
    }

    /// Whether a failure names a WAL segment. In any language, a server does so if it has not kept the WAL until the end of a tar
    /// stream, as with `max_slot_wal_keep_size`.
    static func namesSegment(_ failure: PluginFailure) -> Bool {
        failure.description.split { !$0.isHexDigit }.contains { ArchivedName(String($0))?.kind == .segment }
    }

    /// PostgreSQL writes only one tablespace to a pipe, and combines only directories.
    func compresses(_ order: BackupOrder, beside known: [BaseBackup]) -> Bool {
        let hasChains = order.isIncremental || known.contains { $0.base != nil }
        return order.mayCompress && roots.form.level != nil && order.tablespaces.isEmpty && !hasChains
    }

    /// The backup that an incremental one adds to.
    func base(among known: [BaseBackup]) throws(PluginFailure) -> BaseBackup {
        guard let base = known.newest else {
            throw PluginFailure(
                "there is no backup yet on which an incremental backup could be based: make a full one first")
        }
        guard base.version >= 17 else {
            throw PluginFailure("incremental backups need PostgreSQL 17 or later; this cluster has \(base.version)")
        }
        if !roots.form.keys.isEmpty || base.isEncrypted {
            throw PluginFailure("PostgreSQL cannot base an incremental backup on an encrypted backup: make a full one")
        }
        if base.isPacked {
            throw PluginFailure(
                "an incremental backup cannot be based on the compressed backup \(base.name): set summarize_wal = on, and "
                    + "make a full one, which is then not compressed")
        }
        return base
    }

    /// Returns nil if the backup was given up, and has to be taken as a directory.
    private func take(
        _ backup: BaseBackup, _ order: BackupOrder, from upstream: Upstream, _ cluster: ClusterDirectory,
        _ context: JobContext
    ) async throws(PluginFailure) -> BaseBackup? {
        let place = cluster.place(of: backup.name)
        let life = Task {
            while (try? await Task.sleep(for: .seconds(20), tolerance: .seconds(5))) != nil {
                do throws(PluginFailure) {
                    try await onDisk { () throws(PluginFailure) in try Self.showLife(backup, place) }
                } catch {
                    context.logger.warning("\(error)")
                }
            }
        }
        defer { life.cancel() }
        func discard() async {
            // A new sign of life would keep the directory from being removed.
            life.cancel()
            await life.value
            await Self.remove([place], context)
        }
        do throws(PluginFailure) {
            guard let written = try await copyWhileWALIsKept(upstream, backup, cluster, context) else {
                await discard()
                return nil
            }
            var made = backup
            made.bytes = written.bytes
            made.storedBytes = written.storedBytes
            if backup.isPacked {
                made.version =
                    if let known = order.version { known } else { try await BackupRestore.serverVersion(context) }
            }
            if order.isChecked { try await Self.check(made, at: place, roots.form, context) }
            return try await onDisk { [made] () throws(PluginFailure) in
                try finish(made, written.endOfManifest, cluster)
            }
        } catch {
            await discard()
            throw error
        }
    }

    /// Checks the files of a backup in the archive.
    static func check(_ backup: BaseBackup, at place: String, _ form: FileForm, _ context: JobContext)
        async throws(PluginFailure)
    {
        if backup.isPacked { return try await PackedBackup(backup: backup, place: place, form: form).check(context) }
        try await BackupRestore.verify(
            place + "/data", step: "checking the backup \(backup.name)", of: backup.bytes, context)
    }

    private func onDisk<Value: Sendable>(
        _ work: @escaping @Sendable () throws(PluginFailure) -> Value
    ) async throws(PluginFailure) -> Value {
        try await inTime(Self.patience, roots.backups ?? "", work)
    }

    /// Makes the backup's directory, which gives it its name. Throws if there is another one that is being made.
    private func begin(
        _ new: BaseBackup, _ order: BackupOrder, _ cluster: ClusterDirectory, after givenUp: String?
    ) throws(PluginFailure) -> BaseBackup {
        guard let root = roots.backups else { return new }
        try ArchiveRoots.require(root)
        let seen = order.dataDirectory.map(KnownDirectories.init)
        let directory = "\(root)/\(roots.scope)/\(cluster.identifier)"
        try seen?.require(directory)
        defer { seen?.note(directory) }
        var backup = new
        var place = ""
        // Another member may have begun one in the same second.
        for second in 0..<10 where place.isEmpty {
            backup.name = BackupName.name(at: new.startedAt + .seconds(second))
            let path = cluster.place(of: backup.name)
            try makeDirectories(for: path, below: root)
            try roots.form.require(in: directory)
            if mkdir(path, 0o700) == 0 {
                place = path
            } else if errno != EEXIST {
                throw .file("create", path)
            }
        }
        guard !place.isEmpty else { throw PluginFailure("\(cluster.backups) has ten backups that were begun just now") }
        try Self.showLife(backup, place)
        // After our own sign: of two that begin at once, at least one sees the other.
        let known = try cluster.listBackups()
        let running = known.first { $0.isRunning && $0.name < backup.name && $0.name != givenUp }
        var problem = running.map { "the backup \($0.name) of \($0.member) is being made" }
        if problem == nil, !order.isIncremental,
            let size = order.bytes.map({ Self.room(for: $0, backup, after: known) }), let free = freeSpace(of: place),
            free < size
        {
            problem =
                "the backup needs \(backup.isPacked ? "up to " : "")\(FreeSpace.size(size)), but \(root) has only \(FreeSpace.size(free)) left"
        }
        if let problem {
            unlink("\(place)/\(BackupRecord.alive)")
            rmdir(place)
            throw PluginFailure(problem)
        }
        return backup
    }

    /// The space that data of this size will take: as the last compressed backup suggests, with a quarter to spare.
    static func room(for size: UInt64, _ new: BaseBackup, after known: [BaseBackup]) -> UInt64 {
        guard new.isPacked, let last = known.last(where: { $0.storedBytes != nil }), let stored = last.storedBytes
        else {
            return size
        }
        let share = 1.25 * Double(stored) / Double(max(1, last.bytes))
        return share < 1 ? UInt64(Double(size) * share) : size
    }

    private static func showLife(_ backup: BaseBackup, _ place: String) throws(PluginFailure) {
        let file = try ByteTarget("\(place)/\(BackupRecord.alive)", .replacing)
        try file.write(Array(BackupRecord.sign(backup).utf8))
        _ = try file.finish()
    }

    private func copy(
        _ upstream: Upstream, _ backup: BaseBackup, _ cluster: ClusterDirectory, _ context: JobContext
    ) async throws(PluginFailure) -> PackedBackup.Written {
        let place = cluster.place(of: backup.name)
        var arguments = [
            "--dbname=\(upstream.connectionString)", "--checkpoint=fast", "--progress", "--verbose", "--no-password",
            "--label=matriarch \(backup.name)",
        ]
        arguments +=
            backup.isPacked
            ? ["--pgdata=-", "--format=tar", "--wal-method=fetch"] : ["--pgdata=\(place)/data", "--wal-method=stream"]
        if let maximumRate { arguments.append("--max-rate=\(maximumRate)") }
        if let base = backup.base { arguments.append("--incremental=\(cluster.place(of: base))/data/backup_manifest") }
        for (index, location) in backup.tablespaces.enumerated() {
            let target = "\(place)/tablespaces/\(index + 1)"
            arguments.append(
                "--tablespace-mapping="
                    + [location, target].map { $0.replacing("=", with: "\\=") }.joined(separator: "="))
        }
        let command = PluginCommand(
            context.binary("pg_basebackup"), arguments, environment: upstream.programEnvironment)
        let tail = LineTail()
        let size = Mutex<UInt64>(0)
        let step = "backup \(backup.name) of \(upstream.name)"
        context.progress(JobProgress(step: step))
        let note: @Sendable (String) -> Void = { line in
            guard let seen = BackupProgress(line) else { return tail.add(line) }
            size.withLock { $0 = seen.doneBytes }
            context.progress(JobProgress(step: step, doneBytes: seen.doneBytes, totalBytes: seen.totalBytes))
        }
        let end: CommandEnd
        var written = PackedBackup.Written()
        if backup.isPacked {
            (end, written) = try await PackedBackup(backup: backup, place: place, form: roots.form)
                .make(command, upstream.connectionString, context, note)
        } else {
            end = await context.run(command, note)
            written.bytes = size.withLock { $0 }
        }
        guard end.isSuccess else {
            // As after an in-place restore: the restored data may lack summaries of the WAL that it has replayed.
            let remedy = tail.suffix.contains("WAL summaries are required") ? "; make a full backup first" : ""
            throw PluginFailure("pg_basebackup from \(upstream.name) \(end.explanation)\(tail.suffix)\(remedy)")
        }
        return written
    }

    /// Describes the backup, which makes it complete.
    private func finish(
        _ made: BaseBackup, _ endOfManifest: String, _ cluster: ClusterDirectory
    ) throws(PluginFailure) -> BaseBackup {
        var backup = made
        let place = cluster.place(of: backup.name)
        let data = place + "/data"
        if let base = backup.base, try !cluster.listBackups().contains(where: { $0.name == base && $0.isComplete }) {
            throw PluginFailure(
                "the backup \(base), on which this incremental backup is based, was removed in the meantime")
        }
        var end: String? = endOfManifest
        if !backup.isPacked {
            guard let version = try ByteSource(data + "/PG_VERSION")?.read(8) else {
                throw PluginFailure("there is no \(data)/PG_VERSION")
            }
            backup.version = Int(String(decoding: version.prefix { $0 != 10 }, as: UTF8.self)) ?? 0
            end = try ByteSource(data + "/backup_manifest").map { source throws(PluginFailure) in
                String(decoding: try source.readLast(4096), as: UTF8.self)
            }
        }
        guard let ranges = end.flatMap(BackupManifest.ranges(inEnd:)), let newest = ranges.first,
            let oldest = ranges.last
        else {
            throw PluginFailure("the manifest of \(place) does not specify which WAL the backup needs")
        }
        backup.timeline = newest.timeline
        backup.start = oldest.start
        backup.end = newest.end
        for name in try fileNames(in: data + "/pg_tblspc") ?? [] {
            let link = "\(data)/pg_tblspc/\(name)"
            guard let number = SystemFiles.linkTarget(link).flatMap({ Tablespace.number($0, place) }) else {
                throw PluginFailure("a tablespace was created meanwhile: make the backup again")
            }
            // The archive may have another path on another host.
            guard unlink(link) == 0, symlink("../../tablespaces/\(number)", link) == 0 else {
                throw .file("write", link)
            }
        }
        backup.finishedAt = SystemClock.wallTime()
        let file = try ByteTarget("\(place)/\(BackupRecord.file)", .new)
        try file.write(Array(BackupRecord.text(backup).utf8))
        guard try file.finish() else { throw PluginFailure("the backup \(backup.name) was made twice") }
        unlink("\(place)/\(BackupRecord.alive)")
        return backup
    }

    /// Not in this task, which may be cancelled. Returns whether all are gone.
    @discardableResult
    static func remove(_ places: [String], _ context: JobContext) async -> Bool {
        let end = await Task { await context.run(PluginCommand("rm", ["-rf", "--"] + places), nil) }.value
        if !end.isSuccess {
            context.logger.warning("cannot remove \(places.joined(separator: ", ")): rm \(end.explanation)")
        }
        return end.isSuccess
    }
}

/// The tablespaces of a backup are numbered in the order of ``BaseBackup/tablespaces``, from 1.
enum Tablespace {
    /// The number in a link of the backup at this place.
    static func number(_ target: String, _ place: String) -> Int? {
        for start in ["\(place)/tablespaces/", "../../tablespaces/"] where target.hasPrefix(start) {
            return Int(target.dropFirst(start.count)).flatMap { $0 > 0 ? $0 : nil }
        }
        return nil
    }
}
