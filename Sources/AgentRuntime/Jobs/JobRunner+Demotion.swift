import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// A primary becomes the standby of a remote cluster.
extension JobRunner {
    private static let longestArchiving: Duration = .seconds(60)
    /// No server runs meanwhile.
    private static let longestBacklog: Duration = .seconds(300)

    /// Stops the primary, and archives what its own archiver leaves: a standby archives nothing, and the remote cluster
    /// may get its WAL only from the archive.
    func demote() async throws(PostgresError) -> JobEnd {
        let archiving = try await PostgresOperations(layout: layout, logger: logger).archiving(within: .seconds(10))
        var command: String?
        switch archiving {
        case .off, .paused: break
        case .library(let name):
            logger.warning("archive_library is \(name): the last WAL of this primary is not archived by the agent")
        case .command(let line), .always(let line): command = line
        }
        // The next instance of this agent goes on from here.
        try state.mark(demoting: command)
        let end = try await stop(.fast)
        guard end == .done else {
            state.unmarkDemoting()
            return end
        }
        if let command { await archiveRest(by: command) }
        return .done
    }

    /// Before the data of a demoted primary starts as a standby: archives what an interrupted demotion has left.
    func finishDemotion() async throws(PostgresError) {
        guard let command = state.demoting(), !command.isEmpty,
            try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data.state == .shutDown
        else { return }
        await archiveRest(by: command)
    }

    /// Archives what the archiver of a primary that has shut down has left, and the segment with the shutdown checkpoint.
    private func archiveRest(by command: String) async {
        await finishArchiving(true)
        let directory = layout.dataDirectory
        let files: [String]
        do throws(PostgresError) {
            files = try await blocking { () throws(PostgresError) in
                try UnarchivedWAL.files(dataDirectory: directory, includesLast: true)
            }
        } catch {
            return logger.warning("cannot archive the last WAL: \(error)")
        }
        if files.isEmpty { return }
        logger.info("archiving the last WAL of this former primary: \(files.count) files")
        let until = SystemClock.now() + Self.longestBacklog
        for file in files {
            guard SystemClock.now() < until else {
                return logger.warning("the archive is too slow: \(file) and later WAL of this primary is not archived")
            }
            progress(["step": .string("archiving \(file)")])
            let end = await run(archiving: command, file: file, path: "pg_wal/\(file)", within: Self.longestArchiving)
            guard end.isSuccess else {
                return logger.warning(
                    "the last WAL of this primary is not archived: archive_command \(end.explanation)")
            }
            _ = await perform(.mark([file], .done))
        }
        logger.info("archived the last WAL of this primary: \(files.joined(separator: ", "))")
    }
}
