import ClusterModel
import ConfigurationTree
import Testing

@testable import AgentConfiguration

/// No key is ignored silently: `UnsupportedSetting.table` names every key without an effect.
@Suite struct UnsupportedSettingTests {
    struct Row: Sendable, CustomTestStringConvertible {
        var key: String
        /// A value that turns the setting on, and one that does not.
        var asking: String
        var harmless: String?
        var says: String

        var testDescription: String { key }
    }

    /// Keys of a member's own file, as one line each.
    static let ofFile = [
        Row(key: "log.traceback_level", asking: "log: {traceback_level: DEBUG}", says: "no tracebacks"),
        Row(
            key: "log.loggers.patroni.postmaster", asking: "log: {loggers: {patroni.postmaster: DEBUG}}",
            harmless: "log: {loggers: {matriarch: DEBUG}}", says: "only logger"),
        Row(
            key: "thread_pool_size", asking: "thread_pool_size: 9", harmless: "thread_pool_size: 5",
            says: "no thread pool"),
        Row(
            key: "thread_stack_size", asking: "thread_stack_size: 1MB", harmless: "thread_stack_size: 512kB",
            says: "default stack size"),
        Row(key: "citus", asking: "citus: {group: 1, database: d}", says: "pg_dist_node"),
    ]

    @Test(arguments: ofFile) func `an unsupported key in a file is named, with what happens instead`(row: Row) throws {
        let complaints = Samples.load(Samples.minimal + row.asking).complaints
        let complaint = try #require(complaints.first, "nothing is said")
        #expect(complaints.count == 1)
        #expect(complaint.severity == .warning)
        #expect(complaint.path == row.key)
        #expect(complaint.mark.line == 12, "\(complaint)")
        #expect(complaint.message.hasPrefix("not supported by this release: "))
        #expect(complaint.message.contains(row.says), "\(complaint)")
        if let harmless = row.harmless { #expect(Samples.complaints(Samples.minimal + harmless) == []) }
    }

    @Test(arguments: SettingsTable.rows.filter { $0.unsupported != nil }.map(\.key))
    func `every setting that is not carried out is reported, whatever its value`(key: String) throws {
        for value: JSONValue in [20, -1, 1_000_000_000] {
            let key = key.replacing("*", with: "other")
            let loaded = Samples.load(try Samples.minimal(setting: key, to: value.serialized()))
            #expect(loaded.settings != nil)
            #expect(loaded.complaints.map(\.path) == [key])
            #expect(loaded.complaints.allSatisfy { $0.message.hasPrefix("not supported by this release: ") })
        }
    }

    @Test func `every key of the dynamic configuration is carried out`() {
        #expect(SettingsTable.rows.filter { $0.place == .cluster && $0.unsupported != nil }.map(\.key) == [])
    }
}
