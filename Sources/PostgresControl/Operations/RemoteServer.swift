package import ClusterModel
import PluginInterfaces

/// The server of another member, or a remote primary, queried with the replication protocol.
package struct RemoteServer: Hashable, Sendable {
    package var endpoint: ServerEndpoint
    package var layout: PostgresLayout

    /// Provides the cluster's credentials.
    package init(endpoint: ServerEndpoint, layout: PostgresLayout) {
        self.endpoint = endpoint
        self.layout = layout
    }

    /// The server's identity and state.
    package struct Facts: Hashable, Sendable {
        package var systemIdentifier: String
        package var timeline: Timeline
        package var position: LSN
        /// Nil if it is unknown.
        package var isInRecovery: Bool?
        /// The ancestors of its timeline.
        package var ancestry: TimelineAncestry
        /// PostgreSQL's major version.
        package var majorVersion: Int?
        /// As in `server_version_num`.
        package var serverVersion: Int?
    }

    /// Runs `IDENTIFY_SYSTEM` and `TIMELINE_HISTORY`, and checks whether the server is really not in recovery.
    package func inspect(within time: Duration) async throws(PostgresError) -> Facts {
        let until = SystemClock.now() + time
        let target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        return try await PostgresConnection.with(target, within: time) { connection throws(PostgresError) in
            try await inspect(connection, until)
        }
    }

    private func inspect(_ connection: PostgresConnection, _ until: Instant) async throws(PostgresError) -> Facts {
        // Read before the timeline. Otherwise a server that is promoted in between would pass for a primary on its old timeline.
        let recovering: Bool? =
            switch await connection.reported("in_hot_standby") {
            case "on": true
            case "off": false
            default: await askOverSQL(until)
            }
        let identity = try await connection.simpleQuery("IDENTIFY_SYSTEM", within: until - SystemClock.now())
        guard let system = identity["systemid"], let number = identity["timeline"].flatMap({ UInt32($0) }),
            let position = identity["xlogpos"].flatMap({ LSN(text: $0) })
        else { throw PostgresError(.malformed, "the answer to IDENTIFY_SYSTEM has an unknown format") }
        let timeline = Timeline(number)
        var ancestry = TimelineAncestry(timeline: timeline)
        if number > 1 {
            let history = try await connection.simpleQuery(
                "TIMELINE_HISTORY \(number)", within: until - SystemClock.now())
            guard let text = history["content"],
                let read = TimelineAncestry(timeline: timeline, text: Self.plainText(text))
            else { throw PostgresError(.malformed, "the answer to TIMELINE_HISTORY \(number) contains no history") }
            ancestry = read
        }
        return Facts(
            systemIdentifier: system, timeline: timeline, position: position, isInRecovery: recovering,
            ancestry: ancestry, majorVersion: await connection.serverVersion / 10_000,
            serverVersion: await connection.serverVersion)
    }

    /// The server's history files of these timelines, as a WAL receiver fetches them.
    package func historyFiles(
        of timelines: [Timeline], within time: Duration
    ) async throws(PostgresError) -> [(timeline: Timeline, text: String)] {
        let until = SystemClock.now() + time
        let target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        return try await PostgresConnection.with(target, within: time) { connection throws(PostgresError) in
            var files: [(timeline: Timeline, text: String)] = []
            for timeline in timelines {
                let answer = try await connection.simpleQuery(
                    "TIMELINE_HISTORY \(timeline)", within: until - SystemClock.now())
                guard let text = answer["content"] else {
                    throw PostgresError(.malformed, "the answer to TIMELINE_HISTORY \(timeline) contains no history")
                }
                files.append((timeline, Self.plainText(text)))
            }
            return files
        }
    }

    /// The content is plain text, or possibly hexadecimal if its type is bytea.
    static func plainText(_ text: String) -> String {
        guard text.hasPrefix("\\x"), let bytes = Hexadecimal.bytes(text.dropFirst(2)) else { return text }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func askOverSQL(_ until: Instant) async -> Bool? {
        await ask("SELECT pg_is_in_recovery()", [], until).map { $0 == "t" }
    }

    /// The REST API of the server's agent; nil if it has none that reports it.
    package func apiURL(within time: Duration) async throws(PostgresError) -> String? {
        try await setting(PostgresLayout.apiSetting, within: time)
    }

    /// Nil if the server has no such setting, or does not show it to the replication user.
    package func setting(_ name: String, within time: Duration) async throws(PostgresError) -> String? {
        let until = SystemClock.now() + time
        let target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        return try await PostgresConnection.with(target, within: time) { connection throws(PostgresError) in
            do throws(PostgresError) {
                return try await connection.simpleQuery("SHOW \(name)", within: until - SystemClock.now()).value
            } catch {
                if error.kind == .statementFailed { return nil }
                throw error
            }
        }
    }

    /// When the server was started; nil if it does not say.
    package func startTime(within time: Duration) async -> String? {
        await ask("SELECT \(PostgresMonitor.startTime)", [], SystemClock.now() + time)
    }

    /// Whether the server still has the WAL segment with this position, on whatever timeline; nil if it does not say.
    package func hasWAL(from position: LSN, within time: Duration) async -> Bool? {
        await ask(Self.segmentExists, [position.description, nil], SystemClock.now() + time).map { $0 == "t" }
    }

    /// Whether a standby on this timeline could stream from this position, as far as a false history is concerned.
    ///
    /// A WAL sender reads a timeline's last segment from the next timeline's file, even if its server never reached that timeline.
    /// It does not read the `.partial` file into which a server that archives has renamed the true last segment.
    package func canSend(
        from position: LSN, on timeline: Timeline, of history: TimelineAncestry, within time: Duration
    ) async -> Bool? {
        guard let claimed = history.steps.first(where: { $0.timeline == timeline })?.switchpoint,
            let actual = history.switchpoint(of: timeline), position < actual, actual < claimed
        else { return true }
        let until = SystemClock.now() + time
        let isEarlier = await ask(Self.areInOtherSegments, [position.description, claimed.description], until)
        guard isEarlier == "t" else { return isEarlier.map { _ in false } }
        return await ask(Self.segmentExists, [position.description, String(timeline.number)], until).map { $0 == "t" }
    }

    private static let areInOtherSegments = """
        SELECT div($1::pg_lsn - '0/0'::pg_lsn, setting::numeric) <> div($2::pg_lsn - '0/0'::pg_lsn, setting::numeric)
          FROM pg_settings WHERE name = 'wal_segment_size'
        """

    /// The timeline of its last checkpoint; nil if it does not tell.
    package func checkpointTimeline(within time: Duration) async -> Timeline? {
        let answer = await ask("SELECT timeline_id FROM pg_control_checkpoint()", [], SystemClock.now() + time)
        return answer.flatMap { UInt32($0) }.map { Timeline($0) }
    }

    /// `$1`: a position. `$2`: a timeline, or null for any.
    private static let segmentExists = """
        WITH size AS (SELECT setting::numeric AS bytes FROM pg_settings WHERE name = 'wal_segment_size'),
          segment AS (SELECT div($1::pg_lsn - '0/0'::pg_lsn, bytes) AS number, div(4294967296, bytes) AS each FROM size),
          file AS (SELECT upper(lpad(to_hex(div(number, each)::bigint), 8, '0')
            || lpad(to_hex((number % each)::bigint), 8, '0')) AS name FROM segment)
        SELECT EXISTS (SELECT 1 FROM file, pg_ls_dir('pg_wal', true, false) AS found
          WHERE length(found) = 24 AND substr(found, 9) = file.name
            AND ($2::bigint IS NULL OR left(found, 8) = upper(lpad(to_hex($2::bigint), 8, '0'))))
        """

    /// Runs a query with the login for pg_rewind; nil if that is not allowed there.
    private func ask(_ statement: String, _ parameters: [String?], _ until: Instant) async -> String? {
        await rows(statement, parameters, until)?.value
    }

    func rows(_ statement: String, _ parameters: [String?], _ until: Instant) async -> QueryResult? {
        try? await query(statement, parameters, until)
    }

    func query(_ statement: String, _ parameters: [String?], _ until: Instant) async throws(PostgresError)
        -> QueryResult
    {
        let target = ConnectionTarget(endpoint, of: layout)
        return try await PostgresConnection.with(target, within: until - SystemClock.now()) {
            connection throws(PostgresError) in
            try await connection.query(statement, parameters, within: until - SystemClock.now())
        }
    }
}
