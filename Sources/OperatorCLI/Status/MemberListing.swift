import ClusterModel
import ClusterReports
import HighAvailability

/// The list of members, also shown by commands before they ask for confirmation.
enum MemberListing {
    static func table(_ report: ClusterReport) -> String { text(report, .table) }

    /// The tables of several clusters; without names that of the options' cluster.
    static func text(
        _ connection: ConnectionOptions, _ clusters: [String], _ format: OutputFormat, extended: Bool = false,
        site: String? = nil, order: (ClusterReport) -> ClusterReport = { $0 }
    ) async throws -> String {
        var text = ""
        for name in clusters.isEmpty ? [nil] : clusters.map(Optional.some) {
            text += try await CommandSubject.separately {
                try await ClusterAccess.with(connection, cluster: name) { access in
                    let report = try await access.detailedReport()
                    // A misspelled site is an error, not an empty table.
                    if let site { _ = try report.members(inSite: site) }
                    return Self.text(report, format, extended: extended, site: site, order: order)
                }
            }
        }
        return text
    }

    static func text(
        _ report: ClusterReport, _ format: OutputFormat, extended: Bool = false, site: String? = nil,
        order: (ClusterReport) -> ClusterReport = { $0 }
    ) -> String {
        let listing = listing(order(report), format, extended: extended, site: site)
        return listing.text(format, width: CommandEnvironment.current.width()) + (format.isTable ? lines(report) : "")
    }

    private static func findings(_ report: ClusterReport) -> [ClusterFinding] {
        let findings = report.findings()
        let mention = findings.isEmpty ? nil : CommandEnvironment.current.subject.mention
        return findings.map { mention.map($0.naming) ?? $0 }
    }

    /// The findings, below the table.
    private static func lines(_ report: ClusterReport) -> String {
        findings(report).filter { !$0.isStatistic && $0.code != .unpublished }.map { finding in
            (" " + finding.text + (finding.remedy.map { "\n  -> \($0)" } ?? "")).replacing("\n", with: "\n ") + "\n"
        }.joined()
    }

