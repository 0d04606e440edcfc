package import ClusterModel

/// In which zones a leader chooses its synchronous standbys: the values of `synchronous_cross_site`.
package enum ZoneChoice: String, Hashable, Sendable, CaseIterable {
    /// Without the setting: each commit reaches another zone, if a standby there can be promoted.
    case spread = ""
    case any
    /// One from each zone in turn, the leader's own last.
    case balanced
    case preferRemote = "prefer_remote"
    case remoteOnly = "remote_only"
    case preferLocal = "prefer_local"
    case localOnly = "local_only"

    /// Which standbys a stored configuration lets commits wait for. `synchronous_zone_strict` takes precedence.
    package init(required configuration: JSONObject?) {
        let word = configuration?["synchronous_cross_site"]?.string?.lowercased()
        self =
            configuration?["synchronous_zone_strict"]?.flag == true ? .remoteOnly : word.flatMap(Self.init) ?? .spread
    }

    /// Whether some standbys are never chosen, even if there are no others.
    package var isExclusive: Bool { self == .remoteOnly || self == .localOnly }
    var wantsOwnZone: Bool { self == .preferLocal || self == .localOnly }
    var wantsOtherZone: Bool { self != .any && !wantsOwnZone }

    func admits(isElsewhere: Bool) -> Bool { !isExclusive || isElsewhere == wantsOtherZone }

    /// The same by the tags. A standby without a zone counts as being in the leader's, and a leader without one ignores zones.
    package func admits(_ standby: Member, under leader: Member) -> Bool {
        leader.tags.zone.map { admits(isElsewhere: standby.tags.zone ?? $0 != $0) } ?? true
    }
}
