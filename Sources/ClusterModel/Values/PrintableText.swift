extension String {
    /// The text on one line, safe for terminals and logs. Control characters and the like are escaped as in JSON
    /// (`\u001b`).
    public var printable: String { escaping { $0.isControl } }

    /// The same, but keeps line breaks and tabs.
    public var printableLines: String { escaping { $0.isControl && $0 != "\n" && $0 != "\t" } }

    private func escaping(_ isForbidden: (Unicode.Scalar) -> Bool) -> String {
        guard unicodeScalars.contains(where: isForbidden) else { return self }
        var result = ""
        for scalar in unicodeScalars {
            guard isForbidden(scalar) else {
                result.unicodeScalars.append(scalar)
                continue
            }
            switch scalar {
            case "\n": result += "\\n"
            case "\r": result += "\\r"
            case "\t": result += "\\t"
            default:
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            }
        }
        return result
    }
}

extension Unicode.Scalar {
    /// Control characters, line separators, and characters that change the text direction.
    fileprivate var isControl: Bool {
        switch value {
        case 0..<0x20, 0x7F..<0xA0, 0x200E...0x200F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
