import AgentConfiguration
package import ArgumentParser
import ChildProcesses
import ClusterModel
import ClusterReports
import Dispatch
import HighAvailability
import PluginInterfaces
import PostgresControl

/// `matriarch diverged`: data on this host that diverged from the cluster's timeline.
package struct DivergedCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "diverged",
        abstract: "Find the writes that a failover lost, in the data that was kept on this host.",
        discussion: """
            A former primary may have transactions that no other member received. Before pg_rewind runs, the agent \
            keeps the WAL of those transactions. Before the member is reinitialized, the agent keeps the whole data \
            directory. `diverged_data` in the configuration file limits how much is kept. In a site that its partner \
            has replaced, the name `current` stands for the member's data directory.

            Run it on the member's host as the user that runs the agent.

            Example: sudo -u postgres matriarch diverged -c /etc/matriarch/pg1.yml
            """,
        subcommands: [DivergedListCommand.self, DivergedShowCommand.self, DivergedRemoveCommand.self],
        defaultSubcommand: DivergedListCommand.self)

    package init() {}
}

/// What the commands need of this host.
private struct DivergedHost {
    let settings: Settings
    let directory: DivergedDirectory
    let all: [DivergedData]

    init(_ options: AgentFileOptions) throws {
        settings = try CommandEnvironment.current.readSettings(try options.place())
        directory = DivergedDirectory(stateDirectory: settings.stateDirectory)
        do throws(PostgresError) {
            all = try directory.list()
        } catch {
            throw CommandFailure("\(error); run this command as the user that runs the agent")
        }
    }

    /// The name of the data directory of a replaced site, which is not rewound until an operator demotes the site.
    static let current = "current"

    /// The WAL that the partner site lacks, if that has replaced this site.
    func current() async throws -> DivergedWAL? {
        let data = settings.postgresql.dataDirectory
        let text = try? CommandEnvironment.current.readFile(data + "/patroni.dynamic.json")
        let configuration = text.flatMap { try? JSONValue.parse($0) }?.object
        guard Partnership.isReplaced(configuration) else { return nil }
        var trouble = "none of its servers is a primary"
        for server in Partnership(configuration).servers {
            do throws(PostgresError) {
                let theirs = try await SiteLook.server(server, settings).inspect(within: .seconds(3))
                guard theirs.isInRecovery == false else { continue }
                // If both sites were promoted to the same number, these are two timelines.
                return try DivergedWAL.find(dataDirectory: data, leader: theirs.ancestry, twin: theirs.timeline)
            } catch {
                trouble = error.description
            }
        }
        CommandEnvironment.current.complain("warning: this site cannot be compared with its partner: \(trouble)")
        return nil
    }

    func transactions(in wal: String, _ history: TimelineAncestry, fork: LSN, end: LSN?, limit: Int, timeout: Int)
        async throws -> CommittedTransactions
    {
        do throws(PostgresError) {
            return try await CommittedTransactions.read(
                wal: wal, history: history, fork: fork, last: end, program: settings.postgresql.executable(.pgWaldump),
                limit: limit, within: .seconds(timeout)
            ) { command, onLine in await ChildProcess.run(command, onLine: { _, line in onLine(line) }) }
        } catch {
            throw CommandFailure("cannot read the WAL in \(wal): \(error)")
        }
    }

    var currentWAL: String { settings.postgresql.dataDirectory + "/pg_wal" }

    func data(named name: String) throws -> DivergedData {
        if let found = all.first(where: { $0.name == name }) { return found }
        let names = all.isEmpty ? "nothing is kept" : "there are " + all.map(\.name).joined(separator: ", ")
        throw CommandFailure("no diverged data has the name '\(name)' on this host: \(names)")
    }
}

/// `matriarch diverged list`.
struct DivergedListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Show what is kept on this host, oldest first (default).")

    @OptionGroup var file: AgentFileOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func run() async throws {
        let environment = CommandEnvironment.current
        let host = try DivergedHost(file)
        var current: [[JSONValue]] = []
        if let wal = try await host.current() {
            let lost = try await host.transactions(
                in: host.currentWAL, wal.history, fork: wal.fork, end: wal.end, limit: 0, timeout: 600)
            current = [
                [
                    .string(DivergedHost.current), "", .integer(Int64(wal.history.timeline.number)),
                    .string(wal.fork.description), .string(wal.end.description), .integer(Int64(lost.count)),
                    .integer(Int64(clamping: wal.size >> 20)), .string(host.settings.postgresql.dataDirectory),
                ]
            ]
        }
        if host.all.isEmpty, current.isEmpty, format.isTable {
            return environment.writeLine("no diverged data is kept on this host")
        }
        let listing = Listing(
            heading: "Member: \(host.settings.name)",
            columns: [
                .init(name: "name", title: "Name"), .init(name: "time", title: "Time", expendable: 2),
                .init(name: "timeline", title: "TL", alignment: .right), .init(name: "fork", title: "Fork"),
                .init(name: "end", title: "End", expendable: 1),
                .init(name: "transactions", title: "Lost transactions", alignment: .right),
                .init(name: "size_mb", title: "MB", alignment: .right), .init(name: "path", title: "Path"),
            ],
            rows: host.all.map { data in
                [
                    .string(data.name), .string(data.time.iso8601(fractionDigits: 0)),
                    .integer(Int64(data.timeline.number)), .string(data.fork?.description ?? ""),
                    .string(data.end?.description ?? ""), data.transactions.map { .integer(Int64($0)) } ?? .null,
                    .integer(Int64(clamping: data.size >> 20)),
                    .string(host.directory.place(of: data)),
                ]
            } + current)
        environment.write(listing.text(format, width: environment.width()))
    }
}

