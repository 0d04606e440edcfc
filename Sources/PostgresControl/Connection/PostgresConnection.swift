import CLibPQ
import ClusterModel
import Dispatch
import Glibc
import PluginInterfaces
import SystemServices

/// One connection to a PostgreSQL server through libpq.
///
/// Runs on an executor where blocking is allowed, by default its own queue. Every wait has a deadline and ends at once
/// when the task is cancelled. After an error or timeout the connection is closed for good.
package actor PostgresConnection {
    private let executor: any SerialExecutor
    let target: ConnectionTarget
    /// Why the server's socket could not be used, if this connection uses TCP instead.
    package nonisolated let socketFailure: PostgresError?
    /// Ends a wait when the task is cancelled. Without a free file descriptor it does not, and the deadlines still apply.
    private let bell = Bell()
    // Used only on this actor's queue, so libpq's own locks are not needed.
    var handle: OpaquePointer?
    /// The names of prepared statements on this connection.
    private var prepared: [String: String] = [:]
    private var lastPrepared = 0

    package nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    private init(_ target: ConnectionTarget, _ executor: (any SerialExecutor)?, _ socketFailure: PostgresError?) {
        self.target = target
        self.socketFailure = socketFailure
        self.executor = executor ?? QueueExecutor(label: "matriarch.postgres.connection")
    }

    isolated deinit {
        if let handle { PQfinish(handle) }
    }

    /// The login that the server accepted: the configured one, or an older one.
    package nonisolated var login: RoleLogin { target.login }

    /// The socket, address or name by which the server was reached.
    package nonisolated var endpoint: ServerEndpoint { target.endpoint }

    /// Connects and authenticates within the time limit; over TCP if the local server's socket cannot be used, by its other
    /// name if it refuses the first, and with an older login if the server refuses the configured one.
    package static func connect(
        _ target: ConnectionTarget, on executor: (any SerialExecutor)? = nil, within time: Duration
    ) async throws(PostgresError) -> PostgresConnection {
        let until = SystemClock.now() + time
        do throws(PostgresError) {
            return try await connect(target, on: executor, until: until)
        } catch {
            guard error.kind == .notAuthorized else { throw error }
            for older in target.login.older {
                var other = target
                other.login = older
                do throws(PostgresError) {
                    return try await connect(other, on: executor, until: until)
                } catch {
                    // The refusal of the configured login says what is wrong.
                }
            }
            throw error
        }
    }

    private static func connect(
        _ target: ConnectionTarget, on executor: (any SerialExecutor)?, until: Instant
    ) async throws(PostgresError) -> PostgresConnection {
        var failure: PostgresError?
        var socketFailure: PostgresError?
        for route in target.endpoint.routes {
            var attempt = target
            attempt.endpoint = route
            do throws(PostgresError) {
                let connection = try await connect(attempt, on: executor, until: until, after: socketFailure)
                target.endpoint.noteReached(by: route)
                return connection
            } catch {
                if route.isSocket { socketFailure = error }
                if let earlier = failure {
                    // A server that is down answers on no route.
                    let isAnswer = error.kind != .unreachable && error.kind != .timedOut
                    if isAnswer {
                        failure = error
                        failure?.message = "\(earlier); \(error.message)"
                    }
                } else {
                    failure = error
                }
                guard error.kind == .unreachable || error.kind == .notAuthorized else { break }
            }
        }
        throw failure ?? PostgresError(.unreachable, "PostgreSQL has no address")
    }

    private static func connect(
        _ target: ConnectionTarget, on executor: (any SerialExecutor)?, until: Instant,
        after socketFailure: PostgresError?
    ) async throws(PostgresError) -> PostgresConnection {
        let addresses = try await HostResolver.addresses(of: target.endpoint.host, until: until)
        let connection = PostgresConnection(target, executor, socketFailure)
        do throws(PostgresError) {
            try await connection.cancellable { connection throws(PostgresError) in
                try connection.open(addresses, until: until)
            }
        } catch {
            guard error.kind == .unreachable || error.kind == .notAuthorized else { throw error }
            if error.isOfPassword || error.sqlState?.hasPrefix("28") == true { throw error }
            // Other errors, such as those of TLS, do not tell the server's state. The first message of the protocol does.
            var judged = error
            switch await ReadinessProbe.ask(target.endpoint, user: target.login.user, within: until - SystemClock.now())
            {
            case .accepting: judged.kind = .notAuthorized
            case .rejecting: judged.kind = .notAccepting
            case .noResponse: break
            }
            throw judged
        }
        // A replication connection accepts no SQL, and is never idle.
        if target.overridesSiteDefaults, !target.isReplication {
            let statements = SessionDefaults.remainingStatements(majorVersion: await connection.serverVersion / 10_000)
            if !statements.isEmpty {
                _ = try await connection.simpleQuery(statements, within: until - SystemClock.now())
            }
        }
        return connection
    }

    /// Connects within the time limit, and closes the connection when `body` has ended.
    package static func with<Value>(
        _ target: ConnectionTarget, within time: Duration,
        _ body: (PostgresConnection) async throws(PostgresError) -> Value
    ) async throws(PostgresError) -> Value {
        let connection = try await connect(target, within: time)
        do throws(PostgresError) {
            let value = try await body(connection)
            await connection.close()
            return value
        } catch {
            await connection.close()
            throw error
        }
    }

    /// Whether the connection can still be used.
    package var isOpen: Bool { handle.map { PQstatus($0) == CONNECTION_OK } ?? false }

    /// The server's version number: 150020.
    package var serverVersion: Int { handle.map { Int(PQserverVersion($0)) } ?? 0 }

    /// A parameter that the server reports automatically (`in_hot_standby` since version 14).
    package func reported(_ name: String) -> String? {
        guard let handle, let text = PQparameterStatus(handle, name) else { return nil }
        return String(cString: text)
    }

    /// Runs one statement with separate parameters, as texts.
    package func query(
        _ statement: String, _ parameters: [String?] = [], within time: Duration
    ) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await cancellable { connection throws(PostgresError) in
            try connection.exchange(statement, until: until) { handle in
                withCStrings(parameters) { values in
                    PQsendQueryParams(handle, statement, Int32(parameters.count), nil, values, nil, nil, 0)
                }
            }
        }
    }

    /// Like `query`, but prepares the statement once for this connection. Use it for frequent queries, because
    /// planning may take ten times as long as the execution.
    package func preparedQuery(
        _ statement: String, _ parameters: [String?] = [], within time: Duration
    ) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await cancellable { connection throws(PostgresError) in
            let name = try connection.prepare(statement, until: until)
            return try connection.exchange(statement, until: until) { handle in
                withCStrings(parameters) { values in
                    PQsendQueryPrepared(handle, name, Int32(parameters.count), values, nil, nil, 0)
                }
            }
        }
    }

    /// Runs statements with the simple protocol, which replication commands need. Returns the last result.
    package func simpleQuery(_ statement: String, within time: Duration) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await cancellable { connection throws(PostgresError) in
            try connection.exchange(statement, until: until) { PQsendQuery($0, statement) }
        }
    }

    /// Runs a replication command until it begins to send data, and closes the connection. Returns the last result before
    /// that.
    func answerBeforeCopy(to command: String, within time: Duration) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await cancellable { connection throws(PostgresError) in
            try connection.exchange(command, until: until, atCopy: .close) { PQsendQuery($0, command) }
        }
    }

    /// Encrypts a password as the server stores it, so that the password itself is never sent.
    func encrypted(_ password: Password, user: String, algorithm: String) -> String? {
        guard let handle, let text = PQencryptPasswordConn(handle, password.reveal(), user, algorithm) else {
            return nil
        }
        defer { PQfreemem(text) }
        return String(cString: text)
    }

    package func close() {
        if let handle { PQfinish(handle) }
        handle = nil
    }

    // MARK: - On the connection's own queue

    /// What to do when the server begins a COPY.
    enum CopyHandling { case fail, close, read }

    func cancellable<Value: Sendable>(
        _ work: @Sendable (isolated PostgresConnection) throws(PostgresError) -> Value
    ) async throws(PostgresError) -> Value {
        let result: Result<Value, PostgresError> = await withTaskCancellationHandler {
            if Task.isCancelled { return .failure(PostgresError(.cancelled, "\(place): cancelled")) }
            return Result { () throws(PostgresError) in try work(self) }
        } onCancel: {
            bell.ring()
        }
        return try result.get()
    }

    private func open(_ addresses: String?, until: Instant) throws(PostgresError) {
        let pairs = target.keywords(hostAddresses: addresses)
        let started = withCStrings(pairs.map { Optional($0.0) }, terminated: true) { keywords in
            withCStrings(pairs.map { Optional($0.1) }, terminated: true) { values in
                PQconnectStartParams(keywords, values, 0)
            }
        }
        guard let started else { throw PostgresError(.unreachable, "\(place): out of memory") }
        defer { if handle == nil { PQfinish(started) } }
        guard PQstatus(started) != CONNECTION_BAD else { throw connectionFailure(started) }
        // Ignore notices, for example about a collation's version.
        PQsetNoticeProcessor(started, { _, _ in }, nil)
        // libpq offers no other way to the SQLSTATE of a failed login.
        PQsetErrorVerbosity(started, PQERRORS_VERBOSE)
        var wanted = Int16(POLLOUT)
        while true {
            switch wait(PQsocket(started), for: wanted, until: until) {
            case .ready: break
            case .timedOut: throw PostgresError(.timedOut, "\(place): the connection attempt timed out")
            case .cancelled: throw PostgresError(.cancelled, "\(place): cancelled")
            }
            switch PQconnectPoll(started) {
            case PGRES_POLLING_READING: wanted = Int16(POLLIN)
            case PGRES_POLLING_WRITING: wanted = Int16(POLLOUT)
            case PGRES_POLLING_OK:
                PQsetErrorVerbosity(started, PQERRORS_DEFAULT)
                PQsetnonblocking(started, 1)
                handle = started
                return
            default: throw connectionFailure(started)
            }
        }
    }

    private func prepare(_ statement: String, until: Instant) throws(PostgresError) -> String {
        if let name = prepared[statement] { return name }
        // Each attempt has its own name, because a timed-out one may have succeeded on the server.
        lastPrepared += 1
        let name = "matriarch_\(lastPrepared)"
        _ = try exchange(statement, until: until) { PQsendPrepare($0, name, statement, 0, nil) }
        prepared[statement] = name
        return name
    }

    func exchange(
        _ statement: String, until: Instant, atCopy: CopyHandling = .fail, send: (OpaquePointer) -> Int32
    ) throws(PostgresError) -> QueryResult {
        guard let handle, PQstatus(handle) == CONNECTION_OK else {
            close()
            throw PostgresError(.connectionLost, "\(place): the connection is closed")
        }
        guard send(handle) == 1 else { throw lost(handle) }
        var isFlushed = false
        var last = QueryResult()
        var failure: PostgresError?
        while true {
            while !isFlushed {
                let left = PQflush(handle)
                if left == 0 { isFlushed = true }
                if left < 0 { throw lost(handle) }
                if left > 0 { try ready(handle, Int16(POLLIN | POLLOUT), until) }
            }
            while PQisBusy(handle) == 1 { try ready(handle, Int16(POLLIN), until) }
            guard let result = PQgetResult(handle) else { break }
            defer { PQclear(result) }
            switch PQresultStatus(result) {
            case PGRES_TUPLES_OK, PGRES_COMMAND_OK, PGRES_EMPTY_QUERY: last = read(result)
            case PGRES_COPY_IN, PGRES_COPY_OUT, PGRES_COPY_BOTH:
                if atCopy == .read { return last }
                close()
                if atCopy == .close, failure == nil { return last }
                throw PostgresError(.malformed, "\(place): the server unexpectedly started a COPY")
            default:
                failure = statementFailure(result)
            }
        }
        if let failure {
            if PQstatus(handle) != CONNECTION_OK { close() }
            throw failure
        }
        return last
    }

    /// Waits until the socket is ready and reads the available data.
    func ready(_ handle: OpaquePointer, _ events: Int16, _ until: Instant) throws(PostgresError) {
        switch wait(PQsocket(handle), for: events, until: until) {
        case .ready:
            if PQconsumeInput(handle) != 1 { throw lost(handle) }
        case .timedOut:
            if target.leavesLateStatement { close() } else { cancelAndDrain(handle) }
            throw PostgresError(.timedOut, "\(place): timed out waiting for a response")
        case .cancelled:
            cancelAndDrain(handle)
            throw PostgresError(.cancelled, "\(place): cancelled")
        }
    }

    /// Cancels the statement on the server and waits briefly; closes the connection if that does not help.
    private func cancelAndDrain(_ handle: OpaquePointer) {
        guard let canceller = PQgetCancel(handle) else { return close() }
        // PQcancel opens a new connection without any deadline, so it runs on its own thread, which now owns the
        // canceller.
        let token = CancelToken(pointer: canceller)
        DispatchQueue(label: "matriarch.postgres.cancel").async {
            var buffer = [CChar](repeating: 0, count: 256)
            _ = PQcancel(token.pointer, &buffer, Int32(buffer.count))
            PQfreeCancel(token.pointer)
        }
        let until = SystemClock.now() + .milliseconds(200)
        while true {
            while PQisBusy(handle) == 1 {
                var poller = pollfd(fd: PQsocket(handle), events: Int16(POLLIN), revents: 0)
                let left = (until - SystemClock.now()).milliseconds
                guard left > 0, poll(&poller, 1, Int32(left)) > 0, PQconsumeInput(handle) == 1 else { return close() }
            }
            guard let result = PQgetResult(handle) else { return }
            let isCopy = [PGRES_COPY_IN, PGRES_COPY_OUT, PGRES_COPY_BOTH].contains(PQresultStatus(result))
            PQclear(result)
            // libpq returns that result for as long as the COPY lasts.
            if isCopy { return close() }
        }
    }

    private enum Readiness { case ready, timedOut, cancelled }

    private func wait(_ socket: Int32, for events: Int16, until: Instant) -> Readiness {
        while true {
            let left = (until - SystemClock.now()).nanosecondsClamped
            guard left > 0 else { return .timedOut }
            var pollers = [
                pollfd(fd: socket, events: events, revents: 0),
                pollfd(fd: bell.descriptor, events: Int16(POLLIN), revents: 0),
            ]
            let count = poll(&pollers, 2, Int32(clamping: (left + 999_999) / 1_000_000))
            if count < 0, errno != EINTR { return .ready }
            if pollers[1].revents != 0 {
                bell.silence()
                if Task.isCancelled { return .cancelled }
            }
            if count > 0, pollers[0].revents != 0 { return .ready }
        }
    }

    private func read(_ result: OpaquePointer) -> QueryResult {
        let width = PQnfields(result)
        let columns = (0..<width).map { PQfname(result, $0).map { String(cString: $0) } ?? "" }
        let rows = (0..<PQntuples(result)).map { row in
            (0..<width).map { column -> String? in
                guard PQgetisnull(result, row, column) == 0, let text = PQgetvalue(result, row, column) else {
                    return nil
                }
                return String(cString: text)
            }
        }
        return QueryResult(columns: columns, rows: rows, types: (0..<width).map { PQftype(result, $0) })
    }
}

/// Cancels one statement; used by one thread at a time.
private struct CancelToken: @unchecked Sendable {
    // Passed to exactly one queue, which uses and frees it.
    let pointer: OpaquePointer
}

/// Calls a function with C strings that are valid during the call; nil stays nil.
private func withCStrings<Value>(
    _ texts: [String?], terminated: Bool = false, _ body: (UnsafePointer<UnsafePointer<CChar>?>?) -> Value
) -> Value {
    let copies: [UnsafeMutablePointer<CChar>?] = texts.map { $0.flatMap { strdup($0) } }
    defer { copies.forEach { free($0) } }
    var pointers: [UnsafePointer<CChar>?] = copies.map { $0.map { UnsafePointer($0) } }
    if terminated { pointers.append(nil) }
    return pointers.withUnsafeBufferPointer { body($0.baseAddress) }
}

extension StringProtocol {
    /// The text on one line.
    var replacingLineEnds: String {
        String(map { $0 == "\n" || $0 == "\r\n" || $0 == "\t" ? " " : $0 })
    }
}
