import AgentConfiguration
import ConfigurationTree
import HighAvailability
import PostgresControl

extension SettingsInForce {
    /// The configured parameters that the agent replaces because of another setting, each with that setting.
    var overriddenParameters: [String] {
        let roles = [layout.asPrimary, layout.asReplica, layout.asStandbyLeader].flatMap { $0?.parameters ?? [] }
        var found: [String] = []
        for parameter in layout.parameters + roles {
            let name = parameter.name.lowercased()
            guard let cause = cause(ofOverriding: name, parameter.value) else { continue }
            let text = "postgresql.parameters.\(name): is overridden, because \(cause); remove it"
            if !found.contains(text) { found.append(text) }
        }
        return found
    }

    private func cause(ofOverriding name: String, _ value: String) -> String? {
        switch name {
        case "synchronous_standby_names" where machine.synchronous.isOn && !value.isEmpty:
            "the agent sets it while synchronous_mode is on"
        case "synchronized_standby_slots" where effective.dynamic.managesStandbySlots == true && !value.isEmpty:
            "manage_synchronized_standby_slots is on"
        case "hot_standby_feedback", "sync_replication_slots":
            layout.copiesLogicalSlots && ValueText.boolean(value) != true
                ? "the standbys' copies of logical slots need it on" : nil
        case "data_directory" where value != layout.dataDirectory: "postgresql.data_dir names the data directory"
        default: nil
        }
    }
}
