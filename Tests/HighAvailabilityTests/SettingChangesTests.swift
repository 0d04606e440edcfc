import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

struct SettingChangesTests {
    @Test func `the answer and every member have the old and the new value, and no secret`() throws {
        let (cluster, leader, _) = try calmCluster()
        func change(_ memory: JSONValue, _ secret: Int64) throws -> OperatorAnswer {
            let parameters: JSONValue = [
                "work_mem": memory, "archive_command": .string("send \(secret)"), "vault.pin": .integer(secret),
            ]
            let id = cluster.ask(leader, .patchConfiguration(["postgresql": ["parameters": parameters]]))
            cluster.run(for: .seconds(5))
            return try #require(cluster.answer(id))
        }
        _ = try change("4MB", 987_654)
        let answer = try change("8MB", 987_655)
        let masked: JSONValue = ["old": "******", "new": "******"]
        let expected: JSONValue = [
            "postgresql.parameters.archive_command": masked, "postgresql.parameters.vault.pin": masked,
            "postgresql.parameters.work_mem": ["old": "4MB", "new": "8MB"],
        ]
        #expect(answer.changes?.facts() == [Fact("changes", expected)])
        let seen = cluster.decisions(leader, "configuration.changed")
        #expect(seen.last?["changes"] == expected)
        #expect(!seen.contains { $0.line.contains("98765") })
    }

    @Test func `of a long list only the lines that differ are shown`() {
        let old: JSONValue = ["a", "b", "c", "d"]
        let new: JSONValue = ["a", "b", "host ldapbindpasswd=x", "c", "d"]
        let changes = SettingChanges(from: ["postgresql": ["pg_hba": old]], to: ["postgresql": ["pg_hba": new]])
        #expect(changes.all == [.init(name: "postgresql.pg_hba", old: ["...", "..."], new: ["...", "******", "..."])])
    }

    @Test func `a large change is cut, and says so`() {
        let value = JSONValue.string(String(repeating: "x", count: 5000))
        let parameters = JSONObject((1...100).map { ("p\($0)", value) })
        let facts = SettingChanges(from: [:], to: ["postgresql": ["parameters": .object(parameters)]]).facts()
        #expect(facts[0].value.serialized().utf8.count < 4000)
        #expect(facts.last == Fact("settings_omitted", number: 100 - (facts[0].value.object?.members.count ?? 0)))
    }
}
