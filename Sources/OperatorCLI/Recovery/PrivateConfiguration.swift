import ClusterModel
import PluginInterfaces
import PostgresControl

/// The settings of every temporary server: a ``PrivateServer``, and those of a major upgrade.
///
/// The cluster's own configuration is not used: it has addresses, paths and commands that act on the outside, and it reserves
/// memory that the live server is using. Only what the data depends on is taken over.
struct PrivateConfiguration: Sendable {
    enum Purpose: Sendable {
        /// Pauses at the target, as a hot standby.
        case inspection
        /// Is promoted at the target, and thrown away afterwards.
        case rehearsal
        /// Is promoted at the target, to become the cluster's data.
        case sealing
        /// Runs for pg_upgrade, on the old data or on the new.
        case upgrade
    }

    /// Only a part of the socket's name.
    static let port = 5432

    let purpose: Purpose
    /// Nil: the server does not recover.
    var restoreCommand: String?
    var target: RecoveryTarget?
    var timeline: Timeline?
    /// The member's `shared_preload_libraries`.
    private(set) var libraries: String?
    /// A hot standby cannot be kept from starting their background workers, so it loads them only if the WAL requires that.
    var loadsLibraries: Bool
    /// `max_connections` and the other settings that must not be lower than on the server that wrote the WAL.
    private(set) var limits: [String: Int64] = [:]
    private var inherited: [String: String] = [:]
    /// They take precedence over all others.
    var overrides: [String: String] = [:]

    init(_ purpose: Purpose, _ host: RecoveryHost, data: String) async throws {
        self.purpose = purpose
        loadsLibraries = purpose != .inspection
        libraries = await host.liveSetting("shared_preload_libraries")
        for name in ["dynamic_library_path", "password_encryption"] { inherited[name] = await host.liveSetting(name) }
        // PostgreSQL does not start if the data has more slots or origins, as older data may.
        for name in ["max_replication_slots", "max_active_replication_origins"] {
            inherited[name] = await host.liveSetting(name).map { String(max(Int($0) ?? 0, 1000)) }
        }
        // A promotion writes these to the WAL. Lowering them would invalidate logical slots, prevent pg_rewind, and remove
        // commit timestamps.
        let highest = ["wal_level": "logical", "wal_log_hints": "on", "track_commit_timestamp": "on"]
        for directory in [data, host.layout.dataDirectory] where Files.exists(directory + "/global/pg_control") {
            let program = host.layout.program("pg_controldata")
            let lines = try? await runProgram(program, ["-D", directory], limit: .seconds(30))
            guard let lines else {
                if purpose == .rehearsal, directory != data { continue }
                throw CommandFailure("pg_controldata cannot read \(directory)")
            }
            for (name, value) in highest
            where lines.contains(where: { $0.hasPrefix("\(name) setting:") && $0.hasSuffix(" \(value)") }) {
                inherited[name] = value
            }
            try await raiseLimits(toThoseOf: directory)
        }
    }

    mutating func raiseLimits(toThoseOf data: String) async throws {
        guard let (control, geometry) = try await ControlFile.load(dataDirectory: data) else { return }
        // In megabytes. PostgreSQL requires room for two segments.
        let segment = Int64(max(16, geometry.walSegmentSize >> 20))
        limits.merge(control.settings, uniquingKeysWith: max)
        limits.merge(["min_wal_size": 2 * segment, "max_wal_size": max(1024, 4 * segment)], uniquingKeysWith: max)
    }

    /// Whether the replayed WAL has raised a setting that a hot standby must follow. PostgreSQL notes that in the control file.
    func isTooSmall(for data: String) async throws -> Bool {
        guard purpose == .inspection, let control = try await ControlFile.load(dataDirectory: data)?.data else {
            return false
        }
        return control.settings.contains { $0.value > limits[$0.key] ?? 0 }
    }

    /// Writes the configuration files to a directory. Returns the path of the main file.
    func write(to directory: String, sockets: String) throws -> String {
        var settings = inherited.merging(limits.mapValues(String.init)) { $1 }
        settings.merge(
            [
                "hba_file": directory + "/pg_hba.conf", "ident_file": directory + "/pg_ident.conf",
                "listen_addresses": "", "port": "\(Self.port)", "unix_socket_directories": sockets,
                "huge_pages": "off", "autovacuum": "off", "max_logical_replication_workers": "0", "lc_messages": "C",
                "hot_standby": purpose == .inspection ? "on" : "off",
            ]) { $1 }
        if loadsLibraries { settings["shared_preload_libraries"] = libraries }
        if purpose == .rehearsal || purpose == .sealing { settings["max_worker_processes"] = "0" }
        switch purpose {
        case .inspection:
            // A paused replay releases no lock, so waiting for one is in vain.
            settings["lock_timeout"] = "1s"
        case .rehearsal:
            settings["fsync"] = "off"
            settings["max_prepared_transactions"] = String(max(limits["max_prepared_transactions"] ?? 0, 1000))
        case .sealing:
            // Without archive_command, the new timeline's files wait for the archiver of the cluster's server.
            settings["archive_mode"] = "on"
            // Standbys and slots may need the WAL from before the promotion.
            settings["wal_keep_size"] = "1TB"
        case .upgrade: break
        }
        if let restoreCommand {
            settings["restore_command"] = restoreCommand
            settings["recovery_target_timeline"] = timeline?.description ?? "latest"
            settings["recovery_target_action"] = purpose == .inspection ? "pause" : "promote"
            if let target {
                settings["recovery_target_" + target.kind] = target.value
                settings["recovery_target_inclusive"] = target.isInclusive ? "on" : "off"
            }
        }
        let text = settings.merging(overrides) { $1 }.sorted { $0.key < $1.key }.map {
            "\($0.key) = \(Quoting.configuration($0.value))\n"
        }
        for (name, content) in [
            ("postgresql.conf", text.joined()), ("pg_hba.conf", "local all all trust\n"), ("pg_ident.conf", ""),
        ] {
            try Files.replace("\(directory)/\(name)", with: Array(content.utf8), mode: 0o600)
        }
        return directory + "/postgresql.conf"
    }
}
