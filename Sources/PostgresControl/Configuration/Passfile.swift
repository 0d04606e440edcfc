/// libpq's password file, with lines of `host:port:database:user:password`.
package enum Passfile {
    package struct Entry: Hashable, Sendable {
        package var host = "*"
        package var port = "*"
        package var database = "*"
        package var user: String
        package var password: Password
    }

    /// Writes the file (mode 0600, atomically, durably) if its content differs; returns whether it did.
    @discardableResult
    package static func write(_ path: String, _ entries: [Entry]) throws(PostgresError) -> Bool {
        try Files.replaceIfChanged(path, with: text(entries), mode: 0o600)
    }

    /// Writes what standbys, copies, rewinds and scripts need to log in. Returns whether the file has changed.
    ///
    /// Other agents may use a configured file too, so their lines stay. The file in `state_dir` is this agent's alone.
    @discardableResult
    package static func write(_ layout: PostgresLayout) throws(PostgresError) -> Bool {
        let general = entries(layout)
        if layout.passfile == layout.ownPassfile { return try write(layout.passfile, general) }
        let own = layout.knownServers.flatMap { server in
            general.map { entry in
                var entry = entry
                entry.host = server.host ?? "localhost"
                entry.port = String(server.port)
                return entry
            }
        }
        return try SharedPassfile(path: SharedPassfile.target(of: layout.passfile), owner: layout.stateDirectory)
            .update(
                ownServers: text(own), anyServer: text(general))
    }

    /// Throws if the configured file cannot be changed.
    package static func prepare(_ path: String) throws(PostgresError) {
        try SharedPassfile(path: SharedPassfile.target(of: path), owner: "").prepare()
    }

    /// The entries for the cluster's roles on any host, for standbys, clones and rewinds.
    package static func entries(_ layout: PostgresLayout) -> [Entry] {
        var seen: Set<String> = []
        var entries: [Entry] = []
        for login in [layout.replication, layout.rewindLogin, layout.superuser] where seen.insert(login.user).inserted {
            if let password = login.password { entries.append(Entry(user: login.user, password: password)) }
        }
        return entries
    }

    /// The file's text. An entry with a line break cannot be written and is omitted.
    static func text(_ entries: [Entry]) -> String {
        var text = ""
        for entry in entries {
            let fields = [
                escaped(entry.host), escaped(entry.port), escaped(entry.database), escaped(entry.user),
                escaped(entry.password.reveal()),
            ]
            if fields.contains(where: { $0.utf8.contains(10) || $0.utf8.contains(0) }) { continue }
            text += fields.joined(separator: ":") + "\n"
        }
        return text
    }

    private static func escaped(_ field: String) -> String {
        Quoting.backslashed(field) { $0 == ":" }
    }
}
