import ClusterModel
import Testing

@testable import OperatorCLI

/// `explain` as an auditor uses it.
@Suite struct RecordTests {
    private let fake = FakeCluster.three()

    private func decision(_ time: String, _ rule: JSONValue, _ facts: JSONValue = [:]) -> JSONValue {
        ["at": .string("2026-01-31T\(time):00Z"), "rule": rule, "text": "so", "facts": facts]
    }

    private func keep(_ kept: [JSONValue], on number: Int, which: String = "true") {
        let answer: JSONValue = ["decisions": [decision("12:00", "follow.upstream")], "kept": .array(kept)]
        fake.answer("GET http://10.0.0.\(number):8008/decisions?kept=\(which)", answer.serialized())
    }

    private var changes: JSONValue { ["work_mem": ["old": "4MB", "new": "8MB"], "ttl": ["new": 20]] }

    init() {
        let changed = decision("10:00", "configuration.changed", ["changes": changes])
        let request = decision("10:00", "operator.request", ["operator": "ann", "changes": changes])
        let mark = decision("11:00", "record.thinned", ["changes_since": "2026-01-31T08:00:00Z"])
        keep([mark, request, changed, decision("11:30", "backup.expired")], on: 1)
        keep([decision("07:00", "leader.changed", ["leader": "pg9"]), changed], on: 2)
        keep([decision("09:30", "leader.changed", ["leader": "pg1"]), changed], on: 3)
    }

    private func rules(_ arguments: [String]) async throws -> [String] {
        #expect(await fake.run(["explain", "--format=json", url] + arguments) == 0)
        return try #require(try JSONValue.parse(fake.output).array).compactMap { $0["rule"]?.string }
    }

    @Test func `a request is found without its time, with the old and the new value`() async {
        #expect(await fake.run("explain", "--rule", "operator.request", url) == 0)
        #expect(
            fake.output == """
                2026-01-31 10:00:00.000Z  pg1  so [operator.request]
                                               operator=ann
                                               work_mem: "4MB" -> "8MB"
                                               ttl: (not set) -> 20

                """)
    }

    @Test func `a period has each change once`() async throws {
        let found = try await rules(["--changes", "--since=2026-01-31T09:45Z", "--until=2026-01-31T11:00Z"])
        #expect(found.sorted() == ["configuration.changed", "operator.request"])
        #expect(fake.complaints == "")
    }

    @Test func `a period that a record does not cover is not passed off as complete`() async throws {
        _ = try await rules(["--changes", "--since=2026-01-31T07:30Z"])
        #expect(
            fake.complaints == """
                (the record of pg1 is complete from 2026-01-31T08:00:00Z; for earlier times, see its log)
                (the record of pg3 is complete from 2026-01-31T09:30:00Z; for earlier times, see its log)
                (pg9 is not running in the cluster, so its record is missing)

                """)
    }

    @Test func `other decisions begin later than changes, and gaps are named`() async throws {
        keep([], on: 2)
        keep([decision("09:00", "record.gap", ["until": "2026-01-31T10:30:00Z"])], on: 3)
        _ = try await rules(["--since=2026-01-31T10:15Z"])
        for part in ["pg1 is complete from 2026-01-31T11:00", "pg2 could not read its record", "pg3 has a gap from"] {
            #expect(fake.complaints.contains(part), "\(fake.complaints)")
        }
    }

    @Test func `a request that began before the last line is followed too`() async {
        keep([decision("11:59", "operator.request", ["operator": "bob"])], on: 1, which: "recent")
        #expect(await fake.run("explain", "--follow", url) == 130)
        #expect(fake.output.ranges(of: "operator=bob").count == 1)
    }
}
