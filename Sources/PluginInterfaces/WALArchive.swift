public import ClusterModel
public import ConfigurationTree

/// Keeps WAL, so that a cluster can be recovered to any moment since a backup.
///
/// `matriarch wal push` and `matriarch wal fetch` use it, as PostgreSQL's `archive_command` and `restore_command`. The
/// names are PostgreSQL's: `00000001000000000000002A`, `00000002.history`.
public protocol WALArchive: Sendable {
    /// Keeps a file. When this returns, the file survives a crash of any host.
    ///
    /// PostgreSQL may ask again for a file that is there already, and so may another member. That succeeds, unless the
    /// content differs: the archive never replaces a file.
    func push(_ path: String, name: String, dataDirectory: String) async throws(PluginFailure)
    /// Writes a file of the archive to this path. Returns false only if the archive certainly does not have it, because
    /// recovery ends there.
    func fetch(_ name: String, to path: String, dataDirectory: String) async throws(PluginFailure) -> Bool
    /// Fetches what recovery will want next, in a process of its own. Returns at once if that is not worth it.
    func fetchAhead(of name: String, dataDirectory: String) async
    /// Whether ``fetchAhead(of:dataDirectory:)`` should run after this file was written to this path.
    func wantsMore(after name: String, at path: String, dataDirectory: String) -> Bool

    /// What the archive has of the cluster with this system identifier; nil: of all clusters that had its name.
    func content(of systemIdentifier: String?) async throws(PluginFailure) -> ArchiveContent
    /// The same for a recovery that follows this timeline; nil: the newest. By default, the timeline is ignored.
    func content(of systemIdentifier: String?, on timeline: Timeline?) async throws(PluginFailure) -> ArchiveContent
    /// Like ``content(of:on:)``, for the agent, which asks several times a minute and deletes nothing because of the answer.
    ///
    /// It needs neither ``ArchiveContent/segments`` nor ``ArchiveContent/formerTimelines``. An archive may
    /// remember what it has listed for some minutes, but must not call a file missing from memory. By default, this is the content.
    func overview(of systemIdentifier: String, on timeline: Timeline?) async throws(PluginFailure) -> ArchiveContent
    /// Like ``fetch(_:to:dataDirectory:)``, for a command that only reads the file and has no data directory. By default, no
    /// file is found, so an archive that lists ``ArchiveContent/segments`` must implement it.
    func copy(_ name: String, of systemIdentifier: String, to path: String) async throws(PluginFailure) -> Bool
    /// The time of the last commit in the archived WAL of this backup's cluster; nil, the default, if it is not known.
    /// ``JobContext/dataDirectory`` is an empty directory for temporary files.
    func lastCommit(of backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) -> WallTime?
    /// Makes a base backup of ``JobContext/upstream``, unless another one is being made. When the task is cancelled, it
    /// removes what it has written.
    func makeBackup(_ order: BackupOrder, _ context: JobContext) async throws(PluginFailure) -> BaseBackup
    /// Checks the files of a backup.
    func verify(_ backup: BaseBackup, _ context: JobContext) async throws(PluginFailure)
    /// Writes a backup to ``JobContext/dataDirectory``, its tablespaces to the places in ``JobContext/outside``.
    func restore(_ backup: BaseBackup, _ context: JobContext) async throws(PluginFailure)
    /// Has the backup count as ``BaseBackup/isInUse`` on all hosts, until the task is cancelled. By default, nothing happens.
    func protect(_ backup: BaseBackup) async
    /// Removes these backups of one cluster, and the WAL that those which stay do not need. Returns how many WAL files went.
    func remove(_ backups: [BaseBackup], _ context: JobContext) async throws(PluginFailure) -> Int
    /// Removes the WAL of a cluster that none of its backups needs, as an interrupted removal leaves it. Returns how many files
    /// went, or would go if `isDry`. By default, none.
    func removeUnneededWAL(
        of systemIdentifier: String, isDry: Bool, _ context: JobContext
    ) async throws(PluginFailure) -> Int
}

