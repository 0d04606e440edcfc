/// What each rule's code means, and what an operator does about it.
///
/// The texts have a paragraph for each row: the codes, their meaning and, if there is something to do, the remedy.
package enum RuleTable {
    struct Row: Sendable {
        var codes: [String]
        var meaning: String
        var remedy: String?

        var group: Substring { codes.first?.prefix { $0 != "." } ?? "" }
    }

    private static let texts = [leading, data, requests, stalls, blockers, restore, rollingRestarts, sites]

    static let rows: [Row] = texts.flatMap { $0.split(separator: "\n\n") }.map { paragraph in
        let lines = paragraph.split(separator: "\n").map(String.init)
        return Row(
            codes: lines[0].split(separator: " ").map(String.init), meaning: lines[1], remedy: lines.dropFirst(2).first)
    }

    /// The explanation of a code, with or without the brackets that the log has; nil if there is no such code.
    package static func explanation(of word: String) -> String? {
        let code = word.filter { $0 != "[" && $0 != "]" }
        guard let row = rows.first(where: { $0.codes.contains(code) }) else { return nil }
        return "\(code): \(row.meaning)\nWhat to do: \(row.remedy ?? "Nothing.")\n"
    }

    static func remedy(for code: String) -> String? { rows.first { $0.codes.contains(code) }?.remedy }

    /// All rows, for the manual.
    static var markdown: String {
        Dictionary(grouping: rows, by: \.group).sorted { $0.key < $1.key }.map { group, rows in
            "## \(group)\n\n| Code | Meaning | What to do |\n| --- | --- | --- |\n"
                + rows.map { row in
                    "| \(row.codes.map { "`\($0)`" }.joined(separator: ", ")) | \(row.meaning) | \(row.remedy ?? "") |\n"
                }.joined()
        }.joined(separator: "\n")
    }
}
