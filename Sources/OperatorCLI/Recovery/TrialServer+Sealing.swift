import ClusterModel
import Logging
import PluginInterfaces
import PostgresControl

/// Makes the staged data ready to replace the cluster's.
extension TrialServer {
    /// Promotes the staged data to a reserved timeline, gives the agent's roles their configured passwords, and shuts the server
    /// down. The data is a trial that has reached its target, or former data.
    ///
    /// It can be repeated after an interruption, and with a higher timeline if the reservation has become stale.
    @discardableResult
    func seal(id: String, as timeline: Timeline) async throws -> RestorePlace.Seal {
        if let seal = try place.staged()?.seal, seal.id == id, seal.timeline == timeline { return seal }
        let server = try server()
        let data = server.place.data
        try place.unseal()
        try Files.makeDirectory(directory, mode: 0o700)
        try await discardCopy()
        try await server.stop()
        // PostgreSQL always reads this file, and it could make the server archive or listen.
        let automatic = data + "/postgresql.auto.conf"
        let aside = data + "/postgresql.auto.sealing.conf"
        if Files.exists(automatic) { try Files.move(automatic, to: aside) }
        try Files.remove(data + "/standby.signal")
        do {
            _ = try await server.run(try await preparePromotion(server.place, to: timeline))
            let logger = Logger(label: "matriarch.restore") { _ in SwiftLogNoOpLogHandler() }
            let scope = ListeningScope.privateSocket(directory: try server.requireSockets())
            try await PostgresOperations(layout: server.layout, scope: scope, logger: logger)
                .createRoles(within: .seconds(120))
        } catch {
            try await server.stop()
            throw error
        }
        try await server.stop()
        let reached = try await control(data).data.timeline
        guard reached == timeline else {
            throw CommandFailure("the data in \(data) was promoted to timeline \(reached) instead of \(timeline)")
        }
        if Files.exists(aside) { try Files.move(aside, to: automatic) }
        return try place.seal(id: id)
    }

    /// Arranges the WAL so that the next start ends on the timeline. Returns the settings for that start.
    private func preparePromotion(_ staged: TrialPlace, to timeline: Timeline) async throws -> PrivateConfiguration {
        var configuration = try await PrivateConfiguration(.sealing, host, data: staged.data)
        let (control, geometry) = try await control(staged.data)
        var parent = max(control.timeline, control.minimumRecoveryTimeline)
        // An interrupted call has promoted it already.
        if parent == timeline { return configuration }
        try removeUnfinishedPromotion(staged.data, above: parent)
        if try place.staged()?.isFormer == false {
            guard let record = try record(), record.isReached, let point = record.point else {
                throw CommandFailure("the recovery in \(staged.data) has not reached its target")
            }
            if try !isPromoted(staged.data, record) {
                configuration.target = record.target
                let followed = try history(record.timeline, staged.data)
                parent = try leave(followed, at: point.position, staged.data, UInt64(geometry.walSegmentSize))
            }
        }
        // All the WAL is in pg_wal. Without the archive, only the history files there determine the new number.
        configuration.restoreCommand = "exit 1"
        configuration.timeline = parent
        try await TimelineNumbers.leaveOut(dataDirectory: staged.data, from: parent, to: timeline)
        try await copyHistories(to: staged.data, parent: parent, below: timeline)
        return configuration
    }

    /// Prepares recovered data to leave a history at a position. Returns the timeline that the position is on.
    ///
    /// PostgreSQL takes the timeline that recovery follows for the parent of the new one, even if it stops on an ancestor. The
    /// positions in that history file would not ascend, which pg_rewind and later recoveries rely on.
    private func leave(
        _ history: TimelineAncestry, at position: LSN, _ data: String, _ segmentSize: UInt64
    ) throws -> Timeline {
        let step = history.steps.first { $0.switchpoint > position }
        if let step {
            // The segment in which the ancestor ended was fetched under the name of a later timeline.
            let own = WALSegment(step.switchpoint, step.timeline, size: segmentSize)
            let fetched = WALSegment(own.start, history.owner(ofSegmentEndingAt: own.end), size: segmentSize)
            if Files.exists("\(data)/pg_wal/\(fetched.name)") {
                try Files.move("\(data)/pg_wal/\(fetched.name)", to: "\(data)/pg_wal/\(own.name)")
            }
        }
        // These segments came from the archive or with the backup, and may be incomplete: none is to be archived.
        for name in try Files.list(data + "/pg_wal") ?? [] where WALSegment(named: name, size: segmentSize) != nil {
            try UnarchivedWAL.markArchived(name, dataDirectory: data)
        }
        return step?.timeline ?? history.timeline
    }

    /// Replaces placeholders by the history files that other servers have written for those numbers. Otherwise the agent would
    /// archive a placeholder for a timeline that exists.
    private func copyHistories(to data: String, parent: Timeline, below timeline: Timeline) async throws {
        for number in stride(from: max(2, parent.number), to: timeline.number, by: 1) {
            let name = TimelineAncestry.fileName(Timeline(number))
            let archived = try await host.archivedHistory(Timeline(number))
            if number > parent.number, let text = try archived ?? Files.readText("\(place.live.path)/pg_wal/\(name)") {
                try Files.replace("\(data)/pg_wal/\(name)", with: Array(text.utf8), mode: 0o600)
            }
            // Also the parent's: if it is a stale reservation, a failover has archived a placeholder for it.
            if archived != nil { try UnarchivedWAL.markArchived(name, dataDirectory: data) }
        }
    }

    /// Removes the files of a timeline that a server created just before it was killed.
    private func removeUnfinishedPromotion(_ data: String, above own: Timeline) throws {
        let wal = data + "/pg_wal"
        for status in try Files.list(wal + "/archive_status") ?? [] where status.hasSuffix(".history.ready") {
            guard let number = Hexadecimal.number(status.prefix(8)), number > own.number else { continue }
            for name in try Files.list(wal) ?? [] where name.hasPrefix(status.prefix(8)) {
                try Files.remove("\(wal)/\(name)")
            }
            try Files.remove("\(wal)/archive_status/\(status)")
        }
    }

    private func control(_ data: String) async throws -> ControlFile.Content {
        guard let content = try await ControlFile.load(dataDirectory: data) else {
            throw CommandFailure("\(data) has no control file")
        }
        return content
    }

    private func history(_ timeline: Timeline, _ data: String) throws -> TimelineAncestry {
        guard let history = try TimelineAncestry.read(dataDirectory: data, timeline: timeline)?.ancestry else {
            throw CommandFailure("\(data)/pg_wal/\(TimelineAncestry.fileName(timeline)) is missing")
        }
        return history
    }
}
