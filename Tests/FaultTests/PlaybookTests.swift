import ArgumentParser
import ClusterHarness
import TestServers
import Testing

@testable import fault_campaign

/// The campaign's default cluster, and what a run on it must show.
@Suite struct PlaybookTests {
    private let playbook = ClusterChoice(kind: .playbook, hasProfile: true)
    private let patroni = ClusterChoice(kind: .patroni, hasProfile: false)

    private func fault(_ name: String) throws -> Fault { try #require(Catalogue.named([name]).first) }

    private func record(_ name: String, _ choice: ClusterChoice) throws -> RunRecord {
        let fault = try fault(name)
        var record = RunRecord(fault, RunSettings(choice, for: fault), store: .zooKeeper, round: 1)
        (record.leaderBefore, record.leaderAfter, record.leaseLength) = ("pg1", "pg2", 4)
        return record
    }

    /// The value of a variable in a file of the role `matriarch`, without blanks and quotes.
    private func variable(_ name: String, in file: String = "vars") throws -> String {
        let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let text = try #require(readText("\(root)/examples/ansible/roles/matriarch/\(file)/main.yml"))
        let lines = text.split(separator: "\n").drop { !$0.hasPrefix("\(name):") }
        let first = try #require(lines.first).dropFirst(name.count + 1).replacing(">-", with: "")
        let value = String(first) + lines.dropFirst().prefix { $0.hasPrefix(" ") }.joined()
        return value.filter { !" '".contains($0) }
    }

    /// Whole values are compared, so that a setting that the playbook gains fails this test too.
    @Test func theSettingsAreThoseOfThePlaybook() throws {
        let fast = "{takeover_after:\(Playbook.takeoverAfter)s,primary_start_timeout:\(Playbook.primaryStartTimeout)}"
        #expect(try variable("matriarch_fast_settings") == fast)
        let parameters = Playbook.parameters.map { "\($0.key):\($0.value)" }.sorted().joined(separator: ",")
        #expect(try variable("matriarch_fast_parameters") == "{\(parameters)}")
        let common = """
            {{{synchronous_mode:\(Playbook.synchronousMode),failsafe_mode:\(Playbook.hasFailsafe),\
            postgresql:{use_pg_rewind:true,parameters:matriarch_all_parameters}}|combine({backup:
            """
        #expect(try variable("matriarch_common_settings").hasPrefix(common))
        let whole = """
            {{matriarch_common_settings\
            |combine(matriarch_fast_settingsifmatriarch_is_fast|boolandmatriarch_is_synchronous|boolelse{})\
            |combine(matriarch_dynamic_settings,recursive=true)}}
            """
        #expect(try variable("matriarch_dynamic_configuration") == whole)
        #expect(try variable("matriarch_dynamic_settings", in: "defaults") == "{}")
    }

    @Test func theDefaultIsThePlaybooksClusterWithTheProfile() throws {
        var plan = ClusterPlan(.zooKeeper)
        RunSettings(try FaultCampaign.parse([]).choice, for: try fault("kill-host")).apply(to: &plan)
        #expect(plan.synchronousMode == "quorum" && plan.hasFailsafe && plan.hasProfile)
        #expect(plan.dynamicLines == ["    takeover_after: 2s", "    primary_start_timeout: 15"])
    }

    @Test func patronisClusterSetsNothing() throws {
        var plan = ClusterPlan(.zooKeeper)
        let choice = try FaultCampaign.parse(["--cluster", "patroni"]).choice
        RunSettings(choice, for: try fault("kill-host")).apply(to: &plan)
        #expect(plan == ClusterPlan(.zooKeeper))
    }

    @Test func theDefaultClusterNamesNoModeAndMayLoseNoWrite() throws {
        var plan = ClusterPlan(.zooKeeper)
        let choice = try FaultCampaign.parse(["--cluster", "default"]).choice
        RunSettings(choice, for: try fault("kill-host")).apply(to: &plan)
        #expect(plan.modeLines.isEmpty && plan.dynamicLines.isEmpty && !plan.hasProfile)
        #expect(try !record("kill-host", choice).mayLoseWrites)
    }

    @Test(arguments: [("kill-host", false, true), ("kill-host", true, false), ("switchover", false, false)])
    func aDivergedMemberMayBeCopiedOnlyWithoutRewinds(name: String, rewinds: Bool, isJustified: Bool) throws {
        let mark = RunRecord.Mark(
            at: 0, member: "pg1", rule: "rejoin.clone", text: "", facts: #"{"leader_timeline":2}"#)
        #expect(Cost.all(in: [mark], of: try fault(name), rewinds: rewinds).map(\.isJustified) == [isJustified])
    }

    @Test func aFaultLacksOnlyTheSettingThatItNames() {
        for fault in Catalogue.all {
            let (settings, omitted) = (RunSettings(playbook, for: fault), fault.omission?.feature)
            #expect(settings.isSynchronous == (omitted != .synchronousMode), "\(fault.name)")
            #expect((settings.failsafe != .off) == (omitted != .failsafeMode), "\(fault.name)")
            #expect((settings.takeoverAfter != nil) == (omitted == nil || omitted == .failsafeMode), "\(fault.name)")
            #expect(settings.archive != .none, "\(fault.name)")
            if fault.title.hasSuffix("failsafe_mode off") { #expect(settings.failsafe == .off, "\(fault.name)") }
        }
    }

    @Test func theOptionSynchronousAppliesToEveryFault() throws {
        let choice = try FaultCampaign.parse(["--synchronous", "true"]).choice
        #expect(Catalogue.all.allSatisfy { RunSettings(choice, for: $0).synchronousMode == "true" })
    }

    @Test func onlyFaultsWithTheSameSettingsShareACluster() {
        let batches = Campaign.batches(of: Catalogue.all, playbook)
        #expect(batches.joined().map(\.name).sorted() == Catalogue.all.map(\.name).sorted())
        for batch in batches { #expect(Set(batch.map { RunSettings(playbook, for: $0) }).count == 1) }
        #expect(Campaign.batches(of: Catalogue.all, patroni).count == Fault.Setting.allCases.count)
    }

    @Test func theShortListTakesTheStoreAwayFromThePlaybooksCluster() throws {
        let fault = try fault("kill-store")
        #expect(fault.isShort && fault.hitsOnlyStore && fault.omission == nil)
    }

    @Test func onlyAnAsynchronousFailoverMayLoseWrites() throws {
        #expect(try !record("kill-host", playbook).mayLoseWrites)
        #expect(try !record("stop-host-1.1", playbook).mayLoseWrites)
        #expect(try !record("switchover", patroni).mayLoseWrites)
        var asynchronous = try record("kill-host", patroni)
        #expect(asynchronous.mayLoseWrites)
        asynchronous.leaderAfter = asynchronous.leaderBefore
        #expect(!asynchronous.mayLoseWrites)
    }

    @Test(arguments: ["isolate-primary-3.0", "takeover-lost-host"])
    func aTakeoverExcusesStaleReadsOfTheDeposedLeaderForOneLease(name: String) throws {
        var record = try record(name, playbook)
        #expect(!record.mayReadStale(on: "pg1", at: 3))
        record.marks = [.init(at: 2, member: "pg2", rule: "takeover.end", text: "", facts: #"{"leader":"pg1"}"#)]
        #expect([1, 3, 7].map { record.mayReadStale(on: "pg1", at: $0) } == [false, true, false])
        #expect(!record.mayReadStale(on: "pg2", at: 3))
    }

    @Test(arguments: [
        ("recovery-host", 16.0, true), ("recovery-host", 14, false), ("reboot-host", 16, false),
        ("slow-promotion", 16, false),
    ])
    func onlyALongRecoveryMayBeEnded(name: String, at: Double, isJustified: Bool) throws {
        let mark = RunRecord.Mark(at: at, member: "pg1", rule: "primary.giveWay", text: "", facts: "{}")
        #expect(Cost.all(in: [mark], of: try fault(name), startTimeout: 15).map(\.isJustified) == [isJustified])
    }
}
