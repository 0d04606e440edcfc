import ClusterModel
import ConfigurationTree
import Glibc
import SystemServices

/// The directories in which the packages of Debian and of PGDG for Red Hat's family install PostgreSQL. Neither is on PATH.
package enum InstalledPostgres {
    /// The directories that have a server, oldest first.
    package static func all(below root: String = "") -> [(version: Int, directory: String)] {
        (10...99).flatMap { version in
            ["\(root)/usr/lib/postgresql/\(version)/bin", "\(root)/usr/pgsql-\(version)/bin"].map { (version, $0) }
        }.filter { access($0.1 + "/postgres", X_OK) == 0 }
    }

    /// Adds `bin_dir` if the server would not be found otherwise, and there is no choice: the data's version, or the only one.
    static func completing(_ tree: ConfigurationNode, path: String?, below root: String = "") -> ConfigurationNode {
        guard let section = tree["postgresql"], let data = section["data_dir"]?.text,
            section["bin_dir"]?.text ?? "" == "",
            section["bin_name"] == nil, let path,
            !path.split(separator: ":").contains(where: { access("\($0)/postgres", X_OK) == 0 })
        else { return tree }
        let version = SystemFiles.read(data + "/PG_VERSION", limit: 16).flatMap {
            Int(String(decoding: $0, as: UTF8.self).prefix(while: \.isNumber))
        }
        let found = all(below: root).filter { version == nil || $0.version == version }
        guard found.count == 1 else { return tree }
        return tree.replacing(
            ["postgresql", "bin_dir"], with: ConfigurationNode(JSONValue.string(found[0].directory), at: section.mark))
    }
}
