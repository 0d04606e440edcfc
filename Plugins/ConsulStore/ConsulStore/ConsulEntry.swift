import ClusterModel
import PluginInterfaces

/// One key of Consul's key-value store, as returned by its API.
struct ConsulEntry: Hashable, Sendable {
    /// The full path: `service/demo/leader`.
    var key: String
    /// Empty in answers to transactions, which omit it.
    var value: [UInt8] = []
    var flags: UInt64 = 0
    var session: String?
    var createIndex: UInt64
    var modifyIndex: UInt64

    var version: EntryVersion { EntryVersion(created: createIndex, number: modifyIndex) }

    /// Parses a key from Consul's answer; nil if it is invalid.
    init?(_ json: JSONValue) {
        guard let object = json.object, let key = object["Key"]?.string,
            let created = object["CreateIndex"]?.integer, let modified = object["ModifyIndex"]?.integer,
            created >= 0, modified >= 0
        else { return nil }
        switch object["Value"] {
        case nil, .null?: break
        case let value?:
            guard let bytes = value.string.flatMap(Base64.decode) else { return nil }
            self.value = bytes
        }
        self.key = key
        flags = UInt64(max(0, object["Flags"]?.integer ?? 0))
        session = object["Session"]?.string.flatMap { $0.isEmpty ? nil : $0 }
        createIndex = UInt64(created)
        modifyIndex = UInt64(modified)
    }
}

/// Parses Consul's answers. Their form is not trusted.
enum ConsulReply {
    /// The result of a transaction.
    enum Transaction: Hashable, Sendable {
        case done([ConsulEntry])
        /// Nothing was applied.
        case failed([Problem])
    }

    /// Why an operation of a transaction was refused.
    struct Problem: Hashable, Sendable {
        var operation: Int
        var text: String

        var isPermission: Bool {
            text.containsInAnyCase("permission denied") || text.containsInAnyCase("acl not found")
        }
        var isInvalidSession: Bool { text.containsInAnyCase("invalid session") }
        var isLockDelay: Bool { text.containsInAnyCase("lock delay") }
    }

    /// The list in the answer to a read of a tree; nil for anything else.
    static func entries(_ body: [UInt8]) -> [ConsulEntry]? {
        guard let list = (try? JSONValue.parse(body))?.array else { return nil }
        let entries = list.compactMap(ConsulEntry.init)
        return entries.count == list.count ? entries : nil
    }

    static func transaction(_ body: [UInt8], isConflict: Bool) -> Transaction? {
        guard let object = (try? JSONValue.parse(body))?.object else { return nil }
        let errors = object["Errors"]?.array ?? []
        if isConflict || !errors.isEmpty {
            let problems = errors.compactMap { error -> Problem? in
                guard let text = error["What"]?.string else { return nil }
                return Problem(operation: Int(clamping: error["OpIndex"]?.integer ?? -1), text: text)
            }
            return problems.isEmpty ? nil : .failed(problems)
        }
        var entries: [ConsulEntry] = []
        for element in object["Results"]?.array ?? [] {
            // Ignore other kinds of results, which belong to other kinds of operations.
            guard let part = element["KV"] else { continue }
            guard let entry = ConsulEntry(part) else { return nil }
            entries.append(entry)
        }
        return .done(entries)
    }

    /// The keys in the answer to a read of names.
    static func keys(_ body: [UInt8]) -> [String]? {
        guard let list = (try? JSONValue.parse(body))?.array else { return nil }
        let keys = list.compactMap(\.string)
        return keys.count == list.count ? keys : nil
    }

    /// A new session's ID.
    static func sessionID(_ body: [UInt8]) -> String? {
        (try? JSONValue.parse(body))?["ID"]?.string.flatMap { isSessionID($0) ? $0 : nil }
    }

    /// The session in an answer of `session/info`; `.some(nil)` if it does not exist.
    static func session(_ body: [UInt8]) -> ConsulSessionFacts?? {
        guard let list = (try? JSONValue.parse(body))?.array else { return nil }
        guard let first = list.first else { return .some(nil) }
        guard first["ID"]?.string != nil else { return nil }
        return ConsulSessionFacts(
            node: first["Node"]?.string, lifetime: first["TTL"]?.string.flatMap(GoDuration.parse),
            deletesKeys: first["Behavior"]?.string == "delete")
    }

    /// The format of a session ID: 36 hexadecimal digits and hyphens.
    static func isSessionID(_ text: String) -> Bool {
        text.utf8.count == 36
            && text.utf8.allSatisfy {
                (48...57).contains($0) || (97...102).contains($0 | 32) || $0 == UInt8(ascii: "-")
            }
    }

    /// The minimum lifetime that the servers grant, from their error message about a shorter one:
    /// `Invalid Session TTL '500000000', must be between [10s=24h0m0s]`.
    static func leastLifetime(_ text: String) -> Duration? {
        guard text.containsInAnyCase("session ttl"), let open = text.lastIndex(of: "[") else { return nil }
        let inner = text[text.index(after: open)...].prefix { $0 != "=" && $0 != "]" }
        return GoDuration.parse(String(inner))
    }
}

/// Consul's data about a session.
struct ConsulSessionFacts: Hashable, Sendable {
    var node: String?
    var lifetime: Duration?
    /// Whether its keys are deleted when it ends.
    var deletesKeys: Bool
}

/// Durations in Go's format: `15s`, `1m30s`, `1.5s`, `24h0m0s`.
enum GoDuration {
    static func parse(_ text: String) -> Duration? {
        var rest = text.utf8[...]
        var nanoseconds = 0.0
        guard !rest.isEmpty else { return nil }
        while !rest.isEmpty {
            let digits = rest.prefix { (48...57).contains($0) || $0 == UInt8(ascii: ".") }
            guard digits.count <= 20, let number = Double(String(decoding: digits, as: UTF8.self)) else {
                return nil
            }
            rest = rest.dropFirst(digits.count)
            let unit = rest.prefix { !(48...57).contains($0) && $0 != UInt8(ascii: ".") }
            rest = rest.dropFirst(unit.count)
            switch String(decoding: unit, as: UTF8.self) {
            case "ns": nanoseconds += number
            case "us", "µs": nanoseconds += number * 1e3
            case "ms": nanoseconds += number * 1e6
            case "s": nanoseconds += number * 1e9
            case "m": nanoseconds += number * 60e9
            case "h": nanoseconds += number * 3600e9
            default: return nil
            }
        }
        guard nanoseconds.isFinite, nanoseconds < 9e17 else { return nil }
        return .nanoseconds(Int64(nanoseconds))
    }

    /// Whole milliseconds, which all releases accept.
    static func text(_ duration: Duration) -> String { "\(max(1, duration.milliseconds))ms" }
}

extension StringProtocol {
    /// Whether a text contains another one, ignoring case. For the servers' messages, which are ASCII.
    func containsInAnyCase(_ other: String) -> Bool { lowercased().contains(other) }
}
