/// Quotes texts for PostgreSQL.
package enum Quoting {
    /// A value for `postgresql.conf`: `'it''s'`. Line breaks are not possible and become spaces.
    package static func configuration(_ value: String) -> String {
        var text = "'"
        for scalar in value.unicodeScalars {
            switch scalar {
            case "'": text += "''"
            case "\\": text += "\\\\"
            case "\n", "\r", "\0": text += " "
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text + "'"
    }

    /// A value for a libpq connection string.
    static func connectionValue(_ value: String) -> String {
        let plain = value.unicodeScalars.allSatisfy { scalar in
            scalar.isASCII && scalar.value > 32 && scalar != "'" && scalar != "\\" && scalar.value != 127
        }
        if plain, !value.isEmpty { return value }
        return "'" + backslashed(value) { $0 == "'" } + "'"
    }

    /// The text with a backslash before each backslash and each special character.
    static func backslashed(_ value: String, before isSpecial: (Unicode.Scalar) -> Bool) -> String {
        var text = ""
        // Compare scalars, not characters: a combining mark after a quote must not hide it.
        for scalar in value.unicodeScalars {
            if scalar == "\\" || isSpecial(scalar) { text += "\\" }
            text.unicodeScalars.append(scalar)
        }
        return text
    }

    /// An SQL identifier.
    static func identifier(_ name: String) -> String {
        var text = "\""
        for character in name.unicodeScalars where character != "\0" {
            if character == "\"" { text += "\"" }
            text.unicodeScalars.append(character)
        }
        return text + "\""
    }

    /// An SQL literal, valid with any `standard_conforming_strings`.
    package static func literal(_ value: String) -> String {
        var text = ""
        var hasBackslash = false
        for character in value.unicodeScalars where character != "\0" {
            if character == "'" { text += "'" }
            if character == "\\" {
                text += "\\"
                hasBackslash = true
            }
            text.unicodeScalars.append(character)
        }
        return (hasBackslash ? " E'" : "'") + text + "'"
    }
}
