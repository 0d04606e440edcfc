import SystemServices

/// Finds out from the files whether a cluster has unlogged relations: each has an initialization fork. That needs no session in
/// each database.
package struct UnloggedRelations: Sendable {
    private struct Listing {
        var modified: Int64
        var hasUnlogged: Bool
    }

    /// By the directories of the databases.
    private var listings: [String: Listing] = [:]

    package init() {}

    /// Reads only the directories that have changed since the last call. Blocks.
    ///
    /// - Parameter now: in seconds since 1970.
    package mutating func exist(in dataDirectory: String, now: Int64) -> Bool {
        func children(_ path: String) -> [String] { ((try? Files.list(path)) ?? []).map { "\(path)/\($0)" } }
        let tablespaces = children(dataDirectory + "/pg_tblspc").flatMap(children)
        var fresh: [String: Listing] = [:]
        for directory in ([dataDirectory + "/base"] + tablespaces).flatMap(children) {
            guard let modified = Files.facts(directory)?.modified else { continue }
            if let known = listings[directory], known.modified == modified {
                fresh[directory] = known
                continue
            }
            let hasUnlogged = (SystemFiles.names(in: directory) ?? []).contains { $0.hasSuffix("_init") }
            // Another change in the same second would not show in the time.
            fresh[directory] = Listing(modified: modified < now - 1 ? modified : .min, hasUnlogged: hasUnlogged)
        }
        listings = fresh
        return fresh.values.contains(where: \.hasUnlogged)
    }
}
