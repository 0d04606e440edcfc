import ArgumentParser
import ClusterModel
import ClusterReports
import ClusterStore
import PluginInterfaces

/// `matriarch list --all`: a row for each cluster of a namespace. It reads only the store.
struct NamespaceListing {
    /// The keys that a summary needs besides those of the members. The history can be large, and is not among them.
    private static let keys = [
        ClusterKey.initialize, ClusterKey.configuration, ClusterKey.leader, ClusterKey.status, ClusterKey.legacyStatus,
        ClusterKey.sync, ClusterKey.failsafe, ClusterKey.migration, ClusterKey.promotions, ClusterKey.rollingRestart,
    ]
    private static let timeout = Duration.seconds(30)
    /// The most problems in a cell of the table, and the most characters in a text from the store.
    private static let problemLimit = 5
    private static let textLimit = 300

    var connection: ConnectionOptions
    var format: OutputFormat
    /// In MB.
    var maximumLag: UInt32

    /// Prints the list after a heading, and exits with the status of the worst cluster.
    func show(_ watch: WatchOptions, heading: () -> String) async throws {
        var worst = ClusterFinding.Severity.ok
        do {
            try await watch.show {
                let (namespace, clusters) = try await read()
                worst = clusters.first?.status ?? .ok
                return heading() + text(clusters, in: namespace)
            }
        } catch let failure as CommandFailure where failure.status == 1 {
            throw CommandFailure(failure.description, status: ClusterFinding.Severity.unknown.exitStatus)
        }
        if worst != .ok { throw ExitCode(worst.exitStatus) }
    }

    /// The clusters, the worst first.
    private func read() async throws -> (namespace: String, clusters: [ClusterSummary]) {
        guard var place = try connection.resolve().store else {
            throw CommandFailure(
                "--all reads the store: specify a configuration file with -c FILE, or the store with --dcs-url",
                status: 2)
        }
        place.isNamespace = true
        place.mustExist = true
        let (opened, stored) = try await StoreOptions.with(place) { opened in
            do throws(StoreError) {
                return (opened, try await opened.store.readClusters(Self.keys, within: Self.timeout))
            } catch {
                throw CommandFailure("cannot list the clusters in \(opened.root): \(error)")
            }
        }
        guard let stored else {
            throw CommandFailure(
                "the plugin of the store '\(opened.section)' cannot list clusters: specify their names instead of --all"
            )
        }
        if stored.isEmpty {
            throw CommandFailure(
                "no clusters found in \(opened.root): check the namespace, and the permission to read it")
        }
        return (opened.root, stored.map(summary).sorted(by: ClusterSummary.precedes))
    }

    private func summary(_ cluster: StoredCluster) -> ClusterSummary {
        switch cluster.entries {
        case .failure(let error): return ClusterSummary(name: cluster.name, unreadable: error.message)
        case .success(let entries):
            let snapshot = StoreSnapshot(
                revision: StoreRevision(number: 0), entries: entries, isCut: false, requestedAt: .distantPast)
            return ClusterSummary(
                name: cluster.name, ClusterCodec.view(of: snapshot), maximumLag: maximumLag)
        }
    }

    private func text(_ clusters: [ClusterSummary], in namespace: String) -> String {
        let listing = Listing(
            heading: "Namespace: \(namespace)",
            columns: [
                .init(name: "Cluster"), .init(name: "Status"), .init(name: "Leader"),
                .init(name: "TL", alignment: .right, expendable: 1), .init(name: "Members", alignment: .right),
                .init(name: "Lag", alignment: .right), .init(name: "Problems"),
            ],
            rows: clusters.map { cluster in
                [
                    .string(Self.shortened(cluster.name)), .string("\(cluster.status)"),
                    cluster.leader.map { .string(Self.shortened($0)) } ?? .null,
                    cluster.timeline.map { .integer(Int64($0.number)) } ?? .null,
                    cluster.members.map { .integer(Int64($0)) } ?? .null,
                    MemberListing.megabytes(cluster.lag),
                    cell(cluster.problems),
                ]
            })
        let text = listing.text(format, width: CommandEnvironment.current.width())
        guard format.isTable else { return text }
        let counts = ClusterFinding.Severity.allCases.reversed().compactMap { status in
            let count = clusters.count { $0.status == status }
            return count == 0 ? nil : "\(count) \(status)"
        }
        return text + " \(counted(clusters.count, "cluster")): \(counts.joined(separator: ", "))\n"
    }

    private func cell(_ problems: [String]) -> JSONValue {
        var problems = problems.map(Self.shortened)
        guard format.isTable || format == .tsv else { return .array(problems.map(JSONValue.string)) }
        if format.isTable, problems.count > Self.problemLimit {
            problems = problems.prefix(Self.problemLimit) + ["and \(problems.count - Self.problemLimit) more"]
        }
        return .string(problems.joined(separator: "; "))
    }

    /// One invalid value must not widen every row by a megabyte.
    private static func shortened(_ text: String) -> String {
        text.utf8.count <= textLimit ? text : String(text.unicodeScalars.prefix(textLimit)) + "..."
    }
}

extension ClusterFinding.Severity {
    /// The convention of monitoring plugins, as for Nagios and Icinga.
    fileprivate var exitStatus: Int32 {
        switch self {
        case .ok: 0
        case .warning: 1
        case .critical: 2
        case .unknown: 3
        }
    }
}
