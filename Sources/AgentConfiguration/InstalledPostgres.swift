import ClusterModel
import ConfigurationTree
import Dispatch
import Glibc
import Synchronization
import SystemServices

/// The directories in which the packages of Debian and of PGDG for Red Hat's family install PostgreSQL. Neither is on PATH.
package enum InstalledPostgres {
    /// The directories that have a server, oldest first.
    package static func all(below root: String = "") -> [(version: Int, directory: String)] {
        (10...99).flatMap { version in
            ["\(root)/usr/lib/postgresql/\(version)/bin", "\(root)/usr/pgsql-\(version)/bin"].map { (version, $0) }
        }.filter { access($0.1 + "/postgres", X_OK) == 0 }
    }

    /// The last version that was read in each data directory.
    private static let versions = Mutex<[String: Int]>([:])

    /// The major version of the data. If its disk hangs, that is the last one known.
    private static func version(of data: String) -> Int? {
        let done = DispatchSemaphore(value: 0)
        try? DedicatedThread.start {
            let version = SystemFiles.read(data + "/PG_VERSION", limit: 16).flatMap {
                Int(String(decoding: $0, as: UTF8.self).prefix(while: \.isNumber))
            }
            versions.withLock { $0[data] = version }
            done.signal()
        }
        _ = done.wait(timeout: .now() + .seconds(5))
        return versions.withLock { $0[data] }
    }

    /// Adds `bin_dir` if the server would not be found otherwise, and there is no choice: the data's version, or the only one.
    static func completing(_ tree: ConfigurationNode, path: String?, below root: String = "") -> ConfigurationNode {
        guard let section = tree["postgresql"], let data = section["data_dir"]?.text,
            section["bin_dir"]?.text ?? "" == "",
            section["bin_name"] == nil, let path,
            !path.split(separator: ":").contains(where: { access("\($0)/postgres", X_OK) == 0 })
        else { return tree }
        let version = version(of: data)
        let found = all(below: root).filter { version == nil || $0.version == version }
        guard found.count == 1 else { return tree }
        return tree.replacing(
            ["postgresql", "bin_dir"], with: ConfigurationNode(JSONValue.string(found[0].directory), at: section.mark))
    }
}
