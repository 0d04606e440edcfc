public import ArgumentParser
import ClusterModel
import ClusterReports

/// `matriarch list`: the members, their roles and positions.
public struct ListCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Show the members of the cluster, their roles, states and lag.",
        discussion: """
            Any member can answer; the table is the same from each.

            The column Fence shows the member's fencing, that is, what stops its PostgreSQL if its agent dies or \
            hangs: `guarded` (the guard process), `adopted` (the guard watches a server that it did not start) or \
            `unfenced` (nothing, as during a pause). It is empty if the member does not run Matriarch or did not \
            respond.

            The state `unknown` means that PostgreSQL has not responded to the member's agent for 2 seconds; positions \
            and lag are then omitted. The lines below the table show the reason for each stall, the results of \
            `health_check`, and the stalls of the last 7 days that ended before `primary_stall_timeout`. They also \
            show missing members, the logical slots whose clients a failover may have affected, members that run \
            older programs than are installed, and a rolling restart.

            With --all, it shows a row for each cluster of the namespace, the worst first, and reads only the store. \
            The exit status is then 0 if all clusters are ok, 1 for a warning, 2 if a cluster is critical, and 3 if a \
            cluster or the store cannot be read.

            Examples:
              matriarch list -c /etc/matriarch.yml
              matriarch list --url http://10.0.0.1:8008 -w 1
              matriarch list -c /etc/matriarch.yml --format json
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

    @Flag(help: "Show a row for each cluster of the namespace.")
    var all = false

    @Option(
        name: .customLong("max-lag"),
        help: ArgumentHelp(
            "With --all: warn of a larger replication lag (default: \(NamespaceListing.defaultMaximumLag)).",
            valueName: "MB"))
    var maximumLag: UInt32?

    @OptionGroup var watch: WatchOptions

    public init() {}

    public func validate() throws {
        if all, !clusters.isEmpty || extended || site != nil {
            throw ValidationError("--all cannot be combined with --extended, --site or the name of a cluster")
        }
        if !all, maximumLag != nil { throw ValidationError("--max-lag requires --all") }
    }

    public func run() async throws {
        if all {
            let listing = NamespaceListing(
                connection: connection, format: format, maximumLag: maximumLag ?? NamespaceListing.defaultMaximumLag)
            return try await listing.show(watch, heading: heading)
        }
        try await watch.show {
            heading() + (try await MemberListing.text(connection, clusters, format, extended: extended, site: site))
        }
    }

    private func heading() -> String {
        timestamp ? CommandEnvironment.current.now().iso8601(fractionDigits: 0, separator: " ", zone: "Z") + "\n" : ""
    }
}

/// The list of members, also shown by commands before they ask for confirmation.
enum MemberListing {
    static func table(_ report: ClusterReport) -> String { text(report, .table) }

    /// The tables of several clusters; without names that of the options' cluster.
    static func text(
        _ connection: ConnectionOptions, _ clusters: [String], _ format: OutputFormat, extended: Bool = false,
        site: String? = nil,
        order: (ClusterReport) -> ClusterReport = { $0 }
    ) async throws -> String {
        var text = ""
        for name in clusters.isEmpty ? [nil] : clusters.map(Optional.some) {
            text += try await ClusterAccess.with(connection, cluster: name) { access in
                let report = try await access.fullReport(of: name)
                // A misspelled site is an error, not an empty table.
                if let site { _ = try report.members(inSite: site) }
                return Self.text(report, format, extended: extended, site: site, order: order)
            }
        }
        return text
    }

    static func text(
        _ report: ClusterReport, _ format: OutputFormat, extended: Bool = false, site: String? = nil,
        order: (ClusterReport) -> ClusterReport = { $0 }
    ) -> String {
        let isTable = format.isTable
        return listing(
            order(report), extended: extended, site: site, isTable: isTable, isNested: !isTable && format != .tsv
        )
        .text(format, width: CommandEnvironment.current.width()) + (isTable ? report.remarks : "")
    }

    static func listing(
        _ report: ClusterReport, extended: Bool, site: String? = nil, isTable: Bool, isNested: Bool = false
    ) -> Listing {
        let members = report.members
        let hosts = members.compactMap(\.host)
        let showsPort = members.contains { ($0.port ?? 5432) != 5432 } || Set(hosts).count < hosts.count
        func isWanted(_ key: String) -> Bool { extended || members.contains { $0.entry[key] != nil } }
        func state(_ member: ClusterReport.Member) -> JSONValue {
            .string(isTable ? member.presentState + member.stateDetails : member.presentState)
        }
        func lag(_ member: ClusterReport.Member, _ name: String) -> JSONValue {
            report.knowsLag(of: member) ? Self.lag(member, name) : .null
        }
        var columns: [(Listing.Column, (ClusterReport.Member) -> JSONValue)] = [
            (.init(name: "Cluster", isTabular: false), { _ in .string(report.scope ?? "") }),
            (.init(name: "Member"), { .string($0.name) }),
            (
                .init(name: "Host", expendable: 1),
                { member in
                    guard let host = member.host else { return .null }
                    return .string(showsPort ? "\(host):\(member.port ?? 5432)" : host)
                }
            ),
            (.init(name: "Role"), { .string(ClusterReport.Member.title(of: $0.role)) }),
            (.init(name: "State"), { state($0) }),
            (.init(name: "TL", alignment: .right), { $0.timeline.map { .integer(Int64($0)) } ?? .null }),
            (.init(name: "Receive LSN", alignment: .right, expendable: 4), { position($0, "receive_lsn") }),
            (.init(name: "Receive Lag", title: "Lag", alignment: .right, expendable: 2), { lag($0, "receive_lag") }),
            (.init(name: "Replay LSN", alignment: .right, expendable: 3), { position($0, "replay_lsn") }),
            (.init(name: "Replay Lag", title: "Lag", alignment: .right), { lag($0, "replay_lag") }),
            (.init(name: "Fence"), { $0.fence.map(JSONValue.string) ?? .null }),
        ]
        columns += healthColumns(members)
        if isNested, !report.slotWarnings.isEmpty {
            let warnings = JSONValue.array(report.slotWarnings.map(\.json))
            columns.append((.init(name: "Slot warnings", isTabular: false), { $0.isLeader ? warnings : .null }))
        }
        if isNested, !report.missingMembers.isEmpty {
            // In every row, because the cluster may have no leader.
            let missing = JSONValue.array(report.missingMembers.map(\.json))
            columns.append((.init(name: "Missing members", isTabular: false), { _ in missing }))
        }
        if isNested, let restore = report.restore {
            columns.append(
                (.init(name: "Restore", isTabular: false), { $0.name == restore.member ? restore.json : .null }))
        }
        if isNested, members.contains(where: { !$0.outdatedPrograms.isEmpty }) {
            let column = Listing.Column(name: "Outdated programs", isTabular: false)
            columns.append((column, { .array($0.outdatedPrograms.map { .string($0.rawValue) }) }))
        }
        if isNested, let record = report.rollingRestart, record.state != .done {
            columns.append((.init(name: "Rolling restart", isTabular: false), { _ in record.storedValue() }))
        }
        if isWanted("pending_restart") {
            columns.append(
                (.init(name: "Pending restart"), { $0.entry["pending_restart"]?.bool == true ? "*" : .null }))
            columns.append(
                (
                    .init(name: "Pending restart reason"),
                    { member in
                        let text = member.pendingRestartReasons
                        return isTable && text.count > 50 ? "[hidden - too long]" : .string(text)
                    }
                ))
        }
        if isWanted("scheduled_restart") {
            columns.append(
                (
                    .init(name: "Scheduled restart"),
                    { member in
                        guard let restart = member.entry["scheduled_restart"] else { return .null }
                        let version = restart["postgres_version"].map { " if version < \($0.plainText)" } ?? ""
                        return .string((restart["schedule"]?.plainText ?? "") + version)
                    }
                ))
        }
        func tags(of member: ClusterReport.Member) -> JSONObject {
            var tags = member.entry["tags"]?.object ?? JSONObject()
            // A table shows it in the column Site.
            if isTable, member.zone != nil { tags["zone"] = nil }
            return tags
        }
        if extended || members.contains(where: { !tags(of: $0).isEmpty }) {
            columns.append(
                (
                    .init(name: "Tags"),
                    { member in
                        let tags = tags(of: member)
                        if tags.isEmpty { return .null }
                        if !isTable { return .object(tags) }
                        return .string(tags.members.map { "\($0.key): \($0.value.plainText)" }.joined(separator: ", "))
                    }
                ))
        }
        if extended { columns.append((.init(name: "API"), { $0.base.map(JSONValue.string) ?? .null })) }
        // Last, so that scripts find the other columns where they were before members had sites.
        if members.contains(where: { $0.zone != nil }) {
            columns.append((.init(name: "Site"), { $0.zone.map(JSONValue.string) ?? .null }))
        }
        let identifier = report.systemIdentifier ?? (report.leader == nil ? "no leader" : "unknown")
        return Listing(
            heading: "Cluster: \(report.scope ?? "?") (\(identifier))", columns: columns.map(\.0),
            rows: members.filter { site == nil || $0.zone == site }.map { member in columns.map { $0.1(member) } })
    }

    /// For programs, which do not get the remarks below the table.
    private static func healthColumns(
        _ members: [ClusterReport.Member]
    ) -> [(Listing.Column, (ClusterReport.Member) -> JSONValue)] {
        func stall(_ member: ClusterReport.Member) -> JSONValue {
            guard let stall = member.health.stall else { return .null }
            return .string(stall.reason)
        }
        func check(_ member: ClusterReport.Member) -> JSONValue {
            guard let check = member.health.ownCheck else { return .null }
            return .string(check.isPassing ? "passing" : "failing")
        }
        var columns: [(Listing.Column, (ClusterReport.Member) -> JSONValue)] = []
        if members.contains(where: { !stall($0).isNull }) {
            columns.append((Listing.Column(name: "Stall", isTabular: false), { stall($0) }))
        }
        if members.contains(where: { !check($0).isNull }) {
            columns.append((Listing.Column(name: "Health check", isTabular: false), { check($0) }))
        }
        return columns
    }

    /// The key that holds the position or lag. Before 4.1 there are only `lsn` and `lag`, which describe the receiver
    /// while it streams, else the replay.
    private static func key(_ key: String, of member: ClusterReport.Member) -> String {
        if member.entry["receive_lsn"] != nil || member.entry["replay_lsn"] != nil { return key }
        let isReceiver = key.hasPrefix("receive")
        guard isReceiver == (member.state == "streaming") else { return key }
        return key.hasSuffix("lsn") ? "lsn" : "lag"
    }

    private static func position(_ member: ClusterReport.Member, _ name: String) -> JSONValue {
        if member.isLeader { return .null }
        guard let position = member.entry[key(name, of: member)] else { return .null }
        return member.isUnknown ? .string("unknown") : position
    }

    private static func lag(_ member: ClusterReport.Member, _ name: String) -> JSONValue {
        guard !member.isLeader, let bytes = member.entry[key(name, of: member)]?.lenientInteger else { return .null }
        // Whole MiB, rounded, as scripts that read this table expect.
        return .integer((bytes >> 20) + (bytes >> 19 & 1))
    }
}
