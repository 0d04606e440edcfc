package import ClusterModel

extension [String] {
    /// `pg1`, `pg1 or pg2`, `pg1, pg2 or pg3`.
    package func joined(last word: String) -> String {
        guard count > 1, let last else { return first ?? "" }
        return dropLast().joined(separator: ", ") + " \(word) " + last
    }
}

extension StringProtocol {
    /// The text without white space at both ends.
    package var trimmed: String {
        var text = self[...]
        while let first = text.first, first.isWhitespace { text = text.dropFirst() }
        while let last = text.last, last.isWhitespace { text = text.dropLast() }
        return String(text)
    }

    /// `standby_leader` as `Standby Leader`.
    package var asTitle: String {
        split(separator: "_").map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined(separator: " ")
    }
}

extension Duration {
    /// `12 s`, `5 min` or `3 h`.
    package var ageText: String {
        let seconds = max(1, (milliseconds + 500) / 1000)
        if seconds < 7200 { return seconds < 120 ? "\(seconds) s" : "\(seconds / 60) min" }
        return seconds < 72 * 3600 ? "\(seconds / 3600) h" : "\(seconds / 86_400) d"
    }

    /// `3 s` or `1.5 s`: rounded to tenths of a second.
    package var secondsText: String {
        let tenths = (milliseconds + 50) / 100
        return tenths % 10 == 0 ? "\(tenths / 10) s" : "\(tenths / 10).\(tenths % 10) s"
    }
}

extension JSONValue {
    /// A string without its quotes, and any other value as JSON.
    package var plainText: String { string ?? serialized() }

    /// A string, or null.
    package static func optional(_ text: String?) -> JSONValue { text.map(JSONValue.string) ?? .null }
}

/// `1 error`, `2 errors`.
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}

extension String {
    /// The text as one word of a shell. Operators paste the commands that findings contain.
    package var shellWord: String {
        let isPlain = !isEmpty && allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-/=:@".contains($0)) }
        let quoted = printable.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined()
        return isPlain ? self : "'\(quoted)'"
    }

    /// A name as the last argument of a command. Members choose their own names.
    package var shellArgument: String { (hasPrefix("-") ? "-- " : "") + shellWord }
}
