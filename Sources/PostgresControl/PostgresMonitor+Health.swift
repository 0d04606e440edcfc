public import ClusterModel
import PluginInterfaces

/// What the agent's own session shows of the server's health.
public enum SessionCheck: Hashable, Sendable {
    /// `flushed`: nil on a standby. `isAwaited`: sessions wait for WAL beyond it.
    case answered(flushed: LSN?, isAwaited: Bool)
    /// The server refuses new sessions.
    case recovering
    case shuttingDown
    /// It has refused the login or has no free connection, so it accepts connections as such.
    case refused
    case noAnswer
}

extension PostgresMonitor {
    /// Runs one small query, which takes no lock on a relation, writes no WAL and uses no transaction ID.
    public func checkSession(within time: Duration) async -> SessionCheck {
        let until = SystemClock.now() + time
        if PostmasterFile.read(dataDirectory: dataDirectory)?.status == .stopping {
            // A smart shutdown would wait for this session for ever.
            await disconnect()
            return .shuttingDown
        }
        for _ in 0..<2 {
            do throws(PostgresError) {
                let (connection, _) = try await connected(until: until)
                let result = try await connection.preparedQuery(Self.flushStatement, within: until - SystemClock.now())
                return .answered(
                    flushed: result["flushed"].flatMap { LSN(text: $0) }, isAwaited: result["awaited"] == "t")
            } catch {
                switch error.kind {
                case .connectionLost: continue
                case .notAccepting:
                    let isStopping = PostmasterFile.read(dataDirectory: dataDirectory)?.status ?? .stopping == .stopping
                    return isStopping ? .shuttingDown : .recovering
                case .notAuthorized: return .refused
                default: return .noAnswer
                }
            }
        }
        return .noAnswer
    }

    /// Where new connections reach the running server.
    public var endpoints: [ServerEndpoint] {
        let endpoint = localEndpoint
        return [endpoint] + [endpoint.fallback].compactMap(\.self)
    }

    /// The names of wait events have another case since PostgreSQL 17.
    private static let flushStatement = """
        SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn()::text END AS flushed,
          CASE WHEN pg_is_in_recovery() THEN false
            WHEN pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() THEN EXISTS (
              SELECT 1 FROM pg_stat_get_activity(NULL) a WHERE a.backend_type = 'client backend'
                AND lower(a.wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync'))
          END AS awaited
        """
}
