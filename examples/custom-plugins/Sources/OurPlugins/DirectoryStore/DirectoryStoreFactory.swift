import ConfigurationTree
import PluginInterfaces

/// ```yaml
/// directory:
///   path: /shared/matriarch    # exists on every host, and is the same directory
/// ```
struct DirectoryStoreFactory: StoreFactory {
    let section = "directory"

    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] { read(section).complaints }

    func makeStore(
        _ section: ConfigurationNode, _ context: PluginContext
    ) throws(ConfigurationComplaints) -> any CoordinationStore {
        let (path, complaints) = read(section)
        if complaints.containsError { throw ConfigurationComplaints(complaints) }
        return DirectoryStore(path: path, root: context.root)
    }

    /// For `--dcs-url directory:///shared/matriarch`.
    func location(of url: StoreURL) throws(PluginFailure) -> StoreLocation {
        guard url.address == nil, !url.path.isEmpty else {
            throw PluginFailure("this store is a directory: use a URL such as directory:///shared/matriarch")
        }
        return StoreLocation(settings: ["path": url.path])
    }

    private func read(_ section: ConfigurationNode) -> (path: String, complaints: [ConfigurationComplaint]) {
        let reader = ConfigurationReader(section, path: self.section)
        let path = reader.requiredString("path", "the directory that all members share")
        if !path.isEmpty, !path.hasPrefix("/") { reader.complain("path", "expected an absolute path") }
        return (path, reader.finish())
    }
}