/// How to make a base backup.
public struct BackupOrder: Hashable, Sendable {
    public var systemIdentifier: String
    /// Whether only what has changed since the newest backup is copied (PostgreSQL 17 and later).
    public var isIncremental = false
    /// The directories of the server's tablespaces.
    public var tablespaces: [String] = []
    /// The size of the server's data; nil if it is not known.
    public var bytes: UInt64?
    /// The server's major version; nil: that of the programs on this host.
    public var version: Int?
    /// Whether the copy is checked before it counts as complete.
    public var isChecked = true
    /// Whether the backup may be compressed. Release 0.5.0 cannot read it then, and no incremental backup can be based on it.
    public var mayCompress = false
    /// The data directory of the member on this host, if there is one.
    public var dataDirectory: String?

    public init(systemIdentifier: String) {
        self.systemIdentifier = systemIdentifier
    }
}

extension WALArchive {
    /// Does work during which retention spares a backup, and the WAL after it.
    public func protecting<Value, Failure>(_ backup: BaseBackup, _ work: () async throws(Failure) -> Value)
        async throws(Failure) -> Value
    {
        let protection = Task { await protect(backup) }
        let result: Result<Value, Failure>
        do throws(Failure) {
            result = .success(try await work())
        } catch {
            result = .failure(error)
        }
        protection.cancel()
        await protection.value
        return try result.get()
    }

    /// What the archive has of the cluster's own history, although it may have a later timeline from a copy of the data.
    ///
    /// - Parameter foreign: see ``JobContext/foreignTimeline``.
    public func content(of systemIdentifier: String?, before foreign: Timeline?) async throws(PluginFailure)
        -> ArchiveContent
    {
        let all = try await content(of: systemIdentifier)
        guard let own = all.timeline(before: foreign) else { return all }
        return try await content(of: systemIdentifier, on: own)
    }

    /// The same for ``overview(of:on:)``.
    package func overview(of systemIdentifier: String, before foreign: Timeline?) async throws(PluginFailure)
        -> ArchiveContent
    {
        let all = try await overview(of: systemIdentifier, on: nil)
        guard let own = all.timeline(before: foreign) else { return all }
        return try await overview(of: systemIdentifier, on: own)
    }

    public func overview(
        of systemIdentifier: String, on timeline: Timeline?
    ) async throws(PluginFailure) -> ArchiveContent {
        guard let timeline else { return try await content(of: systemIdentifier) }
        return try await content(of: systemIdentifier, on: timeline)
    }
    public func content(
        of systemIdentifier: String?, on timeline: Timeline?
    ) async throws(PluginFailure) -> ArchiveContent {
        try await content(of: systemIdentifier)
    }
    public func copy(_ name: String, of systemIdentifier: String, to path: String) async throws(PluginFailure) -> Bool {
        false
    }
    public func lastCommit(of backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) -> WallTime? {
        nil
    }
    public func removeUnneededWAL(
        of systemIdentifier: String, isDry: Bool, _ context: JobContext
    ) async throws(PluginFailure) -> Int {
        0
    }
    public func protect(_ backup: BaseBackup) async {}
    public func fetchAhead(of name: String, dataDirectory: String) async {}
    public func wantsMore(after name: String, at path: String, dataDirectory: String) -> Bool { false }
}

extension ArchiveContent {
    /// The cluster's own timeline, if the archive has a later one.
    fileprivate func timeline(before foreign: Timeline?) -> Timeline? {
        guard let foreign, foreign.number > 1, let timeline, timeline >= foreign else { return nil }
        return Timeline(foreign.number - 1)
    }
}

/// Makes the archive from the section `wal_archive`.
public protocol WALArchiveFactory: Sendable {
    /// Checks the section and returns errors and warnings.
    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint]
    /// - Parameter run: runs a command, as ``JobContext/run`` does.
    func makeArchive(
        _ section: ConfigurationNode, scope: String,
        run: @escaping @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd
    ) throws(ConfigurationComplaints) -> any WALArchive
    /// Makes the bootstrap method `wal_archive`, which begins a new cluster with a backup.
    /// - Parameters:
    ///   - section: `bootstrap.wal_archive`
    ///   - fetchCommand: the beginning of a `restore_command` that calls `matriarch wal fetch` with the agent's file.
    func makeBootstrapMethod(
        _ archive: ConfigurationNode, scope: String, _ section: ConfigurationNode?, fetchCommand: String
    ) throws(ConfigurationComplaints) -> any BootstrapMethod
    /// Makes the replica creation method `wal_archive`, which needs no other member.
    func makeReplicaMethod(
        _ archive: ConfigurationNode, scope: String
    ) throws(ConfigurationComplaints) -> any ReplicaCreationMethod
}
