import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// These differ by a member's address or role.
    private static let ownParameters: Set<String> = ["port", "hot_standby_feedback", "sync_replication_slots"]

    /// The parameters that a failover would change. Members may differ on purpose, but `ALTER SYSTEM` is easily forgotten.
    static func differences(_ report: ClusterReport) -> [DoctorFinding] {
        let members = report.members.compactMap { member in
            member.status?.details.flatMap { $0.parameters.isEmpty ? nil : (name: member.name, all: $0.parameters) }
        }
        let names = Set(members.flatMap { $0.all.map(\.name) }).subtracting(ownParameters).sorted()
        return names.compactMap { name in
            let found = members.map { member in member.all.first { $0.name == name } }
            let isAltered = found.contains { $0?.source == .alterSystem }
            // Of text that is not shown, only the source can be compared.
            let isHidden = found.contains { $0 != nil && $0?.value == nil }
            let differs =
                isHidden ? isAltered && Set(found.map { $0?.source }).count > 1 : Set(found.map { $0?.value }).count > 1
            guard differs, !found.contains(where: { $0?.source == .catchUp }) else { return nil }
            let values = zip(members, found).map { member, parameter in
                let value = parameter.map { $0.value ?? "a value" } ?? "the default"
                return "\(value) on \(member.name)" + (parameter?.source == .alterSystem ? " (ALTER SYSTEM)" : "")
            }
            let altered = Set(found.filter { $0?.source == .alterSystem }.map { $0?.value })
            let setting = "\(name)=\(altered.count == 1 ? altered.first?.flatMap(\.self) ?? "VALUE" : "VALUE")"
            return DoctorFinding(
                .configuration, isAltered ? .warning : .fine,
                "the members differ in \(name): \(values.joined(separator: ", "))",
                remedy: isAltered ? remedy(name, setting) : nil)
        }
    }

    private static func remedy(_ name: String, _ setting: String) -> String {
        let reset = "then run `ALTER SYSTEM RESET \(name)` and `SELECT pg_reload_conf()` on each of those members"
        // With one value for all members, a standby that is promoted would wait for itself.
        if name == "synchronous_standby_names" {
            return "let the leader maintain it with `matriarch edit-config -s synchronous_mode=quorum`, \(reset)"
        }
        return "set it with `matriarch edit-config -p \(setting.shellWord)`, \(reset)"
    }
}
