import ClusterModel

/// How this member's data relates to a remote cluster's: what a ``Divergence`` from that cluster's server means.
package enum DataRelation: Hashable, Sendable {
    /// It is an older state of the other's, as far as is known.
    case fits
    /// It has WAL that the other has not. pg_rewind can take it back.
    case diverged(String)
    /// Both have a timeline with this number, but not the same one. pg_rewind does not notice that, and PostgreSQL would
    /// stream one over the other.
    case twin(String)

    /// - Parameters:
    ///   - isMadeHere: whether a member of this cluster was promoted to our timeline.
    ///   - position: how far our data had got before the server was asked.
    ///   - own: the history of our timeline; nil if it is not known.
    init(
        timeline: Timeline, isMadeHere: Bool = false, position: LSN, history own: TimelineHistory?,
        to theirs: UpstreamFacts
    ) {
        let isPrimary = theirs.isInRecovery == false
        let hasSameNumber = theirs.timeline == timeline
        if hasSameNumber, isMadeHere, isPrimary {
            // Both may even have left the timeline before at the same position.
            self = .twin("both clusters have a primary on a timeline \(timeline) of their own")
            return
        }
        let data = WALPath(timeline: timeline, position: position, history: own)
        switch Divergence(of: data, from: WALPath(theirs)) {
        case nil:
            self = .fits
        case .otherSwitchpoint? where hasSameNumber, .otherAncestors? where hasSameNumber:
            self = .twin("both clusters created a timeline \(timeline)")
        case .otherSwitchpoint(_, let ancestor)?:
            self = .diverged("its timeline \(ancestor) ended at a different position")
        case .otherTimeline?, .otherAncestors?:
            self = .diverged("this member's timeline \(timeline) is not in its history")
        case .beyond(_, let end)?:
            self = .diverged("this member's WAL goes beyond the end of timeline \(timeline) at \(end)")
        // A standby may report an old timeline for a while, and may be behind.
        case .laterTimeline?:
            self =
                isPrimary ? .diverged("its timeline does not descend from this member's timeline \(timeline)") : .fits
        case .ahead?:
            self = isPrimary ? .diverged("this member's WAL goes beyond that server's") : .fits
        }
    }

    var text: String {
        switch self {
        case .fits: ""
        case .diverged(let why), .twin(let why): why
        }
    }
}
