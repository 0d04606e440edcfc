import ClusterModel

/// The members whose keys have just left the store. A standby's key is missing for a moment whenever it opens another session, as
/// after a change of `ttl` or of the store. If it goes on streaming, it stays synchronous.
struct ReturningStandbys: Hashable, Sendable {
    private struct Absence: Hashable, Sendable {
        var member: Member
        var since: Instant
        var isChangingStores = false
    }

    private var absences: [Absence] = []

    /// A member that a view still lacks after this time has left.
    static let patience: Duration = .seconds(5)

    var members: [Member] { absences.map(\.member) }

    /// Whether members have yet to follow the leader to another store.
    var isChangingStores: Bool { absences.contains(where: \.isChangingStores) }

    mutating func expectInNewStore(_ members: [Member], at now: Instant) {
        absences = members.map { Absence(member: $0, since: now, isChangingStores: true) }
    }

    mutating func see(_ view: ClusterView, before: ClusterView?) {
        let left = (before?.members ?? []).filter { view.member($0.name) == nil && view.sync.hasVoter($0.name) }
        absences.removeAll { view.member($0.member.name) != nil || view.requestedAt - $0.since >= Self.patience }
        absences += left.map { Absence(member: $0, since: view.requestedAt) }
    }
}
