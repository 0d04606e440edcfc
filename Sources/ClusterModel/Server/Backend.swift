/// A process of PostgreSQL that serves a client or another server.
public struct Backend: Hashable, Sendable, CustomStringConvertible {
    public var pid: Int32
    public var user: String
    public var application: String
    /// Whether it runs a query, which can be cancelled. Otherwise only its end releases what it holds.
    public var isActive: Bool

    public init(pid: Int32, user: String = "", application: String = "", isActive: Bool = false) {
        self.pid = pid
        self.user = user
        self.application = application
        self.isActive = isActive
    }

    /// `user app, application report, process 4711`.
    public var description: String {
        let names = [("user", user), ("application", application)].filter { !$0.1.isEmpty }
        return (names.map { "\($0.0) \($0.1.printable)" } + ["process \(pid)"]).joined(separator: ", ")
    }

    public var json: JSONValue {
        [
            "pid": .integer(Int64(pid)), "user": .string(user), "application": .string(application),
            "active": .bool(isActive),
        ]
    }

    /// nil if the process ID is missing.
    public init?(json: JSONValue?) {
        guard let pid = json?["pid"]?.integer.flatMap({ Int32(exactly: $0) }), pid > 1 else { return nil }
        func name(_ key: String) -> String { String((json?[key]?.string ?? "").prefix(63)) }
        self.init(
            pid: pid, user: name("user"), application: name("application"), isActive: json?["active"]?.bool == true)
    }
}

extension [Backend] {
    /// The first few, for a message.
    public var summary: String {
        let named = prefix(5).map(\.description).joined(separator: "; ")
        return count > 5 ? "\(named); and \(count - 5) more" : named
    }
}

/// What the recovery of a standby waits for, other than WAL.
public struct ReplayWait: Hashable, Sendable {
    public enum Cause: String, Hashable, Sendable {
        /// A session holds a lock that the primary has taken.
        case lock
        /// A session needs row versions, a buffer or a tablespace that replay is about to remove. PostgreSQL does not say which
        /// session.
        case conflict
        /// A promotion waits until the worker that synchronizes logical slots has ended.
        case slotWorker = "slot_worker"
        /// `recovery_min_apply_delay`.
        case delay
    }

    /// More backends are not listed.
    public static let mostBackends = 64

    public var cause: Cause
    /// The process that recovers.
    public var startup: Int32?
    /// The backends that may be in the way, the likeliest first.
    public var backends: [Backend]

    public init(_ cause: Cause, startup: Int32? = nil, backends: [Backend] = []) {
        self.cause = cause
        self.startup = startup
        self.backends = backends
    }

    public var json: JSONValue {
        ["cause": .string(cause.rawValue), "backends": .array(backends.prefix(5).map(\.json))]
    }

    /// nil if the cause is missing or unknown.
    public init?(json: JSONValue?) {
        guard let cause = json?["cause"]?.string.flatMap(Cause.init) else { return nil }
        self.init(
            cause, startup: json?["startup"]?.integer.flatMap { Int32(exactly: $0) },
            backends: (json?["backends"]?.array ?? []).prefix(Self.mostBackends).compactMap(Backend.init(json:)))
    }
}

/// A client of a primary's WAL that is not a member, such as a subscriber or `pg_receivewal`.
public struct WALClient: Hashable, Sendable {
    public var backend: Backend
    /// Its slot, if it is a logical client.
    public var logicalSlot: String?
    /// How many bytes of WAL it has not received.
    public var lag: UInt64

    public init(_ backend: Backend, logicalSlot: String?, lag: UInt64) {
        self.backend = backend
        self.logicalSlot = logicalSlot
        self.lag = lag
    }

    public var json: JSONValue {
        [
            "backend": backend.json, "logical_slot": logicalSlot.map(JSONValue.string) ?? .null,
            "lag": .integer(Int64(clamping: lag)),
        ]
    }

    /// nil if the backend is missing.
    public init?(json: JSONValue) {
        guard let backend = Backend(json: json["backend"]) else { return nil }
        self.init(
            backend, logicalSlot: json["logical_slot"]?.string.map { String($0.prefix(63)) },
            lag: UInt64(clamping: json["lag"]?.integer ?? 0))
    }
}
