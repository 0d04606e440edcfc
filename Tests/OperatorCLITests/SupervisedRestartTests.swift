import ClusterModel
import HighAvailability
import Testing

@testable import OperatorCLI

/// When `upgrade agent` may kill an agent that cannot replace itself.
struct SupervisedRestartTests {
    @Test(
        arguments: [
            ("Restart", "always", nil), ("RestartUSec", "1s", nil), ("KillMode", "mixed", "KillMode=process"),
            ("Restart", "no", "Restart=on-failure"), ("RestartUSec", "5s", "RestartSec=100ms"),
            ("RestartUSec", "1min 500ms", "RestartSec=100ms"),
        ] as [(String, String, String?)])
    func `the unit must restart the agent alone and at once`(name: String, value: String, missing: String?) {
        var properties = ["KillMode": "process", "Restart": "on-failure", "RestartUSec": "100ms"]
        properties[name] = value
        #expect(SupervisedRestart.missingSetting(in: properties) == missing)
    }

    private func obstacle(ttl: Int64 = 30, _ changes: JSONObject = [:]) -> String? {
        let status: JSONObject = ["state": "running", "role": "primary", "dcs_last_seen": 995]
        return SupervisedRestart.obstacle(
            status: MemberReport(status.merging(changes)), configuration: ["ttl": .integer(ttl)],
            now: WallTime(microseconds: 1_000_000_000))
    }

    @Test func `a leader must be idle and have enough of its lease left`() {
        #expect(obstacle() == nil)
        #expect(obstacle(["x_matriarch": ["job": "restarting"]]) == "a job is running: restarting")
        #expect(obstacle(["x_matriarch": ["handover": ["term": "1.5"]]]) == "a switchover is in progress")
        #expect(obstacle(["failsafe_mode_is_active": true]) == "the cluster is running in failsafe mode")
        #expect(obstacle(["dcs_last_seen": 980]) == "the lease has not been renewed recently")
        #expect(obstacle(ttl: 5)?.contains("raise ttl") == true)
        #expect(obstacle(ttl: 5, ["role": "replica"]) == nil)
    }
}
