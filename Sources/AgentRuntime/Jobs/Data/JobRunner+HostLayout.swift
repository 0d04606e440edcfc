import ChildProcesses
import ClusterModel
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Keeps this host's links and certificate when its data is replaced or rewound.
extension JobRunner {
    /// The layout of the data; if that is missing or incomplete, the links that it last had.
    func hostLayout(keepsAlteredSettings: Bool = false) async -> HostLayout {
        await rememberPlaces()
        let state = self.state
        let layout = self.layout
        return await blocking {
            var host = HostLayout(links: state.links())
            host.readCertificates(layout)
            if keepsAlteredSettings { host.readAlteredSettings(layout) }
            return host
        }
    }

    /// Records the links, unless a copy or a rewind may have removed some.
    func rememberLinks() async {
        let state = self.state
        let logger = self.logger
        let data = DataDirectory(layout.dataDirectory)
        await blocking {
            do throws(PostgresError) {
                guard case .initialized = try data.state(), !state.hasCopy, !state.isHalfRewound(data) else { return }
                try state.save(links: HostLayout.links(in: data))
            } catch {
                logger.warning("\(error)")
            }
        }
    }

    /// Restores the layout in the new or rewound data, and warns about each link that cannot be restored. The data is usable
    /// without them.
    func restore(_ host: HostLayout) async {
        let data = DataDirectory(layout.dataDirectory)
        let logger = self.logger
        // Not in this task, which may be cancelled.
        await Task {
            for (name, target) in host.links.sorted(by: { $0.key < $1.key }) {
                do throws(PostgresError) {
                    try await restore(link: name, to: target, of: host, in: data)
                } catch {
                    logger.warning("\(data.path)/\(name) is no longer a link to \(target): \(error)")
                }
            }
            do throws(PostgresError) {
                try await blocking { () throws(PostgresError) in try host.restoreFiles(in: data) }
            } catch {
                logger.warning("cannot restore this host's own certificate or settings: \(error)")
            }
        }.value
    }

    private func restore(
        link name: String, to target: String, of host: HostLayout, in data: DataDirectory
    ) async throws(PostgresError) {
        let path = data.path + "/" + name
        let found = await blocking { Files.facts(path, followingLinks: false) }
        if host.auxiliaryLinks[name] != nil {
            if await blocking({ Files.linkTarget(path) }) == target { return }
            let absolute = target.hasPrefix("/") ? target : data.path + "/" + target
            guard await blocking({ Files.facts(absolute) }) != nil else {
                throw PostgresError(.file, "the target does not exist")
            }
            // Whatever is in the way is a copy of the other server's files.
            return try await replace(path, withLinkTo: target)
        }
        // A dropped tablespace, or a link that the replica method has made as it was configured.
        guard let found, !found.isLink else { return }
        guard name == "pg_wal" else {
            throw PostgresError(.refused, "stop this member, move the directory, and create the link again")
        }
        try await moveWAL(from: path, of: host)
    }

    /// Moves the WAL that a replica method has written into the data directory to this host's directory for it.
    private func moveWAL(from path: String, of host: HostLayout) async throws(PostgresError) {
        let (place, directory) = try await blocking { () throws(PostgresError) in
            guard let place = host.place(of: "pg_wal") else { throw PostgresError(.file, "the target does not exist") }
            let directory = Files.resolved(place)
            if let name = try DataDirectory.content(of: directory).first {
                throw PostgresError(.refused, "the target contains other files (\(name))")
            }
            try Files.makeDirectory(directory, mode: 0o700)
            return (place, directory)
        }
        // The two directories are usually on different file systems.
        try await run("cp", ["-a", "--", path + "/.", directory])
        try await run("sync", ["-f", "--", directory])
        try await replace(path, withLinkTo: place)
    }

    private func replace(_ path: String, withLinkTo target: String) async throws(PostgresError) {
        let aside = path + ".clone.old"
        try await run("rm", ["-rf", "--", aside])
        try await blocking { () throws(PostgresError) in
            if Files.exists(path) { try Files.move(path, to: aside) }
            try Files.link(path, to: target)
        }
        try await run("rm", ["-rf", "--", aside])
    }

    private func run(_ program: String, _ arguments: [String]) async throws(PostgresError) {
        let end = await ChildProcess.run(PluginCommand(program, arguments, deadline: .seconds(3600)), logger: logger)
        guard end.isSuccess else { throw PostgresError(.program, "\(program) \(end.explanation)") }
    }
}
