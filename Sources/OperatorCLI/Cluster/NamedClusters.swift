import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree
import PluginInterfaces

/// The directory that gives clusters their names: `NAME.yml` is an agent's or an operator's file for the cluster `NAME`.
struct NamedClusters: Sendable {
    let path: String
    /// Whether the user has named the directory, and so expects clusters in it.
    let isChosen: Bool
    private let environment = CommandEnvironment.current

    static let optionHelp = ArgumentHelp(
        "The cluster's name.",
        discussion: "Without -c, the file NAME.yml in the directory of clusters is used if it exists.",
        valueName: "name")

    init() {
        let chosen = environment.nonEmptyVariable("MATRIARCH_CLUSTERS")
        let own = environment.nonEmptyVariable("HOME").map { "\($0)/.config/matriarch/clusters" }
        var path =
            chosen ?? own.flatMap { CommandEnvironment.current.fileExists($0) ? $0 : nil } ?? PackagedUnit.directory
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        self.path = path
        isChosen = chosen != nil
    }

    /// The clusters' files by name. A link whose target is missing is among them, so that its cluster is not overlooked.
    func files() throws -> [String: String] {
        guard isChosen || environment.fileExists(path) else { return [:] }
        var files: [String: String] = [:]
        for file in try environment.readDirectory(path).sorted().map({ "\(path)/\($0)" }) {
            guard let name = cluster(of: file) else { continue }
            if let other = files.updateValue(file, forKey: name) {
                throw CommandFailure("both \(other) and \(file) describe the cluster '\(name)': remove one of them")
            }
        }
        return files
    }

    /// The cluster that a file of this directory describes; nil for any other file.
    func cluster(of file: String) -> String? { PackagedUnit.cluster(of: file, in: path) }

    /// The file that a name selects; nil if the usual file or the environment variables apply.
    ///
    /// - Parameters:
    ///   - prefersAgent: whether the command works on this host's member, if the cluster has one here.
    ///   - hasUsual: whether the usual file or the variables describe a cluster.
    func file(of name: String, prefersAgent: Bool = false, hasUsual: () throws -> Bool) throws -> String? {
        if let file = try listed(name) {
            try environment.requireFile(file)
            try refuseVariables(over: file)
            guard let namesake = namesake(of: file) else { return file }
            if namesake.isSame { return prefersAgent && namesake.isOfAgent ? namesake.file : file }
            throw CommandFailure(
                "'\(name)' is the name of \(file), and also the scope in \(namesake.file ?? AgentFileOptions.variables), with "
                    + "another store or namespace: select one with -c FILE", status: 2)
        }
        if try hasUsual() { return nil }
        if environment.fileExists(PackagedUnit.file),
            try environment.readConfiguration(PackagedUnit.file)["scope"]?.scalarText == name
        {
            return PackagedUnit.file
        }
        let files = try files()
        let known = files.isEmpty ? "" : " (it has \(files.keys.sorted().prefix(20).joined(separator: ", ")))"
        throw CommandFailure(
            "no cluster '\(name)' is known: \(path) has no file \(name).yml\(known). Add one, or specify an agent's "
                + "configuration file with -c FILE", status: 2)
    }

    /// The environment variables of an agent would make another agent's file describe their own cluster.
    func refuseVariables(over file: String) throws {
        let variables = try environment.readConfiguration(nil)
        let hasAddress = variables["restapi"]?["connect_address"] != nil || environment.namesStore(variables)
        guard hasAddress || variables["scope"] != nil || variables["namespace"] != nil,
            try environment.readYAML(environment.readFile(file), file)["postgresql"] != nil
        else { return }
        throw CommandFailure("the variables PATRONI_* would override the settings in \(file): unset them", status: 2)
    }

    /// This shell's or this host's configuration, if its scope is the name that a file of this directory has.
    func namesake(of file: String) -> (file: String?, isSame: Bool, isOfAgent: Bool)? {
        let packaged = environment.fileExists(PackagedUnit.file) ? [PackagedUnit.file] : []
        for other in [try? environment.usualFile(nil)] + packaged where other != file {
            guard let theirs = try? environment.readConfiguration(other),
                theirs["scope"]?.scalarText == cluster(of: file),
                let ours = try? environment.readConfiguration(file)
            else { continue }
            return (other, !places(ours).isDisjoint(with: places(theirs)), theirs["postgresql"] != nil)
        }
        return nil
    }

    /// Each way to the cluster that a configuration has. Two configurations of one cluster usually share one.
    private func places(_ node: ConfigurationNode) -> Set<[String]> {
        func parts(_ node: ConfigurationNode?) -> [String] {
            node?.scalarText?.split(separator: "/").map(String.init) ?? []
        }
        let root = (node["namespace"] == nil ? ["service"] : parts(node["namespace"])) + parts(node["scope"])
        var places = Set(node["restapi"]?["connect_address"]?.scalarText.map { [[$0]] } ?? [])
        for name in environment.plugins.stores.map(\.section) {
            guard let section = node[name] else { continue }
            let values = ["hosts", "host", "url", "srv", "path"].compactMap { section[$0] }.flatMap {
                [$0] + $0.elements
            }
            let servers = values.compactMap(\.scalarText).flatMap { $0.split(separator: ",") }.map(\.trimmed)
            // A store of the site's own may have other settings.
            for server in servers.isEmpty ? [section.json.serialized()] : servers {
                places.insert([name, server] + parts(section["chroot"]) + root)
            }
        }
        return places
    }

    /// Whether `--cluster` with this name selects a file of this directory.
    func has(_ name: String) -> Bool { (try? listed(name)) != nil }

    private func listed(_ name: String) throws -> String? {
        let present = ["yml", "yaml"].map { "\(path)/\(name).\($0)" }.filter(environment.fileExists)
        return present.count == 1 && cluster(of: present[0]) == name ? present[0] : try files()[name]
    }
}
