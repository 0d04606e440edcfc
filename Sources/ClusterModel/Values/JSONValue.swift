/// A JSON value that preserves the order of members and distinguishes integers from other numbers.
public indirect enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object(JSONObject)

    public subscript(key: String) -> JSONValue? {
        if case .object(let object) = self { return object[key] }
        return nil
    }

    public var string: String? {
        if case .string(let text) = self { return text }
        return nil
    }

    public var integer: Int64? {
        switch self {
        case .integer(let value): value
        case .number(let value) where value == value.rounded() && abs(value) < 9e15: Int64(value)
        default: nil
        }
    }

    /// An integer, or a string of digits, as some programs write it.
    public var lenientInteger: Int64? {
        if case .string(let text) = self { return Int64(text) }
        return integer
    }

    public var bool: Bool? {
        if case .bool(let value) = self { return value }
        return nil
    }

    public var array: [JSONValue]? {
        if case .array(let values) = self { return values }
        return nil
    }

    public var object: JSONObject? {
        if case .object(let object) = self { return object }
        return nil
    }

    public var isNull: Bool { self == .null }

    /// The beginning of the value as JSON, for messages.
    public var excerpt: String {
        let text = serialized()
        return text.utf8.count <= 80 ? text : text.prefix(80) + "..."
    }
}

/// The members of a JSON object, in order. The order does not matter for equality.
///
/// An object from another program may have many members: all methods take at most linear time.
public struct JSONObject: Sendable, ExpressibleByDictionaryLiteral {
    public private(set) var members: [(key: String, value: JSONValue)]
    /// The index of each member. Empty for small objects, where a linear search is faster.
    private var places: [String: Int] = [:]

    /// Objects with at least this many members have an index.
    private static let tableSize = 16

    public init(_ members: [(key: String, value: JSONValue)] = []) {
        // A repeated member keeps its first position and its last value.
        self.members = []
        self.members.reserveCapacity(members.count)
        for member in members { self[member.key] = member.value }
    }

    public init(dictionaryLiteral elements: (String, JSONValue)...) {
        self.init(elements.map { (key: $0.0, value: $0.1) })
    }

    public var isEmpty: Bool { members.isEmpty }
    public var keys: [String] { members.map(\.key) }

    public subscript(key: String) -> JSONValue? {
        get { place(of: key).map { members[$0].value } }
        set {
            switch (place(of: key), newValue) {
            case (let place?, let value?): members[place].value = value
            case (let place?, nil):
                members.remove(at: place)
                makeTable()
            case (nil, let value?):
                members.append((key: key, value: value))
                if places.isEmpty { makeTable() } else { places[key] = members.count - 1 }
            case (nil, nil): break
            }
        }
    }

    private func place(of key: String) -> Int? {
        places.isEmpty ? members.firstIndex { $0.key == key } : places[key]
    }

    private mutating func makeTable() {
        places.removeAll()
        guard members.count >= Self.tableSize else { return }
        for (place, member) in members.enumerated() { places[member.key] = place }
    }

    /// Merges another object into this one, as Patroni does: null deletes what is there, objects merge, everything else
    /// replaces. A new object is taken as it is, with its nulls: `slots: {backup: null}` is a slot.
    public func merging(_ patch: JSONObject) -> JSONObject {
        var result = self
        var deleted: Set<String> = []
        for (key, value) in patch.members {
            switch value {
            case .null:
                deleted.insert(key)
            case .object(let inner): result[key] = result[key]?.object.map { .object($0.merging(inner)) } ?? value
            default: result[key] = value
            }
        }
        if !deleted.isEmpty {
            result.members.removeAll { deleted.contains($0.key) }
            result.makeTable()
        }
        return result
    }

    /// The number of members in this object and all nested ones, counted up to a limit.
    public func memberCount(upTo limit: Int) -> Int {
        var count = 0
        var rest: [JSONValue] = [.object(self)]
        while count < limit, let value = rest.popLast() {
            switch value {
            case .object(let object):
                count += object.members.count
                rest += object.members.map(\.value)
            case .array(let values):
                count += values.count
                rest += values
            default: break
            }
        }
        return count
    }
}

extension JSONObject: Hashable {
    public static func == (left: JSONObject, right: JSONObject) -> Bool {
        guard left.members.count == right.members.count else { return false }
        // Usually the same program wrote both, with the same order.
        if zip(left.members, right.members).allSatisfy({ $0.key == $1.key && $0.value == $1.value }) { return true }
        let others = Dictionary(right.members.map { ($0.key, $0.value) }) { $1 }
        return left.members.allSatisfy { others[$0.key] == $0.value }
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(members.count)
        for key in keys.sorted() { hasher.combine(key) }
    }
}

extension JSONValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral, ExpressibleByFloatLiteral
{
    public init(stringLiteral value: String) { self = .string(value) }
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(booleanLiteral value: Bool) { self = .bool(value) }
    public init(floatLiteral value: Double) { self = .number(value) }
    public init(arrayLiteral elements: JSONValue...) { self = .array(elements) }
    public init(dictionaryLiteral elements: (String, JSONValue)...) {
        self = .object(JSONObject(elements.map { (key: $0.0, value: $0.1) }))
    }

    /// Compares objects by content, and numbers and strings by their text (`5` equals `"5"`). Decides whether a write
    /// can be skipped in a store that other programs also use.
    public func isLooselyEqual(to other: JSONValue) -> Bool {
        if case .object(let left) = self, case .object(let right) = other {
            return left.members.count == right.members.count
                && left.members.allSatisfy { member in
                    right[member.key].map { member.value.isLooselyEqual(to: $0) } ?? false
                }
        }
        func text(_ value: JSONValue) -> String { value.string ?? value.serialized() }
        return text(self) == text(other)
    }
}
