import ChildProcesses
import ClusterModel
import ConfigurationTree
import Glibc
import Logging
import PluginInterfaces
import SystemServices

/// Copies the data directory of a running member with pg_basebackup.
struct BaseBackupReplica: ReplicaCreationMethod {
    let options: CommandOptions
    /// Complaints about configured options that are ignored.
    var leftOut: [ConfigurationComplaint] = []
    var tries = 2
    var pause: Duration = .seconds(5)

    let worksWithoutUpstream = false
    let keepsData = false

    func outsideDirectories(for tablespaces: [String]) -> OutsideDirectories? {
        var outside = OutsideDirectories(wal: options["waldir"]?.value)
        let mapped = mappings
        for place in tablespaces { outside.tablespaces[place] = mapped[place] ?? place }
        return outside
    }

    func createReplica(_ context: JobContext) async throws(PluginFailure) {
        guard let upstream = context.upstream else {
            throw PluginFailure("pg_basebackup needs a member to copy from, and there is none")
        }
        for complaint in leftOut { context.logger.warning("ignoring an option: \(complaint)") }
        var command = command(context, upstream)
        let before = try await Self.entries(of: context.dataDirectory)
        var number = 1
        while true {
            context.logger.info(
                "running pg_basebackup from \(upstream.name) (\(upstream.host):\(upstream.port)), attempt \(number)")
            context.progress(JobProgress(step: "pg_basebackup from \(upstream.name)"))
            let tail = LineTail()
            let end = await context.run(command, Self.reader(context, upstream, tail))
            if end.isSuccess { return }
            let failure = PluginFailure("pg_basebackup from \(upstream.name) \(end.explanation)\(tail.suffix)")
            await clean(context, keeping: before)
            guard Self.mayTryAgain(end) else { throw failure }
            // The leader creates a member's slot as soon as the member appears, and a failed attempt leaves its slot too.
            if command.arguments.contains(Self.createSlot), tail.all.contains(where: Self.isAboutNewSlot) {
                context.logger.info("pg_basebackup cannot create its replication slot: using the existing one")
                command.arguments.removeAll { $0 == Self.createSlot }
                continue
            }
            guard number < tries else { throw failure }
            number += 1
            context.logger.warning("\(failure.description); next attempt in \(pause.seconds) s")
            context.progress(JobProgress(step: "pg_basebackup from \(upstream.name) failed, waiting to try again"))
            guard (try? await Task.sleep(for: pause)) != nil else { throw failure }
        }
    }

    private static let createSlot = "--create-slot"

    /// The command's name is the same in every language.
    private static func isAboutNewSlot(_ line: String) -> Bool { line.contains("CREATE_REPLICATION_SLOT") }

    func command(_ context: JobContext, _ upstream: Upstream) -> PluginCommand {
        var arguments = ["--pgdata=\(context.dataDirectory)", "-X", "stream", "--dbname=\(upstream.connectionString)"]
        // pg_basebackup refuses to report its progress without an estimate.
        if options["no-estimate-size"] == nil { arguments.append("--progress") }
        arguments.append("--verbose")
        // With a spread checkpoint, the copy would start only after minutes.
        if options["checkpoint"] == nil { arguments.append("--checkpoint=fast") }
        // By its label, the leader tells this copy from a backup.
        if options["label"] == nil { arguments.append("--label=matriarch standby") }
        let outside = context.outside
        arguments += options.options.filter { option in
            switch option.name {
            case "waldir": outside.wal == nil
            case "tablespace-mapping": Self.mapping(option).map { outside.tablespaces[$0.from] == nil } ?? true
            default: true
            }
        }.map(\.argument)
        if let wal = outside.wal { arguments.append("--waldir=\(wal)") }
        for (from, to) in outside.tablespaces.sorted(by: { $0.key < $1.key }) {
            arguments.append(
                "--tablespace-mapping="
                    + [from, to].map { $0.replacing("=", with: "\\=") }.joined(separator: "="))
        }
        return PluginCommand(context.binary("pg_basebackup"), arguments, environment: upstream.programEnvironment)
    }

    /// The configured directories of tablespaces, by those on the other server.
    private var mappings: [String: String] {
        Dictionary(options.options.compactMap(Self.mapping).map { ($0.from, $0.to) }) { _, last in last }
    }

    /// Reads `/from=/to`. An equals sign in a name has a backslash before it.
    private static func mapping(_ option: CommandOptions.Option) -> (from: String, to: String)? {
        guard option.name == "tablespace-mapping", let value = option.value else { return nil }
        var parts = [""]
        var isEscaped = false
        for character in value {
            if character == "=", !isEscaped {
                parts.append("")
            } else {
                if character == "=" { parts[parts.count - 1].removeLast() }
                parts[parts.count - 1].append(character)
            }
            isEscaped = character == "\\"
        }
        let paths = parts.map { $0.count > 1 && $0.hasSuffix("/") ? String($0.dropLast()) : $0 }
        return paths.count == 2 ? (paths[0], paths[1]) : nil
    }

    private static func mayTryAgain(_ end: CommandEnd) -> Bool {
        if Task.isCancelled { return false }
        switch end {
        case .exited, .signalled: return true
        case .timedOut, .cancelled, .notStarted: return false
        }
    }

    /// Reports progress, and logs all other lines.
    private static func reader(_ context: JobContext, _ upstream: Upstream, _ tail: LineTail)
        -> @Sendable (String) -> Void
    {
        let logger = context.logger
        let progress = context.progress
        let name = upstream.name
        return { line in
            guard let seen = BackupProgress(line) else {
                tail.add(line)
                if !line.isEmpty { logger.info("pg_basebackup: \(line)") }
                return
            }
            progress(
                JobProgress(
                    step: "pg_basebackup from \(name)", doneBytes: seen.doneBytes, totalBytes: seen.totalBytes))
        }
    }

    /// Removes what a failed attempt left, and only that. pg_basebackup does this itself unless it is killed.
    private func clean(_ context: JobContext, keeping before: Set<String>) async {
        let outside = context.outside
        let now = (try? await Self.entries(of: context.dataDirectory)) ?? []
        let left =
            now.subtracting(before).sorted().map { "\(context.dataDirectory)/\($0)" }
            + outside.tablespaces.values.sorted() + (outside.wal.map { [$0] } ?? [])
        guard !left.isEmpty else { return }
        // Not in this task, which may be cancelled: the next method needs an empty directory.
        let end = await Task {
            await context.run(
                PluginCommand(
                    "rm", ["-rf", "--"] + left, deadline: .seconds(600)), nil)
        }.value
        if !end.isSuccess {
            context.logger.warning(
                "cannot remove the failed copy in \(context.dataDirectory): rm \(end.explanation)")
        }
    }

    private static func entries(of directory: String) async throws(PluginFailure) -> Set<String> {
        let (names, code) = await blocking { (SystemFiles.names(in: directory), errno) }
        guard names != nil || code == ENOENT else {
            throw PluginFailure("cannot read \(directory): \(String(cString: strerror(code)))")
        }
        return Set(names ?? [])
    }
}
