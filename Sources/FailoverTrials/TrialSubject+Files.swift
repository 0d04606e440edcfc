import AgentConfiguration
import ClusterModel
import Glibc
import HighAvailability
import NIOSSL
import PeerClient
import PostgresControl

/// The files that only a start, a promotion, a rewind or a copy opens. All of this blocks.
extension TrialSubject {
    // MARK: Libraries

    var missingLibraries: [FailedTrial] {
        guard let server else { return [] }
        let preloaded = (server["shared_preload_libraries"] ?? "").split(separator: ",").map { name in
            let bare = name.filter { $0 != "\"" }.split(separator: " ").joined(separator: " ")
            // `ALTER SYSTEM` writes an empty text as an empty name, which PostgreSQL tries to load.
            return (bare.isEmpty && name.contains("\"") ? "\"\"" : bare, "the next start of PostgreSQL")
        }
        var ofPrimary = Set(slotPlugins.values).sorted().map {
            ($0, "logical replication slots on this member")
        }
        if server["archive_mode"] != "off", let name = primaryValue("archive_library") {
            ofPrimary.append((name, "archiving on this member"))
        }
        let ofStandby = [("libpqwalreceiver", "following a new leader")]
        return (preloaded + ofStandby + (mayLead ? ofPrimary : [])).filter {
            !$0.0.isEmpty && server.libraries.lacks($0.0)
        }.map {
            FailedTrial(
                "the library \($0) is not installed, so \($1) would fail",
                remedy: "install on this host what the other members have")
        }
    }

    /// The plugin of each logical slot that this member has, or would have as the leader.
    private var slotPlugins: [String: String] {
        var plugins = server?.slotPlugins ?? [:]
        for slot in configuration.dynamic.slots { plugins[slot.name] = mayLead ? slot.plugin : nil }
        return plugins
    }

    /// Advancing a slot loads no plugin, so the copy on a standby shows nothing of this.
    var refusedPlugins: [FailedTrial] {
        guard let server, let running = server.settings["output_plugin_libraries"] else { return [] }
        let list = primaryValue("output_plugin_libraries") ?? running
        return Self.refusals(of: slotPlugins, by: [list] + server.pluginListsOfRoles)
    }

    /// Reports each slot whose plugin is in none of the lists. PostgreSQL compares the names exactly.
    static func refusals(of plugins: [String: String], by lists: [String]) -> [FailedTrial] {
        let allowed = lists.flatMap { words(in: $0) }
        return plugins.filter { !allowed.contains($0.value) }.sorted { $0.key < $1.key }.map { slot, plugin in
            FailedTrial(
                "output_plugin_libraries omits \(plugin), so a client of the logical replication slot \(slot) would fail on this member",
                remedy: "if every role with REPLICATION may use that plugin, add it to this parameter, and reload")
        }
    }

    /// Splits a text at the commas and spaces that are not in double quotes.
    private static func words(in text: some StringProtocol) -> [String] {
        var isQuoted = false
        return text.split { character in
            if character == "\"" { isQuoted.toggle() }
            return !isQuoted && (character == "," || character.isWhitespace)
        }.map { String($0.filter { $0 != "\"" }) }
    }

    // MARK: Certificates

