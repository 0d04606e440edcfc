package import ClusterModel
import Logging
import PluginInterfaces

extension PostgresOperations {
    /// Changes logical slots, with one session for the changes of one kind in one database. Tries all changes, and throws the
    /// first error.
    ///
    /// - Parameter patience: how long the other slots wait for one that is being advanced. The server then goes on with it alone.
    package func change(
        logicalSlots changes: [LogicalSlotChange], patience: Duration = .seconds(10)
    ) async throws(PostgresError) {
        var actions: [SlotAction] = []
        var slots: [SlotAction: JSONObject] = [:]
        for change in changes {
            let (action, name, value) = SlotAction.parts(of: change)
            if slots[action] == nil { actions.append(action) }
            slots[action, default: [:]][name] = .string(value)
        }
        let layout = try await layout.reachable()
        var failure: PostgresError?
        for action in actions {
            var session = SlotSession(
                action: action, target: target(for: action, layout), limit: action.limit ?? patience, logger: logger)
            await session.change(slots[action] ?? [:])
            failure = failure ?? session.failure
        }
        if let failure { throw failure }
    }

    private func target(for action: SlotAction, _ layout: PostgresLayout) -> ConnectionTarget {
        var target = ConnectionTarget(local: layout, scope: scope)
        switch action {
        case .create(let database, _): target.database = database ?? target.database
        case .advance(let database):
            target = ConnectionTarget(local: layout, scope: scope, statementTimeout: .seconds(60))
            target.database = database
            // A cancelled statement would lose all that it has decoded.
            target.leavesLateStatement = true
        // Only the replication protocol can do this.
        case .protect:
            target = ConnectionTarget(layout.endpoint(scope, isReplication: true), of: layout, isReplication: true)
        case .drop, .dropAtOnce, .call: break
        }
        return target
    }
}

/// What the changes of one session have in common.
private enum SlotAction: Hashable {
    case create(database: String?, isFailover: Bool)
    case advance(database: String)
    case drop
    case dropAtOnce
    case protect
    case call(String)

    /// The value is the plugin of a new slot, or the position to advance to.
    static func parts(of change: LogicalSlotChange) -> (action: SlotAction, name: String, value: String) {
        switch change {
        case .create(let slot, let isFailover):
            (.create(database: slot.database, isFailover: isFailover), slot.name, slot.plugin ?? "")
        case .advance(let name, let database, let position): (.advance(database: database), name, position.description)
        case .drop(let name): (.drop, name, "")
        case .dropAtOnce(let name): (.dropAtOnce, name, "")
        case .protect(let name): (.protect, name, "")
        case .logSnapshot: (.call("pg_log_standby_snapshot"), "", "")
        case .wakeWorker: (.call("pg_reload_conf"), "", "")
        }
    }

    /// How long one change may take; nil if the caller decides.
    var limit: Duration? {
        switch self {
        // It waits for the running transactions.
        case .create: .seconds(3600)
        case .advance: nil
        case .drop, .call: .seconds(60)
        case .dropAtOnce: .seconds(2)
        case .protect: .seconds(10)
        }
    }

    /// A statement that takes many slots as a JSON object. It checks the current state first, so a change that is already done
    /// is no error. After half a second it begins no further change, and returns the name of each such slot with a null.
    ///
    /// PostgreSQL empties its catalog caches when it advances a slot, which makes the next statement cost far more than the slot.
    var statement: String? {
        let call: String
        let condition: String
        switch self {
        case .create(_, let isFailover):
            call = "pg_create_logical_replication_slot(key, value\(isFailover ? ", false, false, true" : ""))"
            condition = "slot_name IS NULL"
        case .advance:
            call = "pg_replication_slot_advance(slot_name, value::pg_lsn)"
            condition = "slot_type = 'logical' AND NOT active AND confirmed_flush_lsn < value::pg_lsn"
        case .drop:
            call = "pg_drop_replication_slot(slot_name)"
            condition = "slot_type = 'logical' AND NOT active"
        case .dropAtOnce, .protect, .call: return nil
        }
        return """
            SELECT key, CASE WHEN clock_timestamp() < (SELECT clock_timestamp() + '0.5 s') THEN \(call)::text END
            FROM json_each_text($1::json) LEFT JOIN pg_replication_slots ON slot_name::text = key WHERE \(condition)
            """
    }
}

