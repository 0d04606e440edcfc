package import ClusterModel

/// The handover to a successor, on the leader, and what remains of it until that one leads.
package struct Succession: Hashable, Sendable {
    package private(set) var handover: Handover?
    /// What the other members are told of the handover. It stays until another member leads.
    package private(set) var notice: HandoverNotice?
    /// The transaction that releases the leader key.
    private var releasing: Releasing?
    /// When this member released the leader key to take it again, because its switchover had failed.
    private(set) var tookBackAt: Instant = .distantPast
    /// When this member last released the leader key to a candidate.
    private(set) var handedOverAt: Instant = .distantPast
    /// A phase change of the handover that the table of legal transitions does not allow; nil if there was none.
    private(set) var illegalTransition: String?

    private struct Releasing: Hashable, Sendable {
        var id: EffectID
        /// `/sync` after it.
        var sync: SyncState
        /// The version of `/sync`; nil if the transaction writes that key, or there is none.
        var syncVersion: EntryVersion?
        var writesSync: Bool
    }

    package init() {}

    private mutating func enter(_ next: Handover.Phase) {
        guard let phase = handover?.phase else { return }
        illegalTransition = illegalTransition ?? phase.objection(to: next)
        if phase.name != next.name { handover?.advance = nil }
        handover?.phase = next
    }

    mutating func forgetIllegalTransition() {
        illegalTransition = nil
    }

    mutating func beginHandover(
        to candidate: String?, isLeaving: Bool, _ request: FailoverRequest?, at now: Instant
    ) {
        handover = Handover(
            phase: .choosing(since: now), candidate: candidate, candidates: [], isLeaving: isLeaving, request: request)
        notice = nil
    }

    mutating func askedAgain(at now: Instant) {
        handover?.askedAgainAt = now
    }

    mutating func choose(
        _ candidates: [String], notice: HandoverNotice?, position: LSN?, checkpoint: EffectID, at now: Instant
    ) {
        if handover?.position == nil { handover?.position = position }
        handover?.candidates = candidates
        handover?.chosenAt = now
        self.notice = notice
        enter(.checkpointing(checkpoint, since: now))
    }

    mutating func prepare(at now: Instant) {
        enter(.preparing(since: now))
    }

    mutating func prepared() {
        handover?.lap = .prepared(checkpoints: [])
    }

    /// The candidate has so many bytes left to replay or to receive. The first figure of a phase is no progress yet.
    mutating func note(left: UInt64, at now: Instant) {
        guard handover?.advance.map({ left < $0.left }) ?? true else { return }
        let at = handover?.advance == nil ? .distantPast : now
        handover?.advance = Handover.Advance(left: left, at: at)
    }

    mutating func giveUpCandidate() {
        handover?.isCandidateStuck = true
    }

    mutating func checkpointed(after time: Duration) {
        if case .prepared(let times)? = handover?.lap { handover?.lap = .prepared(checkpoints: times + [time]) }
    }

    mutating func checkpointAgain(_ id: EffectID, at now: Instant) {
        enter(.checkpointing(id, since: now))
    }

    mutating func ask(_ id: EffectID, at now: Instant) {
        enter(.asking(id, since: now))
    }

    /// The hooks may have taken long, so the candidates are asked again.
    mutating func allow(at now: Instant) {
        handover?.lap = .afterHooks
        enter(.choosing(since: now))
    }

    mutating func stop(at now: Instant) {
        notice?.final = nil
        enter(.stopping(since: now))
    }

    /// Waits until a candidate has received everything up to `final`.
    mutating func confirm(final: LSN, at now: Instant) {
        notice?.final = final
        enter(.confirming(final: final, since: now, askedAt: now))
    }

    mutating func askedCandidate(at now: Instant) {
        guard case .confirming(let final, let since, _)? = handover?.phase else { return }
        enter(.confirming(final: final, since: since, askedAt: now))
    }

    mutating func release(droppingRequest: Bool = false) {
        handover?.dropsRequest = droppingRequest
        enter(.releasing)
    }

    mutating func noteHandedOver(at now: Instant) {
        if handover?.candidates.isEmpty == false { handedOverAt = now }
    }

    mutating func takeBack(at now: Instant) {
        tookBackAt = now
        withdrawNotice()
        release(droppingRequest: true)
    }

    mutating func releases(by id: EffectID, heirs: SyncState?, _ view: ClusterView) {
        releasing = Releasing(
            id: id, sync: heirs ?? view.sync, syncVersion: heirs == nil ? view.syncVersion : nil,
            writesSync: heirs != nil)
    }

    /// The leader key is free. The notice tells the candidate, which is faster than the store.
    mutating func released(by id: EffectID, _ versions: WrittenVersions) {
        guard let releasing, releasing.id == id, let status = versions.status,
            !releasing.writesSync || versions.sync != nil
        else { return }
        notice?.release = HandoverNotice.Release(
            statusVersion: status, sync: releasing.sync, syncVersion: versions.sync ?? releasing.syncVersion)
    }

    mutating func withdrawNotice() {
        notice = nil
    }

    mutating func endHandover() {
        // A view may show the free key before the store has answered the release. The candidate must stay prepared then.
        if let handover, handover.phase != .releasing { notice = nil }
        handover = nil
    }
}
