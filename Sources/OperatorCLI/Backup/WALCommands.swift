import AgentConfiguration
package import ArgumentParser
import ChildProcesses
import ClusterModel
import ConfigurationTree
import Glibc
import PluginInterfaces

/// `matriarch wal`: PostgreSQL's `archive_command` and `restore_command`.
package struct WALCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "wal",
        abstract: "Archive WAL files, and restore them from the archive.",
        discussion: """
            PostgreSQL calls both commands. The section `wal_archive` in the agent's file is enough for that, for example

              wal_archive:
                directory: /mnt/wal

            unless archive_command or restore_command is configured.
            """,
        subcommands: [WALPushCommand.self, WALFetchCommand.self, WALRedirectCommand.self])

    package init() {}
}

private struct WALOptions: ParsableArguments {
    @OptionGroup var file: AgentFileOptions

    @Option(
        name: .customLong("data-dir"),
        help: ArgumentHelp(
            "PostgreSQL's data directory.", discussion: "Default: the one whose pg_wal has the file.", valueName: "dir")
    )
    var dataDirectory: String?

    @Option(help: ArgumentHelp("The cluster that writes the archive. Default: the one in the file.", valueName: "name"))
    var scope: String?

    /// - Parameter file: absolute.
    func directory(of file: String) throws -> String {
        if let dataDirectory { return absolute(dataDirectory) }
        // pg_rewind calls restore_command in another working directory.
        let parts = file.split(separator: "/")
        return parts.dropLast().last == "pg_wal" ? "/" + parts.dropLast(2).joined(separator: "/") : absolute(".")
    }

    /// PostgreSQL names files relative to its data directory.
    func absolute(_ path: String) -> String { AbsolutePath.of(path) }

    func archive() throws -> any WALArchive {
        let environment = CommandEnvironment.current
        let path = try file.path()
        // Nothing else in the file matters here.
        let tree = try environment.readConfiguration(path)
        guard let section = tree["wal_archive"], !section.isNull else {
            throw CommandFailure("\(path) has no section wal_archive, which specifies where WAL is archived")
        }
        guard let scope = scope ?? tree["scope"]?.scalarText else {
            throw CommandFailure("\(path): scope: missing; it must be the cluster's name")
        }
        guard let factory = environment.archive else {
            throw CommandFailure("this program was built without an archive plugin")
        }
        do {
            return try factory.makeArchive(section, scope: scope) { command, onLine in
                await ChildProcess.run(command, onLine: { _, line in onLine?(line) })
            }
        } catch {
            throw CommandFailure("\(error)")
        }
    }
}

struct WALPushCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "push", _superCommandName: "matriarch wal",
        abstract: "Store a WAL file in the archive (archive_command).",
        discussion: """
            Exits with status 0 only after the file is durably stored in the archive. A file that is already archived \
            is not written again. An archived file with different content is never replaced.
            """)

    @OptionGroup private var options: WALOptions

    @Argument(help: ArgumentHelp("The file: %p in archive_command.", valueName: "path")) var path: String

    func run() async throws {
        let name = String(path.split(separator: "/").last ?? "")
        let archive = try options.archive()
        let file = options.absolute(path)
        let directory = try options.directory(of: file)
        do throws(PluginFailure) {
            try await archive.push(file, name: name, dataDirectory: directory)
        } catch {
            throw CommandFailure("\(name) is not archived: \(error)")
        }
    }
}