    /// The agent checks the certificates of the REST API and of the store itself.
    func failedCertificates(at now: WallTime) -> [FailedTrial] {
        var files: [(path: String, isAuthority: Bool)] = []
        var logins = [layout.superuser, layout.replication]
        if postgresql.usesPgRewind { logins.append(layout.rewindLogin) }
        for option in logins.flatMap(\.options) where ["sslcert", "sslrootcert"].contains(option.name) {
            files.append((option.value, option.name == "sslrootcert"))
        }
        var found: [FailedTrial] = []
        if let server, server["ssl"] == "on", server["ssl_sni"] == "on",
            let hosts = try? Files.readText(serverPath(server["hosts_file"] ?? "pg_hosts.conf")),
            let certificates = Self.certificates(ofHosts: hosts)
        {
            files += certificates.map { (serverPath($0), false) }
        } else if let server, server["ssl"] == "on", let certificate = server["ssl_cert_file"].map(serverPath) {
            files.append((certificate, false))
            files += server["ssl_ca_file"].map { [(serverPath($0), true)] } ?? []
            found +=
                obstacle(toTLSOf: server).map { obstacle in
                    let text = "the next start of PostgreSQL would fail, and a change of leader needs one: \(obstacle)"
                    return [
                        FailedTrial(text, remedy: "correct the file; it must belong to the user that runs PostgreSQL")
                    ]
                } ?? []
        }
        let reported = Set(configuration.local.certificateFiles.map(\.path))
        return found
            + files.filter { $0.path.hasPrefix("/") && !reported.contains($0.path) }.compactMap { path, isAuthority in
                CertificateEnd(of: path, isAuthority: isAuthority)?.complaint(path, at: now).map {
                    FailedTrial(
                        $0, remedy: "renew the file, which PostgreSQL's connections use, and run `matriarch reload`")
                }
            }
    }

    /// The certificates in the text of `pg_hosts.conf`. Nil if it has no entries: only then does `ssl_sni` use `ssl_cert_file`.
    static func certificates(ofHosts text: String) -> [String]? {
        let entries = text.split(whereSeparator: \.isNewline).map { line in
            // Spaces may follow the commas between the names of an entry.
            words(in: line.prefix { $0 != "#" }.replacing(/,\s*/, with: "+"))
        }.filter { !$0.isEmpty }
        if entries.isEmpty { return nil }
        let directives = ["include", "include_if_exists", "include_dir"]
        return Set(entries.filter { $0.count > 1 && !directives.contains($0[0]) }.map { $0[1] }).sorted()
    }

