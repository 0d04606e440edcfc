package import ConfigurationTree

/// Checks whether valid settings fit this host: ports, programs, the data directory.
///
/// `matriarch validate` runs it after the configuration itself has passed. The probes may block; tests replace them.
package enum DeploymentCheck {
    /// The content of a data directory.
    package enum DataDirectory: Sendable, Equatable {
        case missing
        /// Empty except for dot files and `lost+found`.
        case empty
        /// A PostgreSQL data directory with this major version.
        case cluster(majorVersion: Int)
        /// It contains something else.
        case foreign
        /// It cannot be read, with the reason.
        case unreadable(String)
    }

    /// Questions about the host.
    package struct Probes: Sendable {
        /// Nil if a server can listen there, else the reason why not.
        package var bindingFailure: @Sendable (HostPort) -> String?
        /// The major version of a PostgreSQL program, or the reason why it is unknown.
        package var majorVersion: @Sendable (_ program: String) -> Result<Int, ProbeFailure>
        /// Whether a program (a path, or a name in `PATH`) is executable.
        package var isExecutable: @Sendable (String) -> Bool
        package var isReadable: @Sendable (String) -> Bool
        package var dataDirectory: @Sendable (String) -> DataDirectory
    }

    /// Why a probe has no result.
    package struct ProbeFailure: Error, Sendable, Equatable {
        package var reason: String

        package init(_ reason: String) {
            self.reason = reason
        }
    }

    /// The oldest and newest major versions of PostgreSQL that the agent supports.
    package static let supportedVersions = 13...19

    /// The warning about a version that is newer than those; nil for any other.
    package static func warning(aboutVersion major: Int) -> String? {
        guard major > supportedVersions.upperBound else { return nil }
        return "PostgreSQL \(major) is newer than this release, which supports \(supportedVersions.lowerBound) to "
            + "\(supportedVersions.upperBound). The agent manages it, but refuses what needs an unknown WAL format, such as a "
            + "restore in place: install a newer release of Matriarch"
    }

    /// All problems found. Use `ignoringPorts` on a host where the agent is already running.
    package static func run(
        _ settings: Settings, ignoringPorts: Bool = false, probes: Probes = .host
    ) -> [ConfigurationComplaint] {
        var complaints: [ConfigurationComplaint] = []
        func complain(_ path: [String], _ message: String, _ severity: ConfigurationComplaint.Severity = .error) {
            complaints.append(
                ConfigurationComplaint(
                    severity, at: mark(of: path, in: settings.tree), path: path.joined(separator: "."), message))
        }
        let postgresql = settings.postgresql
        if !ignoringPorts {
            if let failure = probes.bindingFailure(settings.restAPI.listen) {
                complain(["restapi", "listen"], "cannot listen on \(settings.restAPI.listen): \(failure)")
            }
            for address in postgresql.listenAddresses {
                let place = HostPort(host: address, port: postgresql.port)
                if let failure = probes.bindingFailure(place) {
                    complain(["postgresql", "listen"], "cannot listen on \(place): \(failure)")
                }
            }
        }
        let binaries = ["postgresql", "bin_dir"]
        let data = probes.dataDirectory(postgresql.dataDirectory)
        let hasData = if case .cluster = data { true } else { false }
        // A member runs without the programs that it would need only to replace its data.
        var needed: [(PostgresProgram, isEssential: Bool)] = [(.postgres, true), (.pgControldata, true)]
        if postgresql.createReplicaMethods.contains("basebackup") { needed.append((.pgBasebackup, !hasData)) }
        if settings.bootstrap?.method == "initdb" { needed.append((.initdb, !hasData)) }
        if postgresql.usesPgRewind { needed.append((.pgRewind, false)) }
        for (program, isEssential) in needed where !probes.isExecutable(postgresql.executable(program)) {
            complain(
                binaries,
                "cannot find the program \(postgresql.executable(program)); set this to the directory with PostgreSQL's programs",
                isEssential ? .error : .warning
            )
        }
        var version: Int?
        let server = postgresql.executable(.postgres)
        if probes.isExecutable(server), !probes.isExecutable(postgresql.executable(.pgWaldump)) {
            complain(
                binaries,
                "cannot find the program \(postgresql.executable(.pgWaldump)), without which `matriarch restore` and "
                    + "rehearsals fail, and a diverged standby may need a new base backup; on Red Hat systems, install "
                    + "postgresql-contrib", .warning)
        }
        if probes.isExecutable(server) {
            switch probes.majorVersion(server) {
            case .success(let major):
                version = major
                if let warning = warning(aboutVersion: major) {
                    complain(binaries, warning, .warning)
                } else if !supportedVersions.contains(major) {
                    complain(
                        binaries,
                        "\(server) is PostgreSQL \(major); this release supports "
                            + "\(supportedVersions.lowerBound) to \(supportedVersions.upperBound)")
                }
            case .failure(let failure):
                complain(binaries, "\(server) does not report its version: \(failure.reason)")
            }
        }
        let directory = ["postgresql", "data_dir"]
        switch data {
        case .missing, .empty:
            break
        case .cluster(let major):
            if let version, version != major {
                complain(directory, "contains data of PostgreSQL \(major), but \(server) is PostgreSQL \(version)")
            }
        case .foreign:
            complain(directory, "is neither empty nor a PostgreSQL data directory")
        case .unreadable(let reason):
            complain(directory, "cannot be read: \(reason)")
        }
        let files: [([String], String?)] = [
            (["restapi", "certfile"], settings.restAPI.certificateFile),
            (["restapi", "keyfile"], settings.restAPI.usesTLS ? settings.restAPI.keyFile : nil),
            (["restapi", "cafile"], settings.restAPI.caFile),
            (["ctl", "certfile"], settings.control.certificateFile),
            (["ctl", "keyfile"], settings.control.certificateFile != nil ? settings.control.keyFile : nil),
            (["postgresql", "custom_conf"], postgresql.customConf.flatMap { $0.hasPrefix("/") ? $0 : nil }),
        ]
        for (path, file) in files {
            if let file, !probes.isReadable(file) { complain(path, "cannot read the file '\(file)'") }
        }
        complaints += CallbackScripts.complaints(about: postgresql.callbacksNode)
        return complaints.inReadingOrder()
    }

    /// The position of a key, or of the nearest section above it.
    private static func mark(of path: [String], in tree: ConfigurationNode) -> SourceMark {
        var node = tree
        for key in path {
            guard let next = node[key] else { break }
            node = next
        }
        return node.mark
    }
}
