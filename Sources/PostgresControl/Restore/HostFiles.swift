/// What belongs to the host in its data directory, and stays in force when other data replaces it: configuration files with
/// everything that they include or refer to, certificates, and the administrator's symbolic links.
///
/// A configuration can refer to any file, so this is everything that is neither PostgreSQL's data nor its log.
struct HostFiles {
    private let directory: String
    /// The name in the data directory under which the server's log files are.
    private let log: String?

    /// Larger files, such as core dumps, and further ones are no configuration.
    private static let largestFile: Int64 = 4 << 20
    private static let mostFiles = 1000

    /// Reads the configuration. Blocks.
    init(_ layout: PostgresLayout) {
        directory = DataDirectory(layout.dataDirectory).path
        log = LogSettings(layout).nameInData
    }

    /// Makes these files in another data directory equal to the host's, and removes those that the host does not have. Blocks.
    func copy(to other: String) throws(PostgresError) {
        var budget = Self.mostFiles
        let links = HostLayout(links: try HostLayout.links(in: DataDirectory(directory))).auxiliaryLinks
        let names = Set(try DataDirectory.content(of: directory) + DataDirectory.content(of: other))
        // Files first, so that a large directory cannot use up the budget before them.
        let ordered = names.sorted().map { ($0, Files.facts(directory + "/" + $0)?.isDirectory == true) }
        for (name, _) in ordered.filter({ !$0.1 }) + ordered.filter(\.1) where links[name] != nil || !Self.isData(name)
        {
            try copy(name, to: other, &budget)
        }
    }

    private static func isData(_ name: String) -> Bool {
        if name.contains(".conf") || name.hasSuffix(".crt") || name.hasSuffix(".key") { return false }
        return ["base", "global", "PG_VERSION", "current_logfiles"].contains(name)
            || name.hasSuffix(".signal")
            || ["pg_", "postmaster.", "backup_", "tablespace_map"].contains(where: name.hasPrefix)
    }

    private func copy(_ name: String, to other: String, _ budget: inout Int) throws(PostgresError) {
        let source = directory + "/" + name
        let destination = other + "/" + name
        let existing = Files.facts(destination, followingLinks: false)
        guard let facts = Files.facts(source, followingLinks: false) else {
            // Extensions keep data in files and directories of their own, which belong to the restored data.
            if name.hasSuffix(".conf") { try Files.removeTree(destination) }
            return
        }
        if let target = Files.linkTarget(source) {
            if Files.linkTarget(destination) == target { return }
            try Files.removeTree(destination)
            return try Files.link(destination, to: target)
        }
        guard budget > 0 else { return }
        budget -= 1
        if let existing, existing.isLink || existing.isDirectory != facts.isDirectory {
            try Files.removeTree(destination)
        }
        if facts.isDirectory {
            try Files.makeDirectory(destination, mode: facts.mode)
            if name == log { return }
            for child in Set((try Files.list(source) ?? []) + (try Files.list(destination) ?? [])).sorted() {
                try copy(name + "/" + child, to: other, &budget)
            }
        } else if facts.isFile, facts.size <= Self.largestFile, let bytes = try Files.read(source) {
            try Files.replaceIfChanged(destination, with: bytes, mode: facts.mode)
        }
    }
}
