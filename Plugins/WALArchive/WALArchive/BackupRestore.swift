import ChildProcesses
import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import SystemServices

/// Copies a backup out of the archive, and checks the copy.
struct BackupRestore: Sendable {
    let backup: BaseBackup
    let cluster: ClusterDirectory
    /// The backup itself, after those that it adds to.
    let chain: [BaseBackup]

    /// Throws if a backup that this one needs is gone.
    init(_ backup: BaseBackup, _ cluster: ClusterDirectory, among all: [BaseBackup]) throws(PluginFailure) {
        self.backup = backup
        self.cluster = cluster
        var chain = [backup]
        while let base = chain[0].base {
            guard let found = all.first(where: { $0.name == base && $0.isComplete }), !chain.contains(found) else {
                throw PluginFailure("the backup \(backup.name) needs \(base), which is not in the archive any more")
            }
            chain.insert(found, at: 0)
        }
        self.chain = chain
    }

    private var step: String { "restoring the backup \(backup.name)" }

    func run(_ context: JobContext) async throws(PluginFailure) {
        try await checkVersion(context)
        let target = context.dataDirectory
        let data = cluster.place(of: backup.name) + "/data"
        let places = try await inTime(.seconds(60), cluster.backups) { () throws(PluginFailure) in
            try requireRoom(target)
            return try tablespaces(data, context.outside.tablespaces)
        }
        context.logger.info("restoring the backup \(backup.name) of \(backup.member) to \(target)")
        context.progress(JobProgress(step: step, totalBytes: backup.bytes))
        do throws(PluginFailure) {
            try await copyAll(data, target, places, context)
        } catch {
            // The next attempt needs them empty. What is in the data directory is the caller's.
            if !places.isEmpty { await BackupMaker.remove(places.map(\.target), context) }
            throw error
        }
    }

    private func copyAll(
        _ data: String, _ target: String, _ places: [Place], _ context: JobContext
    ) async throws(PluginFailure) {
        if backup.isPacked {
            try await PackedBackup(
                backup: backup, place: cluster.place(of: backup.name), form: FileForm(keys: cluster.keys)
            )
            .restore(to: target, step: step, context)
        } else if chain.count == 1 {
            try await copy(data, target, context)
        } else {
            try await combine(target, places, context)
        }
        for place in places where chain.count == 1 { try await copy(place.source, place.target, context) }
        try await inTime(.seconds(60), target) { () throws(PluginFailure) in
            for place in places {
                let link = "\(target)/pg_tblspc/\(place.name)"
                unlink(link)
                guard symlink(place.target, link) == 0 else { throw .file("write", link) }
            }
        }
        try await Self.verify(target, step: "checking the restored backup \(backup.name)", of: total, context)
    }

    /// The size of the copy, if it is known and in one place.
    private var total: UInt64? { chain.count == 1 && backup.tablespaces.isEmpty ? backup.bytes : nil }

    /// Compares all files with the manifest.
    static func verify(_ data: String, step: String, of total: UInt64?, _ context: JobContext)
        async throws(PluginFailure)
    {
        let program = context.binary("pg_verifybackup")
        if let failure = await context.runReading(program, ["--quiet", "--", data], step: step, of: total) {
            throw PluginFailure("pg_verifybackup \(failure)")
        }
    }

    private func checkVersion(_ context: JobContext) async throws(PluginFailure) {
        let version = try await Self.serverVersion(context)
        guard version == backup.version else {
            throw PluginFailure(
                "the backup \(backup.name) is from PostgreSQL \(backup.version), but postgresql.bin_dir has \(version)")
        }
    }

    /// The major version of the programs in `bin_dir`.
    static func serverVersion(_ context: JobContext) async throws(PluginFailure) -> Int {
        let lines = LineTail()
        let end = await context.run(PluginCommand(context.binary("postgres"), ["--version"], deadline: .seconds(30))) {
            lines.add($0)
        }
        guard end.isSuccess else {
            throw PluginFailure("\(context.binary("postgres")) \(end.explanation)\(lines.suffix)")
        }
        // `postgres (PostgreSQL) 15.14 (Debian ...)`
        let words = lines.all.joined(separator: " ").split(separator: " ")
        guard let version = words.dropFirst(2).first.flatMap({ Int($0.prefix { $0.isNumber }) }) else {
            throw PluginFailure("\(context.binary("postgres")) does not report its version")
        }
        return version
    }

    /// Throws if the data does not fit. Tablespaces may lie on other disks, so nothing is known of a backup with them.
    private func requireRoom(_ target: String) throws(PluginFailure) {
        let size = chain.reduce(0) { $0 + min($1.bytes, 1 << 56) }
        guard backup.tablespaces.isEmpty, let free = freeSpace(of: target), free < size else { return }
        throw PluginFailure(
            "the backup \(backup.name) has \(FreeSpace.size(size)), but the disk of \(target) has only \(FreeSpace.size(free)) left"
        )
    }

    private struct Place: Sendable {
        /// Of the link in `pg_tblspc`.
        var name: String
        var source: String
        var target: String
    }

    private func tablespaces(_ data: String, _ wanted: [String: String]) throws(PluginFailure) -> [Place] {
        var places: [Place] = []
        for name in try fileNames(in: data + "/pg_tblspc") ?? [] {
            guard
                let number = SystemFiles.linkTarget("\(data)/pg_tblspc/\(name)").flatMap({ Tablespace.number($0, "") }),
                backup.tablespaces.indices.contains(number - 1)
            else { throw PluginFailure("\(data)/pg_tblspc/\(name) is not one of the backup's tablespaces") }
            let location = backup.tablespaces[number - 1]
            let target = wanted[location] ?? location
            guard (try fileNames(in: target) ?? []).isEmpty else {
                throw PluginFailure(
                    "\(target), where a tablespace belongs, is not empty: empty it, or specify another directory in tablespace_mapping"
                )
            }
            places.append(
                Place(name: name, source: "\(cluster.place(of: backup.name))/tablespaces/\(number)", target: target))
        }
        return places
    }

    private func copy(_ source: String, _ target: String, _ context: JobContext) async throws(PluginFailure) {
        let script = #"umask 077 && mkdir -p -- "$2" && chmod 700 -- "$2" && exec cp -RPp -- "$1/." "$2/""#
        if let failure = await context.runReading(
            "/bin/sh", ["-c", script, "sh", source, target], step: step, of: total)
        {
            throw PluginFailure("copying \(source) to \(target): cp \(failure)")
        }
    }

    private func combine(_ target: String, _ places: [Place], _ context: JobContext) async throws(PluginFailure) {
        guard places.isEmpty else {
            throw PluginFailure(
                "\(backup.name) is incremental and has tablespaces, which is not supported: restore a full backup")
        }
        let arguments = ["--output=\(target)"] + chain.map { cluster.place(of: $0.name) + "/data" }
        if let failure = await context.runReading(context.binary("pg_combinebackup"), arguments, step: step, of: nil) {
            throw PluginFailure("pg_combinebackup \(failure)")
        }
    }
}
