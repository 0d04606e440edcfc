import ClusterModel
import Testing

@testable import OperatorCLI

struct UpgradeEffectsTests {
    private let effects = UpgradeEffects([
        "subscriptions": [["name": "feed", "database": "shop"]],
        "slots": [
            ["slot_name": "busy", "behind": false], ["slot_name": "idle", "behind": true],
            ["slot_name": "gone", "wal_status": "lost"],
        ],
    ])

    @Test func `before 17, both ends of logical replication are lost`() {
        let text = effects.losses(from: 16).joined()
        #expect(
            text.contains("subscription feed in the database shop") && text.ranges(of: "The logical slot").count == 3)
        #expect(effects.obstacles(from: 16) == [])
    }

    @Test func `from 19 on, doctor advises to double a site's own number of locks`() {
        func advice(_ version: Int, _ locks: Int32?) -> [String?] {
            DoctorRules.programs(HostFacts(serverVersion: version, ownLocks: locks)).dropFirst().map(\.remedy)
        }
        #expect(advice(18, 100) == [] && advice(19, nil) == [] && advice(19, 200) == [nil])
        #expect(advice(19, 100).map { $0?.contains("-p max_locks_per_transaction=200") } == [true])
    }

    @Test func `from 17 on they are kept, and some slots prevent the upgrade`() {
        #expect(!effects.losses(from: 17).joined().contains("feed"))
        #expect(effects.obstacles(from: 17).map { $0.split(separator: " ")[3] } == ["gone"])
        #expect(effects.warnings(from: 17).map { $0.split(separator: " ")[3] } == ["idle"])
    }
}
