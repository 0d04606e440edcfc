import ClusterModel

/// How much WAL this member's server had at the last sample and, on a synchronous primary, how much its standbys have
/// confirmed. The leader publishes that as the ``AcknowledgedPosition``.
package struct Confirmations: Hashable, Sendable {
    /// The position of the server when this agent last saw it running.
    private(set) var reached: LSN?
    private var timeline: Timeline?
    private var acknowledged: LSN?
    /// By member, this one included.
    private var confirmed: [String: LSN] = [:]

    package init() {}

    /// - Parameter leader: this member's name, if it leads in a synchronous mode.
    mutating func note(_ sample: PostgresSample, _ synchrony: Synchrony, leader: String?) {
        let isPrimary = leader != nil && !sample.isInRecovery
        if !isPrimary || sample.timeline != timeline || sample.position < reached ?? .zero { self = Confirmations() }
        reached = sample.position
        guard isPrimary, let leader, let written = synchrony.written else { return }
        timeline = sample.timeline
        let me = SynchronousNames.fold(leader)
        raise(me, to: sample.position)
        let named = Set(written.folded.map(StandbyLogin.memberName))
        confirmed = confirmed.filter { $0.key == me || named.contains($0.key) }
        if written.number == 0 { return acknowledged = confirmed[me] }
        // While the value changes, a standby that is going to be elected may lack what another one confirms.
        guard synchrony.proof == .done else { return }
        for (login, senders) in StandbyLogins(sample.senders, named: written.folded).senders {
            guard synchrony.caughtUp.contains(login), senders.count == 1, let sender = senders.first,
                sender.state == "streaming", let flushed = sender.flushLSN.map({ min($0, sample.position) })
            else { continue }
            raise(StandbyLogin.memberName(login), to: flushed, replayed: sender.replayLSN)
        }
        let positions = confirmed.filter { $0.key != me }.values.sorted(by: >)
        guard positions.count >= written.number else { return }
        acknowledged = max(acknowledged ?? .zero, positions[written.number - 1])
    }

    /// The data may have been replaced while PostgreSQL was down.
    mutating func forgetServer() {
        self = Confirmations()
    }

    /// Only the end of a WAL record counts, because a server that restarts discards an incomplete one. WAL is flushed and
    /// sent up to the end of either a record or a page, and replayed up to the end of a record.
    private mutating func raise(_ name: String, to flushed: LSN, replayed: LSN? = nil) {
        let mayBePageEnd = flushed.bytes.isMultiple(of: Self.smallestPage)
        guard let end = mayBePageEnd ? replayed.map({ min($0, flushed) }) : flushed else { return }
        confirmed[name] = max(confirmed[name] ?? .zero, end)
    }

    private static let smallestPage: UInt64 = 1024

    /// What the leader publishes after `known`. No position goes back, and that of an earlier timeline stays until a commit
    /// was acknowledged on this one.
    ///
    /// - Parameter sync: who may lead next. Other members' positions are dropped.
    func record(after known: AcknowledgedPosition?, _ sync: SyncState, system: String?) -> AcknowledgedPosition? {
        let earlier = known?.timeline == timeline ? known : nil
        guard let system, let timeline, let position = [acknowledged, earlier?.position].compactMap(\.self).max()
        else { return known }
        let all = confirmed.merging(earlier?.confirmed ?? [:], uniquingKeysWith: max)
        return AcknowledgedPosition(
            systemIdentifier: system, timeline: timeline, position: position,
            confirmed: all.filter { sync.admits($0.key) })
    }
}
