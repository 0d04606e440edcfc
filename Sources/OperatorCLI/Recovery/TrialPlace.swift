import AgentConfiguration
import ArgumentParser
import ClusterModel
import PluginInterfaces
import PostgresControl

/// The directories of a recovery that runs beside the cluster.
struct TrialPlace: Sendable {
    /// For the server's configuration and log, and the notes of the recovery.
    let directory: String
    let data: String
    /// Nil in a rehearsal, which keeps everything in `directory`.
    let restore: RestorePlace?

    init(rehearsal directory: String) {
        self.directory = directory
        data = directory + "/data"
        restore = nil
    }

    /// Throws if nothing is staged.
    init(_ restore: RestorePlace) throws {
        guard let staged = try restore.staged() else { throw CommandFailure("no data is staged in \(restore.root)") }
        directory = Self.directory(of: restore)
        data = staged.path
        self.restore = restore
    }

    static func directory(of restore: RestorePlace) -> String { restore.root + "/trial" }

    /// The directory for a tablespace. It may not exist yet, but its parent does.
    func tablespace(id: String?, location: String) throws -> String {
        if let restore { return try restore.stagedTablespace(id: id, location: location) }
        try Files.makeDirectory(directory + "/tablespaces", mode: 0o700)
        return "\(directory)/tablespaces/\(id ?? location.replacing("/", with: "_"))"
    }

    /// Throws if a disk of the data has less free space than the reserve. The replay can make the data any number of times
    /// larger than its backup, and the cluster's server crashes if it shares a disk that becomes full. Blocks.
    func requireFreeSpace(reserve: UInt64 = 512 << 20) throws {
        guard let disk = DiskSpace.spaces(of: data).first(where: { $0.bytes < reserve }) else { return }
        throw CommandFailure(
            "stopping the recovery, because the disk of \(disk.path) has only \(FreeSpace.size(disk.bytes)) free: free disk "
                + "space, or use another host")
    }

    // MARK: - Tablespaces that the WAL creates

    /// Nil in a rehearsal.
    var mounts: TablespaceMounts? { restore.map { _ in TablespaceMounts(place: self) } }

    /// A `restore_command` that passes each file of another one through ``screen(file:before:)``.
    ///
    /// - Parameter timeline: the one that a hot standby follows.
    func screening(_ command: String, stop: RecoveryTarget?, timeline: Timeline? = nil) -> String {
        var words = ["wal", "redirect"] + (restore.map { ["--restore", $0.live.path] } ?? ["--rehearsal", directory])
        if case .position(let position)? = stop { words += ["--before", position.description] }
        if let timeline { words += ["--timeline", timeline.description] }
        // After a status above 125, PostgreSQL stops instead of taking the file for missing.
        return "(\(command)) && { \(RecoveryHost.ownCommand(words)) --name %f %p || exit 200; }"
    }

    /// Keeps the tablespaces that a WAL file creates away from the live ones. Blocks.
    ///
    /// A rehearsal hides their locations in its copy of the WAL. A restore changes no WAL, and notes which mounts it needs.
    func screen(file: String, before stop: LSN?) throws {
        let start = try BackupLabel(dataDirectory: data)?.start ?? .zero
        for creation in try TablespaceRecords.find(inFile: file, hiding: restore == nil, notes: directory)
        where creation.position >= start && creation.position < stop ?? LSN(.max) {
            let link = "\(data)/pg_tblspc/\(creation.id)"
            if let mounts {
                try mounts.add(creation)
            } else if !Files.exists(link) {
                let place = try tablespace(id: String(creation.id), location: creation.location)
                try Files.makeDirectory(place, mode: 0o700)
                try Files.link(link, to: place)
            }
        }
    }

    /// PostgreSQL replays the WAL in the data directory if the archive does not have it. Blocks.
    func screenOwnWAL() throws {
        for name in try Files.list(data + "/pg_wal")?.sorted() ?? [] where name.utf8.count == 24 {
            try screen(file: "\(data)/pg_wal/\(name)", before: nil)
        }
    }
}

/// `matriarch wal redirect`, which PostgreSQL calls during a recovery beside the cluster.
struct WALRedirectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "redirect", _superCommandName: "matriarch wal",
        abstract:
            "Keep the replay of a WAL file from using the tablespaces or filling the disks of the running cluster.",
        shouldDisplay: false)

    @Option(help: "The live data directory of an in-place restore.") var restore: String?
    @Option(help: "The directory of a rehearsal.") var rehearsal: String?
    @Option(help: "The WAL position at which the recovery stops.") var before: String?
    @Option(help: "The timeline that a hot standby follows.") var timeline: UInt32?
    @Option(help: "The name of the WAL file.") var name = ""
    @Argument(help: "The WAL file.") var path: String

    func run() throws {
        let place = try restore.map { try TrialPlace(RestorePlace(dataDirectory: $0)) }
        guard let place = place ?? rehearsal.map(TrialPlace.init(rehearsal:)) else {
            throw CommandFailure("specify --restore or --rehearsal", status: 2)
        }
        try place.requireFreeSpace()
        try place.screen(file: path, before: before.flatMap { LSN(text: $0) })
        try place.mounts?.requireMounted()
        guard let timeline, let size = Files.facts(path)?.size,
            let segment = WALSegment(named: name, size: UInt64(size))
        else { return }
        try TimelineAncestry.read(dataDirectory: place.data, timeline: Timeline(timeline))?.ancestry
            .provideAncestors(of: segment, at: AbsolutePath.of(path), dataDirectory: place.data)
    }
}
