import CLeaseGuard
import Testing

/// When the guard signals the processes that a postmaster has left. Times are milliseconds after its end.
@Suite struct LeftoverRulesTests {
    struct Row {
        var hasFailed = true
        var isStopping = false
        /// The lease's Q. Its K is 100 ms later.
        var deadline: Int64?
        var quit: Int64
        var kill: Int64
    }

    @Test(arguments: [
        Row(hasFailed: false, quit: 0, kill: 150), Row(quit: 300, kill: 450), Row(deadline: 5000, quit: 300, kill: 450),
        Row(deadline: 310, quit: 300, kill: 410), Row(deadline: 290, quit: 0, kill: 150),
        Row(deadline: 10, quit: 0, kill: 110), Row(isStopping: true, quit: 0, kill: 150),
    ])
    func `the logging collector of a failed postmaster gets time, but never beyond a deadline`(row: Row) {
        let millisecond: Int64 = 1_000_000
        var rules = mg_rules()
        rules.life = MG_RUNNING
        rules.stopping = row.isStopping
        rules.kill_at = 500 * millisecond
        if let deadline = row.deadline {
            rules.lease.armed = true
            rules.lease.quit = deadline * millisecond
            rules.lease.kill = (deadline + 100) * millisecond
        }
        let orders = (0...Int64(500)).map { time in
            var event = mg_event()
            event.kind = time == 0 ? MG_EVENT_POSTMASTER_ENDED : MG_EVENT_TIME
            event.now = time * millisecond
            event.has_failed = row.hasFailed
            return mg_rules_take(&rules, &event)
        }
        #expect(orders.firstIndex { $0.quits } == Int(row.quit))
        #expect(orders.firstIndex { $0.kills } == Int(row.kill))
    }
}
