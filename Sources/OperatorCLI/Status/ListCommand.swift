package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch list`: the members, their roles and positions.
package struct ListCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Show the members of the cluster, their roles, states and lag.",
        discussion: """
            Any member can answer; the table is the same from each.

            The column Fence shows the member's fencing, that is, what stops its PostgreSQL if its agent dies or \
            hangs: `guarded` (the guard process), `adopted` (the guard watches a server that it did not start) or \
            `unfenced` (nothing, as during a pause). It is empty if the member does not run Matriarch or did not \
            respond.

            The state `unknown` means that PostgreSQL has not responded to the member's agent for 2 seconds, or that \
            the other members have lost contact with that agent; positions and lag are then omitted. The lines below \
            the table say what needs attention, the worst first, and what you can do. If the store is unreachable, the \
            command shows what the members know.

            With --all, it shows a row for each cluster, the worst first, and their findings below. The clusters are \
            those of the directory of clusters: $MATRIARCH_CLUSTERS, ~/.config/matriarch/clusters or \
            /etc/matriarch/clusters. With -c or --dcs-url, or without such a directory, they are those of the store's \
            namespace. The exit status is then 0 if all clusters are ok, 1 for a warning, 2 if a cluster is critical, \
            and 3 if a cluster or the store cannot be read.

            Examples:
              matriarch list -c /etc/matriarch.yml
              matriarch list --url http://10.0.0.1:8008 -w 1
              matriarch list -c /etc/matriarch.yml --format json
              matriarch list --all
              matriarch list --all --dcs-url zookeeper://10.0.0.9:2181/service
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        help: ArgumentHelp("The names of clusters (default: scope in the configuration file).", valueName: "cluster"))
    var clusters: [String] = []

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.")
    var format = OutputFormat.table

    @Flag(name: .shortAndLong, help: "Show all columns: pending and scheduled restarts, tags, API address.")
    var extended = false

    @Option(help: "Show only the members in this site (zone).")
    var site: String?

    @Flag(name: [.customShort("t"), .customLong("timestamp")], help: "Print the time above the table.")
    var timestamp = false

    @Flag(help: "Show a row for each cluster.")
    var all = false

    @Flag(help: "With --all: read only the store, and ask no member.")
    var storeOnly = false

    @Option(
        name: .customLong("max-lag"),
        help: ArgumentHelp(
            "With --all: warn of a larger replication lag (default: \(ClusterReport.defaultMaximumLag)).",
            valueName: "MB"))
    var maximumLag: UInt32?

    @OptionGroup var watch: WatchOptions

    package init() {}

    package func validate() throws {
        if all, !clusters.isEmpty || connection.clusterName != nil || extended || site != nil {
            throw ValidationError("--all cannot be combined with --extended, --site or the name of a cluster")
        }
        if !all, maximumLag != nil || storeOnly { throw ValidationError("--max-lag and --store-only require --all") }
    }

    package func run() async throws {
        if all {
            let survey = FleetSurvey(
                connection: connection, maximumLag: maximumLag ?? ClusterReport.defaultMaximumLag,
                asksMembers: !storeOnly)
            return try await FleetListing(survey: survey, format: format).show(watch) { heading() }
        }
        try await watch.show {
            heading() + (try await MemberListing.text(connection, clusters, format, extended: extended, site: site))
        }
    }

    private func heading() -> String {
        timestamp ? CommandEnvironment.current.now().iso8601(fractionDigits: 0, separator: " ", zone: "Z") + "\n" : ""
    }
}
