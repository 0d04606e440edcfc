package import ClusterModel

/// The other members as they describe themselves over their connections to this one.
package struct PeerTable: Hashable, Sendable {
    private var known: [String: PeerStatus] = [:]
    /// When each member was asked for the last answer with a position that it measured for it.
    private var measured: [String: Instant] = [:]
    /// Since when each member that does not answer has not answered.
    private var unreachable: [String: Instant] = [:]
    /// Why the last attempt to reach each of them failed.
    private(set) var failures: [String: String] = [:]
    /// What another agent has last said at the address of a member, for as long as it answers there.
    private(set) var occupants: [String: PeerStatus] = [:]
    /// Since when the heartbeat of a member has been late, or its connection gone.
    private(set) var late: [String: Instant] = [:]
    /// The newest message that was followed by a late heartbeat.
    private(set) var lastWordOfLateAt: Instant = .distantPast
    /// The members whose connection has ended, and is not open again. They may answer a request, but send no heartbeats.
    private var disconnected: Set<String> = []
    /// The members that this one keeps a connection to.
    private(set) var watched: [PeerAddress] = []
    /// The view from which they were taken.
    private var viewedAt: Instant?
    /// When a leader that this member does not stream from was last asked for its position.
    private(set) var leaderAskedAt: Instant = .distantPast
    /// When the members of ``worthAskingAgain`` were last asked.
    private(set) var askedAgainAt: Instant = .distantPast

    package init() {}

    /// The last answer of a member, however old; nil if there was none.
    package subscript(name: String) -> PeerStatus? { known[name] }

    var all: [String: PeerStatus].Values { known.values }

    /// Whether the last attempt to reach a member failed.
    func isUnreachable(_ name: String) -> Bool { unreachable[name] != nil }

    /// When the last failed attempt to reach a member ended; nil if it has answered since.
    func unreachableSince(_ name: String) -> Instant? { unreachable[name] }

    func isWatched(_ name: String) -> Bool { watched.contains { $0.name == name } }

    /// Takes a member's answer.
    mutating func heard(_ status: PeerStatus) {
        var status = status
        if !status.isUnasked {
            measured[status.name] = status.askedAt
        } else if let answer = known[status.name], answer.isInRecovery == status.isInRecovery,
            answer.timeline == status.timeline, status.state != .unknown
        {
            // What it says by itself has the position that it last looked at.
            status.position = [answer.position, status.position].compactMap(\.self).max()
        }
        known[status.name] = status
        unreachable[status.name] = nil
        failures[status.name] = nil
        occupants[status.name] = nil
        late[status.name] = nil
        if status.isUnasked { disconnected.remove(status.name) }
    }

    /// Takes an answer after which the member has said more by itself. Only its position counts, which was measured for us.
    mutating func heardLate(_ status: PeerStatus) {
        guard !status.isUnasked, let later = known[status.name] else { return }
        measured[status.name] = max(measured[status.name] ?? .distantPast, status.askedAt)
        guard later.isInRecovery == status.isInRecovery, later.timeline == status.timeline else { return }
        known[status.name]?.position = [later.position, status.position].compactMap(\.self).max()
    }

    /// What a member has answered since, with a position that is no older either.
    func answer(of name: String, since: Instant) -> PeerStatus? {
        guard let at = measured[name], at >= since else { return nil }
        return known[name]
    }

    mutating func noteLate(_ name: String, lastWordAt: Instant = .distantPast, at now: Instant) {
        if late[name] == nil { late[name] = now }
        lastWordOfLateAt = max(lastWordOfLateAt, lastWordAt)
    }

    mutating func noteDisconnected(_ name: String, at now: Instant) {
        noteLate(name, at: now)
        disconnected.insert(name)
    }

    /// The members of which no heartbeat shows that they can be reached.
    var unheard: Set<String> { disconnected.union(late.keys) }

    /// When each member has failed to answer, if its heartbeats arrive or another agent has its address.
    var worthAskingAgain: [String: Instant] {
        unreachable.filter { name, _ in
            let hasHeartbeats = late[name] == nil && !disconnected.contains(name)
            return isWatched(name) && (hasHeartbeats || occupants[name] != nil)
        }
    }

    mutating func askedAgain(at now: Instant) {
        askedAgainAt = now
    }

    mutating func notePunctual(_ name: String) {
        late[name] = nil
    }

    /// Since when a member has been quiet for longer than it promised; nil if it is punctual.
    func lateSince(_ name: String) -> Instant? { late[name] }

    /// Notes that a member does not answer. Returns whether that is news.
    mutating func missed(_ name: String, _ why: String? = nil, at now: Instant) -> Bool {
        failures[name] = why
        occupants[name] = nil
        defer { unreachable[name] = now }
        return unreachable[name] == nil
    }

    /// Keeps the status of another agent, after its answer was counted as ``missed(_:_:at:)``.
    mutating func noteOccupant(_ status: PeerStatus) {
        occupants[status.name] = status
    }

    /// A member that did not answer may be back. Nothing is known of it until the next question has ended.
    mutating func forgetIfUnreachable(_ name: String) {
        guard unreachable.removeValue(forKey: name) != nil else { return }
        failures[name] = nil
        known[name] = nil
        measured[name] = nil
    }

    /// Whether the members may have changed since this was last asked: they do so only with the view.
    mutating func isNews(viewedAt: Instant) -> Bool {
        defer { self.viewedAt = viewedAt }
        return viewedAt != self.viewedAt
    }

    /// Replaces the members to keep a connection to, and forgets the others. Returns whether there was a change.
    mutating func watch(_ wanted: [PeerAddress]) -> Bool {
        guard wanted != watched else { return false }
        // A member has not been asked at its new address.
        for peer in wanted where isWatched(peer.name) && !watched.contains(peer) {
            forgetIfUnreachable(peer.name)
            occupants[peer.name] = nil
        }
        watched = wanted
        let names = Set(wanted.map(\.name))
        known = known.filter { names.contains($0.key) }
        measured = measured.filter { names.contains($0.key) }
        unreachable = unreachable.filter { names.contains($0.key) }
        failures = failures.filter { names.contains($0.key) }
        occupants = occupants.filter { names.contains($0.key) }
        late = late.filter { names.contains($0.key) }
        disconnected.formIntersection(names)
        return true
    }

    mutating func askedLeader(at now: Instant) {
        leaderAskedAt = now
    }
}

extension PeerStatus {
    /// Whether its PostgreSQL was last seen to run as a primary. One that does not answer its agent may still answer clients.
    var mayBeRunningPrimary: Bool {
        isInRecovery == false && (state == .running || state == .unknown) && !acceptsNoWrites
    }
}
