import ClusterModel
import Testing

@testable import OperatorCLI

@Suite struct ChangeTests {
    @Test func `a dry run of edit-config shows the change and sends nothing`() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", #"{"ttl":30}"#)
        #expect(await fake.run("edit-config", "-s", "ttl=40", "--dry-run", url) == 0, "\(fake.complaints)")
        #expect(fake.output.contains("+ttl: 40"))
        #expect(fake.changes == [])
    }

    @Test func `a schedule may begin with a star`() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", #"{"ttl":30}"#)
        #expect(
            await fake.run("edit-config", "-s", "backup.schedule=*/5 * * * *", "--dry-run", url) == 0,
            "\(fake.complaints)")
        #expect(fake.output.contains("*/5 * * * *"))
    }

    @Test func switchoverAsksThenTellsTheLeader() async {
        let fake = FakeCluster.three()
        fake.answer("POST http://10.0.0.1:8008/switchover", #"Successfully switched over to "pg2""#)
        fake.reply("", "pg2", "", "y")
        #expect(await fake.run("switchover", url) == 0)
        #expect(
            fake.changes == [#"POST http://10.0.0.1:8008/switchover {"leader":"pg1","candidate":"pg2"}"#])
        #expect(fake.output.contains("Leader [pg1]: "))
        #expect(fake.output.contains("Candidate (pg2, pg3) [any]: "))
        #expect(fake.output.contains("Switch over from 'pg1' to 'pg2' now? [y/N]: "))
        #expect(fake.output.contains(#"Successfully switched over to "pg2""#))
    }

    @Test func switchoverByForceAsksNothing() async {
        let fake = FakeCluster.three()
        fake.answer("POST /switchover", status: 202, "Switchover scheduled")
        #expect(
            await fake.run("switchover", "demo", "--force", "--scheduled", "2026-02-01T10:00+02:00", url) == 0)
        #expect(
            fake.changes == [
                #"POST http://10.0.0.1:8008/switchover {"leader":"pg1","scheduled_at":"2026-02-01T08:00:00+00:00"}"#
            ])
        #expect(!fake.output.contains("["))
    }

    @Test func whoSaysNoChangesNothing() async {
        let fake = FakeCluster.three()
        fake.reply("", "", "", "n")
        #expect(await fake.run("switchover", url) == 1)
        #expect(fake.complaints == "error: nothing was changed\n")
        #expect(fake.changes.isEmpty)
    }

    @Test func withoutAnybodyToAskItSaysHowElse() async {
        let fake = FakeCluster.three()
        #expect(await fake.run("switchover", url) == 2)
        #expect(fake.complaints.contains("--force"))
        #expect(fake.changes.isEmpty)
    }

    @Test(arguments: [
        (["switchover", "--leader", "pg2", "--force"], "'pg2' is not the leader of the cluster 'demo'; 'pg1' is"),
        (["switchover", "--candidate", "pg1", "--force"], "'pg1' is already the leader"),
        (
            ["switchover", "--candidate", "pg9", "--force"],
            "the cluster 'demo' has no member 'pg9'; its members are pg2, pg3"
        ),
        (["failover", "--candidate", "pg1", "--force"], "'pg1' is already the leader"),
        (["restart", "pg9", "--force"], "the cluster 'demo' has no member 'pg9'; its members are pg1, pg2, pg3"),
        (["restart", "--pending", "--force"], "no member matches"),
        (["reinit", "pg1", "--force"], "'pg1' is the leader; only replicas can be reinitialized"),
        (["resume"], "the cluster is not paused"),
    ]) func refusals(arguments: [String], complaint: String) async {
        let fake = FakeCluster.three()
        let environment = await fake.run(arguments + [url])
        #expect(environment == 1)
        #expect(fake.complaints == "error: \(complaint)\n")
        #expect(fake.changes.isEmpty)
    }

    @Test func theMembersRefusalIsShown() async {
        let fake = FakeCluster.three()
        fake.answer("POST /switchover", status: 412, "candidate is not healthy")
        #expect(await fake.run("switchover", "--candidate", "pg2", "--force", url) == 1)
        #expect(fake.complaints == "error: candidate is not healthy (HTTP status 412)\n")
    }

    @Test func aSilentLeaderMeansAskingTheCandidate() async {
        let fake = FakeCluster.three()
        fake.silence("POST http://10.0.0.1:8008/failover")
        fake.answer("POST http://10.0.0.3:8008/failover", #"Successfully failed over to "pg3""#)
        #expect(await fake.run("failover", "--candidate", "pg3", "--force", url) == 0)
        #expect(fake.changes.last == #"POST http://10.0.0.3:8008/failover {"candidate":"pg3"}"#)
    }

    @Test func failoverNeedsACandidate() async {
        let fake = FakeCluster.three()
        #expect(await fake.run("failover", "--force", url) == 2)
        #expect(
            fake.complaints == "error: failover needs a candidate: give --candidate with one of pg2, pg3\n")
    }

    @Test func pauseAndWaiting() async {
        let fake = FakeCluster.three()
        fake.answer("PATCH /config", #"{"ttl":30,"loop_wait":1,"pause":true}"#)
        #expect(await fake.run("pause", url) == 0)
        #expect(fake.changes == [#"PATCH http://10.0.0.1:8008/config {"pause":true}"#])
        #expect(fake.output == "Success: cluster management is paused\n")
        let slow = FakeCluster.three()
        slow.answer("PATCH /config", #"{"loop_wait":1,"pause":true}"#)
        for number in 1...3 { slow.answer("GET http://10.0.0.\(number):8008/patroni", "{}", #"{"pause":true}"#) }
        #expect(await slow.run("pause", "--wait", url) == 0)
    }

    @Test(arguments: ["guarded", "adopted", "unfenced"])
    func aPauseIsConfirmedOnlyWhenTheGuardIsSuspended(fence: String) async {
        let fake = FakeCluster.three(pauses: 100)
        fake.answer("PATCH /config", #"{"loop_wait":1,"retry_timeout":3,"pause":true}"#)
        for number in 1...3 {
            let own = number == 1 ? fence : "unfenced"
            fake.answer(
                "GET http://10.0.0.\(number):8008/patroni", #"{"pause":true,"x_matriarch":{"fence":"\#(own)"}}"#)
        }
        let isSuspended = fence == "unfenced"
        #expect(await fake.run("pause", "--wait", url) == (isSuspended ? 0 : 1))
        #expect(fake.complaints.contains("did not confirm it within 4 s: pg1. ") == !isSuspended, "\(fake.complaints)")
    }

    @Test func aPauseGoesToTheNextMemberIfTheLeaderHasNotReadTheStore() async {
        let fake = FakeCluster.three()
        fake.answer("PATCH /config", "{}")
        fake.answer("PATCH http://10.0.0.1:8008/config", status: 503, "the dynamic configuration is not available")
        #expect(await fake.run("pause", url) == 0)
        #expect(fake.changes == [1, 2].map { #"PATCH http://10.0.0.\#($0):8008/config {"pause":true}"# })
    }

    @Test func editConfigGoesToTheNextMemberIfTheLeaderHasNotReadTheStore() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", #"{"ttl":30}"#)
        fake.answer("PATCH /config", "{}")
        fake.answer("GET http://10.0.0.1:8008/config", status: 502, "")
        fake.answer("PATCH http://10.0.0.1:8008/config", status: 503, "the dynamic configuration is not available")
        #expect(await fake.run("edit-config", "-s", "ttl=40", "--force", url) == 0, "\(fake.complaints)")
        #expect(fake.changes == [1, 2].map { #"PATCH http://10.0.0.\#($0):8008/config {"ttl":40}"# })
    }

    @Test func resumeRemovesThePause() async {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        cluster["pause"] = true
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        fake.answer("PATCH /config", "{}")
        #expect(await fake.run("resume", url) == 0)
        #expect(fake.changes == [#"PATCH http://10.0.0.1:8008/config {"pause":null}"#])
    }

    @Test func aRollingRestartBeginsWithTheReplicasUnlessAValueIsLowered() async throws {
        for (new, order) in [
            ("200", ["10.0.0.2", "10.0.0.3", "10.0.0.1"]), ("50", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]),
        ] {
            let fake = FakeCluster.three()
            fake.answer("POST /restart", "restarted successfully")
            fake.answer(
                "GET http://10.0.0.1:8008/patroni",
                #"{"state":"running","role":"primary","pending_restart_reason":"#
                    + #"{"max_connections":{"old_value":"100","new_value":"\#(new)"}}}"#)
            #expect(await fake.run("restart", "demo", "--force", url) == 0, "\(fake.complaints)")
            #expect(fake.changes == order.map { "POST http://\($0):8008/restart {}" })
        }
    }

    @Test func aRollingRestartStopsWhereAReplicaDoesNotComeBack() async {
        let fake = FakeCluster.three()
        fake.answer("POST /restart", "restarted successfully")
        fake.answer(
            "GET http://10.0.0.2:8008/patroni",
            #"{"state":"starting","role":"replica"}"#)
        // The fake ends the wait.
        _ = await fake.run("restart", "demo", "--force", url)
        #expect(fake.changes == ["POST http://10.0.0.2:8008/restart {}"])
    }

    @Test func restartTellsOfEachMemberAndFailsIfOneDoes() async {
        let fake = FakeCluster.three()
        fake.answer("POST http://10.0.0.2:8008/restart", "restarted successfully")
        fake.answer("POST http://10.0.0.3:8008/restart", status: 503, "clone already in progress")
        #expect(await fake.run("restart", "demo", "--role", "replica", "--force", url) == 1)
        #expect(
            fake.output == """
                Success: restart on member pg2
                Failed: restart on member pg3: clone already in progress

                """)
        #expect(fake.complaints == "error: failed for: pg3\n")
    }

    @Test func aScheduledRestartByForceReplacesTheOneThereIs() async {
        let fake = FakeCluster.three()
        fake.answer("DELETE /restart", "scheduled restart deleted")
        fake.answer("POST /restart", status: 202, "Restart scheduled")
        #expect(
            await fake.run("restart", "pg2", "--scheduled", "2026-02-01T10:00Z", "--timeout", "30", "--force", url) == 0
        )
        #expect(
            fake.changes == [
                "DELETE http://10.0.0.2:8008/restart",
                #"POST http://10.0.0.2:8008/restart {"schedule":"2026-02-01T10:00:00+00:00","timeout":30}"#,
            ])
    }

    @Test func reloadAndReinit() async {
        let fake = FakeCluster.three()
        fake.answer("POST /reload", status: 202, "reload scheduled")
        #expect(await fake.run("reload", "pg1", "--force", url) == 0)
        #expect(fake.output == "Success: reload for member pg1: requested\n")
        fake.answer("POST /reinitialize", status: 503, "restart already in progress")
        #expect(await fake.run("reinit", "demo", "pg2", "--force", url) == 1)
        #expect(
            fake.output.contains(
                "Failed: reinitialize for member pg2: restart already in progress (--force cancels that)"))
        fake.answer("POST /reinitialize", "reinitialize started")
        #expect(await fake.run("reinit", "demo", "pg2", "--force", url) == 0)
        #expect(fake.output.contains("Success: reinitialize for member pg2\n"))
    }

    @Test func reinitWaitsForTheServerAndNotOnlyForTheCopy() async {
        let fake = FakeCluster.three(pauses: 100)
        fake.answer("POST /reinitialize", "reinitialize started")
        func states(_ states: String...) {
            let outcomes = states.map { #"{"state":"\#($0)"}"# }
            // The first one is for the list before the request.
            fake.answer("GET http://10.0.0.2:8008/patroni", ["{}"] + outcomes)
        }
        states("creating replica", "starting", "running")
        #expect(await fake.run("reinit", "demo", "pg2", "--wait", "--force", url) == 0, "\(fake.complaints)")
        #expect(fake.output.hasSuffix("Waiting for pg2\npg2: running\n"), "\(fake.output)")
        states("creating replica", "start failed")
        #expect(await fake.run("reinit", "demo", "pg2", "--wait", "--force", url) == 1)
        #expect(fake.output.hasSuffix("pg2: start failed\n"), "\(fake.output)")
        #expect(
            fake.complaints
                == "error: not ready: pg2; see `matriarch explain --cluster demo --url http://10.0.0.1:8008`\n")
    }

    /// A name that one command would refuse is refused by the next one too.
    @Test(arguments: [
        (["flush", "other", "switchover"], "the cluster 'demo' has no member 'other'"),
        (["dsn", "-m", "demo"], "the cluster 'demo' has no member 'demo'"),
        (["store", "migrate", "other", "--to", "new.yml"], "this is the cluster 'demo', not 'other'"),
        (["explain", "other"], "the cluster 'demo' has no member 'other'"),
        (["callbacks", "other"], "the cluster 'demo' has no member 'other'"),
    ]) func wrongNames(arguments: [String], complaint: String) async {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        cluster["scheduled_switchover"] = ["at": "2030-02-01T10:00:00+00:00", "from": "pg1"]
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        #expect(await fake.run(arguments + [url]) == 1)
        #expect(fake.complaints.contains(complaint), "\(fake.complaints)")
        #expect(fake.changes.isEmpty)
    }

    @Test func editConfigRefusesWhatTheTerminalHasGarbled() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", "{}")
        #expect(await fake.run("edit-config", "-s", "our_name=J\u{FFFD}rg", "--force", url) == 2)
        #expect(fake.complaints.contains("is not UTF-8"), "\(fake.complaints)")
        #expect(fake.changes.isEmpty)
    }

    @Test func editConfigPatchesWhatDiffers() async {
        let fake = FakeCluster.three()
        fake.answer(
            "GET /config",
            #"{"ttl":30,"maximum_lag_on_failover":5,"postgresql":{"parameters":{"max_connections":100}}}"#)
        fake.answer("PATCH /config", "{}")
        #expect(
            await fake.run(
                "edit-config", "-s", "ttl=40", "-s", "maximum_lag_on_failover=null", "-p", "max_connections=200",
                "-p", "pg_stat_statements.max=500", "--force", url) == 0)
        #expect(
            fake.changes == [
                #"PATCH http://10.0.0.1:8008/config {"maximum_lag_on_failover":null,"ttl":40,"#
                    + #""postgresql":{"parameters":{"max_connections":200,"pg_stat_statements.max":500}}}"#
            ])
        #expect(fake.output.contains("-ttl: 30\n-maximum_lag_on_failover: 5\n+ttl: 40\n"))
    }

    @Test func editConfigKeepsKeysWithoutAValue() async {
        let text = #"{"slots":{"a":{"type":"physical"},"backup":null}}"#
        let fake = FakeCluster(files: ["editor": text])
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        fake.answer("GET /config", #"{"slots":{"a":{"type":"physical"}}}"#)
        fake.answer("PUT /config", "{}")
        #expect(await fake.run("edit-config", "--force", url) == 0, "\(fake.complaints)")
        #expect(fake.changes == ["PUT http://10.0.0.1:8008/config " + text])
    }

    @Test func demoteClusterWritesTheSectionAndWaits() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", #"{"ttl":30}"#)
        fake.answer("PATCH /config", "{}")
        fake.answer("GET http://10.0.0.1:8008/patroni", #"{"role":"standby_leader","state":"running"}"#)
        #expect(
            await fake.run("demote-cluster", "--host", "10.9.0.1", "--port", "5433", "--force", url) == 0,
            "\(fake.complaints)")
        #expect(
            fake.changes == [
                #"PATCH http://10.0.0.1:8008/config {"standby_cluster":{"host":"10.9.0.1","port":5433}}"#
            ])
        #expect(fake.output.contains("pg1: Standby Leader, running"))
        #expect(await fake.run("demote-cluster", "--force", url) == 2)
        #expect(await fake.run("promote-cluster", "--force", url) == 1)
        #expect(fake.complaints.contains("is not a standby cluster"))
    }

    @Test func editConfigReplacesAndMindsOthers() async {
        let fake = FakeCluster(files: ["new.yml": #"{"ttl":40}"#])
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        fake.answer("GET /config", #"{"ttl":30}"#)
        fake.answer("PUT /config", "{}")
        #expect(await fake.run("edit-config", "--replace", "new.yml", "--force", "-q", url) == 0)
        #expect(fake.changes == [#"PUT http://10.0.0.1:8008/config {"ttl":40}"#])
        fake.answer("PATCH /config", status: 409, "")
        #expect(await fake.run("edit-config", "-s", "ttl=41", "--force", url) == 1)
        #expect(fake.complaints.contains("the configuration was changed in the meantime"))
        #expect(await fake.run("edit-config", "-s", "ttl=30", "--force", url) == 0)
        #expect(fake.output.contains("Not changed"))
    }

    @Test(arguments: [
        (["-s", "ttl=abc"], "ttl: 'abc' is not a whole number of seconds, 2 or more"),
        (["-s", "ttl=NaN"], "ttl: 'NaN' is not a whole number of seconds, 2 or more"),
        (["-s", "synchronous_mode=maybe"], "synchronous_mode: 'maybe' is not one of on, off or quorum"),
        (["-p", "max_connections=5"], "postgresql.parameters.max_connections: '5' is below the minimum of 25"),
        (["--apply", "wrong.yml"], "failsafe_mode: 'perhaps' is not true or false"),
        (["--replace", "wrong.yml"], "failsafe_mode: 'perhaps' is not true or false"),
    ]) func editConfigSendsNoWrongValue(arguments: [String], complaint: String) async {
        let fake = FakeCluster(files: ["wrong.yml": #"{"failsafe_mode":"perhaps"}"#])
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        // A wrong value that is there already does not matter.
        fake.answer("GET /config", #"{"maximum_lag_on_failover":"much"}"#)
        #expect(await fake.run(["edit-config", "--force", url] + arguments) == 1)
        #expect(fake.complaints.hasPrefix("error: nothing was changed:\n\(complaint)"), "\(fake.complaints)")
        #expect(fake.changes.isEmpty)
    }

    @Test(arguments: ["--apply", "--replace"])
    func `edit-config refuses an oversized configuration before it shows or sends it`(option: String) async {
        let fake = FakeCluster(files: ["large.yml": #"{"own":\#(Array(0...4000))}"#])
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        fake.answer("GET /config", #"{"ttl":30}"#)
        #expect(await fake.run("edit-config", "--force", url, option, "large.yml") == 1)
        #expect(fake.complaints.contains("the limit is 4000 settings"), "\(fake.complaints)")
        #expect(fake.changes.isEmpty && fake.output.isEmpty)
    }

    @Test func editConfigDoubtsAnUnknownNameOnlyIfItWasTyped() async {
        let fake = FakeCluster(files: ["own.yml": #"{"our_script":{"a":1}}"#])
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        fake.answer("GET /config", #"{"loop_wait":10}"#)
        fake.answer("PATCH /config", "{}")
        fake.reply("y", "y")
        #expect(await fake.run("edit-config", "-s", "tll=20", url) == 1)
        #expect(fake.complaints.contains("warning: tll: unknown key, ignored; did you mean 'ttl'?"))
        #expect(fake.changes.isEmpty)
        #expect(await fake.run("edit-config", "--apply", "own.yml", url) == 0, "\(fake.complaints)")
        #expect(await fake.run("edit-config", "-s", "tll=20", "--force", url) == 0, "\(fake.complaints)")
        #expect(
            fake.changes == [
                #"PATCH http://10.0.0.1:8008/config {"our_script":{"a":1}}"#,
                #"PATCH http://10.0.0.1:8008/config {"tll":20}"#,
            ])
    }

    @Test func aRestartOfWhatIsPendingByThenIsScheduledOnAllMembers() async {
        let fake = FakeCluster()
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        fake.answer("POST /restart", "Restart scheduled")
        let time = "2035-01-01T00:00:00+00:00"
        #expect(await fake.run("restart", "--pending", "--scheduled", time, "--force", url) == 0, "\(fake.complaints)")
        let sent = fake.changes.filter { $0.hasPrefix("POST") }
        #expect(sent.count > 1 && sent.allSatisfy { $0.contains(#""restart_pending":true"#) }, "\(sent)")
    }
}
