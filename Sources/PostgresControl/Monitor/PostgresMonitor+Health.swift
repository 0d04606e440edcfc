package import ClusterModel
import PluginInterfaces
import SystemServices

extension PostgresMonitor {
    /// Runs one small query, which takes no lock on a relation, writes no WAL and uses no transaction ID.
    package func checkSession(within time: Duration) async -> SessionCheck {
        let until = SystemClock.now() + time
        for _ in 0..<2 {
            let running = PostmasterFile.read(dataDirectory: dataDirectory)
            if running?.status == .stopping { return await leaveLast(until: until) }
            do throws(PostgresError) {
                let (connection, _) = try await connected(to: running, until: until)
                let result = try await connection.preparedQuery(Self.flushStatement, within: until - SystemClock.now())
                let use = running.map(\.processID).map { pid in
                    var use = ServerUse(
                        work: result["work"] ?? "", newestSession: result["newest"].flatMap { Int64($0) } ?? 0,
                        wakeUps: ProcessFacts.sleeps(of: pid), isPostmasterAsleep: ProcessFacts.read(pid)?.state == "S")
                    use.launcherWakeUps = result["launcher"].flatMap { Int32($0) }.map(ProcessFacts.sleeps) ?? 0
                    return use
                }
                return .answered(
                    flushed: result["flushed"].flatMap { LSN(text: $0) }, isAwaited: result["awaited"] == "t", use: use)
            } catch {
                switch error.kind {
                case .connectionLost: continue
                case _ where error.isRefusal: return .refused
                case .notAccepting:
                    let isStopping = PostmasterFile.read(dataDirectory: dataDirectory)?.status ?? .stopping == .stopping
                    return isStopping ? .shuttingDown(flushed: nil) : .recovering
                default: return .noAnswer
                }
            }
        }
        return .noAnswer
    }

    /// Logs in and out. A server can fail to start sessions although its postmaster responds and older sessions work.
    package func checkLogin(within time: Duration) async -> LoginCheck {
        var target = ConnectionTarget(local: here, scope: scope)
        target.showsSQLState = true
        do throws(PostgresError) {
            try await PostgresConnection.connect(target, within: time).close()
            return .passed
        } catch {
            return Self.faultOfServer(in: error.message).map(LoginCheck.failed)
                ?? (error.isRefusal ? .refused : .unanswered)
        }
    }

    /// The last error in the message of a failed login, if it is a system error, an internal error or a lack of resources. A
    /// full disk and "too many clients" are not.
    static func faultOfServer(in message: String) -> String? {
        guard let error = message.matches(of: /:  ([0-9A-Z]{5}): (.*?)(?= [A-Z]+:  |$)/).last,
            ["53", "58", "XX"].contains(error.1.prefix(2)), error.1 != "53100", error.1 != "53300"
        else { return nil }
        return String(error.2.prefix(200))
    }

    /// A smart shutdown would wait for this session for ever. But only this session shows what the others still commit.
    private func leaveLast(until: Instant) async -> SessionCheck {
        let result = try? await connection?.query(Self.othersStatement, within: until - SystemClock.now())
        if result?["others"] != "t" { await disconnect() }
        return .shuttingDown(flushed: result?["flushed"].flatMap { LSN(text: $0) })
    }

    /// The numeric addresses at which new connections reach the running server; none if its name cannot be resolved.
    ///
    /// The server has resolved its name when it started, so a later failure of the DNS says nothing about it.
    package func endpoints() async -> [ServerEndpoint] {
        let named = localEndpoint
        let postmaster = PostmasterFile.read(dataDirectory: dataDirectory)?.processID
        if let known = resolved, known.postmaster == postmaster, known.named == named { return known.all }
        var all: [ServerEndpoint] = []
        for endpoint in [named] + [named.fallback].compactMap(\.self) {
            do throws(PostgresError) {
                let addresses = try await HostResolver.addresses(
                    of: endpoint.host, until: SystemClock.now() + .seconds(3))
                all.append(ServerEndpoint(host: addresses ?? endpoint.host, port: endpoint.port))
            } catch {
                return all
            }
        }
        resolved = (postmaster, named, all)
        return all
    }

    private static let othersStatement = """
        SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn()::text END AS flushed,
          EXISTS (SELECT 1 FROM pg_stat_get_activity(NULL) a
            WHERE a.backend_type = 'client backend' AND a.pid <> pg_backend_pid()) AS others
        """

    /// The names of wait events have another case since PostgreSQL 17.
    private static let flushStatement = """
        SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn()::text END AS flushed,
          CASE WHEN pg_is_in_recovery() THEN false
            WHEN pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() THEN
              bool_or(lower(a.wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync'))
          END AS awaited,
          concat(pg_last_wal_replay_lsn(), max(a.state_change), CASE WHEN bool_or(a.state = 'active') THEN now() END) AS work,
          (extract(epoch FROM max(a.backend_start)) * 1000)::bigint AS newest,
          (SELECT max(l.pid) FROM pg_stat_get_activity(NULL) l WHERE l.backend_type = 'autovacuum launcher') AS launcher
        FROM pg_stat_get_activity(NULL) a WHERE a.backend_type = 'client backend' AND a.pid <> pg_backend_pid()
        """
}
