import ClusterModel
import Testing

@testable import OperatorCLI

@Suite struct SlotWarningReportTests {
    private let warning = SlotWarning(slot: "orders", .mayBeAhead, timeline: Timeline(5), position: LSN(0x400_0060))

    private func warnedCluster() -> FakeCluster {
        let fake = FakeCluster.three()
        var cluster = FakeCluster.cluster()
        cluster["x_matriarch"] = ["slot_warnings": [warning.json]]
        fake.answer("GET /cluster", JSONValue.object(cluster).serialized())
        return fake
    }

    @Test func listShowsTheWarningBelowTheUnchangedTable() async {
        let (plain, warned) = (FakeCluster.three(), warnedCluster())
        #expect(await plain.run("list", url) == 0)
        #expect(await warned.run("list", url) == 0)
        #expect(
            warned.output == plain.output + """
                 The client of the logical slot orders may have received changes that were lost in the failover to timeline 5 at 0/4000060.
                   If so, it skips newer changes and must be resynchronized.
                   A subscriber is affected if remote_lsn in pg_replication_origin_status was beyond 0/4000060 before it reconnected.
                   If that is no longer known, compare its data with the primary's.
                   See docs/tasks/logical-replication.md. To dismiss this warning, run `matriarch flush --cluster demo --url http://10.0.0.1:8008 slot-warning --slot orders`.

                """)
    }

    @Test func jsonHasTheWarningInTheLeadersRowAndTSVIsUnchanged() async throws {
        let json = warnedCluster()
        #expect(await json.run("list", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(json.output).array)
        #expect(rows.map { SlotWarning.all(in: $0["Slot warnings"]) } == [[warning], [], []])
        let (plain, warned) = (FakeCluster.three(), warnedCluster())
        #expect(await plain.run("list", "-f", "tsv", url) == 0)
        #expect(await warned.run("list", "-f", "tsv", url) == 0)
        #expect(warned.output == plain.output)
    }

    @Test func flushAsksTheLeaderToDismissAnExistingWarning() async {
        let fake = warnedCluster()
        fake.answer("DELETE /slot-warning?slot=orders", "warning dismissed")
        #expect(await fake.run("flush", url, "slot-warning", "--slot", "other") != 0)
        #expect(await fake.run("flush", url, "slot-warning", "--slot", "orders") == 0)
        #expect(fake.changes == ["DELETE http://10.0.0.1:8008/slot-warning?slot=orders"])
    }
}
