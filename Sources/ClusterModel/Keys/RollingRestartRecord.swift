/// A rolling restart with a switchover: the key `restart`, which only Matriarch uses.
///
/// An operator's request creates the record. Whichever member is the leader advances it, and each member restarts its own
/// PostgreSQL when its step is due. The record stays after the end, so that the outcome can be shown and a stopped restart
/// can be continued.
public struct RollingRestartRecord: Hashable, Sendable {
    /// What the operator has asked for.
    public struct Request: Hashable, Sendable {
        public var scheduledAt: WallTime?
        /// Only these members; empty: all.
        public var members: [String] = []
        /// Only members with a pending restart. Together with `onlyOutdated`, either reason is enough.
        public var onlyPending = false
        /// Only members that run an outdated program which a restart replaces.
        public var onlyOutdated = false
        /// How long each step may take, until its member is healthy again.
        public var timeout: Duration = .seconds(300)

        public init() {}
    }

    public enum State: String, Hashable, Sendable {
        /// The leader has not begun it yet.
        case waiting
        case running
        case done
        /// It has failed or was cancelled; see `reason`.
        case stopped
    }

    public struct Step: Hashable, Sendable {
        public enum Kind: String, Hashable, Sendable {
            /// A standby restarts.
            case standby
            /// The leader switches over, which restarts it as a standby.
            case switchover
            /// The primary restarts and stays the leader.
            case primary
        }

        public var kind: Kind
        public var member: String
        /// The start time of the server that the step replaces. The member has restarted when it reports another one.
        public var server: String

        public init(_ kind: Kind, _ member: String, server: String) {
            self.kind = kind
            self.member = member
            self.server = server
        }
    }

    public var id: String
    public var request: Request
    public var state = State.waiting
    /// When the state or the step last changed.
    public var changedAt: WallTime
    /// The start times of the servers that are to be replaced, by member.
    public var servers: [String: String] = [:]
    public var finished: [Step] = []
    public var current: Step?
    /// Whether the member of the current step may restart. A standby may once commits no longer wait for it.
    public var isDue = false
    /// Why it has stopped, and what to do.
    public var reason: String?

    public init(id: String, _ request: Request, at time: WallTime) {
        self.id = id
        self.request = request
        self.changedAt = time
    }

    public var isActive: Bool { state == .waiting || state == .running }
}

// MARK: - Stored form

extension RollingRestartRecord.Request {
    public var json: JSONObject {
        var object: JSONObject = ["timeout": .integer(timeout.milliseconds / 1000)]
        if let scheduledAt { object["schedule"] = .string(scheduledAt.iso8601(fractionDigits: 0)) }
        if !members.isEmpty { object["members"] = .array(members.map(JSONValue.string)) }
        if onlyPending { object["pending"] = true }
        if onlyOutdated { object["outdated"] = true }
        return object
    }

    /// The valid timeouts, in seconds.
    public static let timeouts: ClosedRange<Int64> = 1...86_400

    fileprivate init?(json: JSONValue) {
        guard let seconds = json["timeout"]?.integer, Self.timeouts.contains(seconds) else { return nil }
        self.init()
        timeout = .seconds(seconds)
        if let schedule = json["schedule"] {
            guard let time = schedule.string.flatMap({ WallTime.parse($0)?.time }) else { return nil }
            scheduledAt = time
        }
        members = json["members"]?.array?.compactMap(\.string) ?? []
        onlyPending = json["pending"]?.bool == true
        onlyOutdated = json["outdated"]?.bool == true
    }
}

extension RollingRestartRecord.Step {
    fileprivate var json: JSONValue {
        ["kind": .string(kind.rawValue), "member": .string(member), "server": .string(server)]
    }

    fileprivate init?(json: JSONValue) {
        guard let kind = json["kind"]?.string.flatMap(Kind.init(rawValue:)), let member = json["member"]?.string,
            let server = json["server"]?.string
        else { return nil }
        self.init(kind, member, server: server)
    }
}

extension RollingRestartRecord {
    public func storedValue() -> JSONValue {
        var object: JSONObject = [
            "id": .string(id), "state": .string(state.rawValue), "changed_at": .string(changedAt.iso8601()),
            "request": .object(request.json),
            "servers": .object(JSONObject(servers.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) })),
            "finished": .array(finished.map(\.json)),
        ]
        object["current"] = current?.json
        if isDue { object["due"] = true }
        object["reason"] = reason.map(JSONValue.string)
        return .object(object)
    }

    /// nil if the value is not a record.
    public init?(json: JSONValue) {
        guard let id = json["id"]?.string, let state = json["state"]?.string.flatMap(State.init(rawValue:)),
            let changedAt = json["changed_at"]?.string.flatMap({ WallTime.parse($0)?.time }),
            let request = json["request"].flatMap(Request.init(json:))
        else { return nil }
        self.init(id: id, request, at: changedAt)
        self.state = state
        for (name, server) in json["servers"]?.object?.members ?? [] { servers[name] = server.string }
        finished = json["finished"]?.array?.compactMap(Step.init(json:)) ?? []
        current = json["current"].flatMap(Step.init(json:))
        isDue = json["due"]?.bool == true
        reason = json["reason"]?.string
    }

    /// Parses the stored value. An unreadable record is ignored and reported as a problem.
    public static func read(_ value: [UInt8]) -> (record: RollingRestartRecord?, problem: String?) {
        let record = (try? JSONValue.parse(value)).flatMap(RollingRestartRecord.init(json:))
        return (record, record == nil ? "restart: not the record of a rolling restart" : nil)
    }
}
