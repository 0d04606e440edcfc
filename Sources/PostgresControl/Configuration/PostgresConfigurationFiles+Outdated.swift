import SystemServices

/// Whether the files of a server that an agent finds running have that agent's configuration.
extension PostgresConfigurationFiles {
    /// Whether a write for the primary would change a parameter or a rule. Changes nothing.
    package func areOutdatedForPrimary(isSynchronous: Bool) async throws(PostgresError) -> Bool {
        try await blocking { () throws(PostgresError) in
            let wanted = fittedToSite().mainText(.primary, synchronousStandbyNames: nil).text
            let present = try Files.readText(layout.mainConfigFile) ?? ""
            let decided = decidedNames(isSynchronous: isSynchronous)
            if Self.parameters(in: present, except: decided) != Self.parameters(in: wanted, except: decided) {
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

    /// The agent's decisions set these, and it writes them when they change.
    private func decidedNames(isSynchronous: Bool) -> Set<String> {
        let forSlots = [StandbySlotsValue.name, "hot_standby_feedback", "sync_replication_slots"]
        return StandbySettings.recoverySettingNames.union(forSlots.filter { layout.parameter($0) == nil })
            .union(isSynchronous ? ["synchronous_standby_names"] : [])
    }

    private func lacks(_ rules: [String]?, in kind: String) throws(PostgresError) -> Bool {
        guard let rules, managesFile("\(kind)_file") else { return false }
        let present = try Files.readText("\(layout.configDirectory)/pg_\(kind).conf") ?? ""
        return Self.content(of: present) != Self.content(of: rules.joined(separator: "\n"))
    }

    /// A promoted server keeps the part on recovery, in which it has no effect.
    private static func parameters(in text: String, except decided: Set<String>) -> Set<Substring> {
        let main = text[..<(text.firstRange(of: "\n# recovery\n")?.lowerBound ?? text.endIndex)]
        return Set(content(of: stripping(decided, from: String(main))))
    }

    private static func content(of text: String) -> [Substring] {
        text.split(separator: "\n").filter { !$0.hasPrefix("#") }
    }
}
