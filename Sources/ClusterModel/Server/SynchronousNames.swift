/// A value of `synchronous_standby_names`: the standbys that must have a commit before it is acknowledged.
public struct SynchronousNames: Hashable, Sendable {
    /// The name that stands for no member: commits wait until a standby is named. Patroni reserves it.
    public static let placeholder = "__patroni_strict_sync_replica_placeholder__"
    /// No commit waits for a standby.
    public static let noStandby = SynchronousNames(0, of: [])
    /// Every commit waits until another value is in effect.
    public static let blocking = SynchronousNames(1, of: [placeholder])

    /// Whether every commit waits, in either mode.
    package var isBlocking: Bool { number > 0 && names == [Self.placeholder] }

    /// The same for a server's setting, in whichever form it was written.
    package static func isBlocking(_ text: String) -> Bool {
        text.utf8.count >= placeholder.utf8.count && text.contains(placeholder) && Self(text)?.isBlocking == true
    }

    /// How many of the standbys a commit waits for.
    public var number: Int
    /// The `application_name` of each standby, sorted.
    public var names: [String]
    /// Any so many of them (`ANY`); otherwise the first ones.
    public var isQuorum: Bool

    public init(_ number: Int, of names: [String], isQuorum: Bool = false) {
        self.number = number
        self.names = names.sorted()
        self.isQuorum = isQuorum
    }

    /// The names in the form in which PostgreSQL compares them.
    public var folded: Set<String> { Set(names.map(Self.fold)) }

    /// PostgreSQL compares names without regard to the case of ASCII letters.
    public static func fold(_ name: String) -> String {
        guard name.utf8.contains(where: { (65...90).contains($0) }) else { return name }
        return String(decoding: name.utf8.map { (65...90).contains($0) ? $0 + 32 : $0 }, as: UTF8.self)
    }

    /// Whether PostgreSQL can recognize a standby by its member's name: it replaces all but printable ASCII characters
    /// in an `application_name`, and cuts it off after 63 bytes.
    public static func canName(_ member: String) -> Bool {
        !member.isEmpty && member.utf8.count <= 63 && member != "*"
            && member.utf8.allSatisfy { (32...126).contains($0) }
    }

    // MARK: - PostgreSQL's syntax

    /// The value as it is written: every name is quoted, because it may be a keyword or have other characters than
    /// letters. The placeholder has Patroni's form, which monitoring scripts compare.
    public var text: String {
        guard number > 0, !names.isEmpty else { return "" }
        if number == 1, isBlocking { return isQuorum ? "ANY 1 (\(Self.placeholder))" : Self.placeholder }
        let list = names.map { name in
            // The machine asks at each event, and `replacing` is slow.
            "\"" + (name.utf8.contains(UInt8(ascii: "\"")) ? name.replacing("\"", with: "\"\"") : name) + "\""
        }.joined(separator: ",")
        return "\(isQuorum ? "ANY " : "")\(number) (\(list))"
    }

    /// Reads a value that this agent, a Patroni or an administrator has written. Nil if it is no valid value, or if it
    /// has `*`, which every standby satisfies.
    public init?(_ text: String) {
        guard var tokens = Self.tokens(text) else { return nil }
        if tokens.isEmpty {
            self = .noStandby
            return
        }
        var isQuorum = false
        var number = 1
        if case .word(let word)? = tokens.first, tokens.count > 1, case .word(let next) = tokens[1], Int(next) != nil {
            guard ["any", "first"].contains(Self.fold(word)), tokens.count > 2, tokens[2] == .mark("(") else {
                return nil
            }
            isQuorum = Self.fold(word) == "any"
            tokens.removeFirst()
        }
        if tokens.count > 1, case .word(let word) = tokens[0], tokens[1] == .mark("("), let count = Int(word) {
            guard count > 0, tokens.last == .mark(")") else { return nil }
            number = count
            tokens = Array(tokens.dropFirst(2).dropLast())
        }
        var names: [String] = []
        for (index, token) in tokens.enumerated() {
            switch (index.isMultiple(of: 2), token) {
            case (true, .name(let name)), (true, .word(let name)): names.append(name)
            case (false, .mark(",")): break
            default: return nil
            }
        }
        guard !names.isEmpty, names.count * 2 - 1 == tokens.count, !names.contains("*") else { return nil }
        self.init(number, of: names, isQuorum: isQuorum)
    }

    private enum Token: Equatable {
        case name(String), word(String), mark(Character)
    }

    private static func tokens(_ text: String) -> [Token]? {
        // More than any server has standbys for.
        guard text.utf8.count <= 100_000 else { return nil }
        var tokens: [Token] = []
        var rest = Substring(text)
        while let first = rest.first {
            if first.isWhitespace {
                rest.removeFirst()
            } else if "(),".contains(first) {
                tokens.append(.mark(first))
                rest.removeFirst()
            } else if first == "\"" {
                rest.removeFirst()
                var name = ""
                while true {
                    guard let end = rest.firstIndex(of: "\"") else { return nil }
                    name += rest[..<end]
                    rest = rest[rest.index(after: end)...]
                    guard rest.first == "\"" else { break }
                    name += "\""
                    rest.removeFirst()
                }
                tokens.append(.name(name))
            } else {
                let word = rest.prefix { !$0.isWhitespace && !"(),\"".contains($0) }
                tokens.append(.word(String(word)))
                rest = rest.dropFirst(word.count)
            }
        }
        return tokens
    }
}
