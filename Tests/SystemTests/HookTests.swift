import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Commands that the agent asks before it does something.
@Suite(.serialized) struct HookTests {
    @Test("pre_switchover refuses a switchover, and the operator reads why", .timeLimit(.minutes(30)))
    func preSwitchover() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  pre_switchover: sh -c 'cat >> @DIR@/asked; test ! -e @DIR@/busy || { echo a backup is running; exit 3; }'"
        ]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let other = try #require(cluster.members.first { $0 !== old })
            try writePrivate("", to: "\(old.directory)/busy", account: cluster.environment.account)
            let refused = try cluster.matriarch(["switchover", "--candidate", other.name, "--force"])
            #expect(refused.status != 0)
            #expect(
                refused.output.contains("pre_switchover exited with status 3: a backup is running"),
                "\(refused.output)")
            #expect(try cluster.leader() === old)
            unlink("\(old.directory)/busy")
            let moved = try cluster.matriarch(["switchover", "--candidate", other.name, "--force"])
            #expect(moved.status == 0, "\(moved.output)")
            #expect(try cluster.leader() === other)
            let told = (readText("\(old.directory)/asked") ?? "").split(separator: "\n")
            #expect(told.count == 2)
            #expect(told.allSatisfy { $0.contains(#""action":"pre_switchover""#) }, "\(told)")
            #expect(told.allSatisfy { $0.contains(#""candidate":"\#(other.name)""#) }, "\(told)")
        }
    }

    @Test("before_stop runs once for a stop, and pre_promote can refuse a promotion", .timeLimit(.minutes(30)))
    func stopAndPromotion() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = ["  before_stop: sh -c 'cat >> @DIR@/asked'", "  pre_promote: @DIR@/pre_promote.sh -v"]
        try await TestCluster.with(plan, starts: false) { cluster in
            for member in cluster.members {
                let directory = member.directory
                let script = """
                    #!/bin/sh
                    test "$1" = -v && cat >> \(directory)/asked
                    test ! -e \(directory)/unready

                    """
                try writePrivate(script, to: "\(directory)/pre_promote.sh", account: cluster.environment.account)
                try check(chmod("\(directory)/pre_promote.sh", 0o700) == 0, "chmod")
            }
            func asked(_ member: TestCluster.Member) -> [Substring] {
                (readText("\(member.directory)/asked") ?? "").split(separator: "\n")
            }
            try cluster.startAll(within: 120)
            let old = try cluster.leader()
            let other = try #require(cluster.members.first { $0 !== old })
            for member in cluster.members { unlink("\(member.directory)/asked") }
            let moved = try cluster.matriarch(["switchover", "--candidate", other.name, "--force"])
            #expect(moved.status == 0, "\(moved.output)")
            #expect(try cluster.leader() === other)
            let (stop, promotion) = (asked(old), asked(other))
            #expect(stop.count == 1 && promotion.count == 1, "\(stop) \(promotion)")
            #expect(stop.first?.contains(#""action":"before_stop""#) == true, "\(stop)")
            #expect(stop.first?.contains(#""role":"primary""#) == true, "\(stop)")
            #expect(promotion.first?.contains(#""action":"pre_promote""#) == true, "\(promotion)")
            #expect(promotion.first?.contains(#""fence":"#) == true, "\(promotion)")

            // It does not want to lead again, so the other one goes on.
            try cluster.waitUntilHealthy()
            try writePrivate("", to: "\(old.directory)/unready", account: cluster.environment.account)
            _ = try cluster.matriarch(["switchover", "--candidate", old.name, "--force"], within: 150)
            try waitUntil("\(old.name) is asked", within: 60) { asked(old).contains { $0.contains("pre_promote") } }
            try cluster.waitUntilHealthy(within: 90)
            #expect(try cluster.leader() === other)
            unlink("\(old.directory)/unready")
        }
    }
}
