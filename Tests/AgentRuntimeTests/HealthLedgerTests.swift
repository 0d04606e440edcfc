import ClusterModel
import HighAvailability
import Testing

@testable import AgentRuntime
@testable import PostgresControl

struct HealthLedgerTests {
    private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: (1000 + milliseconds) * 1_000_000) }

    /// A ledger after one round in which everything has succeeded, and with the second round begun at 0.
    private func begun() -> HealthLedger {
        var ledger = HealthLedger()
        ledger.watch(server: 7, disks: ["/wal": true, "/space": false], at: at(-500))
        _ = ledger.begin(at: at(-500))
        ledger.connectionEnded(isAnswered: true)
        ledger.sessionEnded(.answered(flushed: LSN(100), isAwaited: false), at: at(-490))
        for path in ["/wal", "/space"] { ledger.writeEnded(in: path, .written) }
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
        ledger.connectionEnded(isAnswered: true)
        ledger.sessionEnded(.answered(flushed: LSN(200), isAwaited: true), at: at(700))
        #expect(ledger.report(at: at(800)).findings.map(\.progressedAt) == [.distantPast, at(700)])
    }

    @Test func `awaited WAL counts from the first check without progress`() {
        var ledger = begun()
        ledger.watch(server: 7, disks: nil, at: at(0))
        for time in [Int64(300), 600] {
            ledger.connectionEnded(isAnswered: true)
            ledger.sessionEnded(.answered(flushed: LSN(100), isAwaited: true), at: at(time))
            _ = ledger.begin(at: at(time))
        }
        #expect(ledger.report(at: at(700)).findings == [.init(.walNotFlushed, since: at(0), checkedAt: at(300))])
        ledger.sessionEnded(.answered(flushed: LSN(101), isAwaited: true), at: at(700))
        #expect(troubles(ledger, at: 700).isEmpty)
    }

    @Test func `a full disk is no stall, and a read-only one stays on the list`() {
        var ledger = begun()
        ledger.connectionEnded(isAnswered: true)
        ledger.writeEnded(in: "/space", .notPossible("No space left on device"))
        ledger.writeEnded(in: "/wal", .failed("Read-only file system"))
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
        ledger.connectionEnded(isAnswered: false)
        ledger.sessionEnded(hasSession ? .answered(flushed: nil, isAwaited: false) : .noAnswer, at: at(10))
        #expect(troubles(ledger, at: 9000) == (hasSession ? [] : [.noAnswer]))
    }

    @Test(arguments: [SessionCheck.refused, .noAnswer])
    func `without a session, the flush position of a server that accepts connections is unknown`(result: SessionCheck) {
        var ledger = begun()
        ledger.connectionEnded(isAnswered: true)
        ledger.sessionEnded(result, at: at(100))
        #expect(ledger.report(at: at(100)).hasUnseenWrites)
    }

    @Test func `writes after the session was lost make the flush position unreliable until it is seen again`() {
        var ledger = begun()
        ledger.connectionEnded(isAnswered: false)
        ledger.sessionEnded(.noAnswer, at: at(100))
        for bytes in [UInt64(10), 20, 20] {
            _ = ledger.begin(at: at(200))
            ledger.activityEnded(ServerActivity(postmaster: 0, recovery: 0, written: [9: bytes]), at: at(200))
        }
        #expect(ledger.report(at: at(300)).hasUnseenWrites)
        ledger.sessionEnded(.shuttingDown(flushed: LSN(300)), at: at(400))
        let report = ledger.report(at: at(400))
        #expect(!report.hasUnseenWrites && report.flushed == LSN(300) && report.advancedAt == at(400))
    }

    @Test(arguments: [false, true]) func `only the recovery's own work is progress, not that of refusing clients`(
        advances: Bool
    ) {
        var ledger = begun()
        ledger.watch(server: 7, disks: nil, at: at(0))
        for step in UInt64(0)...2 {
            ledger.connectionEnded(isAnswered: true)
            ledger.sessionEnded(.recovering, at: at(Int64(step) * 300))
            ledger.activityEnded(
                ServerActivity(postmaster: step * 20, recovery: advances ? step : 0), at: at(Int64(step) * 300))
            _ = ledger.begin(at: at(Int64(step) * 300))
        }
        #expect(troubles(ledger, at: 700) == [.recovering])
        #expect(ledger.report(at: at(700)).findings.map(\.progressedAt) == [advances ? at(600) : .distantPast])
    }
}
