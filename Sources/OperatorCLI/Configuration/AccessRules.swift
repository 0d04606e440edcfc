/// The rules of `pg_hba.conf`, as far as they matter to members on other hosts.
enum AccessRules {
    /// What a member wants to connect for.
    enum Purpose {
        case replication
        /// SQL in any database, as pg_rewind needs it.
        case queries
    }

    /// Whether the rules let a role in from other hosts; nil if that cannot be told, because they include other files.
    static func admit(_ role: String, for purpose: Purpose, in lines: [String]) -> Bool? {
        for line in lines {
            let fields = fields(line)
            guard let kind = fields.first?.first?.text else { continue }
            if kind.hasPrefix("include") { return nil }
            // The address may be followed by its netmask.
            let hasMask = fields.count > 5 && fields[4].first.map { isNumeric($0.text) } == true
            guard kind.hasPrefix("host"), fields.count > (hasMask ? 5 : 4), let address = fields[3].first?.text,
                let method = fields[hasMask ? 5 : 4].first?.text, !isLocal(address),
                fields[1].contains(where: purpose.fits),
                fields[2].contains(where: { isMeant(role, by: $0) })
            else { continue }
            if method != "reject" { return true }
            if ["all", "0.0.0.0/0"].contains(address) || hasMask && address == "0.0.0.0" { return false }
        }
        return false
    }

    /// The rules with those that the other members need, before the first one that turns them away.
    static func completed(_ lines: [String], _ needed: [(role: String, purpose: Purpose, method: String)]) -> [String] {
        let added = needed.filter { admit($0.role, for: $0.purpose, in: lines) != true }.map { need in
            "host \(need.purpose == .replication ? "replication" : "all") \(quoted(need.role)) all \(need.method)"
        }
        let index = lines.firstIndex { fields($0).contains { $0.map(\.text) == ["reject"] } } ?? lines.endIndex
        return lines[..<index] + added + lines[index...]
    }

    /// Whether an address is that of the host itself.
    static func isLocal(_ address: String) -> Bool {
        ["localhost", "samehost", ""].contains(address) || address.hasPrefix("127.")
            || ["::1", "::1/128"].contains(address)
    }

    /// A name as pg_hba.conf needs it.
    static func quoted(_ name: String) -> String {
        let isPlain = name.unicodeScalars.allSatisfy {
            ("a"..."z").contains($0) || ("0"..."9").contains($0) || $0 == "_"
        }
        return isPlain && name != "all" ? name : "\"\(name.replacing("\"", with: "\"\""))\""
    }

    private static func isMeant(_ role: String, by word: Word) -> Bool {
        // Groups, files and patterns are not looked into.
        word.text == role
            || !word.isQuoted && (word.text == "all" || ["+", "@", "/"].contains { word.text.hasPrefix($0) })
    }

    private static func isNumeric(_ word: String) -> Bool {
        word.contains(":") || word.contains(".") && word.allSatisfy { $0.isNumber || $0 == "." }
    }

    /// A word of a line. In quotes, `all` and its like are ordinary names.
    struct Word {
        var text = ""
        var isQuoted = false
    }

    /// A line's fields, each a list of words, as PostgreSQL reads them.
    private static func fields(_ line: String) -> [[Word]] {
        var fields: [[Word]] = []
        var word = Word()
        var isInQuotes = false
        var wasQuote = false
        var continuesField = false
        func endWord() {
            if word.text.isEmpty, !word.isQuoted { return }
            if continuesField, !fields.isEmpty { fields[fields.count - 1].append(word) } else { fields.append([word]) }
            word = Word()
            continuesField = false
        }
        // Scalars, because a combining mark after a quote must not hide it.
        for scalar in line.unicodeScalars {
            if scalar == "#", !isInQuotes { break }
            if !isInQuotes, scalar == "," || scalar.properties.isWhitespace {
                endWord()
                if scalar == "," { continuesField = true }
                wasQuote = false
                continue
            }
            let isQuote = scalar == "\""
            // Two quotes within quotes are one.
            if !isQuote || wasQuote { word.text.unicodeScalars.append(scalar) }
            wasQuote = isInQuotes && isQuote ? !wasQuote : false
            if isQuote {
                isInQuotes.toggle()
                if word.text.isEmpty { word.isQuoted = true }
            }
        }
        endWord()
        return fields
    }
}

extension AccessRules.Purpose {
    fileprivate func fits(_ word: AccessRules.Word) -> Bool {
        let database = word.text
        if word.isQuoted { return self == .queries && database == "postgres" }
        if ["@", "/"].contains(where: { database.hasPrefix($0) }) { return true }
        return self == .replication ? database == "replication" : ["all", "postgres"].contains(database)
    }
}
