import ClusterModel
package import HighAvailability

/// Whether a member does what its role requires.
package enum MemberCondition: Hashable, Sendable {
    case healthy
    case unreachable
    /// With PostgreSQL's state.
    case notRunning(String)
    case notPromoted
    case notStreaming
    /// After a restart, a delayed standby streams only when it has replayed the WAL that it has.
    case delayed
    /// It streams, but its key in the store does not show that yet.
    case unpublished

    /// Whether it runs, and receives WAL as it should.
    package var works: Bool { self == .healthy || self == .delayed || self == .unpublished }
}

extension ClusterReport.Member {
    /// By what the member says itself, or else by its key.
    package var condition: MemberCondition {
        if wasAsked, status == nil { return .unreachable }
        let own = status?.state.rawValue ?? key.stateText
        guard own == MemberState.running.rawValue else { return .notRunning(own) }
        if role == .leader {
            let isStandby = status.map { $0.role == .replica } ?? (key.role != .primary && key.role != .standbyLeader)
            return isStandby ? .notPromoted : .healthy
        }
        if isLeader || key.tags.isNoStream || !reportsStreaming { return .healthy }
        let isPublished = key.replicationState == .streaming
        guard status?.isStreaming ?? isPublished else { return isDelayed ? .delayed : .notStreaming }
        return isPublished ? .healthy : .unpublished
    }

    /// Patroni reports whether it streams since 3.0.4.
    var reportsStreaming: Bool {
        let version = (status?.patroniVersion ?? key.version)?.split(separator: ".").map { Int($0) ?? 0 }
        return version?.lexicographicallyPrecedes([3, 0, 4]) != true
    }

    /// Whether its replay waits for `recovery_min_apply_delay`.
    package var isDelayed: Bool { status.map { $0.replayWait?.cause == .delay } ?? key.isDelayed }

    /// Whether it runs Matriarch. A report that Patroni has served does not say so, but the member's own status does.
    package var isMatriarch: Bool { fence != nil || health.stall != nil }

    /// Where its PostgreSQL listens: `10.0.0.1:5432`.
    package var address: String? { host.map { "\($0):\(port ?? 5432)" } }

    /// The settings for which a restart is pending: `max_connections: 100->200`.
    package var pendingRestartReasons: String {
        (key.pendingRestartReason?.members ?? []).map { name, value in
            "\(name): \(value["old_value"]?.plainText ?? "")->\(value["new_value"]?.plainText ?? "")"
        }.joined(separator: ", ")
    }
}

extension ClusterReport {
    /// For how long the other members have not heard from this one; nil unless one of them says so.
    func silence(of member: Member) -> Duration? {
        member.condition == .unreachable
            ? members.compactMap { $0.status?.details?.silentMembers[member.name] }.min() : nil
    }

    /// The member's state, unless its key in the store is known to be out of date.
    package func state(of member: Member) -> String {
        let isUnknown = member.status?.state == .unknown || silence(of: member) != nil
        return isUnknown || isOutdated && member.status == nil ? MemberState.unknown.rawValue : member.state
    }

    /// The state with what tables add to it, such as the progress of a copy.
    package func stateInWords(of member: Member) -> String {
        var words = [state(of: member)]
        if member.state == MemberState.creatingReplica.rawValue {
            words += (member.status?.progress ?? member.key.copyProgress).map { [$0.text] } ?? []
        }
        if member.health.stall != nil { words.append("stalled") }
        if member.condition == .unreachable, !isOutOfReach { words.append("no response") }
        return words.joined(separator: ", ")
    }

    /// Whether the member's position is recent.
    package func knowsPosition(of member: Member) -> Bool {
        state(of: member) != MemberState.unknown.rawValue && !isOutdated
    }

    /// Whether the member's lag can be computed: both its own position and the leader's must be recent.
    package func knowsLag(of member: Member) -> Bool { knowsPosition(of: member) && leader.map(knowsPosition) != false }
}

extension ClusterReport.Member {
    /// `Standby Leader`
    package var roleTitle: String { (json["role"] == "promoted" ? "promoted" : role.rawValue).asTitle }
}
