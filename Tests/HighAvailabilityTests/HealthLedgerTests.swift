import ClusterModel
import Testing

@testable import HighAvailability

struct HealthLedgerTests {
    private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: (1000 + milliseconds) * 1_000_000) }

    /// A ledger after one round in which everything has succeeded, and with the second round begun at 0.
    private func begun() -> HealthLedger {
        var ledger = HealthLedger()
        ledger.watch(server: 7, disks: ["/wal": true, "/space": false], at: at(-500))
        _ = ledger.begin(at: at(-500))
        ledger.connectionEnded(isAnswered: true, at: at(-490))
        ledger.sessionEnded(.answered(flushed: LSN(100), isAwaited: false), at: at(-490))
        for path in ["/wal", "/space"] { ledger.writeEnded(in: path, error: nil, at: at(-490)) }
        _ = ledger.begin(at: at(0))
        return ledger
    }

    private func troubles(_ ledger: HealthLedger, at time: Int64) -> [HealthReport.Trouble] {
        ledger.report(at: at(time)).findings.map(\.trouble)
    }

    @Test func `overdue checks are reported and not begun again, but a slow query is no finding`() {
        var ledger = begun()
        #expect(troubles(ledger, at: 499).isEmpty)
        #expect(troubles(ledger, at: 500) == [.writeHangs("/space"), .writeHangs("/wal"), .noAnswer])
        #expect(ledger.begin(at: at(600)) == [.activity])
    }

    @Test func `WAL that is flushed shows progress of its own disk only`() {
        var ledger = begun()
        ledger.connectionEnded(isAnswered: true, at: at(10))
        ledger.sessionEnded(.answered(flushed: LSN(200), isAwaited: true), at: at(700))
        #expect(ledger.report(at: at(800)).findings.map(\.progressedAt) == [.distantPast, at(700)])
    }

    @Test func `awaited WAL counts from the first check without progress`() {
        var ledger = begun()
        ledger.watch(server: 7, disks: nil, at: at(0))
        for time in [Int64(300), 600] {
            ledger.connectionEnded(isAnswered: true, at: at(10))
            ledger.sessionEnded(.answered(flushed: LSN(100), isAwaited: true), at: at(time))
            _ = ledger.begin(at: at(time))
        }
        #expect(ledger.report(at: at(700)).findings == [.init(.walNotFlushed, since: at(0), checkedAt: at(300))])
        ledger.sessionEnded(.answered(flushed: LSN(101), isAwaited: true), at: at(700))
        #expect(troubles(ledger, at: 700).isEmpty)
    }

    @Test func `a read-only disk stays on the list`() {
        var ledger = begun()
        ledger.connectionEnded(isAnswered: true, at: at(10))
        ledger.writeEnded(in: "/space", error: nil, at: at(10))
        ledger.writeEnded(in: "/wal", error: "Read-only file system", at: at(10))
        ledger.watch(server: nil, disks: ["/space": false], at: at(100))
        #expect(troubles(ledger, at: 900) == [.writeFails("/wal", error: "Read-only file system")])
    }

    @Test(arguments: [false, true])
    func `a postmaster that never answered the check is blamed unless the session works`(
        hasSession: Bool
    ) {
        var ledger = HealthLedger()
        ledger.watch(server: 7, disks: nil, at: at(0))
        _ = ledger.begin(at: at(0))
        ledger.connectionEnded(isAnswered: false, at: at(10))
        ledger.sessionEnded(hasSession ? .answered(flushed: nil, isAwaited: false) : .noAnswer, at: at(10))
        #expect(troubles(ledger, at: 9000) == (hasSession ? [] : [.noAnswer]))
    }

    @Test(arguments: [
        (SessionCheck.refused, Int64(-500)), (.noAnswer, -500), (.recovering, -500),
        (.shuttingDown(flushed: nil), -500),
        (.shuttingDown(flushed: LSN(300)), 0), (.answered(flushed: LSN(100), isAwaited: false), 0),
    ])
    func `the flush position is as old as the last check that has shown it`(result: SessionCheck, since: Int64) {
        var ledger = begun()
        ledger.sessionEnded(result, at: at(100))
        #expect(ledger.report(at: at(100)).flushedAt == at(since))
    }

    @Test(arguments: [(LoginCheck.passed, 8), (.refused, 2), (.failed("no memory"), 36)])
    func `logins are rare, and rarer after a refusal, unless they fail`(result: LoginCheck, count: Int) {
        var ledger = HealthLedger()
        ledger.watch(server: 7, disks: nil, at: at(0))
        var logins = 0
        for round in Int64(1)...40 {
            if ledger.begin(at: at(round * 250)).contains(.login) {
                logins += 1
                ledger.loginEnded(result, at: at(round * 250))
            }
        }
        #expect(logins == count)
        #expect(
            troubles(ledger, at: 10_000).filter { $0 != .noAnswer }
                == (count == 36 ? [.loginFails(error: "no memory")] : []))
    }

    @Test(arguments: [false, true]) func `a session waits for a tablespace only as long as it does not run`(runs: Bool)
    {
        var ledger = HealthLedger()
        ledger.watch(server: 7, disks: ["/data/pg_tblspc/1": false], at: at(0))
        _ = ledger.begin(at: at(0))
        for step in Int64(1)...3 {
            _ = ledger.begin(at: at(step * 500))
            let sleeps = runs ? UInt64(step) : 1
            ledger.activityEnded(
                ServerActivity(postmaster: 0, recovery: 0, waitingSessions: [9: sleeps]), at: at(step * 500))
        }
        #expect(ledger.report(at: at(1500)).findings.first?.awaitedSince == at(runs ? 1500 : 500))
    }

    @Test(arguments: [false, true]) func `only the recovery's own work is progress, not that of refusing clients`(
        advances: Bool
    ) {
        var ledger = begun()
        ledger.watch(server: 7, disks: nil, at: at(0))
        for step in UInt64(0)...2 {
            ledger.connectionEnded(isAnswered: true, at: at(10))
            ledger.sessionEnded(.recovering, at: at(Int64(step) * 300))
            ledger.activityEnded(
                ServerActivity(postmaster: step * 20, recovery: advances ? step : 0), at: at(Int64(step) * 300))
            _ = ledger.begin(at: at(Int64(step) * 300))
        }
        #expect(troubles(ledger, at: 700) == [.recovering])
        #expect(ledger.report(at: at(700)).findings.map(\.progressedAt) == [advances ? at(600) : .distantPast])
    }
}
