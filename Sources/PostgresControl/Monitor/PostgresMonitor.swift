package import ClusterModel
package import Logging
import PluginInterfaces
import SystemServices

/// Samples the running server with one query on a permanent connection.
///
/// It shares its executor with the connection, so that a sample is one piece of work on one thread.
package actor PostgresMonitor {
    private nonisolated let executor: any SerialExecutor
    package nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    private var layout: PostgresLayout
    private(set) var scope: ListeningScope
    private let logger: Logger
    private(set) var connection: PostgresConnection?
    /// The addresses of the server, as they were resolved for this postmaster.
    var resolved: (postmaster: Int32?, named: ServerEndpoint, all: [ServerEndpoint])?
    private var target: ConnectionTarget?
    /// Whether the connection uses TCP because the socket cannot be used.
    private var avoidsSocket = false
    /// The last answer and its parsed form, because an idle server returns the same one repeatedly.
    private var last: (answer: QueryResult, version: Int, sample: PostgresSample)?
    /// Set while a primary repeats that answer: its pulse before the last one, and until when the same pulse stands for that answer.
    private var quiet: (pulse: QueryResult?, until: Instant)?
    /// When the server had loaded its configuration, the settings with a pending restart, and `synchronous_commit`. The query
    /// returns the last two only after a reload.
    private var pending: (loaded: String?, settings: String?, synchronousCommit: String?)
    /// The lines of `pg_hba.conf` that the server cannot read, with its reasons. It then goes on with the rules before.
    package private(set) var faultyRules: [String] = []
    /// Where the server listens for TCP, as it said in the last sample, whatever is configured by now.
    package private(set) var listening: (addresses: String, port: Int)?
    /// Until when the server is not asked again to accept the configured login; nil if it does.
    private var olderLoginUntil: Instant?
    private var timeline = StandbyTimeline(postmasterStartTime: "")

    /// - Parameter executor: where to wait for the server; if nil, its own Dispatch queue.
    package init(
        layout: PostgresLayout, scope: ListeningScope = .configured, executor: (any SerialExecutor)? = nil,
        logger: Logger
    ) {
        self.executor = executor ?? QueueExecutor(label: "matriarch.postgres.monitor")
        self.layout = layout
        self.scope = scope
        self.logger = logger
    }

    /// Applies a new configuration; reconnects if the way to reach the server has changed.
    package func use(_ layout: PostgresLayout, scope: ListeningScope) {
        self.layout = layout
        self.scope = scope
        // The layout determines which settings need a restart.
        last = nil
    }

    /// Closes the connection, before a start or after the server's end.
    package func disconnect() async {
        let old = connection
        connection = nil
        await old?.close()
    }

    var dataDirectory: String { layout.dataDirectory }
    var localEndpoint: ServerEndpoint { here.endpoint(scope).preferred }

    /// The server with the addresses at which it listens now.
    var here: PostgresLayout {
        layout.listening(as: PostmasterFile.read(dataDirectory: layout.dataDirectory))
    }

    /// When the server last read its configuration files, as text.
    package var configurationTime: String? { pending.loaded }

    /// Whether the server refuses the configured login, and an older one is used.
    package var usesOlderLogin: Bool { olderLoginUntil != nil }

    /// Takes a sample of the server; connects first if necessary.
    ///
    /// Reconnects once if the connection was lost since the last sample. Repeats the query if the server rejects it
    /// because its role is changing.
    package func sample(within time: Duration) async -> Result<PostgresSample, PostgresError> {
        let until = SystemClock.now() + time
        var failure = PostgresError(.timedOut, "no time was left to query PostgreSQL")
        for _ in 0..<3 {
            let now = SystemClock.now()
            guard now < until else { break }
            do throws(PostgresError) {
                let (connection, isFresh) = try await connected(until: until)
                let version = await connection.serverVersion
                let takenAt = SystemClock.now()
                do throws(PostgresError) {
                    let pulse =
                        quiet == nil ? nil : try await connection.preparedQuery(Self.pulse, within: until - takenAt)
                    if let quiet, let pulse, pulse == quiet.pulse, takenAt < quiet.until, let last {
                        var sample = last.sample
                        sample.takenAt = takenAt
                        return .success(await withTimeline(sample, last.answer, until: until))
                    }
                    quiet = nil
                    var result = try await connection.preparedQuery(
                        version >= 150_000 ? Self.statementWithSlotUse : Self.statement,
                        [Self.arrayText(settingsOnCommandLine.map(\.name)), pending.loaded],
                        within: until - SystemClock.now())
                    if result["loaded"] == pending.loaded {
                        result["pending"] = pending.settings
                        result["synchronous_commit"] = pending.synchronousCommit
                    } else {
                        pending = (result["loaded"], result["pending"], result["synchronous_commit"])
                        faultyRules = Self.faultyRules(result["rules"])
                    }
                    if var sample = last?.sample, last?.version == version, last?.answer == result {
                        if !sample.isInRecovery { quiet = (pulse, takenAt + .seconds(60)) }
                        sample.takenAt = takenAt
                        return .success(await withTimeline(sample, result, until: until))
                    }
                    var sample = try Self.read(result, takenAt: takenAt, serverVersion: version)
                    sample.pendingRestart = pendingRestart(
                        sample.pendingRestart, result["controlled"], isInRecovery: sample.isInRecovery)
                    if sample.isReplayPaused { sample.lowSettings = lowSettings(result["controlled"]) }
                    listening = Self.listening(result["controlled"])
                    self.last = (result, version, sample)
                    return .success(await withTimeline(sample, result, until: until))
                } catch {
                    failure = error
                    quiet = nil
                    if await !connection.isOpen { await disconnect() }
                    // 55000: the server entered or left recovery while the query ran.
                    if error.sqlState == "55000" { continue }
                    if error.kind == .connectionLost, !isFresh { continue }
                    return .failure(error)
                }
            } catch {
                return .failure(error)
            }
        }
        return .failure(failure)
    }

    /// The permanent connection, or a new one.
    ///
    /// - Parameter running: the server's file, if the caller has just read it.
    func connected(
        to running: PostmasterFile? = nil, until: Instant
    ) async throws(PostgresError) -> (PostgresConnection, isFresh: Bool) {
        let server = running.map { layout.listening(as: $0) } ?? here
        let wanted = ConnectionTarget(local: server, scope: scope, statementTimeout: .seconds(2))
        let isRefusalOld = olderLoginUntil.map { $0 <= SystemClock.now() } ?? false
        if let connection, target == wanted, !isRefusalOld, await connection.isOpen { return (connection, false) }
        await disconnect()
        let made = try await PostgresConnection.connect(
            wanted, on: executor, within: until - SystemClock.now())
        connection = made
        pending = (nil, nil, nil)
        quiet = nil
        target = wanted
        olderLoginUntil = made.login == wanted.login ? nil : SystemClock.now() + .seconds(30)
        if let failure = made.socketFailure, !avoidsSocket {
            logger.warning("\(failure); using TCP instead, despite postgresql.use_unix_socket")
        }
        avoidsSocket = made.socketFailure != nil
        return (made, true)
    }

    /// Completes a sample with what ``StandbyTimeline`` knows, or has to ask.
    private func withTimeline(_ sample: PostgresSample, _ row: QueryResult, until: Instant) async -> PostgresSample {
        if timeline.postmasterStartTime != sample.postmasterStartTime {
            timeline = StandbyTimeline(postmasterStartTime: sample.postmasterStartTime)
        }
        timeline.note(sample, recorded: Self.recordedTimeline(row))
        if timeline.needsAnswer(for: sample) {
            let end = timeline.patience.map { min(until, SystemClock.now() + $0) } ?? until
            let highest = timeline.highest
            let answer = await askReplay(about: highest, until: end)
            // Another sample may have found a new server in the meantime.
            guard timeline.postmasterStartTime == sample.postmasterStartTime else { return sample }
            timeline.take(answer, about: highest, after: sample)
        }
        var sample = sample
        timeline.apply(to: &sample)
        return sample
    }

    private func askReplay(about highest: Timeline, until: Instant) async -> StandbyTimeline.Answer? {
        guard var target else { return nil }
        target.isDatabaseReplication = true
        return try? await PostgresConnection.with(target, within: until - SystemClock.now()) {
            connection throws(PostgresError) -> StandbyTimeline.Answer? in
            let identity = try await connection.simpleQuery("IDENTIFY_SYSTEM", within: until - SystemClock.now())
            guard let number = identity["timeline"].flatMap({ UInt32($0) }),
                let position = identity["xlogpos"].flatMap({ LSN(text: $0) })
            else { return nil }
            var answer = StandbyTimeline.Answer(replayed: Timeline(number), position: position)
            if answer.replayed < highest {
                let history = try await connection.simpleQuery(
                    "TIMELINE_HISTORY \(highest)", within: until - SystemClock.now())
                answer.ancestry = history["content"].flatMap {
                    TimelineAncestry(timeline: highest, text: RemoteServer.plainText($0))
                }
            }
            return answer
        }
    }

    /// The settings that the agent gives to a start on its command line, as configured now.
    private var settingsOnCommandLine: [ServerSetting] {
        layout.controlledParameters.filter { !$0.name.hasPrefix("wal_keep_") } + [
            ServerSetting("listen_addresses", layout.listenAddresses), ServerSetting("port", String(layout.port)),
            ServerSetting(Self.configurationFile, layout.mainConfigFile),
        ]
    }

    /// Another program, such as `pg_ctlcluster`, may start the server with another file than the one that the agent writes.
    private static let configurationFile = "config_file"

    private static func isSame(_ name: String, _ value: String, _ other: String) -> Bool {
        name == configurationFile ? Files.resolved(value) == Files.resolved(other) : SettingText.same(value, other)
    }

    private static func listening(_ running: String?) -> (addresses: String, port: Int)? {
        guard let running, let values = (try? JSONValue.parse(running))?.object,
            let port = values["port"]?.string.flatMap({ Int($0) }), let addresses = values["listen_addresses"]?.string
        else { return nil }
        return (addresses, port)
    }

    /// Settings with a pending restart: those that the server reports, and controlled ones whose running value differs
    /// from the configured one (the server does not see these because of its command line).
    ///
    /// A promoted server still has the recovery settings with which it began, and its configuration has none. That
    /// does not matter to a primary.
    private func pendingRestart(_ reported: JSONObject?, _ running: String?, isInRecovery: Bool) -> JSONObject? {
        var pending = reported ?? JSONObject()
        if !isInRecovery {
            for name in StandbySettings.recoverySettingNames { pending[name] = nil }
        }
        if let running, let values = (try? JSONValue.parse(running))?.object {
            for setting in settingsOnCommandLine {
                guard let value = values[setting.name]?.string, !Self.isSame(setting.name, value, setting.value)
                else { continue }
                pending[setting.name] = .object(["old_value": .string(value), "new_value": .string(setting.value)])
            }
        }
        if isInRecovery, !pending.members.isEmpty,
            let control = try? ControlFile.read(dataDirectory: layout.dataDirectory)
        {
            // A standby starts with at least these, whatever is configured.
            for (name, least) in control.data.settings {
                guard var reason = pending[name]?.object else { continue }
                reason["primary_value"] = .string(String(least))
                pending[name] = .object(reason)
            }
        }
        return pending.members.isEmpty ? nil : pending
    }

    /// The settings that are lower than on the primary. From version 14 on, PostgreSQL pauses replay for them.
    private func lowSettings(_ running: String?) -> [String] {
        guard let running, let values = (try? JSONValue.parse(running))?.object,
            let control = try? ControlFile.read(dataDirectory: layout.dataDirectory)
        else { return [] }
        return control.data.settings.filter { name, least in
            values[name]?.string.flatMap { Int64($0) }.map { $0 < least } ?? false
        }.map(\.key).sorted()
    }

    static func arrayText(_ names: [String]) -> String {
        "{" + names.filter { $0.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" } }.joined(separator: ",") + "}"
    }
}
