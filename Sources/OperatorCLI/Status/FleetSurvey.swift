import ClusterModel
import ClusterReports
import ClusterStore
import Glibc
import HighAvailability
import PluginInterfaces
import SystemServices

/// Finds the clusters for `matriarch list --all`, and looks at each of them as `matriarch list` does.
struct FleetSurvey: Sendable {
    /// A cluster that has been found, and how to look at it.
    struct Target: Sendable {
        var name: String
        var look: @Sendable () async throws -> ClusterReport
    }

    /// The keys that a summary needs besides those of the members. The history can be large, and is not among them.
    private static let keys = [
        ClusterKey.initialize, ClusterKey.configuration, ClusterKey.leader, ClusterKey.status, ClusterKey.legacyStatus,
        ClusterKey.sync, ClusterKey.failsafe, ClusterKey.migration, ClusterKey.promotions, ClusterKey.rollingRestart,
    ]
    /// For the keys of a whole namespace.
    private static let namespacePatience = Duration.seconds(30)
    /// For the store of one cluster, in seconds.
    private static let storePatience = 5
    /// How many clusters are asked at once. More would wait for the processor while their time limits run, and ZooKeeper's
    /// servers accept only 60 connections from a host.
    private static let lanes = 12
    /// If none of them has answered for so long, they hang, and no longer count.
    private static let stall = Duration.seconds(1)

    var connection: ConnectionOptions
    /// In MB.
    var maximumLag: UInt32
    var asksMembers: Bool

    /// The clusters of the directory, or else those of the store's namespace, with a heading.
    func targets() async throws -> (heading: String, targets: [Target]) {
        let directory = NamedClusters()
        guard !connection.isGiven, case let files = try directory.files(), directory.isChosen || !files.isEmpty else {
            return try await namespace()
        }
        if files.isEmpty {
            throw CommandFailure("no clusters found in \(directory.path): add a file NAME.yml for each")
        }
        return (
            "Clusters: \(directory.path)",
            files.sorted { $0.key < $1.key }.map { name, file in
                Target(name: name) { try await look(at: name, in: file) }
            }
        )
    }

    /// The summaries in the order in which they become known. There is one for each target.
    func summaries(of targets: [Target]) -> AsyncStream<ClusterSummary> {
        // Each cluster that hangs keeps its connections meanwhile.
        var files = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
        files.rlim_cur = max(files.rlim_cur, min(files.rlim_max, 65_536))
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
        let (stream, results) = AsyncStream.makeStream(of: ClusterSummary.self)
        Task {
            await ask(targets[...]) { results.yield($0) }
            results.finish()
        }
        return stream
    }

    private enum Step: Sendable {
        /// With the number of stalls before the cluster was asked.
        case answer(ClusterSummary, round: Int)
        /// With the number of steps before the wait began.
        case waited(after: Int)
    }

    private func ask(_ targets: ArraySlice<Target>, report: (ClusterSummary) -> Void) async {
        await withTaskGroup(of: Step.self) { group in
            var rest = targets
            var missing = targets.count
            var asked = 0
            var width = Self.lanes
            var round = 0
            var steps = 0
            while missing > 0 {
                while asked < width, let target = rest.popFirst() {
                    asked += 1
                    group.addTask { [round] in .answer(await summary(of: target), round: round) }
                }
                steps += 1
                group.addTask { [steps] in
                    try? await Task.sleep(for: Self.stall)
                    return .waited(after: steps)
                }
                let step = await group.first { [steps] in
                    if case .waited(let after) = $0 { after == steps } else { true }
                }
                guard case .answer(let summary, let since)? = step else {
                    // Perhaps a whole store is down, with hundreds of clusters.
                    asked = 0
                    width = min(width * 2, 16 * Self.lanes)
                    round += 1
                    continue
                }
                report(summary)
                missing -= 1
                guard since == round else { continue }
                asked -= 1
                width = Self.lanes
            }
            group.cancelAll()
        }
    }

    private func summary(of target: Target) async -> ClusterSummary {
        let limit = CommandEnvironment.current.longestLook
        let summary = await withDeadline(limit) {
            do {
                return try await CommandSubject.separately {
                    let report = try await target.look()
                    return ClusterSummary(
                        name: target.name, report, maximumLag: maximumLag,
                        mention: CommandEnvironment.current.subject.mention)
                }
            } catch {
                return ClusterSummary(name: target.name, unreadable: "\(error)")
            }
        }
        return summary
            ?? ClusterSummary(name: target.name, unreadable: "no answer in \(limit.secondsText)")
    }

    private func look(at name: String, in file: String) async throws -> ClusterReport {
        var own = connection
        own.config = file
        var configuration = try await CommandEnvironment.current.aside { [own] in try own.resolve(cluster: name) }
        configuration.store?.patience = Self.storePatience
        if !asksMembers, configuration.store != nil { configuration.bases = [] }
        return try await ClusterAccess.with(configuration) { access in
            asksMembers ? try await access.detailedReport() : try await access.report(mayBeOutdated: true)
        }
    }

    private func namespace() async throws -> (heading: String, targets: [Target]) {
        guard let usual = try? connection.resolve(), var place = usual.store else {
            if connection.config != nil || connection.storeURL != nil { _ = try connection.resolve() }
            throw CommandFailure(
                "--all needs a file for each cluster in \(NamedClusters().path), or a store: specify a configuration "
                    + "file with -c FILE, or the store with --dcs-url", status: 2)
        }
        place.isNamespace = true
        place.mustExist = true
        let (opened, stored) = try await StoreOptions.with(place) { opened in
            do throws(StoreError) {
                return (opened, try await opened.store.readClusters(Self.keys, within: Self.namespacePatience))
            } catch {
                throw CommandFailure("cannot list the clusters in \(opened.root): \(error)")
            }
        }
        guard let stored else {
            throw CommandFailure(
                "the plugin of the store '\(opened.section)' cannot list clusters: add a file for each to "
                    + "\(NamedClusters().path)")
        }
        if stored.isEmpty {
            throw CommandFailure(
                "no clusters found in \(opened.root): check the namespace, and the permission to read it")
        }
        var targets = stored.map { cluster in Target(name: cluster.name) { try await look(at: cluster, usual) } }
        // The file names this cluster, so it is missed if the store has lost it.
        if let scope = usual.scope, !usual.bases.isEmpty, !stored.contains(where: { $0.name == scope }) {
            targets.append(
                Target(name: scope) { try await ClusterAccess.with(usual) { try await $0.detailedReport() } })
        }
        return ("Namespace: \(opened.root)", targets)
    }

    private func look(at cluster: StoredCluster, _ usual: ControlConfiguration) async throws -> ClusterReport {
        var configuration = usual
        configuration.selection.name = cluster.name
        CommandEnvironment.current.subject.select(configuration.selection)
        let snapshot = StoreSnapshot(
            revision: StoreRevision(number: 0),
            entries: try cluster.entries.mapError { CommandFailure($0.message) }.get(),
            isCut: false, requestedAt: .distantPast)
        let report = ClusterReport(ClusterCodec.view(of: snapshot), scope: cluster.name)
        guard asksMembers, report.migration != .moved else { return report }
        // Whoever owns another cluster's keys chooses the addresses, and must not collect this one's password.
        if cluster.name != usual.scope {
            configuration.password = nil
            configuration.unreadPassword = nil
        }
        return try await ClusterAccess.with(configuration) { await $0.api.withStatuses(report, isDetailed: true) }
    }
}
