import ClusterModel
import HighAvailability
import Synchronization
import SystemServices

extension Instant {
    /// All agents of a host have the same clock. Without this, they would all start their checks in the same moment.
    private static let phase = Int64.random(in: 0..<10_000_000_000)

    /// The next instant of this agent's rhythm with that interval. Periodic work that waits for it shares one wake-up.
    func next(multipleOf interval: Duration) -> Instant {
        let step = interval.nanosecondsClamped
        return Instant(nanoseconds: ((nanoseconds + Self.phase) / step + 1) * step - Self.phase)
    }
}

/// When periodic work runs. On an idle server, waking up costs more than the work, so all of it follows the health checks.
extension Agent {
    /// Waits for the next round. Returns false if the task is cancelled.
    ///
    /// - Parameter isNeeded: whether the work must keep its interval even on an idle server.
    func nextRound(every interval: Duration = .seconds(2), isNeeded: Bool) async -> Bool {
        let soonest = SystemClock.now().next(multipleOf: interval)
        if !isNeeded, health.withLock({ $0.ledger.isIdle }) { await rest(until: soonest + .seconds(30)) }
        return await machineThread.sleep(until: soonest)
    }

    /// Sleeps until the first of all resting tasks is due, or until `endRest`.
    func rest(until instant: Instant) async {
        if restAlarm.isFinished { restAlarm = OneShot() }
        await machineThread.sleep(until: instant, or: restAlarm)
    }

    func endRest() {
        restAlarm.finish(())
    }
}
