import ClusterModel
import Testing

@testable import HighAvailability

/// How often each check runs in ten minutes, with the default interval of 2 s.
struct CheckScheduleTests {
    private typealias Check = HealthLedger.Check

    /// Returns the seconds at which each check began. Probes take `took`, and `session` gives the answer at a second.
    private func run(took: Duration = .milliseconds(5), ownLogins: Set<Int64> = [], _ session: (Int64) -> SessionCheck)
        -> [Check: [Int64]]
    {
        var ledger = HealthLedger()
        var begun: [Check: [Int64]] = [:]
        for second in stride(from: Int64(0), to: 600, by: 2) {
            let now = Instant(nanoseconds: (1000 + second) * 1_000_000_000)
            ledger.watch(server: 7, disks: ["/wal": true, "/space": false], every: .seconds(2), at: now)
            if ownLogins.contains(second) { ledger.loginPassed(at: now) }
            let checks = ledger.begin(at: now)
            for check in checks {
                begun[check, default: []].append(second)
                switch check {
                case .connection: ledger.connectionEnded(isAnswered: true, at: now + took)
                case .login: ledger.loginEnded(.passed, at: now + took)
                case .disk(let path): ledger.writeEnded(in: path, error: nil, at: now + took)
                case .session: ledger.sessionEnded(session(second), at: now)
                case .activity: Issue.record("no check fails")
                }
            }
        }
        return begun
    }

    private func answer(flushed: Int64 = 0, work: Int64 = 0, newest: Int64 = 0, wakeUps: Int64 = 0) -> SessionCheck {
        .answered(
            flushed: LSN(100 + UInt64(flushed)), isAwaited: false,
            use: ServerUse(work: "\(work)", newestSession: newest, wakeUps: UInt64(wakeUps)))
    }

    private func counts(_ begun: [Check: [Int64]]) -> [Int] {
        [Check.session, .disk("/wal"), .disk("/space"), .connection, .login].map { begun[$0]?.count ?? 0 }
    }

    @Test func `an idle server starts almost no process`() {
        #expect(counts(run { _ in answer() }) == [61, 61, 61, 3, 1])
    }

    @Test func `a single WAL record causes neither a connection nor a login, but continued work does`() {
        #expect(counts(run { answer(flushed: $0 / 100) }).suffix(2) == [3, 1])
        #expect(run { answer(flushed: max($0, 100)) }[.login]?.first == 112)
    }

    @Test func `readers prove nothing about the disks and the postmaster`() {
        #expect(counts(run { answer(work: $0) }) == [300, 300, 300, 300, 59])
    }

    @Test func `commits stand for the check of the WAL's disk, and new sessions for that of the postmaster`() {
        #expect(counts(run { answer(flushed: $0, work: $0, newest: $0) }) == [300, 2, 300, 2, 59])
    }

    @Test func `the checks resume as soon as the clients' proofs end`() {
        let begun = run { answer(flushed: min($0, 100), work: $0, newest: min($0, 100)) }
        #expect([Check.disk("/wal"), .connection].map { begun[$0]?.first { $0 > 2 } } == [104, 104])
    }

    @Test func `the agent's other new sessions stand for the check of a login, until they end`() {
        let begun = run(ownLogins: Set(stride(from: 4, through: 94, by: 10))) { answer(work: $0) }
        #expect(begun[.login]?.first == 106)
    }

    @Test func `slow probes back off`() {
        #expect(counts(run(took: .milliseconds(1500)) { answer(work: $0) }) == [300, 50, 50, 50, 50])
    }

    @Test func `a postmaster that does not sleep ends the idle state`() {
        let begun = run { second in
            .answered(
                flushed: LSN(100), isAwaited: false,
                use: ServerUse(work: "", newestSession: 0, wakeUps: 0, isPostmasterAsleep: second < 100))
        }
        #expect(begun[.connection]?.first { $0 > 2 } == 104)
    }

    @Test func `attempts to connect that leave no session cause a connection and a login`() {
        let begun = run { answer(wakeUps: $0 < 100 ? $0 / 60 : 3) }
        #expect([Check.connection, .login].map { begun[$0]?.first { $0 > 2 } } == [104, 104])
    }

    @Test(arguments: [(0, nil), (2, 104)] as [(UInt64, Int64?)])
    func `workers of autovacuum cause no login, and do not hide a client`(ofClient: UInt64, login: Int64?) {
        let begun = run { second in
            let ofWorkers = UInt64(second / 4 * 2)
            var use = ServerUse(work: "", newestSession: 0, wakeUps: ofWorkers + (second < 100 ? 0 : ofClient))
            use.launcherWakeUps = ofWorkers
            return .answered(flushed: LSN(100), isAwaited: false, use: use)
        }
        #expect(begun[.login]?.first { $0 < 290 } == login)
    }

    @Test func `the agent rests only while the server is idle and no check is under way`() {
        var ledger = HealthLedger()
        func at(_ second: Int64) -> Instant { Instant(nanoseconds: (1000 + second) * 1_000_000_000) }
        ledger.watch(server: 7, disks: nil, every: .seconds(2), at: at(0))
        for second in [Int64(0), 2, 4] {
            let checks = ledger.begin(at: at(second))
            #expect(ledger.restsUntil == (second == 4 ? at(11) : nil))
            if checks.contains(.connection) { ledger.connectionEnded(isAnswered: true, at: at(second)) }
            if checks.contains(.session) { ledger.sessionEnded(answer(), at: at(second)) }
        }
        #expect(ledger.begin(at: at(5), isSuspect: true).contains(.session))
        #expect(ledger.restsUntil == nil)
    }

    @Test func `of the short stalls of an overloaded host only the first is logged, but each long one`() {
        var health = ServerHealth()
        func isLogged(at second: Int64, lasting seconds: Int64) -> [Bool] {
            let since = Instant(nanoseconds: second * 1_000_000_000)
            let (end, wall) = (since + .seconds(seconds), WallTime(seconds: second))
            let stall = Stall(reason: "slow", since: since, lasted: .seconds(seconds))
            let begin = health.log(stall, limit: .seconds(20), at: end)
            let shown = HealthStatus.Stall(
                reason: "slow", since: wall, lasted: stall.lasted, isExceeded: false, isOwnCheck: false)
            _ = health.show(shown, at: wall)
            defer { _ = health.show(nil, at: wall) }
            return [begin, health.log(nil, limit: .seconds(20), at: end)]
        }
        #expect(isLogged(at: 100, lasting: 1) == [true, true])
        #expect(isLogged(at: 150, lasting: 9) == [false, false])
        #expect(isLogged(at: 200, lasting: 1) == [false, false])
        #expect(isLogged(at: 210, lasting: 10) == [true, true])
        #expect(isLogged(at: 281, lasting: 1) == [true, true])
    }
}
