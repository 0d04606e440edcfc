import ClusterModel
import ConfigurationTree
import PluginInterfaces
import PostgresControl
import SystemServices

extension JobRunner {
    /// Looks for ``WALSurvey/pushedHistories`` among the ancestors, for at most ten seconds.
    ///
    /// - Parameter finished: the timelines that need no comparison.
    func pushedHistories(in setup: ArchiveSetup, except finished: RangeSet<UInt32>) async -> Set<String> {
        var same: Set<String> = []
        let until = SystemClock.now() + .seconds(10)
        let directory = layout.dataDirectory
        let copy = state.path + "/history.compared"
        // A `push_command` may have destinations that no read shows.
        guard setup.section["directory"]?.isNull == false,
            let archiving = try? await PostgresOperations(layout: layout, logger: logger).archiving(
                within: .seconds(10)),
            archiving == .command(setup.pushCommand), let archive = try? setup.archive(),
            let data = await surveyWAL(finished: finished)
        else { return same }
        for number in data.history.steps.map(\.timeline.number) where !finished.contains(number) {
            let name = TimelineAncestry.fileName(Timeline(number))
            guard SystemClock.now() < until, !Task.isCancelled,
                let isThere = try? await archive.copy(name, of: data.systemIdentifier, to: copy)
            else { break }
            let isSame = await blocking {
                defer { _ = try? Files.remove(copy) }
                return isThere
                    && (try? UnarchivedWAL.isSame(copy, as: "\(directory)/pg_wal/\(name)", dataDirectory: directory))
                        == true
            }
            if isSame { same.insert(name) }
        }
        return same
    }
}
