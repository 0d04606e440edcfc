import PluginInterfaces

/// How `archive_command` and `restore_command` are called if the server does not do that.
package enum ArchiveCall {
    /// One file is wanted, and no work in the background. WAL-G would leave the following segments beside it, also while pg_rewind
    /// changes `pg_wal`. pgBackRest would take a lock that stalls PostgreSQL's archiver, and would refuse a file that is not in the
    /// archiver's queue.
    package static let environment = [
        "WALG_DOWNLOAD_CONCURRENCY": "1", "PGBACKREST_ARCHIVE_ASYNC": "n", "MATRIARCH_PUSH_AHEAD": "n",
    ]

    /// The line for a shell that runs in the data directory. As in PostgreSQL, `%p` is relative to that: WAL-G's daemon puts the
    /// data directory in front of it. Blocks.
    package static func line(_ command: String, file: String, path: String, dataDirectory: String) -> String {
        ArchiveCommandLine.expand(command, path: relative(path, to: dataDirectory), file: file)
    }

    static func relative(_ path: String, to directory: String) -> String {
        guard path.hasPrefix("/") else { return path }
        let (target, named) = (path.split(separator: "/"), directory.split(separator: "/"))
        if target.starts(with: named) { return target.dropFirst(named.count).joined(separator: "/") }
        // Behind a symbolic link, `..` is another directory for the kernel than for a program that shortens the text. Both stop
        // at the root.
        let real = Files.resolved(directory).split(separator: "/")
        let shared = real == named ? zip(target, named).prefix { $0 == $1 }.count : 0
        let up = repeatElement(Substring(".."), count: max(real.count, named.count) - shared)
        return (Array(up) + target.dropFirst(shared)).joined(separator: "/")
    }
}
