import ClusterModel
package import ConfigurationTree
import Glibc
package import PluginInterfaces

/// The archive that comes with Matriarch: a directory, or a pair of commands. The section is `wal_archive`.
package struct WALArchivePlugin: WALArchiveFactory {
    package init() {}

    package func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] {
        ArchiveSettings.read(section).complaints
    }

    package func makeArchive(
        _ section: ConfigurationNode, scope: String,
        run: @escaping @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd
    ) throws(ConfigurationComplaints) -> any WALArchive {
        try archive(section, scope, run)
    }

    package func makeBootstrapMethod(
        _ archive: ConfigurationNode, scope: String, _ section: ConfigurationNode?, fetchCommand: String
    ) throws(ConfigurationComplaints) -> any BootstrapMethod {
        try RestoredCluster(scope: scope, section, fetchCommand: fetchCommand) {
            scope throws(ConfigurationComplaints) in
            try self.archive(archive, scope)
        }
    }

    package func makeReplicaMethod(
        _ archive: ConfigurationNode, scope: String
    ) throws(ConfigurationComplaints) -> any ReplicaCreationMethod {
        RestoredReplica(archive: try self.archive(archive, scope))
    }

    private func archive(
        _ section: ConfigurationNode, _ scope: String,
        _ run: @escaping @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd = { _, _ in
            .notStarted("no command is expected here")
        }
    ) throws(ConfigurationComplaints) -> Archive {
        let (settings, complaints) = ArchiveSettings.read(section)
        if complaints.containsError { throw ConfigurationComplaints(complaints) }
        var root: String?
        let place: any ArchivePlace
        switch settings.place {
        case .directory(let directory):
            root = directory
            place = DirectoryPlace(
                directory: ArchiveDirectory(
                    root: directory, scope: scope, form: settings.form, timeout: settings.timeout))
        case .commands(let push, let fetch):
            place = CommandPlace(push: push, fetch: fetch, timeout: settings.timeout, run: run)
        }
        return Archive(
            place: place, ahead: settings.fetchAhead,
            roots: ArchiveRoots(
                wal: root, backups: settings.backupDirectory ?? root, scope: scope, form: settings.form),
            maximumRate: settings.maximumRate)
    }
}

/// Where the files are.
protocol ArchivePlace: Sendable {
    /// Of each file.
    var timeout: Duration { get set }
    func push(_ path: String, _ name: ArchivedName, of identifier: UInt64) async throws(PluginFailure)
    func fetch(_ name: ArchivedName, to path: String, of identifier: UInt64) async throws(PluginFailure) -> Bool
    /// The same place, for the member with this data.
    func knowing(_ dataDirectory: String) -> any ArchivePlace
}

struct Archive: WALArchive {
    let place: any ArchivePlace
    /// How many segments are fetched before recovery asks for them.
    let ahead: Int
    var roots: ArchiveRoots
    /// Of base backups.
    let maximumRate: String?

    func push(_ path: String, name: String, dataDirectory: String) async throws(PluginFailure) {
        try await place.knowing(dataDirectory).push(path, try archived(name), of: try identifier(dataDirectory))
        // Recovery that ended at a target did not ask for all of them.
        guard access(dataDirectory + "/standby.signal", F_OK) != 0 else { return }
        let store = FetchedAhead(dataDirectory: dataDirectory)
        if store.isKept() { store.dismissFetcher() }
        await tellReader(of: dataDirectory, isReading: false)
    }

    func fetch(_ name: String, to path: String, dataDirectory: String) async throws(PluginFailure) -> Bool {
        let name = try archived(name)
        let store = FetchedAhead(dataDirectory: dataDirectory)
        // pg_rewind reads backwards and wants no new files in the data directory, and the agent wants to see the archive itself.
        let isReplayed = Self.isReplayed(name, at: path)
        var isFound = false
        defer { if isReplayed, !isFound { store.dismissFetcher() } }
        // One timeout for both attempts, because a promotion waits for them.
        let deadline = ContinuousClock.now + place.timeout
        if isReplayed { isFound = await store.deliver(name, to: path, until: deadline) }
        if !isFound {
            let left = deadline - .now
            guard left > .zero else { throw PluginFailure("the archive does not respond") }
            var place = place.knowing(dataDirectory)
            // In whole seconds, for the message.
            place.timeout = .seconds(left.seconds.rounded(.up))
            isFound = try await place.fetch(name, to: path, of: try identifier(dataDirectory))
        }
        if isReplayed, isFound { await tellReader(of: dataDirectory, isReading: true) }
        return isFound
    }

    private static func isReplayed(_ name: ArchivedName, at path: String) -> Bool {
        name.kind == .segment && path.hasSuffix("/RECOVERYXLOG")
    }

    private func tellReader(of dataDirectory: String, isReading: Bool) async {
        guard let reader = BackupReader(dataDirectory: dataDirectory) else { return }
        try? await inTime(.seconds(2), reader.path) {
            if isReading { reader.renew() } else { BackupReader.release(dataDirectory: dataDirectory) }
        }
    }

    func wantsMore(after name: String, at path: String, dataDirectory: String) -> Bool {
        guard let name = ArchivedName(name), Self.isReplayed(name, at: path),
            !FetchedAhead(dataDirectory: dataDirectory).isKept()
        else { return false }
        return fetcher(dataDirectory).map { $0.room > 0 } ?? false
    }

    func fetchAhead(of name: String, dataDirectory: String) async {
        if let name = ArchivedName(name) { await fetcher(dataDirectory)?.run(after: name) }
    }

    func fetcher(_ dataDirectory: String) -> SegmentFetcher? {
        guard ahead > 0, let identifier = try? identifier(dataDirectory), let size = segmentSize(dataDirectory) else {
            return nil
        }
        return SegmentFetcher(
            place: place, identifier: identifier, dataDirectory: dataDirectory, segmentSize: size, depth: ahead)
    }

    private func archived(_ name: String) throws(PluginFailure) -> ArchivedName {
        guard let found = ArchivedName(name) else { throw PluginFailure("'\(name)' is not a valid WAL file name") }
        return found
    }

    /// The first number in the control file of every version.
    private func identifier(_ dataDirectory: String) throws(PluginFailure) -> UInt64 {
        let path = dataDirectory + "/global/pg_control"
        guard let bytes = try ByteSource(path)?.read(8), bytes.count == 8 else {
            throw PluginFailure(
                "there is no \(path): run this in the data directory, as PostgreSQL does, or specify the directory with --data-dir"
            )
        }
        return bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private func segmentSize(_ dataDirectory: String) -> UInt64? {
        for name in (try? fileNames(in: dataDirectory + "/pg_wal")) ?? [] {
            guard ArchivedName(name)?.kind == .segment || name == "RECOVERYXLOG",
                let bytes = try? ByteSource("\(dataDirectory)/pg_wal/\(name)")?.read(SegmentHeader.size),
                let header = SegmentHeader(bytes)
            else { continue }
            return header.segmentSize
        }
        return nil
    }
}
