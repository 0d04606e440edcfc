import ClusterModel
import HighAvailability
import Testing

@testable import ClusterReports

/// The order that `list` prints when the store has lost a cluster whose last leader was pg1.
struct VacancyFindingTests {
    struct Answer: Sendable {
        var timeline: Int64 = 1
        /// Nil if PostgreSQL is down.
        var position: Int64?
        var remembers = true
    }

    private func remedy(_ answers: [String: Answer]) throws -> String {
        let memory: JSONValue = [
            "system_identifier": "7", "leader": "pg1", "term": "0.5", "members": ["pg1", "pg2", "pg3"],
        ]
        let names = answers.keys.sorted()
        var report = try #require(ClusterReport(["members": .array(names.map { ["name": .string($0)] })]))
        for (index, answer) in names.compactMap({ answers[$0] }).enumerated() {
            var status: JSONObject = [
                "state": answer.position == nil ? "stopped" : "running", "role": "replica",
                "timeline": .integer(answer.timeline), "x_matriarch": answer.remembers ? ["lost_cluster": memory] : [:],
            ]
            status["xlog"] = answer.position.map {
                ["received_location": .integer($0), "replayed_location": .integer($0)]
            }
            report.members[index].status = MemberReport(status, name: names[index])
        }
        return try #require(report.lostClusterFinding?.remedy)
    }

    @Test(arguments: [
        (["pg2": Answer(position: 10), "pg3": Answer(position: 20)], "--candidate pg3`"),
        (["pg2": Answer(timeline: 2, position: 10), "pg3": Answer(position: 20)], "--candidate pg2`"),
        (["pg2": Answer(), "pg3": Answer()], "--candidate`"),
        (["pg2": Answer(position: 10), "pg3": Answer()], "--candidate`"),
        (["pg2": Answer()], "--candidate pg2`"),
        (["pg1": Answer(), "pg2": Answer(position: 10)], "--candidate pg1`"),
        (
            ["pg1": Answer(remembers: false), "pg2": Answer(position: 10), "pg3": Answer(position: 9)],
            "--candidate pg1`"
        ),
        (
            ["pg1": Answer(), "pg2": Answer(position: 10), "pg3": Answer(position: 9)],
            "only it has: run `matriarch failover --candidate pg2`"
        ),
    ])
    func `it names only a member that is known to have the latest data`(answers: [String: Answer], order: String) throws
    {
        let text = try remedy(answers)
        #expect(text.contains(order), "\(text)")
    }

    @Test func `it does not say to start a member that responds`() throws {
        #expect(try remedy(["pg1": Answer(), "pg2": Answer(remembers: false)]).hasPrefix("start pg3;"))
    }
}
