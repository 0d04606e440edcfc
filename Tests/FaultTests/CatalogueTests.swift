import ClusterHarness
import TestServers
import Testing

@testable import fault_campaign

@Suite struct CatalogueTests {
    @Test func everyFaultHasANameOfItsOwn() {
        let names = Catalogue.all.map(\.name)
        #expect(Set(names).count == names.count)
        #expect(names.allSatisfy { name in name.allSatisfy { $0.isLetter || $0.isNumber || "-._".contains($0) } })
    }

    @Test func everyGroupIsThereAndTheShortListIsShort() {
        #expect(Set(Catalogue.all.map(\.group)) == Set(Fault.Group.allCases))
        #expect((10...22).contains(Catalogue.short.count))
        #expect(Catalogue.all.count > 120)
    }

    @Test(arguments: [
        ("kill-successor", "PostgreSQL exited during the promotion", 0),
        ("kill-successor", "PostgreSQL is still in recovery", 1),
        ("kill-host", "PostgreSQL exited during the promotion", 1),
    ])
    func onlyALostSuccessorExcusesAnExitDuringAPromotion(name: String, failure: String, unjustified: Int) throws {
        let mark = RunRecord.Mark(
            at: 0, member: "pg2", rule: "promote.repeat", text: "", facts: #"{"failure":"\#(failure)"}"#)
        let costs = Cost.all(in: [mark], of: try #require(Catalogue.named([name]).first))
        #expect(costs.count { !$0.isJustified } == unjustified)
    }

    @Test func onlyTheResidualRisksPromiseNothing() {
        for fault in Catalogue.all {
            #expect((fault.promise == .nothing) == (fault.group == .residual), "\(fault.name)")
        }
    }

    @Test func stallsHaveTheLimitAndOnlyOneIsInTheShortList() throws {
        let faults = try Catalogue.named(["stall-*", "steady-*"])
        #expect(faults.filter { $0.isShort }.map { $0.name } == ["stall-server"])
        for fault in faults {
            #expect(fault.setting.hasStallLimit, "\(fault.name)")
            // Otherwise it would fail without root, instead of being left out.
            #expect(fault.needs.contains(.loopDisks) == fault.setting.hasLoopDisks, "\(fault.name)")
        }
    }

    @Test func oldSessionsDoNotHideThatNewConnectionsFail() throws {
        let old = Acknowledgement(member: "a", writer: "a", number: 1, timeline: 1, sent: 1, acknowledged: 2)
        var new = old
        new.isOnNewConnection = true
        for fault in try Catalogue.named(["stall-postmaster", "stall-smart-shutdown"]) {
            #expect(!fault.showsService(old))
            #expect(fault.showsService(new))
        }
        for fault in try Catalogue.named(["stall-server"]) { #expect(fault.showsService(old)) }
    }

    @Test func namesAreFoundAloneAndByTheirBeginning() throws {
        #expect(try Catalogue.named(["switchover"]).map(\.name) == ["switchover"])
        #expect(try Catalogue.named(["stop-agent-*"]).count >= Catalogue.lengths.count)
        #expect(throws: SystemFailure.self) { try Catalogue.named(["no-such-fault"]) }
    }
}
