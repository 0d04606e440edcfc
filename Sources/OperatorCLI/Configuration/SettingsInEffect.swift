import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability

/// The values in effect for one member, and where each one comes from.
struct SettingsInEffect {
    /// A setting with its value; `*` in the row's name is replaced by the name that is in use.
    struct Entry {
        var row: SettingRow
        var name: String
        /// Empty if there is none. Never a secret.
        var value = ""
        /// Empty if it is not known.
        var origin = ""

        init(_ row: SettingRow, name: String? = nil) {
            self.row = row
            self.name = name ?? row.key
        }
    }

    /// A member's own file with the environment variables; nil if only the cluster is known.
    private var file: ConfigurationNode?
    /// The dynamic configuration; nil if neither a member nor the store answers.
    private var cluster: ConfigurationNode?
    private var wrong: Set<String> = []
    /// The times that are used instead of those that do not fit together.
    private var times: [String: Int] = [:]

    /// The member whose file was read, or else the leader; nil if it does not respond.
    private var server: MemberReport?

    private static let ofCluster = "the dynamic configuration"

    init(file: ConfigurationNode?, cluster: JSONObject?, allPeersOurs: Bool = true) {
        self.file = file
        guard let cluster else { return }
        self.cluster = ConfigurationNode(.object(cluster), at: SourceMark(source: Self.ofCluster))
        wrong = Set(ConfigurationChange(from: [:], to: cluster).wrong.map(\.key))
        let settings = DynamicSettings.admit(cluster, last: nil, source: Self.ofCluster).settings
        let timing = settings.timing(allPeersOurs: allPeersOurs).timing
        for (key, asked, used) in [
            ("ttl", settings.ttl, timing.ttl), ("loop_wait", settings.loopWait, timing.loopWait),
            ("retry_timeout", settings.retryTimeout, timing.retryTimeout),
        ] where .seconds(asked) != used {
            times[key] = Int(used.components.seconds)
        }
    }

    init(_ connection: ConnectionOptions) async throws {
        let environment = CommandEnvironment.current
        let file = try connection.config.map { path in
            try environment.requireFile(path)
            return try environment.readConfiguration(path)
        }
        var cluster: JSONObject?
        var report: ClusterReport?
        do {
            (cluster, report) = try await ClusterAccess.with(connection) { access in
                let report = try await access.api.withStatuses(access.report(), path: "/patroni?details=true")
                return (try await access.dynamicConfiguration(report), report)
            }
        } catch let failure as CommandFailure where file != nil {
            environment.complain("warning: the cluster's settings are not shown: \(failure)")
        }
        let isMixed = report?.members.contains { $0.status != nil && $0.fence == nil } == true
        self.init(file: file, cluster: cluster, allPeersOurs: !isMixed)
        server = (file?["name"]?.text.flatMap { report?.member($0) } ?? report?.leader)?.status
    }

    static let parameterPrefix = "postgresql.parameters."

    /// Whether the server has a parameter of this name that is not at its default.
    func hasParameter(_ name: String) -> Bool { parameter(name) != nil }

    private func parameter(_ name: some StringProtocol) -> ServerParameter? {
        server?.details?.parameters.first { $0.name.lowercased() == name.lowercased() }
    }

    /// The configured parameters as the server has them, and those that it has from elsewhere.
    private func corrected(_ configured: [Entry], _ row: SettingRow, wanted: String?) -> [Entry] {
        guard let server, row.key.hasPrefix(Self.parameterPrefix) else { return configured }
        let others = (server.details?.parameters ?? []).compactMap { parameter -> Entry? in
            let name = Self.parameterPrefix + parameter.name
            guard parameter.source == .alterSystem || name.lowercased() == wanted?.lowercased(),
                SettingsTable.referenceRow(name) == row,
                !configured.contains(where: { $0.name.lowercased() == name.lowercased() })
            else { return nil }
            return Entry(row, name: name)
        }
        return (configured + others).map { entry in
            var entry = entry
            let name = String(entry.name.dropFirst(Self.parameterPrefix.count))
            let instead = entry.origin.isEmpty ? "" : ", instead of \(entry.value) from \(entry.origin)"
            if let old = server.pendingRestartReason?[name]?["old_value"]?.string {
                entry.value = old.printable
                entry.origin = "until \(server.name) restarts\(instead)"
            } else if let used = parameter(name),
                [.alterSystem, .catchUp].contains(used.source) || entry.origin.isEmpty
            {
                entry.value = used.value ?? "******"
                entry.origin = "\(Self.words(used.source)) on \(server.name)\(instead)"
            }
            return entry
        }
    }

