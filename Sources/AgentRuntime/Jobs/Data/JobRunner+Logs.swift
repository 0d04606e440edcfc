import ChildProcesses
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Keeps the logging collector's files if they are in the data directory. pg_rewind and a new copy would replace them with another
/// member's, although they explain the failover. They wait in `state_dir` meanwhile.
extension JobRunner {
    /// Has files of this host. The log directory may have others of them.
    private var someLogs: String { state.path + "/displaced_logs.part" }
    /// Has all files of this host, so whatever is in the log directory is another member's.
    private var allLogs: String { state.path + "/displaced_logs.all" }

    func keepingLogs<Value, Failure>(during work: () async throws(Failure) -> Value) async throws(Failure) -> Value {
        await returnLogs()
        await setLogsAside()
        do throws(Failure) {
            let value = try await work()
            await returnLogs()
            return value
        } catch {
            await returnLogs()
            throw error
        }
    }

    private func setLogsAside() async {
        let someLogs = someLogs
        let allLogs = allLogs
        do throws(PostgresError) {
            let (files, leftOut) = try await blocking { () throws(PostgresError) in
                try Files.makeDirectory(someLogs, mode: 0o700)
                return try logsThatFit()
            }
            try await move(files, to: someLogs)
            guard leftOut == 0 else {
                throw PostgresError(.file, "the oldest \(leftOut) do not fit into \(state.path)")
            }
            try await blocking { () throws(PostgresError) in
                if !Files.exists(allLogs) { try Files.move(someLogs, to: allLogs) }
            }
            if !files.isEmpty { logger.info("PostgreSQL's log files are in \(allLogs) until the data is ready") }
        } catch {
            logger.warning("cannot keep all of PostgreSQL's log files: \(error)")
        }
    }

    /// Puts the files back, also after an agent that was killed. They stay in `state_dir` while there is no data.
    func returnLogs() async {
        let someLogs = someLogs
        let allLogs = allLogs
        do throws(PostgresError) {
            let found = try await blocking { () throws(PostgresError) -> (directory: String, files: [String])? in
                guard Files.exists(someLogs) || Files.exists(allLogs),
                    case .initialized = try DataDirectory(layout.dataDirectory).state()
                else { return nil }
                let settings = LogSettings(layout)
                if Files.exists(allLogs) {
                    // A server that another program has started writes this host's log.
                    if let directory = logDirectoryInData(settings), !hasServer {
                        for name in try Files.list(directory) ?? [] where name != "lost+found" {
                            try Files.removeTree("\(directory)/\(name)")
                        }
                    }
                    try Files.makeDirectory(someLogs, mode: 0o700)
                    for name in try Files.list(allLogs) ?? [] {
                        try Files.move("\(allLogs)/\(name)", to: "\(someLogs)/\(name)")
                    }
                    try Files.removeTree(allLogs)
                }
                let names = try Files.list(someLogs) ?? []
                if !names.isEmpty, !Files.exists(settings.directory) {
                    try Files.makeParents(of: settings.directory)
                    try Files.makeDirectory(settings.directory, mode: 0o700)
                }
                return (settings.directory, names.map { "\(someLogs)/\($0)" })
            }
            guard let found else { return }
            try await move(found.files, to: found.directory)
            try await blocking { () throws(PostgresError) in try Files.removeTree(someLogs) }
        } catch {
            logger.warning("cannot move PostgreSQL's log files back from \(state.path): \(error)")
        }
    }

    /// Blocks.
    private var hasServer: Bool { Postmaster.running(dataDirectory: layout.dataDirectory) != nil }

    /// Nil if the log is elsewhere. A link is restored with the other links. Blocks.
    private func logDirectoryInData(_ settings: LogSettings) -> String? {
        guard settings.hasCollector, let name = settings.nameInData,
            Files.resolved(settings.directory) == Files.resolved(layout.dataDirectory) + "/" + name
        else { return nil }
        return settings.directory
    }

    /// The log files, newest first, as far as they leave half of the free space in `state_dir`; and how many others there are.
    /// Blocks.
    private func logsThatFit() throws(PostgresError) -> (files: [String], leftOut: Int) {
        guard let directory = logDirectoryInData(LogSettings(layout)) else { return ([], 0) }
        let all = (try Files.list(directory) ?? []).filter { $0 != "lost+found" }.map { "\(directory)/\($0)" }
        if Files.facts(directory)?.device == Files.facts(state.path)?.device { return (all, 0) }
        var room = (DiskSpace.free(state.path) ?? 0) / 2
        let dated = all.map { (path: $0, modified: Files.facts($0)?.modified ?? 0) }
        let fitting = dated.sorted { $0.modified > $1.modified }.map(\.path).prefix { path in
            let size = Files.diskUsage(path)
            if size > room { return false }
            room -= size
            return true
        }
        return (Array(fitting), all.count - fitting.count)
    }

    /// A file that is in the way gets a numbered name.
    private func move(_ files: [String], to directory: String) async throws(PostgresError) {
        for start in stride(from: 0, to: files.count, by: 500) {
            let arguments = ["--backup=numbered", "-t", directory, "--"] + files.dropFirst(start).prefix(500)
            // Not in this task, which may be cancelled.
            let end = await Task { [logger] in
                await ChildProcess.run(PluginCommand("mv", arguments, deadline: .seconds(600)), logger: logger)
            }.value
            guard end.isSuccess else { throw PostgresError(.program, "mv \(end.explanation)") }
        }
    }
}
