import SystemServices

/// Whether the files of a server that an agent finds running have that agent's configuration.
extension PostgresConfigurationFiles {
    /// The agent's decisions set these, and it writes them when they change.
    private static let decided = StandbySettings.recoverySettingNames.union([
        "synchronous_standby_names", StandbySlotsValue.name, "hot_standby_feedback", "sync_replication_slots",
    ])

    /// Whether a write for the primary would change a parameter or a rule. Changes nothing.
    package func areOutdatedForPrimary() async throws(PostgresError) -> Bool {
        try await blocking { () throws(PostgresError) in
            let wanted = fittedToSite().mainText(.primary, synchronousStandbyNames: nil).text
            if try Self.parameters(in: Files.readText(layout.mainConfigFile) ?? "") != Self.parameters(in: wanted) {
                return true
            }
            let own = layout.asPrimary
            let files = [
                "hba": own?.hbaLines ?? layout.hbaLines, "ident": own?.identLines ?? layout.identLines,
                "hosts": layout.hostsLines,
            ]
            for (kind, rules) in files where try lacks(rules, in: kind) { return true }
            return false
        }
    }

    private func lacks(_ rules: [String]?, in kind: String) throws(PostgresError) -> Bool {
        guard let rules, managesFile("\(kind)_file") else { return false }
        let present = try Files.readText("\(layout.configDirectory)/pg_\(kind).conf") ?? ""
        return Self.content(of: present) != Self.content(of: rules.joined(separator: "\n"))
    }

    /// A promoted server keeps the part on recovery, in which it has no effect.
    private static func parameters(in text: String) -> Set<Substring> {
        let main = text[..<(text.firstRange(of: "\n# recovery\n")?.lowerBound ?? text.endIndex)]
        return Set(content(of: stripping(decided, from: String(main))))
    }

    private static func content(of text: String) -> [Substring] {
        text.split(separator: "\n").filter { !$0.hasPrefix("#") }
    }
}
