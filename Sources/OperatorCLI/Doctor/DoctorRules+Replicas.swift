import AgentConfiguration
import ClusterReports
import ConfigurationTree
import PluginInterfaces

extension DoctorRules {
    /// Reports what prevents members on other hosts from taking a base backup of this one and streaming from it.
    static func replicas(_ settings: Settings, _ host: HostFacts) -> [DoctorFinding] {
        let local = settings.postgresql
        if AccessRules.isLocal(local.connectAddress.host) {
            return [
                DoctorFinding(
                    .replicas, .fine, "connect_address is \(local.connectAddress): only members on this host can join")
            ]
        }
        var found: [DoctorFinding] = []
        func complain(_ text: String, _ remedy: String) {
            found.append(DoctorFinding(.replicas, .error, "no replica can join: \(text)", remedy: remedy))
        }
        // With another port, a proxy may listen there.
        if local.connectAddress.port == local.port, local.listenAddresses.allSatisfy(AccessRules.isLocal) {
            complain(
                "postgresql.listen is \(local.listenAddresses.joined(separator: ",")), but connect_address is "
                    + "\(local.connectAddress)",
                "set listen to '*:\(local.port)', or to an address that other hosts can reach")
        } else if let now = host.listening, now.allSatisfy(AccessRules.isLocal),
            !local.listenAddresses.allSatisfy(AccessRules.isLocal)
        {
            complain(
                "until its next restart, PostgreSQL listens on \(now.isEmpty ? "its socket" : now.joined(separator: ",")) only",
                "matriarch restart \(settings.name.shellArgument)")
        }
        let role = local.authentication.replication.username ?? "replicator"
        let name = AccessRules.quoted(role)
        switch host.replicationRole {
        case .able?, nil: break
        case .missing?:
            complain(
                "PostgreSQL has no role \(role), which postgresql.authentication.replication specifies",
                "run in psql on the leader: `CREATE ROLE \(name) LOGIN REPLICATION`, then `\\password \(name)`")
        case .unable?:
            complain(
                "the role \(role) may not replicate", "run in psql on the leader: ALTER ROLE \(name) LOGIN REPLICATION")
        }
        if let rules = host.accessRules, AccessRules.admit(role, for: .replication, in: rules.lines) == false {
            complain(
                "no pg_hba.conf rule allows \(role) to replicate from other hosts",
                "add the line 'host replication \(name) all scram-sha-256' to \(rules.place), then run matriarch reload"
            )
        }
        return found.isEmpty
            ? [DoctorFinding(.replicas, .fine, "nothing on this host prevents members on other hosts from joining")]
            : found
    }

    /// Reports placeholders from an example or a generated file that have not been replaced.
    static func blanks(_ settings: Settings) -> [DoctorFinding] {
        if let password = settings.placeholderComplaints(.error).first {
            return [
                DoctorFinding(
                    .secrets, .error, "\(password.path) is still a placeholder, which everybody knows",
                    remedy: "replace every placeholder; for a running cluster, see docs/tasks/passwords.md")
            ]
        }
        let marks = blanks(in: settings.tree)
        guard let first = marks.first else { return [] }
        let text = marks.count == 1 ? "a value still contains" : "\(marks.count) values still contain"
        return [
            DoctorFinding(
                .secrets, .warning,
                "\(text) \(GeneratedConfiguration.blank)\(marks.count == 1 ? ": " : ", the first at ")\(first)",
                remedy: "replace the placeholder with a real value")
        ]
    }

    private static func blanks(in node: ConfigurationNode) -> [SourceMark] {
        switch node.content {
        case .scalar(let text, _): text.contains(GeneratedConfiguration.blank) ? [node.mark] : []
        case .map(let pairs): pairs.flatMap { blanks(in: $0.value) }
        case .list(let elements): elements.flatMap(blanks)
        case .null: []
        }
    }
}
