import ClusterModel

/// How this member's data relates to a remote cluster's.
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
    ///   - own: the history of our timeline; nil if it is not known.
    init(
        timeline: Timeline, isMadeHere: Bool = false, position: LSN, history own: TimelineHistory?,
        to theirs: UpstreamFacts
    ) {
        let mine = own?.rows ?? []
        func isOther(_ row: TimelineHistory.Row) -> Bool {
            theirs.history.rows.contains { $0.timeline == row.timeline && $0.switchLSN != row.switchLSN }
        }
        if theirs.timeline == timeline, isMadeHere, theirs.isInRecovery == false {
            // Both may even have left the timeline before at the same position.
            self = .twin("both clusters have a primary on a timeline \(timeline) of their own")
            return
        }
        if theirs.timeline == timeline, own != nil {
            let isSame = mine.elementsEqual(theirs.history.rows) {
                $0.timeline == $1.timeline && $0.switchLSN == $1.switchLSN
            }
            guard isSame else {
                self = .twin("both clusters created a timeline \(timeline)")
                return
            }
        }
        if let row = mine.first(where: isOther) {
            self = .diverged("its timeline \(row.timeline) ended at a different position")
            return
        }
        // A standby may report an old timeline for a while, and may be behind.
        let isPrimary = theirs.isInRecovery == false
        if theirs.timeline < timeline {
            self =
                isPrimary ? .diverged("its timeline does not descend from this member's timeline \(timeline)") : .fits
        } else if theirs.timeline == timeline {
            self =
                isPrimary && position > theirs.position
                ? .diverged("this member's WAL goes beyond that server's") : .fits
        } else if let end = theirs.history.rows.last(where: { $0.timeline == timeline })?.switchLSN {
            self =
                position > end
                ? .diverged("this member's WAL goes beyond the end of timeline \(timeline) at \(end)") : .fits
        } else {
            self = .diverged("this member's timeline \(timeline) is not in its history")
        }
    }

    var text: String {
        switch self {
        case .fits: ""
        case .diverged(let why), .twin(let why): why
        }
    }
}
