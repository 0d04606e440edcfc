import ClusterModel
import ClusterReports
import Glibc
import PostgresControl

/// Lets a restore replay `CREATE TABLESPACE` without writing to the location, which the running cluster uses.
///
/// The server runs in a mount namespace of its own, where the staged directory is mounted on the location. When the WAL has a new
/// location, `restore_command` fails before PostgreSQL reads that segment, and the server is started again with one more mount.
struct TablespaceMounts: Sendable {
    private struct Mount {
        var location: String
        /// The OID of the first tablespace with this location.
        var id: String
        /// The staged directory, and its device and inode; nil until a server has been started with this mount.
        var directory: String?
        var identity: String?
    }

    let place: TrialPlace

    private var path: String { place.directory + "/mounts.json" }

    /// Whether the WAL has a location that the last server had no mount for.
    var areIncomplete: Bool { get throws { try read().contains { $0.directory == nil } } }

    func add(_ creation: TablespaceRecords.Creation) throws {
        let all = try read()
        if all.contains(where: { $0.location == creation.location }) { return }
        try save(all + [Mount(location: creation.location, id: String(creation.id))])
    }

    /// Throws unless this process sees the staged directory at each location.
    func requireMounted() throws {
        for mount in try read() where mount.identity == nil || Self.identity(mount.location) != mount.identity {
            throw CommandFailure(
                "the WAL creates a tablespace in \(mount.location), which is not mounted for this recovery")
        }
    }

    /// Prepares the data for a server with the mounts. Returns the words that start a command with them, if there are any.
    func enter() async throws -> [String] {
        var all = try read()
        if all.isEmpty { return [] }
        for index in all.indices {
            let location = all[index].location
            // It may have been removed together with its tablespace.
            try Files.makeParents(of: location)
            if !Files.exists(location) { try Files.makeDirectory(location, mode: 0o700) }
            let directory = try all[index].directory ?? place.tablespace(id: all[index].id, location: location)
            try Files.makeDirectory(directory, mode: 0o700)
            all[index].directory = directory
            all[index].identity = Self.identity(directory)
        }
        // Only root can mount, and PostgreSQL refuses to run as root. So there are two user namespaces, one inside the other.
        let script = #"while [ "$1" != -- ]; do mount -n --bind "$1" "$2" || exit; shift 2; done; shift; exec "$@""#
        let words =
            ["unshare", "--map-root-user", "--mount", "/bin/sh", "-c", script, "sh"]
            + all.flatMap { [$0.directory ?? "", $0.location] }
            + ["--", "unshare", "--map-user=\(geteuid())", "--map-group=\(getegid())"]
        do {
            try await runProgram("env", words + ["true"], limit: .seconds(60))
        } catch  where !Task.isCancelled {
            throw CommandFailure(
                "the WAL creates a tablespace in \(all.map(\.location).joined(last: "and")). Replaying that beside the running "
                    + "cluster requires an unprivileged user namespace, which this host does not provide. Allow user namespaces, use "
                    + "a backup that was taken after CREATE TABLESPACE, or get the data with `matriarch backup rehearse`\n\(error)"
            )
        }
        try save(all)
        // The mount hides a staged directory that is inside its location.
        try relink(all.map { ($0.directory, $0.location) })
        return words
    }

    /// Points the links of a stopped server to the staged directories, and removes those that no tablespace uses.
    func leave() throws {
        let all = try read()
        try relink(all.map { ($0.location, $0.directory) })
        let used = try links().map(\.target)
        for directory in all.compactMap(\.directory) where !used.contains(directory) { rmdir(directory) }
    }

    private func links() throws -> [(path: String, target: String?)] {
        let directory = place.data + "/pg_tblspc/"
        return (try Files.list(directory) ?? []).map { (directory + $0, Files.linkTarget(directory + $0)) }
    }

    private func relink(_ changes: [(from: String?, to: String?)]) throws {
        for link in try links() where link.target != nil {
            if let target = changes.first(where: { $0.from == link.target })?.to {
                try Files.link(link.path, to: target)
            }
        }
    }

    private static func identity(_ path: String) -> String? { Files.facts(path).map { "\($0.device):\($0.inode)" } }

    private func read() throws -> [Mount] {
        guard let text = try Files.readText(path) else { return [] }
        return try (JSONValue.parse(text).array ?? []).map { value in
            guard let location = value["location"]?.string, let id = value["id"]?.string else {
                throw CommandFailure("\(path) is damaged: run `matriarch restore cancel`")
            }
            return Mount(
                location: location, id: id, directory: value["directory"]?.string, identity: value["identity"]?.string)
        }
    }

    private func save(_ all: [Mount]) throws {
        let values = all.map { mount -> JSONValue in
            [
                "location": .string(mount.location), "id": .string(mount.id),
                "directory": mount.directory.map(JSONValue.string) ?? .null,
                "identity": mount.identity.map(JSONValue.string) ?? .null,
            ]
        }
        try Files.replace(path, with: Array(JSONValue.array(values).serialized().utf8), mode: 0o600)
    }
}
