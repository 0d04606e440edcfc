/// What belongs to this host in its data directory, and has to outlast a base backup or a rewind: the symbolic links that an
/// administrator has made, and the server's certificate.
package struct HostLayout: Hashable, Sendable {
    /// The target of each link, by its path in the data directory: `pg_wal`, `pg_tblspc/16384`, `log`.
    package var links: [String: String]
    /// Small files such as the certificate, by their paths in the data directory. They are kept only in memory.
    private var files: [String: File] = [:]

    private struct File: Hashable, Sendable {
        var bytes: [UInt8]
        var mode: UInt32
    }

    package init(links: [String: String]) {
        self.links = links
    }

    /// The links of a data directory. Blocks.
    package static func links(in data: DataDirectory) throws(PostgresError) -> [String: String] {
        var links: [String: String] = [:]
        let tablespaces = (try Files.list(data.path + "/pg_tblspc") ?? []).map { "pg_tblspc/" + $0 }
        let dataPlaces = (["pg_wal"] + tablespaces).map { Files.resolved(data.path + "/" + $0) + "/" }
        for name in try Files.list(data.path) ?? [] {
            // A link through which WAL or a tablespace is reached would lead the new data to old files.
            let place = Files.resolved(data.path + "/" + name) + "/"
            if dataPlaces.contains(where: { $0.hasPrefix(place) }) { continue }
            links[name] = Files.linkTarget(data.path + "/" + name)
        }
        for link in try data.outsideLinks() { links[link.relative] = link.target }
        return links
    }

    /// Reads the server's certificate and key, if they are files in the data directory. Blocks.
    package mutating func readCertificates(_ layout: PostgresLayout) {
        let values = ConfiguredValues(layout)
        read(values["ssl_cert_file"] ?? "server.crt", in: layout.dataDirectory)
        read(values["ssl_key_file"] ?? "server.key", in: layout.dataDirectory)
    }

    /// Reads what `ALTER SYSTEM` has set on this member. A failover must not change that, as pg_rewind would. Blocks.
    package mutating func readAlteredSettings(_ layout: PostgresLayout) {
        read("postgresql.auto.conf", in: layout.dataDirectory)
    }

    private mutating func read(_ name: String, in dataDirectory: String) {
        let start = SiteConfiguration.path(".", in: dataDirectory) + "/"
        let path = SiteConfiguration.path(name, in: dataDirectory)
        guard path.hasPrefix(start), let facts = Files.facts(path, followingLinks: false), !facts.isLink,
            let bytes = try? Files.read(path)
        else { return }
        files[String(path.dropFirst(start.count))] = File(bytes: bytes, mode: facts.mode)
    }

    /// The directory for `pg_wal` or `pg_tblspc/<number>`; nil if it was no link, or if its disk is not there any more. Blocks.
    package func place(of link: String) -> String? {
        guard let target = links[link] else { return nil }
        let parent = Files.parent(target)
        return Files.facts(target) != nil || Files.facts(parent) != nil && Files.isWritable(parent) ? target : nil
    }

    /// The links that lead to no data of the cluster, such as `log`. Only these may point to the same place again afterwards.
    package var auxiliaryLinks: [String: String] {
        links.filter { name, _ in
            let isPostgresOwn = ["base", "global", "PG_VERSION"].contains(name) || name.hasPrefix("pg_")
            return !isPostgresOwn || name.contains("conf") || ["pg_log", "pg_stat_tmp"].contains(name)
        }
    }

    /// Removes the auxiliary links, because pg_rewind fails if the source has a file or a directory of the same name. Links
    /// through which PostgreSQL reads its configuration stay, because pg_rewind may start the server. Blocks.
    package func removeAuxiliaryLinks(_ layout: PostgresLayout) throws(PostgresError) {
        let site = SiteConfiguration(layout)
        let needed = site.includes.map(\.path) + site.files.keys + [layout.mainConfigFile]
        for name in auxiliaryLinks.keys {
            let path = SiteConfiguration.path(name, in: layout.dataDirectory)
            if Files.linkTarget(path) != nil, !needed.contains(where: { ($0 + "/").hasPrefix(path + "/") }) {
                try Files.remove(path)
            }
        }
    }

    /// Writes the files back that were read, in place of those of the other server. Blocks.
    package func restoreFiles(in data: DataDirectory) throws(PostgresError) {
        for (name, file) in files {
            let path = data.path + "/" + name
            if try Files.read(path) == file.bytes { continue }
            try Files.makeParents(of: path)
            try Files.replace(path, with: file.bytes, mode: file.mode)
        }
    }
}
