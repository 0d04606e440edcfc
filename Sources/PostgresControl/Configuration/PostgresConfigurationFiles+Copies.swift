import ClusterModel
import SystemServices

/// Copies of the configuration files in the data directory, with which they reach a new replica.
extension PostgresConfigurationFiles {
    /// Copies the configuration files into the data directory, after a successful start.
    package func saveCopies() async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in
            for (path, copy) in copies {
                guard let bytes = try Files.read(path) else { continue }
                try Files.replaceIfChanged(copy, with: bytes, mode: mode)
            }
            try saveIncludes()
        }
    }

    /// Restores missing configuration files from the copies, after a clone; returns their names.
    @discardableResult
    package func restoreCopies() async throws(PostgresError) -> [String] {
        try await blocking { () throws(PostgresError) in
            try makeConfigDirectory()
            var restored: [String] = []
            for (path, copy) in copies where !Files.exists(path) {
                guard let bytes = try Files.read(copy) else { continue }
                try Files.replace(path, with: bytes, mode: mode)
                restored.append(path)
            }
            return restored
        }
    }

    func makeConfigDirectory() throws(PostgresError) { try makeIfMissing(layout.configDirectory) }

    /// Creates what the site's configuration requires and this host lacks, before a start. Returns warnings.
    ///
    /// The configuration may come from another host. Whatever exists here belongs to this host, and is not changed.
    func provideRequiredFiles() -> [String] {
        var warnings: [String] = []
        var site = SiteConfiguration(layout)
        var tried: Set<SiteConfiguration.Include> = []
        // A restored file may include further files.
        for _ in 0..<SiteConfiguration.deepestNesting {
            let missing = site.includes.filter { !Files.exists($0.path) && tried.insert($0).inserted }
            if missing.isEmpty { break }
            let saved = savedIncludes()
            for include in missing {
                do throws(PostgresError) {
                    if let warning = try restore(include, from: saved) { warnings.append(warning) }
                } catch {
                    warnings.append("PostgreSQL's configuration includes \(include.path), which is missing: \(error)")
                }
            }
            site = SiteConfiguration(layout)
        }
        // Up to version 14, Debian sets this to a directory in /run, which only its own pg_ctlcluster creates.
        if let name = layout.parameter("stats_temp_directory") ?? site.values["stats_temp_directory"] {
            do throws(PostgresError) {
                try makeIfMissing(SiteConfiguration.path(name, in: layout.dataDirectory))
            } catch {
                warnings.append("stats_temp_directory is missing: \(error)")
            }
        }
        return warnings
    }

    // MARK: - Included files

    private var copies: [(path: String, copy: String)] {
        [
            layout.configBaseName + ".conf", layout.configBaseName + ".base.conf", "pg_hba.conf", "pg_ident.conf",
            "pg_hosts.conf",
        ].map { ("\(layout.configDirectory)/\($0)", "\(layout.dataDirectory)/\($0).backup") }
    }

    /// A JSON object with the included files, by their paths relative to the configuration directory. A directory is null. Each
    /// byte of a file is one character, because the files may have any encoding.
    private var includesCopy: String { layout.dataDirectory + "/postgresql.includes.backup" }

    /// The path relative to the configuration directory; nil if it is outside.
    private func relative(_ path: String) -> String? {
        let start = SiteConfiguration.path(".", in: layout.configDirectory) + "/"
        return path.hasPrefix(start) ? String(path.dropFirst(start.count)) : nil
    }

    private func saveIncludes() throws(PostgresError) {
        let site = SiteConfiguration(layout)
        var saved = JSONObject()
        for include in site.includes where include.isDirectory {
            if let name = relative(include.path) { saved[name] = .null }
        }
        for (path, bytes) in site.files.sorted(by: { $0.key < $1.key }) {
            guard let name = relative(path), name != layout.configBaseName + ".base.conf" else { continue }
            saved[name] = .string(String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) })))
        }
        if saved.members.isEmpty {
            try Files.remove(includesCopy)
        } else {
            try Files.replaceIfChanged(includesCopy, with: JSONValue.object(saved).serialized(), mode: mode)
        }
    }

    private func savedIncludes() -> JSONObject {
        (try? Files.read(includesCopy)).flatMap { try? JSONValue.parse($0) }?.object ?? JSONObject()
    }

    /// Returns a warning if there is no copy. A file that remains missing is reported by PostgreSQL.
    private func restore(_ include: SiteConfiguration.Include, from saved: JSONObject) throws(PostgresError) -> String?
    {
        func write(_ content: JSONValue?, to path: String) throws(PostgresError) {
            guard let text = content?.string else { return }
            try Files.makeParents(of: path)
            try Files.replace(path, with: text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }, mode: mode)
        }
        let name = relative(include.path)
        guard include.isDirectory else {
            try write(name.flatMap { saved[$0] }, to: include.path)
            return nil
        }
        try makeIfMissing(include.path)
        guard let name, saved[name] != nil else {
            return "\(include.path) was missing: created an empty directory, because include_dir requires it"
        }
        for member in saved.members where Files.parent(member.key) == name {
            try write(member.value, to: layout.configDirectory + "/" + member.key)
        }
        return nil
    }

    private func makeIfMissing(_ directory: String) throws(PostgresError) {
        if Files.exists(directory) { return }
        try Files.makeParents(of: DataDirectory(directory).path)
        try Files.makeDirectory(directory, mode: 0o700)
    }
}
