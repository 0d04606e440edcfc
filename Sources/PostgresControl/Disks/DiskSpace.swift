package import ClusterModel
import Glibc

/// The file system of a directory.
package enum DiskSpace {
    /// The bytes that an ordinary account can still write; nil if that is not known. Blocks.
    package static func free(_ path: String) -> UInt64? {
        var facts = statvfs()
        guard statvfs(path, &facts) == 0 else { return nil }
        let (bytes, isTooLarge) = UInt64(facts.f_bavail).multipliedReportingOverflow(by: UInt64(facts.f_frsize))
        return isTooLarge ? .max : bytes
    }

    /// The disks of a data directory, of its WAL and of its tablespaces, each once. Blocks.
    package static func spaces(of dataDirectory: String) -> [FreeSpace] {
        let tablespaces = (try? Files.list(dataDirectory + "/pg_tblspc")) ?? []
        let places = ["/pg_wal", ""] + tablespaces.prefix(100).map { "/pg_tblspc/" + $0 }
        var seen: Set<UInt64> = []
        return places.compactMap { place in
            let path = dataDirectory + place
            var status = stat()
            guard stat(path, &status) == 0, seen.insert(UInt64(status.st_dev)).inserted, let bytes = free(path) else {
                return nil
            }
            return FreeSpace(path: path, bytes: bytes, holdsWAL: place == "/pg_wal")
        }
    }

    /// What the temporary files of a server's queries occupy on the disk of a path. Blocks.
    package static func temporaryBytes(of dataDirectory: String, onDiskOf path: String) -> UInt64 {
        func children(_ path: String) -> [String] { ((try? Files.list(path)) ?? []).map { "\(path)/\($0)" } }
        func device(_ path: String) -> dev_t? {
            var status = stat()
            return stat(path, &status) == 0 ? status.st_dev : nil
        }
        let disk = device(path)
        let tablespaces = [dataDirectory + "/base"] + children(dataDirectory + "/pg_tblspc").flatMap(children)
        let places = tablespaces.map { $0 + "/pgsql_tmp" }.filter { device($0) == disk }
        return places.flatMap(children).reduce(0) { $0 + Files.diskUsage($1) }
    }
}
