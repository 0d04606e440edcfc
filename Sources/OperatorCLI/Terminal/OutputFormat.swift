import ArgumentParser
import ClusterModel
import ClusterReports

/// A command's output format. `table` and `pretty` are the same, and so are `yaml` and `yml`.
package enum OutputFormat: String, CaseIterable, ExpressibleByArgument, Sendable {
    case table, json, yaml, tsv, pretty, yml

    package static var allValueStrings: [String] { ["table", "json", "yaml", "tsv"] }

    var isTable: Bool { self == .table || self == .pretty }

    /// For prompts and messages beside a result in this format. If a program reads the result, they go to standard error.
    var messages: CommandEnvironment {
        let environment = CommandEnvironment.current
        if isTable { return environment }
        var aside = environment
        aside.write = { environment.complain($0.trimmed) }
        aside.ask = { question in
            environment.complain(question)
            return environment.ask("")
        }
        return aside
    }
}

/// The formats of a document that has no rows.
enum DocumentFormat: String, CaseIterable, ExpressibleByArgument {
    case yaml, json, yml

    static var allValueStrings: [String] { ["yaml", "json"] }
}

/// The formats of a command's progress.
enum ProgressFormat: String, CaseIterable, ExpressibleByArgument {
    case table, json, pretty

    static var allValueStrings: [String] { ["table", "json"] }

    var plain: OutputFormat { self == .json ? .json : .table }
}

/// Rows with named columns, printable in every format.
struct Listing: Sendable {
    struct Column: Sendable {
        /// The key in json and yaml, and the header in tsv.
        var name: String
        /// The title in a table, if different.
        var title: String?
        var alignment = TextTable.Alignment.left
        var expendable: Int?
        /// Left out of tables.
        var isTabular = true
    }

    var heading: String?
    var columns: [Column]
    /// Cells by column; null is an empty cell and is omitted in json and yaml.
    var rows: [[JSONValue]]

    func text(_ format: OutputFormat, width: Int?) -> String {
        switch format {
        case .json: return document.serializedPretty() + "\n"
        case .yaml, .yml: return YAMLText.write(document)
        case .tsv:
            let lines = [columns.map(\.name)] + rows.map { $0.map(Self.cell) }
            return lines.map { line in
                line.map { $0.replacing("\t", with: " ").replacing("\n", with: " ") }.joined(separator: "\t") + "\n"
            }.joined()
        case .table, .pretty:
            let kept = columns.indices.filter { columns[$0].isTabular }
            let table = TextTable(
                heading: heading?.printable,
                columns: kept.map {
                    TextTable.Column(
                        columns[$0].title ?? columns[$0].name, columns[$0].alignment, expendable: columns[$0].expendable
                    )
                },
                rows: rows.map { row in kept.map { Self.cell(row[$0]).printable } })
            return table.lines(width: width).joined(separator: "\n") + "\n"
        }
    }

    private var document: JSONValue {
        .array(
            rows.map { row in
                .object(
                    JSONObject(
                        zip(columns, row).compactMap { column, value in
                            value.isNull || value.string == "" ? nil : (key: column.name, value: value)
                        }))
            })
    }

    private static func cell(_ value: JSONValue) -> String { value.isNull ? "" : value.plainText }
}