/// `matriarch diverged show`.
struct DivergedShowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show the transactions that are lost in the cluster, and their tables.",
        discussion: """
            Reads the WAL after the timeline fork with pg_waldump. There is one row for each table that a transaction \
            changed. A table is shown by name if PostgreSQL runs on this host and still has the table, and otherwise \
            by its file (tablespace/database/relfilenode).
            """)

    @OptionGroup var file: AgentFileOptions

    @Argument(help: "The name, from `matriarch diverged`.") var name: String

    @Option(help: ArgumentHelp("Show at most this many transactions.", valueName: "n")) var limit = 100

    @Option(help: ArgumentHelp("Timeout for reading the WAL, in seconds.", valueName: "s")) var timeout = 600

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func validate() throws {
        if limit < 1 || limit > 100_000 { throw ValidationError("--limit: 1 to 100000 transactions") }
        if timeout < 1 || timeout > 86_400 { throw ValidationError("--timeout: 1 to 86400 seconds") }
    }

    func run() async throws {
        let environment = CommandEnvironment.current
        let host = try DivergedHost(file)
        let found: CommittedTransactions
        if name == DivergedHost.current, let wal = try await host.current() {
            found = try await host.transactions(
                in: host.currentWAL, wal.history, fork: wal.fork, end: wal.end, limit: limit, timeout: timeout)
        } else {
            let data = try host.data(named: name)
            guard let fork = data.fork else {
                throw CommandFailure(
                    "\(name): it is not known where the data left the leader's history; read \(host.directory.wal(of: data)) with pg_waldump"
                )
            }
            found = try await host.transactions(
                in: host.directory.wal(of: data), host.directory.history(of: data), fork: fork, end: data.end,
                limit: limit, timeout: timeout)
        }
        let files = Set(found.first.flatMap(\.changes.keys)).subtracting(found.newFiles)
        var names: [RelationFile: RelationName] = [:]
        do throws(PostgresError) {
            if !files.isEmpty {
                names = try await HostLook.operations(host.settings).names(of: files, within: .seconds(10))
            }
        } catch {
            environment.complain("(tables are shown by number, because PostgreSQL cannot be queried: \(error))")
        }
        environment.write(Self.listing(found, names).text(format, width: environment.width()))
        if found.count > found.first.count {
            environment.complain(
                "(these are \(found.first.count) of \(found.count) transactions; see more with --limit)")
        }
    }

    /// One row for each table of each transaction.
    static func listing(_ found: CommittedTransactions, _ names: [RelationFile: RelationName]) -> Listing {
        var rows: [[JSONValue]] = []
        for transaction in found.first {
            let start: [JSONValue] = [
                .string(transaction.time?.iso8601() ?? ""), .integer(Int64(transaction.id)),
            ]
            let changes = transaction.changes.sorted { $0.key < $1.key }.filter { names[$0.key]?.isPart != true }
            if transaction.changes.isEmpty {
                rows.append(start + [.null, .string("(changed before the fork)")] + none)
            }
            for (file, change) in changes {
                let table =
                    CommittedTransactions.isCatalog(file)
                    ? "(system catalogs)"
                    : names[file]?.table ?? "\(file)" + (found.newFiles.contains(file) ? " (new)" : "")
                func number(_ count: Int) -> JSONValue { count > 0 ? .integer(Int64(count)) : .null }
                rows.append(
                    start + [
                        .string(names[file]?.database ?? ""), .string(table), number(change.inserted),
                        number(change.updated), number(change.deleted),
                        change.isFileRemoved ? .string("truncated, dropped or rewritten") : .null,
                    ])
            }
        }
        return Listing(
            heading: counted(found.count, "lost transaction"),
            columns: [
                .init(name: "time", title: "Time"), .init(name: "xid", title: "XID", alignment: .right),
                .init(name: "database", title: "Database"), .init(name: "table", title: "Table"),
                .init(name: "inserted", title: "Inserted", alignment: .right),
                .init(name: "updated", title: "Updated", alignment: .right),
                .init(name: "deleted", title: "Deleted", alignment: .right), .init(name: "other", title: "Other"),
            ], rows: rows)
    }

    private static let none = [JSONValue](repeating: .null, count: 4)
}

/// `matriarch diverged remove`.
struct DivergedRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove diverged data from this host.")

    @OptionGroup var file: AgentFileOptions

    @Argument(help: "The name, from `matriarch diverged`.") var name: String

    @Flag(help: "Do not ask for confirmation.") var force = false

    func run() async throws {
        let host = try DivergedHost(file)
        let data = try host.data(named: name)
        if !force {
            let lost =
                data.transactions.map { counted($0, "lost transaction") } ?? "an unknown number of lost transactions"
            try Prompt.confirm("Remove \(name) (\(data.size >> 20) MB, with \(lost))?")
        }
        let (end, output) = await ChildProcess.runCollecting(host.directory.removal(of: data))
        guard end.isSuccess else { throw CommandFailure("cannot remove \(name): rm \(end.explanation): \(output)") }
        CommandEnvironment.current.writeLine("removed \(name)")
    }
}
