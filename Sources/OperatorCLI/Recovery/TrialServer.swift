import ClusterModel
import PluginInterfaces
import PostgresControl

/// The recovery of an in-place restore. It runs on the staged data, beside the cluster, and pauses at its target.
///
/// All its state is on disk, so a command can take over from one that was killed. The caller holds the lock of the place.
struct TrialServer: Sendable {
    /// What is known of the staged data. It is first written when the copy of the backup is complete and durable.
    struct Record: Hashable, Sendable {
        var target: RecoveryTarget
        /// The timeline whose history the replay follows.
        var timeline: Timeline
        var restoreCommand: String
        /// Where the replay has last paused, perhaps for an earlier target.
        var point: RecoveryPoint?
        var isReached = false
    }

    let host: RecoveryHost
    let place: RestorePlace

    init(_ host: RecoveryHost, place: RestorePlace) {
        self.host = host
        self.place = place
    }

    var directory: String { TrialPlace.directory(of: place) }

    /// Throws if nothing is staged.
    func server() throws -> PrivateServer { PrivateServer(host: host, place: try TrialPlace(place)) }

    // MARK: - Recovering

    /// Recovers to the plan's target, and pauses there. Data that is already staged is used if it has not passed the target.
    func recover(_ plan: RecoveryPlan, from source: RecoverySource) async throws -> RecoveryPoint {
        guard let target = plan.stop, let timeline = plan.timeline else {
            throw CommandFailure("an in-place restore requires a target and a timeline", status: 2)
        }
        var record: Record
        if let usable = try? usableRecord(for: plan) {
            record = usable
        } else {
            record = Record(
                target: target, timeline: timeline, restoreCommand: try await stageBackup(plan, from: source))
        }
        let server = try server()
        if record.target == target, record.isReached, let point = record.point {
            if copy.isRunning { return point }
            if (try? await server.state())?.isPaused == true { return point }
        }
        // Before the record changes: a server that is still running has the previous target.
        try await discardCopy()
        try await server.stop()
        record.target = target
        record.timeline = timeline
        record.isReached = false
        try save(record)
        var configuration = try await PrivateConfiguration(.inspection, host, data: server.place.data)
        configuration.restoreCommand = server.place.screening(record.restoreCommand, stop: target, timeline: timeline)
        configuration.target = target
        configuration.timeline = timeline
        CommandEnvironment.current.writeLine("replaying the WAL of the archive")
        var point: RecoveryPoint
        do {
            point = try await server.run(configuration, until: plan.end)
        } catch {
            try await server.stop()
            // The replay may have passed the target without recognizing it. After an interruption it can continue.
            if !Task.isCancelled { try Files.remove(recordPath) }
            throw error
        }
        // After a restart, PostgreSQL knows only of the transactions that it has replayed again.
        point.lastCommit = point.lastCommit ?? record.point?.lastCommit
        record.point = point
        record.isReached = true
        try save(record)
        return point
    }

    /// Whether ``recover(_:from:)`` can do without copying a backup.
    func holdsData(for plan: RecoveryPlan) -> Bool { (try? usableRecord(for: plan)) != nil }

    /// The record of the staged data, if that data lies on the way to the plan's target.
    private func usableRecord(for plan: RecoveryPlan) throws -> Record? {
        guard let staged = try place.staged(), !staged.isFormer, let record = try record() else { return nil }
        if record.timeline != plan.timeline {
            // After a failover, the data is still on the cluster's history if it has not passed the switchpoint.
            guard record.isReached, let point = record.point, let new = plan.timeline,
                let history = try TimelineAncestry.read(dataDirectory: place.live.path, timeline: new)?.ancestry,
                let end = history.switchpoint(of: record.timeline), point.position <= end
            else { return nil }
        }
        // Promoted data can be neither checked nor examined. Its cut-over is resumed only while the store has its record.
        if try isPromoted(staged.path, record) { return nil }
        return plan.stop.map(record.precedes) == true ? record : nil
    }

    /// Whether the data is on a timeline of its own.
    func isPromoted(_ data: String, _ record: Record) throws -> Bool {
        try ControlFile.readAsData(dataDirectory: data).map { $0.timeline > record.timeline } ?? false
    }

    /// Replaces the staged data by a new copy of the backup. Returns its `restore_command`.
    private func stageBackup(_ plan: RecoveryPlan, from source: RecoverySource) async throws -> String {
        try await discard()
        _ = try place.stage()
        try Files.makeDirectory(directory, mode: 0o700)
        let staged = try TrialPlace(place)
        let command = try await source.restore(plan, to: staged)
        try place.requireSeparate()
        try await sync(staged.data)
        return command
    }

    /// Flushes a data directory with its WAL and tablespaces to disk.
    func sync(_ data: String) async throws {
        try await runProgram(host.layout.program("initdb"), ["--sync-only", "-D", data])
    }

    // MARK: - Ending

    /// Stops the server, and keeps the data.
    func stop() async throws {
        try await discardCopy()
        if try place.staged() != nil { try await server().stop() }
    }

    /// Stops the server, and removes the staged data. Former data that is staged for an undo is kept.
    func discard() async throws {
        try await discardCopy()
        if let staged = try place.staged() { try await server().stop(staged.isFormer ? .fast : .immediate) }
        try Files.remove(recordPath)
        try place.discard()
        try forget()
    }

    /// Removes the trial's own files, but not the data.
    func forget() throws { try Files.removeTree(directory) }

    // MARK: - The record

    private var recordPath: String { directory + "/trial.json" }

    func record() throws -> Record? {
        guard let value = try Files.readText(recordPath).flatMap({ try? JSONValue.parse($0) }),
            // Earlier releases have edited the WAL in their staged data, which must not become the cluster's.
            value["wal"]?.string == "unedited",
            let target = value["target"]?.string.flatMap(RecoveryTarget.init(text:)),
            let timeline = Timeline(stored: value["timeline"]), let command = value["restore_command"]?.string
        else { return nil }
        let point = value["position"]?.string.flatMap { LSN(text: $0) }.map {
            RecoveryPoint(position: $0, lastCommit: value["last_commit"]?.string.flatMap(WallTime.parse)?.time)
        }
        return Record(
            target: target, timeline: timeline, restoreCommand: command, point: point,
            isReached: value["reached"]?.bool ?? false)
    }

    private func save(_ record: Record) throws {
        let object: JSONObject = [
            "target": .string(record.target.text), "restore_command": .string(record.restoreCommand),
            "timeline": .integer(Int64(record.timeline.number)),
            "position": record.point.map { .string($0.position.description) } ?? .null,
            "last_commit": record.point?.lastCommit.map { .string($0.iso8601()) } ?? .null,
            "reached": .bool(record.isReached), "wal": "unedited",
        ]
        try Files.replace(recordPath, with: Array(JSONValue.object(object).serialized().utf8), mode: 0o600)
    }
}

extension TrialServer.Record {
    /// Whether the replay certainly has not passed another target.
    func precedes(_ other: RecoveryTarget) -> Bool {
        switch (target, other) {
        case (.time(let own), .time(let time)) where own <= time: true
        case (.position(let own), .position(let position)) where own <= position: true
        case (_, .time(let time)): isReached && point?.lastCommit.map { $0 <= time } == true
        case (_, .position(let position)): isReached && point.map { $0.position <= position } == true
        default: target == other
        }
    }
}
