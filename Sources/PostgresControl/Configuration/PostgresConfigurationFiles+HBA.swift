import SystemServices

/// `pg_hba.conf`: the first version in a new cluster, and each later change of its rules.
extension PostgresConfigurationFiles {
    /// Writes the first `pg_hba.conf` of a new cluster, unless the configuration provides the whole file.
    ///
    /// In a restored cluster, the configured lines are added at the end of the existing file, as Patroni does. In a
    /// new one they come first, because initdb's rules require passwords, and the first matching rule applies.
    ///
    /// - Parameter lines: `bootstrap.pg_hba`; if nil, members and clients on all hosts can connect with a password.
    package func writeFirstHBA(_ lines: [String]?, isRestored: Bool) async throws(PostgresError) {
        guard layout.hbaLines == nil, managesFile("hba_file") else { return }
        try await blocking { () throws(PostgresError) in
            // In a separate configuration directory there is no file yet, or one from before the cluster.
            var known = try Files.readText(hbaFile)
            if known == nil { known = try Files.readText(layout.dataDirectory + "/pg_hba.conf") }
            var text = known ?? ""
            if !text.isEmpty, !text.hasSuffix("\n") { text += "\n" }
            let added = (lines ?? (isRestored ? [] : ClientAuthentication.remoteRules(layout)))
                .map { $0 + "\n" }.joined()
            // An earlier attempt may have written them.
            if !text.hasPrefix(added), !text.hasSuffix(added) {
                text = lines != nil && !isRestored ? added + "\n" + text : text + added
            }
            try makeConfigDirectory()
            try Files.replaceIfChanged(hbaFile, with: text, mode: mode)
        }
    }

    /// Writes the lines of `pg_hba.conf` or `pg_ident.conf` that a role has. Returns whether the file has changed.
    ///
    /// Without lines for this role or for all, the file belongs to the administrator. The agent keeps it while another role has
    /// lines of its own.
    func writeRules(_ name: String, _ ofRole: [String]?, ofAll: [String]?) throws(PostgresError) -> Bool {
        let path = "\(layout.configDirectory)/\(name).conf"
        let kept = "\(layout.configDirectory)/\(name).base.conf"
        guard let lines = ofRole ?? ofAll else {
            guard Files.exists(kept) else { return false }
            // The administrator may have written his own since.
            if let present = try Files.read(path), !Self.isOurs(present) {
                try Files.remove(kept)
                return false
            }
            try Files.move(kept, to: path)
            return true
        }
        if ofAll == nil, !Files.exists(kept) {
            var bytes = try Files.read(path)
            if bytes == nil { bytes = try Files.read("\(layout.dataDirectory)/\(name).conf") }
            if let bytes, !Self.isOurs(bytes) { try Files.replace(kept, with: bytes, mode: mode) }
        }
        return try Files.replaceIfChanged(path, with: Self.header + lines.joined(separator: "\n") + "\n", mode: mode)
    }

    /// Whether the agent wrote this file, in whatever release.
    private static func isOurs(_ bytes: [UInt8]) -> Bool { bytes.starts(with: "# Written by Matriarch".utf8) }

    /// Prepares a directory for a server that only this user can connect to (`ListeningScope.privateSocket`).
    ///
    /// Its own `pg_hba.conf` lets this user connect as any role, because passwords may not be set yet.
    package func preparePrivateStart(in directory: String) async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in
            try Files.makeDirectory(directory, mode: 0o700)
            try Files.replaceIfChanged(
                directory + "/pg_hba.conf", with: Self.header + "local all all trust\n", mode: 0o600)
        }
    }

    /// The lines of the managed `pg_hba.conf` that allow everyone in without a password, except for configured ones.
    ///
    /// - Parameter configured: `bootstrap.pg_hba`, whose lines the operator wants.
    package func trustingLines(
        configured: [String]?
    ) async throws(PostgresError) -> [ClientAuthentication.TrustingLine] {
        guard layout.hbaLines == nil, managesFile("hba_file") else { return [] }
        return try await blocking { () throws(PostgresError) in
            ClientAuthentication.trustingLines(
                in: try Files.readText(hbaFile) ?? "", superuser: layout.superuser.user, configured: configured ?? [])
        }
    }

    /// Puts the `pg_hba.conf` with which the server last started in the place of a newer one, for a start. Returns the newer
    /// one, to be put back; nil if there is none.
    ///
    /// A running server ignores a file with a mistake, but does not start with it.
    package func takeLastHBA() async throws(PostgresError) -> [UInt8]? {
        guard managesFile("hba_file") else { return nil }
        return try await blocking { () throws(PostgresError) in
            guard let last = try Files.read(layout.dataDirectory + "/pg_hba.conf.backup"),
                let newer = try Files.read(hbaFile), newer != last
            else { return nil }
            try Files.replace(hbaFile, with: last, mode: mode)
            return newer
        }
    }

    /// Puts back what ``takeLastHBA()`` returned.
    package func putBackHBA(_ newer: [UInt8]) async throws(PostgresError) {
        try await blocking { () throws(PostgresError) in try Files.replace(hbaFile, with: newer, mode: mode) }
    }

    /// The path of the `pg_hba.conf` that the agent manages.
    package var hbaFile: String { layout.configDirectory + "/pg_hba.conf" }
}
