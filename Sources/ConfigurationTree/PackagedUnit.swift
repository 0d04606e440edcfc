/// The systemd units of the packages, and their configuration files.
package enum PackagedUnit {
    package static let file = "/etc/matriarch/matriarch.yml"
    /// `matriarch@NAME` runs the file `NAME.yml` of this directory.
    package static let directory = "/etc/matriarch/clusters"

    /// The name of the cluster whose file in a directory of clusters this is; nil for any other path.
    package static func cluster(of path: String, in directory: String = directory) -> String? {
        guard path.hasPrefix(directory + "/") else { return nil }
        let file = path.dropFirst(directory.count + 1)
        guard let dot = file.lastIndex(of: "."), [".yml", ".yaml"].contains(file[dot...]), !file.hasPrefix("."),
            !file.contains("/")
        else { return nil }
        return String(file[..<dot])
    }

    /// The unit that would run a configuration file.
    static func name(running path: String) -> String {
        "matriarch\(cluster(of: path).map { "@" + $0 } ?? "").service"
    }
}
