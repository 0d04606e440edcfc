import ClusterModel
import HighAvailability
import Logging
import PeerClient
import Synchronization
import SystemServices

extension Agent {
    /// Records how long the cluster had no primary, if this word from a member, or from this one, shows a new one.
    nonisolated func watchPrimary(_ word: PeerWord, from name: String, logger: Logger) {
        guard let (timeline, gap) = primaryWatch.withLock({ $0.hear(word, from: name, at: SystemClock.now()) }) else {
            return
        }
        let decision = Decision(primary: name, on: timeline, after: gap, at: SystemClock.wallTime())
        journal.add(decision)
        logger.info("\(decision.line)")
    }
}
