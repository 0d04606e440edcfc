package import ClusterModel

/// An event from a followed member.
package enum PeerWord: Hashable, Sendable {
    /// The member's status, at first and after each change.
    case status(PeerStatus)
    /// A heartbeat without changes. Sent only if requested.
    case heartbeat
    /// A heartbeat is late, and nothing has arrived for this time. Reported once, and followed by ``ended(reason:)`` if none
    /// arrives for longer.
    case late(silence: Duration)
    /// After a late heartbeat, another has arrived.
    case punctual
    /// The member does not answer, cannot be reached, or closed the connection. Reported once, while the client keeps
    /// trying.
    case ended(reason: String)
    /// The member has no stream because it does not run Matriarch. It is checked again from time to time.
    case unsupported
}
