import ClusterModel
import PostgresControl
import SystemServices

/// The operator's look at the recovered data.
///
/// The paused server holds the locks of the transactions that were open at the target, and only a promotion releases them. The
/// staged data must stay able to go on to a later target, so a query that needs such a lock runs on a promoted copy.
extension TrialServer {
    var copy: PrivateServer { PrivateServer(host: host, place: TrialPlace(rehearsal: directory + "/copy")) }

    /// The server that answers queries.
    func examined() throws -> PrivateServer { copy.isRunning ? copy : try server() }

    /// Runs a statement on the recovered data, and prints the result.
    func query(_ statement: String, database: String) async throws {
        do {
            try await examined().query(statement, database: database)
        } catch let failure as CommandFailure
            where !copy.isRunning && failure.description.contains("due to lock timeout")
        {
            CommandEnvironment.current.writeLine(
                "A transaction that was open at the target holds a lock that this query needs: copying the recovered data, and "
                    + "promoting the copy. The copy is only for queries, and is removed afterwards.")
            do {
                try await startCopy()
            } catch {
                try await discardCopy()
                throw error
            }
            try await copy.query(statement, database: database)
        }
    }

    func discardCopy() async throws {
        try await copy.stop(.immediate)
        try await blocking { [path = copy.place.directory] in try Files.removeTree(path) }
    }

    private func startCopy() async throws {
        let server = try server()
        let target = copy.place
        guard let record = try record() else {
            throw CommandFailure("the recovery in \(server.place.data) has not reached its target")
        }
        try await discardCopy()
        let source = DataDirectory(server.place.data)
        let needed = await blocking { source.usage().reduce(512 << 20) { $0 + $1.bytes } }
        if let free = DiskSpace.free(directory), free < needed {
            throw CommandFailure(
                "the copy needs \(FreeSpace.size(needed)) on the disk of \(directory), which has \(FreeSpace.size(free)) free: "
                    + "leave out the query, or run it with `matriarch backup rehearse` on another disk or host")
        }
        try await server.stop()
        try Files.makeDirectory(target.directory, mode: 0o700)
        try await runProgram("cp", ["-a", "--reflink=auto", "--", source.path, target.data])
        for link in try source.outsideLinks() {
            let part = try target.tablespace(id: nil, location: link.relative)
            try await runProgram("cp", ["-a", "--reflink=auto", "--", link.target, part])
            try Files.link("\(target.data)/\(link.relative)", to: part)
        }
        try await blocking { try target.screenOwnWAL() }
        var configuration = try await PrivateConfiguration(.rehearsal, host, data: target.data)
        // All the WAL is in pg_wal. A prepared transaction keeps its locks even now.
        configuration.restoreCommand = "exit 1"
        configuration.target = record.target
        configuration.timeline = record.timeline
        configuration.overrides = ["lock_timeout": "1s", "default_transaction_read_only": "on"]
        _ = try await copy.run(configuration)
    }
}
