/// What a member's databases mean for a change of leader.
public struct DatabaseFacts: Hashable, Sendable {
    /// What this host provides differently than the databases expect: a collation, or an extension. Each is a clause.
    public var mismatches: [String]
    /// Whether there are unlogged tables. Only a primary has their rows, and a recovery removes them.
    public var hasUnloggedTables: Bool

    /// How many mismatches a member reports.
    package static let mostMismatches = 10

    public init(mismatches: [String] = [], hasUnloggedTables: Bool = false) {
        self.mismatches = mismatches
        self.hasUnloggedTables = hasUnloggedTables
    }

    /// Reads the fields of a member's report.
    package init(report: JSONObject) {
        let texts = (report["mismatches"]?.array ?? []).prefix(Self.mostMismatches).compactMap(\.string)
        self.init(
            mismatches: texts.map { String($0.prefix(300)).printable },
            hasUnloggedTables: report["unlogged_tables"]?.bool == true)
    }

    package func put(into report: inout JSONObject) {
        if !mismatches.isEmpty { report["mismatches"] = .array(mismatches.map(JSONValue.string)) }
        if hasUnloggedTables { report["unlogged_tables"] = true }
    }

    /// The mismatches that another member, usually the primary, does not have as well.
    package func mismatches(unlike other: DatabaseFacts) -> [String] {
        mismatches.filter { !other.mismatches.contains($0) }
    }
}
