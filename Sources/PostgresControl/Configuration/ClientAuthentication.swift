/// The rules of `pg_hba.conf`: who may connect, and how they prove who they are.
package enum ClientAuthentication {
    /// A line of `pg_hba.conf` that lets clients connect as any role, or as the superuser, without authentication.
    package struct TrustingLine: Hashable, Sendable, CustomStringConvertible {
        /// Counted from 1.
        package var number: Int
        package var text: String

        package var description: String { "line \(number) (\(text))" }
    }

    /// Rules for members and clients on other hosts, which are missing in initdb's file.
    static func remoteRules(_ layout: PostgresLayout) -> [String] {
        let method = passwordMethod(layout)
        return [
            "host all all all \(method)",
            "host replication \(Quoting.identifier(layout.replication.user)) all \(method)",
        ]
    }

    /// Rules for a server whose `pg_hba.conf` is missing.
    static func strictRules(_ layout: PostgresLayout) -> [String] {
        let local = layout.superuser.password == nil ? "peer" : passwordMethod(layout)
        return ["local all all \(local)", "local replication all \(local)"] + remoteRules(layout)
    }

    /// `md5` works with both kinds of stored passwords, `scram-sha-256` only with its own.
    private static func passwordMethod(_ layout: PostgresLayout) -> String {
        layout.parameter("password_encryption")?.lowercased() == "md5" ? "md5" : "scram-sha-256"
    }

    /// The lines that let everyone, or the superuser, connect without authentication.
    ///
    /// - Parameter configured: lines from the configuration, which the operator wants.
    package static func trustingLines(
        in text: String, superuser: String, configured: [String] = []
    ) -> [TrustingLine] {
        let wanted = Set(configured.map(fields))
        var found: [TrustingLine] = []
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let fields = fields(String(line))
            guard fields.count >= 4, !wanted.contains(fields), let kind = fields[0].first?.text else { continue }
            // A host's address may be followed by its netmask.
            let methods = kind == "local" ? fields[3...3] : fields.dropFirst(4).prefix(2)
            let isForSuperuser = fields[2].contains { word in
                word.text == superuser || !word.isQuoted && word.text == "all"
            }
            if isForSuperuser, methods.contains([Word(text: "trust", isQuoted: false)]) {
                found.append(TrustingLine(number: index + 1, text: String(line.trimmed)))
            }
        }
        return found
    }

    /// The problem with such lines, and how to fix it; nil if there are none.
    package static func complaint(_ lines: [TrustingLine], in path: String) -> (text: String, remedy: String)? {
        guard !lines.isEmpty else { return nil }
        let all = lines.map(\.description).joined(separator: ", ")
        return (
            "\(path) lets clients in as PostgreSQL's superuser without a password: \(all)",
            "remove \(lines.count == 1 ? "that line" : "those lines") from \(path) and run `matriarch reload`; to keep "
                + "them, add them to postgresql.pg_hba"
        )
    }

    // MARK: - Reading

    /// One word of a field; a quoted keyword is a name.
    private struct Word: Hashable {
        var text: String
        var isQuoted: Bool
    }

    /// A line's fields, each a list of words separated by commas.
    private static func fields(_ line: String) -> [[Word]] {
        var fields: [[Word]] = []
        var word = ""
        var isQuoted = false
        var isInQuotes = false
        var hasWord = false
        var continuesField = false
        func isBlank(_ scalar: Unicode.Scalar) -> Bool { scalar == " " || scalar == "\t" || scalar == "\r" }
        func endWord() {
            guard hasWord else { return }
            let new = Word(text: word, isQuoted: isQuoted)
            if continuesField, !fields.isEmpty { fields[fields.count - 1].append(new) } else { fields.append([new]) }
            word = ""
            isQuoted = false
            hasWord = false
            continuesField = false
        }
        for scalar in line.unicodeScalars {
            if scalar == "\"" {
                // Two quotes inside quotes mean one.
                if hasWord, isQuoted, !isInQuotes { word.unicodeScalars.append(scalar) }
                isInQuotes.toggle()
                isQuoted = true
                hasWord = true
            } else if isInQuotes {
                word.unicodeScalars.append(scalar)
            } else if scalar == "#" {
                break
            } else if scalar == "," {
                guard hasWord else { continue }
                endWord()
                continuesField = true
            } else if isBlank(scalar) {
                endWord()
            } else {
                word.unicodeScalars.append(scalar)
                hasWord = true
            }
        }
        endWord()
        return fields
    }
}