struct WALFetchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fetch", _superCommandName: "matriarch wal",
        abstract: "Get a WAL file from the archive (restore_command).",
        discussion: """
            Exit status: 0 if the file was written, 1 if the archive does not have it, 200 if the archive cannot be \
            read. Status 200 makes PostgreSQL abort recovery instead of assuming that the WAL has ended. On a standby, \
            an unreadable archive gives status 1, because a standby retries. During its promotion a standby cannot be \
            distinguished from other recoveries, so its restore_command should use --standby.
            """)

    /// PostgreSQL ends recovery at a status above 125.
    static let failure: Int32 = 200

    @OptionGroup private var options: WALOptions

    @Flag(help: "For a standby's restore_command: if the archive cannot be read, report the file as missing.")
    var standby = false

    @Flag(help: .hidden) var ahead = false

    @Argument(help: ArgumentHelp("The file's name: %f in restore_command.", valueName: "name")) var name: String

    @Argument(help: ArgumentHelp("Where to write it: %p in restore_command.", valueName: "path")) var path: String

    func run() async throws {
        let environment = CommandEnvironment.current
        let target = options.absolute(path)
        let directory = try options.directory(of: target)
        // A standby asks again by itself, and cannot be promoted while it waits for this.
        let isStandby = standby || environment.fileExists(directory + "/standby.signal")
        let archive: any WALArchive
        do {
            archive = try options.archive()
        } catch {
            environment.complain("error: cannot get \(name) from the archive: \(error)")
            throw ExitCode(isStandby ? 1 : Self.failure)
        }
        if ahead { return await archive.fetchAhead(of: name, dataDirectory: directory) }
        let silence = SilentArchive(directory)
        if isStandby, silence.isKnown {
            environment.complain("the archive was unreachable a moment ago: not requesting \(name)")
            throw ExitCode(1)
        }
        let began = SystemClock.now()
        let attempts = isStandby ? 1 : 3
        for attempt in 1...attempts {
            var isFound: Bool?
            do throws(PluginFailure) {
                isFound = try await archive.fetch(name, to: target, dataDirectory: directory)
            } catch {
                environment.complain("error: cannot get \(name) from the archive: \(error)")
            }
            if isFound == false { throw ExitCode(1) }
            if isFound == true {
                if archive.wantsMore(after: name, at: target, dataDirectory: directory) { try startAhead(directory) }
                return
            }
            if attempt < attempts { try await environment.sleep(.seconds(1)) }
        }
        if isStandby { silence.note(SystemClock.now() - began > .seconds(4)) }
        throw ExitCode(isStandby ? 1 : Self.failure)
    }

    /// Starts this program again, for which PostgreSQL does not wait.
    private func startAhead(_ directory: String) throws {
        var attributes = posix_spawnattr_t()
        var actions = posix_spawn_file_actions_t()
        posix_spawnattr_init(&attributes)
        posix_spawn_file_actions_init(&actions)
        defer {
            posix_spawnattr_destroy(&attributes)
            posix_spawn_file_actions_destroy(&actions)
        }
        // POSIX_SPAWN_SETSID, which Swift does not see: a session of its own.
        posix_spawnattr_setflags(&attributes, 0x80)
        for descriptor: Int32 in 0...2 {
            posix_spawn_file_actions_addopen(&actions, descriptor, "/dev/null", O_RDWR, 0)
        }
        let words =
            [
                "matriarch", "wal", "fetch", "--ahead", "-c", try options.file.path(), "--data-dir", directory, name,
                path,
            ] + (options.scope.map { ["--scope", $0] } ?? [])
        var arguments = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var process: pid_t = 0
        // Without it, recovery only fetches each file itself.
        _ = posix_spawn(&process, "/proc/self/exe", &actions, &attributes, &arguments, environ)
    }
}

/// A standby cannot be promoted while it waits for the archive, and asks several times during its promotion. So after an
/// archive has not answered, the next processes do not ask for a minute.
private struct SilentArchive {
    private static let pause = 60
    private let mark: String

    init(_ directory: String) { mark = directory + "/pg_wal/archive_does_not_answer" }

    var isKnown: Bool {
        var facts = stat()
        return stat(mark, &facts) == 0 && abs(time(nil) - facts.st_mtim.tv_sec) < Self.pause
    }

    func note(_ isUnreachable: Bool) {
        unlink(mark)
        // Without the mark, the next process only waits too.
        if isUnreachable { close(open(mark, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)) }
    }
}
