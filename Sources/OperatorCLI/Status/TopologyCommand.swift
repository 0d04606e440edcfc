package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch topology`: the members as a tree, each replica below the member that it copies from.
package struct TopologyCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "topology",
        abstract: "Show which member each replica streams from, as a tree.",
        discussion: "The columns are the same as in `matriarch list`.")

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        help: ArgumentHelp("The names of clusters (default: scope in the configuration file).", valueName: "cluster"))
    var clusters: [String] = []

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.")
    var format = OutputFormat.table

    @OptionGroup var watch: WatchOptions

    package init() {}

    package func run() async throws {
        try await watch.show {
            // Programs that read the names do not want them indented.
            return try await MemberListing.text(connection, clusters, format) {
                Self.tree($0, isIndented: format.isTable)
            }
        }
    }

    /// The members in the order of the tree. Names are indented by their distance from the leader.
    static func tree(_ report: ClusterReport, isIndented: Bool = true) -> ClusterReport {
        let leader = report.leader
        var below: [String: [ClusterReport.Member]] = [:]
        for member in report.members where !member.isLeader {
            let wanted = member.key.tags.replicateFrom
            let source = wanted.flatMap(report.member).flatMap { $0.isLeader || $0.name == member.name ? nil : $0.name }
            below[source ?? leader?.name ?? "", default: []].append(member)
        }
        var result = report
        result.members = []
        // Taking each branch only once ends the walk even if replicas name each other.
        func add(_ member: ClusterReport.Member, _ depth: Int) {
            var shown = member
            if depth > 0, isIndented { shown.name = String(repeating: "  ", count: depth - 1) + "+ " + member.name }
            result.members.append(shown)
            for next in below.removeValue(forKey: member.name) ?? [] { add(next, depth + 1) }
        }
        if let leader { add(leader, 0) }
        for member in below.removeValue(forKey: "") ?? [] { add(member, 1) }
        while let (_, ring) = below.min(by: { $0.key < $1.key }), let first = ring.first {
            let name = first.name
            for key in below.keys { below[key]?.removeAll { $0.name == name } }
            below = below.filter { !$0.value.isEmpty }
            add(first, 1)
        }
        return result
    }
}
