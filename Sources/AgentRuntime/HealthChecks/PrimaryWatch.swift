import ClusterModel
import HighAvailability
import PeerClient

/// Measures how long the cluster has no primary, with this host's monotonic clock. It influences no decision. Pure.
///
/// The time runs from the last sign of one primary to the first sign of the next, so it is an upper bound.
struct PrimaryWatch {
    private struct Primary {
        var name: String
        var timeline: Timeline
        var lastSignAt: Instant
        /// Whether its latest status says that it is a primary.
        var runs = true
        /// Whether its heartbeats arrive.
        var isHeard = true
    }

    private var primary: Primary?
    /// When the connection to each member last ended. This member may have missed that one's promotion.
    private var disconnected: [String: Instant] = [:]

    /// Returns a new primary, if this member can tell how long there was none.
    mutating func hear(_ word: PeerWord, from name: String, at now: Instant) -> (timeline: Timeline, gap: Duration)? {
        let former = primary
        if var own = primary, own.name == name {
            switch word {
            case .late, .ended, .unsupported: own.isHeard = false
            case .heartbeat, .punctual, .status:
                // A change of the status is sent at once, so an unbroken connection vouches for the time up to it.
                if own.runs, own.isHeard || word == .punctual { own.lastSignAt = now }
                own.isHeard = true
            }
            if case .status = word { own.runs = false }
            primary = own
        }
        if case .ended = word { disconnected[name] = now }
        guard case .status(let status) = word, status.state == .running, status.isInRecovery == false,
            let timeline = status.timeline
        else { return nil }
        // A former primary may not know yet that it was replaced.
        if let former, former.name != name, timeline <= former.timeline, former.runs, former.isHeard { return nil }
        primary = Primary(name: name, timeline: timeline, lastSignAt: now)
        defer { disconnected.removeAll() }
        guard let former, timeline > former.timeline, !former.runs || !former.isHeard,
            disconnected[name].map({ $0 < former.lastSignAt }) ?? true
        else { return nil }
        return (timeline, now - former.lastSignAt)
    }
}
