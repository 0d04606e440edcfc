import ArgumentParser
import ClusterModel
import ClusterReports
import Synchronization

/// `matriarch list --all`: a row for each cluster, and what needs attention.
struct FleetListing: Sendable {
    /// The most findings of a cluster below the table, and the most characters in a name and in a finding.
    private static let findingLimit = 5
    private static let nameLimit = 100
    private static let textLimit = 1000
    /// A terminal shows the clusters that have answered by then, and the others in a second table.
    private static let firstTableAfter = Duration.seconds(2)

    var survey: FleetSurvey
    var format: OutputFormat

    /// Prints the list after a heading, and exits with the status of the worst cluster.
    func show(_ watch: WatchOptions, heading time: @escaping @Sendable () -> String) async throws {
        var worst = ClusterFinding.Severity.ok
        do {
            try await watch.show {
                let (heading, targets) = try await survey.targets()
                let (all, unseen) = await collect(targets, showsEarly: !watch.repeats) { time() + text($0, heading) }
                worst = all.map(\.status).max() ?? .ok
                return (unseen.isEmpty ? "" : time() + text(unseen, heading)) + (format.isTable ? totals(all) : "")
            }
        } catch let failure as CommandFailure where failure.status == 1 {
            throw CommandFailure(failure.description, status: ClusterFinding.Severity.unknown.exitStatus)
        }
        if worst != .ok { throw ExitCode(worst.exitStatus) }
    }

    /// All summaries, and those of them that have not been printed yet.
    private func collect(
        _ targets: [FleetSurvey.Target], showsEarly: Bool, text: @escaping @Sendable ([ClusterSummary]) -> String
    ) async -> (all: [ClusterSummary], unseen: [ClusterSummary]) {
        let environment = CommandEnvironment.current
        let known = Mutex<[ClusterSummary]>([])
        let early = Task { () -> Int in
            guard showsEarly, format.isTable, environment.isTerminal,
                (try? await Task.sleep(for: Self.firstTableAfter)) != nil, case let first = known.withLock({ $0 }),
                !first.isEmpty, first.count < targets.count
            else { return 0 }
            environment.write(text(first) + " Waiting for \(counted(targets.count - first.count, "more cluster"))\n")
            return first.count
        }
        for await summary in survey.summaries(of: targets) { known.withLock { $0.append(summary) } }
        early.cancel()
        let all = known.withLock { $0 }
        return (all, Array(all.dropFirst(await early.value)))
    }

    private func text(_ clusters: [ClusterSummary], _ heading: String) -> String {
        let clusters = clusters.sorted(by: ClusterSummary.precedes)
        let columns = columns
        let listing = Listing(
            heading: heading, columns: columns.map(\.0), rows: clusters.map { cluster in columns.map { $0.1(cluster) } }
        )
        let table = listing.text(format, width: CommandEnvironment.current.width())
        return format.isTable ? table + clusters.map(Self.lines).joined() : table
    }

    private var columns: [(Listing.Column, (ClusterSummary) -> JSONValue)] {
        let isNested = !format.isTable && format != .tsv
        let now = CommandEnvironment.current.now()
        func list(_ texts: [String], separator: String = ", ") -> JSONValue {
            let texts = texts.map { Self.shortened($0, to: Self.textLimit) }
            return isNested ? .array(texts.map(JSONValue.string)) : .string(texts.joined(separator: separator))
        }
        func age(_ time: WallTime?) -> JSONValue {
            .optional(time.map { format.isTable ? (now - $0).ageText : $0.iso8601(fractionDigits: 0) })
        }
        func problems(_ cluster: ClusterSummary) -> JSONValue {
            list(cluster.findings.map { $0.brief ?? $0.line }, separator: "; ")
        }
        func outage(_ cluster: ClusterSummary) -> JSONValue {
            .optional(cluster.survivesStoreOutage.map { $0 ? "survives" : "stops" })
        }
        let columns: [(Listing.Column, (ClusterSummary) -> JSONValue)] = [
            (.init(name: "Cluster"), { .string(Self.shortened($0.name)) }),
            (.init(name: "Status"), { .string($0.status.rawValue) }),
            (.init(name: "Leader", expendable: 1), { .optional($0.leader.map { Self.shortened($0) }) }),
            (
                .init(name: "TL", alignment: .right, expendable: 4),
                { $0.timeline.map { .integer(Int64($0.number)) } ?? .null }
            ),
            (
                .init(name: "Members", alignment: .right, expendable: 3),
                { $0.members.map { .integer(Int64($0)) } ?? .null }
            ),
            (.init(name: "Lag", alignment: .right, expendable: 2), { MemberListing.megabytes($0.lag) }),
            (.init(name: "Problems", isTabular: false), problems),
            (.init(name: "Agent"), { list($0.agents) }),
            (.init(name: "PostgreSQL"), { list($0.servers.map(VersionCommand.server)) }),
            (.init(name: "Failover"), { .optional($0.failover?.rawValue) }),
            (.init(name: "Store outage"), outage),
            (.init(name: "Archived", alignment: .right), { age($0.archivedUntil) }),
            (.init(name: "Backup", alignment: .right), { age($0.lastBackup) }),
            (.init(name: "Rehearsal", alignment: .right), { age($0.lastRehearsal) }),
        ]
        return isNested ? columns + [(.init(name: "Findings"), { .array($0.findings.map(\.json)) })] : columns
    }

    /// A cluster's findings, below the table.
    private static func lines(_ cluster: ClusterSummary) -> String {
        var lines = cluster.findings.prefix(findingLimit).map { finding in
            " \(shortened(cluster.name).printable): \(shortened(finding.line, to: textLimit))\n"
                + (finding.remedy.map { "   -> \(shortened($0, to: textLimit))\n" } ?? "")
        }
        if case let rest = cluster.findings.count - findingLimit, rest > 0 {
            lines.append(" \(shortened(cluster.name).printable): and \(rest) more\n")
        }
        return lines.joined()
    }

    private func totals(_ clusters: [ClusterSummary]) -> String {
        let counts = ClusterFinding.Severity.allCases.reversed().compactMap { status in
            let count = clusters.count { $0.status == status }
            return count == 0 ? nil : "\(count) \(status)"
        }
        return " \(counted(clusters.count, "cluster")): \(counts.joined(separator: ", "))\n"
    }

    /// One invalid value must not widen every row by a megabyte.
    private static func shortened(_ text: String, to limit: Int = nameLimit) -> String {
        text.utf8.count <= limit ? text : String(text.unicodeScalars.prefix(limit)) + "..."
    }
}

extension ClusterFinding {
    /// The text on one line.
    fileprivate var line: String { text.split(separator: "\n").map(\.trimmed).joined(separator: " ").printable }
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
