import ClusterModel
import HighAvailability
import Logging

/// The line that is logged in each loop, in Patroni's words, because monitoring looks for it.
///
/// Decisions are logged when they change. This line repeats the current state: `no action. I am (pg1), the leader with
/// the lock`, or why nothing happens.
struct LoopLine {
    /// The last few different states, the current one last.
    private var recent: [HAMachine.Standing] = []
    private var saidAt = Instant.distantPast

    /// The line to write now, if one is due.
    mutating func due(
        _ new: HAMachine.Standing?, at now: Instant, every loop: Duration, deduplicates: Bool
    ) -> (level: Logger.Level, text: String)? {
        guard let new else { return nil }
        if new != recent.last {
            // A member that waits may repeat a few steps. If each of them put the line off, it would never be due.
            let isRepeated = !new.isQuiet && recent.contains(new)
            recent = new.isQuiet ? [new] : recent.filter { $0 != new }.suffix(7) + [new]
            if !isRepeated {
                saidAt = now
                // Non-routine decisions have already been logged.
                return new.isQuiet ? (.info, new.text) : nil
            }
        }
        guard now >= saidAt + loop else { return nil }
        saidAt = now
        if new.isQuiet, deduplicates { return nil }
        return (new.isWarning ? .warning : .info, new.text)
    }

    /// When to ask for the next line.
    func next(every loop: Duration, at now: Instant) -> Instant {
        saidAt + loop > now ? saidAt + loop : now + loop
    }
}
