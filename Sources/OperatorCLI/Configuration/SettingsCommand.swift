package import ArgumentParser
import ClusterModel
import ConfigurationTree

/// `matriarch settings`: what can be set, and what is.
package struct SettingsCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "settings",
        abstract: "Show the settings with their meaning, allowed values and default.",
        discussion: """
            With -c FILE or --url it shows the values in effect, and where they come from. Secrets are never shown.

            Examples:
              matriarch settings
              matriarch settings ttl
              matriarch settings log -c /etc/matriarch.yml
              matriarch settings --format markdown
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("A setting, or a section such as log (optional).", valueName: "name"))
    var name: String?

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml, tsv or markdown.")
    var format = SettingsFormat.table

    package init() {}

    package func run() async throws {
        let environment = CommandEnvironment.current
        var values: SettingsInEffect?
        if connection.isGiven, format != .markdown { values = try await SettingsInEffect(connection) }
        // A parameter of PostgreSQL may be given without its section.
        let name = self.name.map { name in
            (try? Self.rows(named: name)) == nil && values?.hasParameter(name) == true
                ? SettingsInEffect.parameterPrefix + name : name
        }
        let rows = try name.map(Self.rows) ?? SettingsTable.reference
        if format == .markdown {
            environment.write(SettingsPage.text(rows))
            return
        }
        let entries = rows.flatMap { row in values?.entries(row, named: name) ?? [SettingsInEffect.Entry(row)] }
        if format.plain == .table, let name, SettingsTable.referenceRow(name) != nil {
            environment.write(entries.map { Self.details($0, width: environment.width()) }.joined(separator: "\n"))
        } else {
            environment.write(
                Self.listing(entries, showsValues: values != nil).text(format.plain, width: environment.width()))
        }
    }

    // MARK: - Which ones

    /// The rows of a name, of a section, or of all settings whose last word it is.
    static func rows(named name: String) throws -> [SettingRow] {
        let newCluster = "bootstrap.dcs."
        let name = name.hasPrefix(newCluster) ? String(name.dropFirst(newCluster.count)) : name
        let section = SettingsTable.reference.filter { $0.key.hasPrefix(name + ".") }
        if let row = SettingsTable.referenceRow(name) { return [row] + section }
        if !section.isEmpty { return section }
        let sameWord = SettingsTable.reference.filter { $0.key.hasSuffix("." + name) }
        if !sameWord.isEmpty { return sameWord }
        let nearest = nearest(to: name)
        throw CommandFailure(
            "there is no setting '\(name)'"
                + (nearest.isEmpty
                    ? "; `matriarch settings` shows all" : "; did you mean \(nearest.joined(separator: ", "))?"))
    }

    /// Names that differ by typing errors, then names that contain the word.
    private static func nearest(to name: String) -> [String] {
        var rest = SettingsTable.reference.map(\.key)
        var found: [String] = []
        func take(_ key: String?) -> Bool {
            guard let key, found.count < 5 else { return false }
            found.append(key)
            rest.removeAll { $0 == key }
            return true
        }
        while take(NearestName.of(name, among: rest)) {}
        let isShort = !name.contains(".")
        func last(_ key: String) -> String { key.split(separator: ".").last.map(String.init) ?? key }
        while isShort, let word = NearestName.of(name, among: rest.map(last)), take(rest.first { last($0) == word }) {}
        while name.count >= 3, take(rest.first { $0.contains(name.lowercased()) }) {}
        return found
    }

    // MARK: - As text

    private static func listing(_ entries: [SettingsInEffect.Entry], showsValues: Bool) -> Listing {
        typealias Part = (column: Listing.Column, cell: (SettingsInEffect.Entry) -> JSONValue)
        func optional(_ text: String) -> JSONValue { text.isEmpty ? .null : .string(text) }
        var parts: [Part] = [(.init(name: "Setting"), { .string($0.name) })]
        if showsValues {
            parts.append((.init(name: "Value"), { optional($0.value) }))
            parts.append((.init(name: "From"), { optional($0.origin) }))
        }
        parts += [
            (.init(name: "Default", isTabular: !showsValues), { optional($0.row.text($0.row.standard)) }),
            (.init(name: "Allowed", isTabular: false), { .string($0.row.allowed) }),
            (.init(name: "Takes effect", isTabular: false), { .string($0.row.takesEffect) }),
            (.init(name: "Place", isTabular: false), { .string($0.row.place.rawValue) }),
            (.init(name: "Only in Matriarch", isTabular: false), { $0.row.isOurs ? true : .null }),
            (.init(name: "Old names", isTabular: false), { optional($0.row.formerNames.joined(separator: ", ")) }),
            (.init(name: "Not supported", isTabular: false), { optional($0.row.unsupported ?? "") }),
            (.init(name: "Meaning", isTabular: !showsValues), { .string($0.row.meaning) }),
        ]
        return Listing(columns: parts.map(\.column), rows: entries.map { entry in parts.map { $0.cell(entry) } })
    }

    /// The whole row of one setting.
    private static func details(_ entry: SettingsInEffect.Entry, width: Int?) -> String {
        let row = entry.row
        let place =
            switch row.place {
            case .cluster: "the dynamic configuration (matriarch edit-config)"
            case .file: "each member's configuration file"
            case .both: "the dynamic configuration, or a member's configuration file, which takes precedence"
            }
        let value = entry.origin.isEmpty ? "" : "\(entry.value.isEmpty ? "none" : entry.value) (\(entry.origin))"
        let lines = [
            ("Value", value), ("Default", row.text(row.standard)), ("Allowed", row.allowed), ("Place", place),
            ("Takes effect", row.takesEffect), ("Old names", row.formerNames.joined(separator: ", ")),
            ("Patroni", row.isOurs ? "does not have it" : ""),
            ("Not supported", row.unsupported ?? ""),
        ]
        let meaning = TextTable.wrap(row.meaning, to: max(20, width ?? .max)).joined(separator: "\n")
        return "\(entry.name)\n\(meaning)\n"
            + lines.filter { !$0.1.isEmpty }.map { name, text in
                "  \(name):" + String(repeating: " ", count: 15 - name.count) + text + "\n"
            }.joined()
    }
}

/// The formats of `matriarch settings`: those of other commands, and a page for a manual.
enum SettingsFormat: String, CaseIterable, ExpressibleByArgument {
    case table, json, yaml, tsv, markdown, pretty, yml

    static var allValueStrings: [String] { ["table", "json", "yaml", "tsv", "markdown"] }

    var plain: OutputFormat { OutputFormat(rawValue: rawValue) ?? .table }
}

/// All settings as a page of a manual.
enum SettingsPage {
    static func text(_ rows: [SettingRow]) -> String {
        let parts: [(String, (SettingRow) -> Bool)] = [
            ("The whole cluster", { $0.place == .cluster }),
            ("The whole cluster, or one member", { $0.place == .both }),
            ("One member", { $0.place == .file }),
        ]
        return parts.compactMap { title, isMeant -> String? in
            let rows = rows.filter(isMeant)
            guard !rows.isEmpty else { return nil }
            return "## \(title)\n\n| Setting | Default | Allowed | Takes effect | |\n| --- | --- | --- | --- | --- |\n"
                + rows.map(line).joined()
        }.joined(separator: "\n")
    }

    private static func line(_ row: SettingRow) -> String {
        var meaning = row.meaning
        if let unsupported = row.unsupported { meaning += " Not supported: \(unsupported)." }
        if row.isOurs { meaning += " Matriarch only." }
        if !row.formerNames.isEmpty {
            meaning += " Old names: \(row.formerNames.map { "`\($0)`" }.joined(separator: ", "))."
        }
        let standard = row.text(row.standard)
        let cells = [
            "`\(row.key)`", standard.isEmpty ? "" : "`\(standard)`", escaped(row.allowed), escaped(row.takesEffect),
            escaped(meaning),
        ]
        return "| \(cells.joined(separator: " | ")) |\n"
    }

    private static func escaped(_ text: String) -> String {
        text.replacing("|", with: "\\|").replacing("<", with: "&lt;").replacing("*", with: "\\*")
    }
}