    /// A running server keeps its old files if it cannot load the new ones.
    private func obstacle(toTLSOf server: ServerSurvey) -> String? {
        for name in ["ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file"] {
            guard let path = server[name].map(serverPath), access(path, R_OK) != 0 else { continue }
            return "\(name) \(path) cannot be read (\(String(cString: strerror(errno))))"
        }
        guard let certificate = server["ssl_cert_file"].map(serverPath),
            let key = server["ssl_key_file"].map(serverPath),
            let facts = Files.facts(key)
        else { return nil }
        if facts.mode & (facts.owner == 0 ? 0o037 : 0o077) != 0 {
            return "ssl_key_file \(key) has group or world access"
        }
        guard let chain = try? NIOSSLCertificate.fromPEMFile(certificate), !chain.isEmpty else {
            return "ssl_cert_file \(certificate) contains no complete certificate"
        }
        guard let pem = try? Files.readText(key) else { return nil }
        guard pem.ranges(of: "PRIVATE KEY-----").count >= 2 else {
            return "ssl_key_file \(key) contains no complete key"
        }
        if pem.contains("ENCRYPTED") {
            let isExplained =
                server["ssl_passphrase_command"] != nil
                || server["shared_preload_libraries"]?.contains("passphrase") == true
            return isExplained ? nil : "ssl_key_file \(key) is encrypted, and ssl_passphrase_command is not set"
        }
        // This library does not know all kinds of keys that OpenSSL does.
        guard let secret = try? NIOSSLPrivateKey(file: key, format: .pem) else { return nil }
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: [.certificate(chain[0])], privateKey: .privateKey(secret))
        configuration.trustRoots = .certificates([])
        do {
            _ = try NIOSSLContext(configuration: configuration)
        } catch NIOSSLError.failedToLoadPrivateKey {
            return "ssl_key_file \(key) does not belong to the certificate \(certificate)"
        } catch {
            return nil
        }
        return nil
    }

    // MARK: Directories

    var failedDirectories: [FailedTrial] { failedPassfile + failedTargets + closedFiles + closedToRewind }

    /// The agent writes the password file for each new leader.
    private var failedPassfile: [FailedTrial] {
        let path = layout.passfile
        // An agent that could not use the configured file at its start has one of its own.
        if isCommand, Files.exists(layout.stateDirectory + "/pgpass") { return [] }
        guard access(path, R_OK) != 0, errno == EACCES else { return [] }
        return [
            FailedTrial(
                "the password file \(path) is not readable, so this member could not follow a new leader",
                remedy: "give that file to the user that runs the agent")
        ]
    }

    /// pg_rewind also walks through the directories for WAL and tablespaces, which are often mount points.
    private var closedToRewind: [FailedTrial] {
        guard postgresql.usesPgRewind else { return [] }
        let root = layout.dataDirectory
        let tablespaces = ((try? Files.list(root + "/pg_tblspc")) ?? []).prefix(1000).map { "pg_tblspc/\($0)" }
        let paths = (["pg_wal"] + tablespaces).flatMap { place in
            // The names of WAL files begin with a digit.
            ((try? Files.list("\(root)/\(place)")) ?? []).filter { $0.first?.isNumber != true }.map {
                "\(root)/\(place)/\($0)"
            }
        }
        return paths.filter { access($0, R_OK) != 0 && errno == EACCES }.prefix(3).map {
            FailedTrial(
                "\($0) is not readable, so pg_rewind would fail on this member and from it",
                remedy: "move it away, or let the user that runs PostgreSQL read and write it")
        }
    }

    /// The directories that `waldir` and `tablespace-mapping` specify for pg_basebackup.
    private var failedTargets: [FailedTrial] {
        guard replicaMethods.contains("basebackup") else { return [] }
        return postgresql.basebackup.compactMap { option in
            let name = option.name.replacing("_", with: "-")
            guard ["waldir", "tablespace-mapping"].contains(name), let value = option.value, !value.contains("\\"),
                let path = value.split(separator: "=").last.map(String.init), path.hasPrefix("/"),
                let obstacle = Self.obstacle(toWritingIn: path)
            else { return nil }
            return FailedTrial(
                "a new copy would fail, because the \(name) \(path) of postgresql.basebackup is not writable: \(obstacle)",
                remedy: "create that directory, owned by the user that runs the agent")
        }
    }

    /// Why no file can be created in a directory, or in the nearest one above it that exists; nil if one can.
    static func obstacle(toWritingIn directory: String) -> String? {
        if access(directory, W_OK | X_OK) == 0 { return nil }
        if errno == ENOENT, directory.count > 1 { return obstacle(toWritingIn: Files.parent(directory)) }
        return "\(directory): \(String(cString: strerror(errno)))"
    }

    /// The files that an administrator has left in the data directory, and that PostgreSQL's user cannot use.
    private var closedFiles: [FailedTrial] {
        let root = layout.dataDirectory
        let names = ((try? Files.list(root)) ?? []).filter { !["base", "global", "pg_wal"].contains($0) }
        // PostgreSQL itself fills the other directories whose names begin like this.
        let below = names.filter { !$0.hasPrefix("pg_") || $0 == "pg_log" }.flatMap { name in
            let isDirectory = Files.facts("\(root)/\(name)", followingLinks: false)?.isDirectory == true
            return isDirectory ? ((try? Files.list("\(root)/\(name)")) ?? []).map { "\(name)/\($0)" } : []
        }
        let found = (names + below).prefix(10_000).lazy.compactMap { name -> FailedTrial? in
            let path = "\(root)/\(name)"
            guard let facts = Files.facts(path, followingLinks: false), !facts.isLink else { return nil }
            let remedy = "move it out of the data directory, or let the user that runs PostgreSQL read and write it"
            if access(path, facts.isDirectory ? R_OK | X_OK : R_OK) != 0, errno == EACCES {
                let text = "\(path) is not readable, so base backups and rewinds from this member would fail"
                return FailedTrial(text, remedy: remedy)
            }
            guard postgresql.usesPgRewind, access(path, W_OK) != 0, errno == EACCES else { return nil }
            let text = "\(path) is not writable, so pg_rewind would fail if the new leader has it too"
            return FailedTrial(text, remedy: remedy)
        }
        return Array(found.prefix(3))
    }
}
