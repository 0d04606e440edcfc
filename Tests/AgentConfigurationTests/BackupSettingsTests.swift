import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Testing

struct BackupSettingsTests {
    private func admitted(_ backup: String) throws -> DynamicSettings.Admitted {
        let document = try #require(try JSONValue.parse(#"{"synchronous_mode":true,"backup":\#(backup)}"#).object)
        return DynamicSettings.admit(document, last: nil, source: "config")
    }

    @Test func `a command takes the place of wal_archive, and jobs inherit where they run`() throws {
        let result = try admitted(
            """
            {"schedule":"0 3 * * 0","command":"full","run_on":"standby","timeout":"2h","jobs":{
             "incr":{"schedule":"0 3 * * 1-6","command":"incr"},"here":{"schedule":"0 4 * * *","command":"a","run_on":"leader"},
             "check":{"schedule":"0 6 * * *","rehearsal":true}}}
            """)
        let plan = try #require(result.settings.backups)
        #expect(result.complaints == [] && plan.schedule == nil)
        #expect(plan.jobs.map(\.name) == ["default", "incr", "here", "check"])
        let rehearsal = "matriarch backup rehearse -c {config} --in {datadir}.scheduled-rehearsal"
        #expect(plan.jobs.map(\.command) == ["full", "incr", "a", rehearsal])
        #expect(plan.jobs.map(\.prefersStandby) == [true, true, false, true])
        #expect(plan.jobs.map(\.isRehearsal) == [false, false, false, true])
        #expect(plan.jobs.map(\.timeout) == Array(repeating: .seconds(7200), count: 4))
    }

    @Test(arguments: [
        (#""a":{"schedule":"daily","command":"x"}"#, "'daily' is not a schedule"),
        (#""a":{"schedule":{"b":1},"command":"x"}"#, "this is not a schedule"),
        (#""a":{"schedule":"0 3 30 2 *","command":"x"}"#, "is not a schedule"),
        (#""a":{"command":"x"}"#, "schedule is missing"),
        (#""a":{"schedule":"* * * * *","comand":"x"}"#, "expected command, or rehearsal: true"),
        (#""a":{"schedule":"* * * * *","command":["x"],"rehearsal":true}"#, "it is not run"),
        (#""a":{"schedule":"* * * * *","command":"x","rehearsal":"perhaps"}"#, "it is not run"),
        (#""a.b":{"schedule":"* * * * *","command":"x"}"#, "a name has at most 63"),
        (#""a":"x""#, "expected a mapping"),
    ])
    func `a wrong job is reported, and costs only itself`(job: String, remark: String) throws {
        let result = try admitted(#"{"jobs":{\#(job),"good":{"schedule":"* * * * *","command":"x"}}}"#)
        #expect(result.remarks.contains { $0.contains(remark) }, "\(result.remarks)")
        #expect(result.settings.backups?.jobs.map(\.name) == ["good"])
        #expect(result.settings.synchronousMode != .off)
    }

    @Test(arguments: [
        #"{"schedule":{"full":"0 3 * * *"}}"#, #"{"schedule":"0 3 * * *","command":["x"]}"#, #"{"jobs":[1]}"#,
    ])
    func `a value of the wrong kind schedules nothing, and leaves the other settings in effect`(backup: String) throws {
        let result = try admitted(backup)
        #expect(result.remarks.count == 1)
        #expect(result.settings.backups == BackupPlan(schedule: nil))
        #expect(result.settings.synchronousMode != .off)
    }

    @Test(arguments: [
        ("echo x|gzip", true), ("a; b", true), ("a >b", true), ("a $HOME", true), (#"a "b\"" | c"#, true),
        (" PASSWORD=x a", true), ("echo 'x", true), ("a --b=c", false), ("sh -c '>out a | b'", false),
        (#"a "b\"|" \; '\' {datadir}"#, false),
    ])
    func `a command that cannot run is reported when it is set`(command: String, isFlawed: Bool) {
        let document: JSONObject = ["backup": ["schedule": "0 3 * * *", "command": .string(command)]]
        let result = DynamicSettings.admit(document, last: nil, source: "config")
        #expect(result.complaints.map(\.path) == (isFlawed ? ["backup.command"] : []))
        #expect(result.settings.backups?.jobs.map(\.command) == [command])
    }

    @Test func `settings without an effect are reported`() throws {
        let kept = try admitted(#"{"schedule":"0 3 * * *","command":"x","keep":3}"#)
        #expect(kept.complaints.map(\.path) == ["backup.keep"])
        #expect(try admitted(#"{"command":"x"}"#).complaints.map(\.path) == ["backup.command"])
    }
}