/// Carries out one action for many slots. It connects again only if the connection has ended.
private struct SlotSession {
    let action: SlotAction
    let target: ConnectionTarget
    let limit: Duration
    let logger: Logger
    private var connection: PostgresConnection?
    private(set) var failure: PostgresError?

    init(action: SlotAction, target: ConnectionTarget, limit: Duration, logger: Logger) {
        self.action = action
        self.target = target
        self.limit = limit
        self.logger = logger
    }

    mutating func change(_ slots: JSONObject) async {
        var left = slots
        while action.statement != nil, left.members.count > 1 {
            guard let connection = await connected() else { return }
            do throws(PostgresError) {
                let postponed = try await carryOut(left, on: connection)
                if postponed.count == left.members.count { break }
                left = JSONObject(left.members.filter { postponed.contains($0.key) })
            } catch {
                // Any other error comes again when its slot is changed alone.
                if error.kind == .timedOut { note(error) }
                break
            }
        }
        for slot in left.members {
            guard let connection = await connected() else { return }
            do throws(PostgresError) {
                _ = try await carryOut(JSONObject([slot]), on: connection)
            } catch {
                note(error)
            }
        }
        await connection?.close()
    }

    private mutating func note(_ error: PostgresError) {
        var error = error
        if error.kind == .timedOut, case .advance(let database) = action {
            error.message = "a slot of the database \(database) is slow to advance; the others do not wait for it"
        }
        failure = failure ?? error
    }

    private mutating func connected() async -> PostgresConnection? {
        if await connection?.isOpen == true { return connection }
        do throws(PostgresError) {
            // A busy host may need longer for a login than a slot is given.
            let time = action == .dropAtOnce ? limit : max(limit, .seconds(10))
            connection = try await PostgresConnection.connect(target, within: time)
            if target.leavesLateStatement, let connection, await connection.serverVersion >= 140_000 {
                _ = try await connection.simpleQuery("SET client_connection_check_interval TO 0", within: time)
            }
        } catch {
            failure = failure ?? error
            return nil
        }
        if action == .protect, let failure = connection?.socketFailure {
            logger.warning("\(failure); using TCP instead, despite postgresql.use_unix_socket_repl")
        }
        return connection
    }

    /// Returns the slots that it has left for later.
    private func carryOut(_ slots: JSONObject, on connection: PostgresConnection) async throws(PostgresError)
        -> Set<String>
    {
        if let statement = action.statement {
            let rows = try await connection.query(statement, [JSONValue.object(slots).serialized()], within: limit).rows
            return Set(rows.compactMap { $0.count == 2 && $0[1] == nil ? $0[0] : nil })
        }
        for name in slots.keys {
            switch action {
            case .call(let function): _ = try await connection.query("SELECT \(function)()", within: limit)
            case .protect where ReplicationSlot.isValid(name):
                _ = try await connection.simpleQuery("ALTER_REPLICATION_SLOT \(name) (FAILOVER true)", within: limit)
            case .dropAtOnce: try await dropAtOnce(name, on: connection)
            case .protect, .create, .advance, .drop: break
            }
        }
        return []
    }

    /// Ends the session that uses the slot, until it is gone.
    private func dropAtOnce(_ name: String, on connection: PostgresConnection) async throws(PostgresError) {
        let until = SystemClock.now() + limit
        while true {
            let found = try await connection.query(Self.endClient, [name], within: until - SystemClock.now())
            if found.rows.isEmpty { return }
            if found.value == "f" {
                do throws(PostgresError) {
                    _ = try await connection.query(
                        "SELECT pg_drop_replication_slot($1)", [name], within: until - SystemClock.now())
                    return
                } catch  where error.sqlState == "55006" {
                    // Another session has taken the slot meanwhile.
                }
            }
            try await Postmaster.pause(.milliseconds(5))
        }
    }

    private static let endClient = """
        SELECT CASE WHEN active THEN pg_terminate_backend(active_pid) IS NOT NULL ELSE false END
        FROM pg_replication_slots WHERE slot_name = $1 AND slot_type = 'logical'
        """
}
