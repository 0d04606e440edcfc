package import ClusterModel
import Glibc
import PluginInterfaces

/// Where an in-place restore keeps its data on this host: the staged data, and the former data of earlier restores.
///
/// A *set* is a data directory with its external WAL and tablespaces. Each part lies next to the directory that it replaces or
/// came from, on the same file system, so that renaming installs it: `/srv/data.restore/staged` for `/srv/data`, and
/// `/srv/wal.restore/staged` for `/srv/wal`. All calls block.
package struct RestorePlace: Hashable, Sendable {
    /// Identifies data that has been promoted to a reserved timeline and shut down cleanly.
    package struct Seal: Hashable, Sendable {
        /// The restore that it belongs to.
        package var id: String
        package var timeline: Timeline
        /// The timeline from which it was promoted, and the position of the promotion.
        package var parent: Timeline
        package var fork: LSN
        package var systemIdentifier: String
    }

    /// The set that the next restore installs.
    package struct Staged: Hashable, Sendable {
        /// Its data directory.
        package var path: String
        /// Whether it is former data, staged for an undo.
        package var isFormer: Bool
        package var seal: Seal?
    }

    /// Data that a restore has replaced. The agent never removes it.
    package struct Former: Hashable, Sendable {
        package var name: String
        /// When it was replaced, and by which restore.
        package var time: WallTime
        package var restoreID: String
        package var data: OldData
        /// Whether it has been staged for an undo. It may then be on a timeline that the cluster has never had.
        package var wasStaged: Bool
    }

    /// Excludes other commands until it is released or the process exits.
    package struct Lock: Sendable {
        fileprivate let descriptor: Int32

        /// Call this at most once.
        package func release() { close(descriptor) }
    }

    /// The cluster's data directory; if the configured one is a link, the directory itself.
    package let live: DataDirectory

    package init(dataDirectory: String) {
        live = DataDirectory(dataDirectory).resolved
    }

    // MARK: - Paths

    static let stagedName = "staged"
    private static let besideEnding = ".restore"
    /// pg_basebackup and pg_rewind do not copy a directory whose name starts with `pgsql_tmp`.
    private static let insideEnding = "/.restore/pgsql_tmp_not_copied"

    /// The directory with the data directories of all sets, and with their records.
    package var root: String { Self.root(for: live.path) }

    /// Next to a directory, or inside if the directory cannot be renamed.
    static func root(for directory: String) -> String {
        let beside = directory + besideEnding
        let inside = directory + insideEnding
        if let existing = [inside, beside].first(where: Files.exists) { return existing }
        return DataDirectory(directory).canBeRenamed ? beside : inside
    }

    /// The directory that a part of a set replaces; nil if the path is not a part of this set.
    static func home(of part: String, set name: String) -> String? {
        for ending in [insideEnding, besideEnding] where part.hasSuffix(ending + "/" + name) {
            return String(part.dropLast(ending.count + 1 + name.count))
        }
        return nil
    }

    /// Creates the root for a directory, and returns it.
    @discardableResult
    static func makeRoot(for directory: String) throws(PostgresError) -> String {
        let root = root(for: directory)
        if Files.exists(root) { return root }
        try Files.makeParents(of: root)
        try Files.makeDirectory(root, mode: 0o700)
        try Files.syncDirectory(Files.parent(root))
        try Files.syncDirectory(Files.parent(Files.parent(root)))
        return root
    }

    /// The directories of the live data, without symbolic links in their paths.
    func liveDirectories() throws(PostgresError) -> [String] {
        [live.path] + (try live.outsideLinks().map { Files.resolved($0.target) })
    }

    /// Throws if the live data cannot be moved aside by renaming its directories.
    package func requireSupportedLayout() throws(PostgresError) {
        for name in try live.linkNames() {
            guard let written = Files.linkTarget(live.path + "/" + name) else { continue }
            let target = Files.resolved(live.path + "/" + name)
            let others = try liveDirectories().filter { $0 != target }
            let path = SiteConfiguration.path(written, in: Files.parent(live.path + "/" + name))
            guard let outer = others.first(where: { target.hasPrefix($0 + "/") || path.hasPrefix($0 + "/") }) else {
                if !live.path.hasPrefix(target + "/") { continue }
                throw PostgresError(
                    .refused,
                    "an in-place restore requires that \(target) (\(name)) does not contain the data directory")
            }
            throw PostgresError(
                .refused,
                "an in-place restore requires that \(written) (\(name)) is not inside \(outer): move it, or restore on another member"
            )
        }
    }

    package func lock() throws(PostgresError) -> Lock {
        let path = try Self.makeRoot(for: live.path) + "/lock"
        let descriptor = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw Files.failure("open", path) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw PostgresError(
                .refused, "another restore command is running for \(live.path): wait for it, or stop it first")
        }
        return Lock(descriptor: descriptor)
    }

    // MARK: - Staging

    package func staged() throws(PostgresError) -> Staged? {
        try stagedRecord().map { Staged(path: root + "/" + $0.set, isFormer: $0.set != Self.stagedName, seal: $0.seal) }
    }

    /// Begins a new staged set. Returns its data directory, which does not exist yet.
    package func stage() throws(PostgresError) -> String {
        try requireNothingStaged()
        let path = try Self.makeRoot(for: live.path) + "/" + Self.stagedName
        try Files.removeTree(path)
        try save(StagedRecord(set: Self.stagedName))
        return path
    }

    /// Stages former data for an undo. It stays where it is. Returns its data directory.
    package func stage(_ former: Former) throws(PostgresError) -> String {
        try requireNothingStaged()
        var former = former
        former.wasStaged = true
        try save(former)
        try save(StagedRecord(set: former.name))
        return former.data.path
    }

    /// The directory for the staged `pg_wal`, which may not exist yet; nil if the live one is not a link.
    package func stagedWAL() throws(PostgresError) -> String? {
        guard let link = try live.outsideLinks().first(where: { $0.relative == "pg_wal" }) else { return nil }
        return try stagedPart(for: link.target)
    }

    /// The directory for a tablespace of a backup, which may not exist yet.
    ///
    /// - Parameters:
    ///   - id: its OID. If this host still has the tablespace, it stays at this host's location.
    ///   - location: where the server had it from which the backup was taken.
    package func stagedTablespace(id: String?, location: String) throws(PostgresError) -> String {
        let own = try live.outsideLinks().first { $0.relative == "pg_tblspc/" + (id ?? "") }
        return try stagedPart(for: own?.target ?? location)
    }

    private func stagedPart(for place: String) throws(PostgresError) -> String {
        var record = try requireStaged()
        let directory = Files.resolved(DataDirectory(place).path)
        let part = Self.root(for: directory) + "/" + record.set
        // Recorded first, so that it can be discarded even if no link to it is ever created.
        if !record.parts.contains(part) {
            record.parts.append(part)
            try save(record)
        }
        try Self.makeRoot(for: directory)
        return part
    }

    /// Throws if a server on the staged data would write to the WAL or a tablespace of the live data, or if a part is missing.
    package func requireSeparate() throws(PostgresError) {
        let set = try requireStaged().set
        let staged = DataDirectory(root + "/" + set)
        let used = try liveDirectories()
        for link in try staged.links() {
            let target = Files.resolved(link.target)
            let name = staged.path + "/" + link.relative
            guard Files.exists(target) else {
                throw PostgresError(.refused, "\(name) is a link to \(link.target), which does not exist")
            }
            if Self.home(of: target, set: set) != nil { continue }
            if let shared = used.first(where: { (target + "/").hasPrefix($0 + "/") }) {
                throw PostgresError(.refused, "\(name) is a link to \(shared), which the running cluster uses")
            }
        }
    }

    /// Removes the staged set. Former data is not removed: it only ceases to be staged.
    package func discard() throws(PostgresError) {
        try requireNoInstallation()
        guard var record = try stagedRecord() else { return }
        try Postmaster.requireNone(on: root + "/" + record.set)
        if record.set == Self.stagedName {
            record.seal = nil
            try save(record)
            for part in [root + "/" + record.set] + record.parts { try Files.removeTree(part) }
        }
        try forgetStaged()
    }

    // MARK: - Sealing

    /// Records that the staged data is ready to be installed. It must have been promoted, shut down cleanly and synced.
    @discardableResult
    package func seal(id: String) throws(PostgresError) -> Seal {
        var record = try requireStaged()
        let path = root + "/" + record.set
        try requireSeparate()
        let seal = try Self.examine(path, id: id)
        try TimelineAncestry.markAsRestored(seal.timeline, dataDirectory: path)
        record.seal = seal
        try save(record)
        return seal
    }

    /// Withdraws the seal, before a server is started on the staged data again.
    package func unseal() throws(PostgresError) {
        try requireNoInstallation()
        guard var record = try stagedRecord(), record.seal != nil else { return }
        record.seal = nil
        try save(record)
    }

    /// The seal that describes the data as it is now.
    static func examine(_ path: String, id: String) throws(PostgresError) -> Seal {
        try Postmaster.requireNone(on: path)
        guard let control = try ControlFile.readAsData(dataDirectory: path), control.state == .shutDown else {
            throw PostgresError(.refused, "the data in \(path) has not been promoted and shut down cleanly")
        }
        let history = try TimelineAncestry.read(dataDirectory: path, timeline: control.timeline)?.ancestry
        guard let step = history?.steps.last else {
            throw PostgresError(.refused, "the data in \(path) has no history file for timeline \(control.timeline)")
        }
        return Seal(
            id: id, timeline: control.timeline, parent: step.timeline, fork: step.switchpoint,
            systemIdentifier: control.systemIdentifier)
    }

    // MARK: - All sets

    /// The former data that has not been removed, oldest first.
    package func formerData() throws(PostgresError) -> [Former] {
        try formerRecords().filter { Files.exists($0.data.path) }.sorted { ($0.time, $0.name) < ($1.time, $1.name) }
    }

    /// Whether former data is what the last restore in the history of the cluster's timeline has replaced.
    package func precedesLastRestore(_ former: Former, on timeline: Timeline) throws(PostgresError) -> Bool {
        guard let seal = try installation()?.seal, seal.id == former.restoreID,
            let history = try TimelineAncestry.read(dataDirectory: live.path, timeline: timeline)?.ancestry
        else { return false }
        return (timeline == seal.timeline || history.switchpoint(of: seal.timeline) != nil)
            && !history.hasRestore(after: seal.timeline)
    }

    /// The highest timeline for which the live, staged or former data has a history file.
    package func highestTimeline() throws(PostgresError) -> Timeline {
        var highest: UInt32 = 1
        for path in [live.path, root + "/" + Self.stagedName] + (try formerData().map(\.data.path)) {
            for name in try Files.list(path + "/pg_wal") ?? [] where name.hasSuffix(".history") {
                highest = max(highest, UInt32(name.dropLast(".history".count), radix: 16) ?? 1)
            }
        }
        return Timeline(highest)
    }

    /// The files in `pg_wal` that former data has not archived, in the order for the archive.
    package func unarchivedFormerWAL() throws(PostgresError) -> [(dataDirectory: String, file: String)] {
        var found: [(dataDirectory: String, file: String)] = []
        for former in try formerData() where !former.wasStaged {
            let path = former.data.path
            found += try UnarchivedWAL.files(dataDirectory: path, includesLast: true).map { (path, $0) }
        }
        return found
    }

    /// Staged or former data inside one of the live directories, which pg_rewind would remove.
    package func setsInsideLiveData() throws(PostgresError) -> [String] {
        var found: [String] = []
        for root in try liveDirectories().map({ $0 + Self.insideEnding }) {
            found += (try Files.list(root) ?? []).map { root + "/" + $0 }.filter {
                Files.facts($0)?.isDirectory == true
            }
        }
        return found
    }

    func requireStaged() throws(PostgresError) -> StagedRecord {
        guard let record = try stagedRecord() else { throw PostgresError(.refused, "no data is staged in \(root)") }
        return record
    }

    private func requireNothingStaged() throws(PostgresError) {
        try requireNoInstallation()
        guard let staged = try staged() else { return }
        throw PostgresError(
            .refused, "\(staged.path) is staged for another restore: complete it, or run `matriarch restore cancel`")
    }

    /// Throws while the data directory may be missing or incomplete because of an installation.
    package func requireNoInstallation() throws(PostgresError) {
        guard try installation()?.isComplete == false else { return }
        throw PostgresError(
            .refused,
            "the installation of restored data in \(live.path) is incomplete: if the agent does not complete it, restart the agent"
        )
    }
}
