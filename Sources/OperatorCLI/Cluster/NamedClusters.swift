import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree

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
    /// - Parameter hasUsual: whether these describe a cluster.
    func file(of name: String, hasUsual: () throws -> Bool) throws -> String? {
        if let file = try listed(name) {
            try environment.requireFile(file)
            // They would override those of an agent's file.
            if let scope = try environment.readConfiguration(nil)["scope"]?.scalarText, scope != name,
                try environment.readConfiguration(file)["scope"]?.scalarText == scope
            {
                throw CommandFailure(
                    "the environment variables are those of the cluster '\(scope)': unset them to use \(file)",
                    status: 2)
            }
            return file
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

    /// Whether `--cluster` with this name selects a file of this directory.
    func has(_ name: String) -> Bool { (try? listed(name)) != nil }

    private func listed(_ name: String) throws -> String? {
        let present = ["yml", "yaml"].map { "\(path)/\(name).\($0)" }.filter(environment.fileExists)
        return present.count == 1 && cluster(of: present[0]) == name ? present[0] : try files()[name]
    }
}
