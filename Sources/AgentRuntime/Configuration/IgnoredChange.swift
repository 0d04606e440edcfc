import AgentConfiguration
import ClusterModel
import ConfigurationTree

extension ConfigurationComplaint {
    /// Whether it says that a setting is ignored which has just been changed. Many files have had such settings for years, and
    /// only the log names those.
    func isOfIgnoredChange(from old: ConfigurationNode, to new: ConfigurationNode) -> Bool {
        func value(in tree: ConfigurationNode) -> JSONValue? { tree.pairs(matching: path).first?.pair.value.json }
        return message.contains("ignored") && !isOfNewCluster && value(in: old) != value(in: new)
    }
}