    private static func listing(_ report: ClusterReport, _ format: OutputFormat, extended: Bool, site: String?)
        -> Listing
    {
        let members = report.members
        let isTable = format.isTable
        let isNested = !isTable && format != .tsv
        let hosts = members.compactMap(\.host)
        let showsPort = members.contains { ($0.port ?? 5432) != 5432 } || Set(hosts).count < hosts.count
        func position(_ member: ClusterReport.Member, _ position: ClusterReport.Position) -> JSONValue {
            member.isLeader ? .null : .optional(position.text.map { report.knowsPosition(of: member) ? $0 : "unknown" })
        }
        func lag(_ member: ClusterReport.Member, _ position: ClusterReport.Position) -> JSONValue {
            !member.isLeader && report.knowsLag(of: member) ? megabytes(position.lag) : .null
        }
        var columns: [(Listing.Column, (ClusterReport.Member) -> JSONValue)] = [
            (.init(name: "Cluster", isTabular: false), { _ in .string(report.scope ?? "") }),
            (.init(name: "Member"), { .string($0.name) }),
            (.init(name: "Host", expendable: 1), { .optional(showsPort ? $0.address : $0.host) }),
            (.init(name: "Role"), { .string($0.roleTitle) }),
            (.init(name: "State"), { .string(isTable ? report.stateInWords(of: $0) : report.state(of: $0)) }),
            (.init(name: "TL", alignment: .right), { $0.key.timeline.map { .integer(Int64($0.number)) } ?? .null }),
            (.init(name: "Receive LSN", alignment: .right, expendable: 4), { position($0, $0.received) }),
            (.init(name: "Receive Lag", title: "Lag", alignment: .right, expendable: 2), { lag($0, $0.received) }),
            (.init(name: "Replay LSN", alignment: .right, expendable: 3), { position($0, $0.replayed) }),
            (.init(name: "Replay Lag", title: "Lag", alignment: .right), { lag($0, $0.replayed) }),
            (.init(name: "Fence"), { .optional($0.fence?.rawValue) }),
        ]
        func add(_ name: String, isTabular: Bool = true, _ cell: @escaping (ClusterReport.Member) -> JSONValue) {
            columns.append((Listing.Column(name: name, isTabular: isTabular), cell))
        }
        // For programs, which do not get the lines below the table.
        if members.contains(where: { $0.health.stall != nil }) {
            add("Stall", isTabular: false) { .optional($0.health.stall?.reason) }
        }
        if members.contains(where: { $0.health.ownCheck != nil }) {
            add("Health check", isTabular: false) {
                .optional($0.health.ownCheck.map { $0.isPassing ? "passing" : "failing" })
            }
        }
        if isNested, case let findings = findings(report).filter({ $0.severity > .ok }), !findings.isEmpty {
            add("Findings") { member in
                // Those about the cluster and about missing members are in every row.
                let own = findings.filter { $0.member.flatMap(report.member)?.name ?? member.name == member.name }
                return .array(own.map(\.json))
            }
        }
        if isNested, !report.slotWarnings.isEmpty {
            add("Slot warnings") { $0.isLeader ? .array(report.slotWarnings.map(\.json)) : .null }
        }
        if isNested, !report.missingMembers.isEmpty {
            // In every row, because the cluster may have no leader.
            add("Missing members") { _ in .array(report.missingMembers.map(\.json)) }
        }
        if isNested, let restore = report.restore {
            add("Restore") { $0.name == restore.member ? restore.json : .null }
        }
        if isNested, members.contains(where: { !$0.key.outdatedPrograms.isEmpty }) {
            add("Outdated programs") { .array($0.key.outdatedPrograms.map { .string($0.rawValue) }) }
        }
        if isNested, let record = report.rollingRestart, record.state != .done {
            add("Rolling restart") { _ in record.storedValue() }
        }
        if extended || members.contains(where: \.key.pendingRestart) {
            add("Pending restart") { $0.key.pendingRestart ? "*" : .null }
            add("Pending restart reason") { member in
                let reasons = member.pendingRestartReasons
                return isTable && reasons.count > 50 ? "[hidden - too long]" : .string(reasons)
            }
        }
        if extended || members.contains(where: { $0.key.scheduledRestart != nil }) {
            add("Scheduled restart") { member in
                guard let restart = member.key.scheduledRestart else { return .null }
                let version = restart["postgres_version"].map { " if version < \($0.plainText)" } ?? ""
                return .string((restart["schedule"]?.plainText ?? "") + version)
            }
        }
        func tags(of member: ClusterReport.Member) -> JSONObject {
            var tags = member.tags
            // A table shows it in the column Site.
            if isTable, member.zone != nil { tags["zone"] = nil }
            return tags
        }
        if extended || members.contains(where: { !tags(of: $0).isEmpty }) {
            add("Tags") { member in
                let tags = tags(of: member)
                if tags.isEmpty { return .null }
                if !isTable { return .object(tags) }
                return .string(tags.members.map { "\($0.key): \($0.value.plainText)" }.joined(separator: ", "))
            }
        }
        if extended { add("API") { .optional($0.base) } }
        // Last, so that scripts find the other columns where they were before members had sites.
        if members.contains(where: { $0.zone != nil }) { add("Site") { .optional($0.zone) } }
        let identifier =
            report.systemIdentifier ?? (report.leader == nil && !report.isFailsafeActive ? "no leader" : "unknown")
        return Listing(
            heading: "Cluster: \(report.scope ?? "?") (\(identifier))", columns: columns.map(\.0),
            rows: members.filter { site == nil || $0.zone == site }.map { member in columns.map { $0.1(member) } })
    }

    /// Whole MiB, rounded, as scripts that read these tables expect.
    static func megabytes(_ bytes: Int64?) -> JSONValue { bytes.map { .integer(($0 >> 20) + ($0 >> 19 & 1)) } ?? .null }
}