    private static func words(_ source: ServerParameter.Source) -> String {
        switch source {
        case .agent: "the agent"
        case .catchUp: "the agent, until replay has caught up"
        case .alterSystem: "ALTER SYSTEM"
        case .file: "PostgreSQL's own configuration files"
        }
    }

    /// The entries of a row: one, or one for each name in use.
    ///
    /// - Parameter wanted: what the user asked for, perhaps one of those names.
    func entries(_ row: SettingRow, named wanted: String?) -> [Entry] {
        var found: [Entry] = []
        func take(_ node: ConfigurationNode?, isCluster: Bool) {
            for key in [row.key] + row.formerNames {
                for (path, pair) in node?.pairs(matching: key) ?? [] where !pair.value.isNull {
                    let name = path.joined(separator: ".")
                    // Another row may be about this very name, and the member's own file wins.
                    guard SettingsTable.referenceRow(name) == row else { continue }
                    if found.contains(where: { $0.name == name }) { continue }
                    if !isCluster, row.key == "postgresql.parameters.*", ControlledParameters.isControlled(pair.key) {
                        continue
                    }
                    var entry = Entry(row, name: name)
                    entry.value = Self.shown(pair.value, row, pair.key)
                    entry.origin = isCluster ? Self.ofCluster : "\(pair.value.mark)"
                    if isCluster, wrong.contains(name) {
                        entry.origin += "; invalid: `matriarch list` shows the value in effect"
                    }
                    if isCluster, let used = times[name] {
                        entry.origin = "instead of \(entry.value), which conflicts with the other timing settings"
                        entry.value = "\(used)"
                    }
                    found.append(entry)
                }
            }
        }
        if row.place != .cluster { take(file, isCluster: false) }
        if row.place != .file { take(cluster, isCluster: true) }
        found = corrected(found, row, wanted: wanted)
        if let wanted, wanted != row.key, SettingsTable.referenceRow(wanted) == row,
            found.contains(where: { $0.name == wanted })
        {
            return found.filter { $0.name == wanted }
        }
        if !found.isEmpty { return found }
        var entry = Entry(row)
        let isKnown = row.place == .file ? file != nil : cluster != nil
        if isKnown, !row.key.contains("*") {
            entry.value = times[row.key].map(String.init) ?? row.text(row.standard)
            entry.origin =
                times[row.key] == nil
                ? "default" : "instead of the default, which conflicts with the other timing settings"
        }
        return [entry]
    }

    /// A value on one line. Of sections only the names are shown, and of files only the number of lines: they may hold secrets.
    private static func shown(_ value: ConfigurationNode, _ row: SettingRow, _ key: String) -> String {
        if let source = value.secretSource { return "****** (from \(source))" }
        if row.kind == .secret { return "******" }
        // The address of a store may contain a password, and so may the commands that reach an archive.
        let isAddress = ["url", "proxy", "host", "hosts"].contains(key)
        if isAddress, value.json.serialized().contains("@") { return "******" }
        if ["wal_archive.push_command", "wal_archive.fetch_command"].contains(row.key) { return "******" }
        switch value.content {
        case .null: return ""
        case .map(let pairs): return pairs.map(\.key).joined(separator: ", ")
        case .list(let elements) where row.kind == .lines: return "\(elements.count) lines"
        case .list: return value.redacted.json.serialized()
        case .scalar(let text, _):
            if row.kind == .lines { return "\(text.split(whereSeparator: \.isNewline).count) lines" }
            let pair = ConfigurationNode.Pair(key: key, keyMark: value.mark, value: value)
            let isSecret = ConfigurationNode(.map([pair]), at: value.mark).redacted[key] != value
            return isSecret ? "******" : text
        }
    }
}
