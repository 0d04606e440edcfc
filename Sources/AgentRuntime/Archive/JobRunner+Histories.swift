import ClusterModel
import PluginInterfaces
import PostgresControl
import SystemServices

/// The history files of a running primary's ancestors that the built-in archive has, with the same content.
///
/// A leader without a record of the archive would read back and archive each one, which takes two commands and a survey. Those
/// commands can change nothing if the built-in archive is the only destination, so the surveys leave these files out.
struct ArchivedHistories: Sendable {
    /// The run of the server and the configuration for which this holds.
    struct Scope: Hashable, Sendable {
        let postmasterStartTime: String
        let reloads: Int
    }

    let scope: Scope
    var timelines = RangeSet<UInt32>()
    /// Whether a comparison has found nothing new. Until then, it may only have run out of time.
    var isComplete = false
}

extension JobRunner {
    /// Compares the history files of the ancestors with the archive's, for at most ten seconds.
    ///
    /// - Parameter finished: the timelines that need no comparison.
    func archivedHistories(in setup: ArchiveSetup, except finished: RangeSet<UInt32>) async -> RangeSet<UInt32> {
        var same = RangeSet<UInt32>()
        let until = SystemClock.now() + .seconds(10)
        let directory = layout.dataDirectory
        let copy = state.path + "/history.compared"
        guard
            let archiving = try? await PostgresOperations(layout: layout, logger: logger).archiving(
                within: .seconds(10)),
            archiving == .command(setup.pushCommand), let archive = try? setup.archive(),
            let data = await surveyWAL(finished: finished)
        else { return same }
        for number in data.history.steps.map(\.timeline.number) where !finished.contains(number) {
            let name = TimelineAncestry.fileName(Timeline(number))
            guard data.files[name] == .done, !data.kept.contains(name), !data.placeholders.contains(name) else {
                continue
            }
            guard SystemClock.now() < until, !Task.isCancelled,
                let isThere = try? await archive.copy(name, of: data.systemIdentifier, to: copy)
            else { break }
            let isSame = await blocking {
                defer { _ = try? Files.remove(copy) }
                return isThere
                    && (try? UnarchivedWAL.isSame(copy, as: "\(directory)/pg_wal/\(name)", dataDirectory: directory))
                        == true
            }
            if isSame { same.insert(contentsOf: number..<number + 1) }
        }
        return same
    }
}
