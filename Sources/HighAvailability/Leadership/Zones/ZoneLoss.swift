public import ClusterModel

/// What an outage of a zone would cause now, according to the store.
public struct ZoneLoss: Hashable, Sendable {
    public var zone: String
    public var members: [String]
    /// Whether every acknowledged commit is outside the zone.
    public var keepsCommits: Bool
    /// The members that would lead without an operator: the leader, or those that can follow it.
    public var leaders: [String]
    /// Whether commits would wait until a standby is back.
    public var blocksCommits: Bool

    /// One for each zone; none if the cluster has no leader.
    public static func all(in view: ClusterView) -> [ZoneLoss] {
        guard let leader = view.leader.flatMap({ view.member($0.name) }) else { return [] }
        let isSynchronous = ClusterMode(view: view).isSynchronous && !ClusterMode(view: view).isStandbyCluster
        let zones = ZoneChoice(required: view.configuration)
        let eligibility = Eligibility(view: view)
        return Set(view.members.compactMap(\.tags.zone)).sorted().map { zone in
            let rest = view.members.filter { $0.tags.zone != zone && $0.name != leader.name && $0.state == .running }
            var loss = ZoneLoss(
                zone: zone, members: view.members.filter { $0.tags.zone == zone }.map(\.name).sorted(),
                keepsCommits: true, leaders: [leader.name], blocksCommits: false)
            var heirs = [leader]
            if leader.tags.zone == zone {
                // A member without a zone may be in this one.
                heirs = rest.filter { $0.tags.zone != nil && (!isSynchronous || view.sync.hasVoter($0.name)) }
                loss.keepsCommits = isSynchronous && heirs.count > view.sync.quorum
                heirs =
                    view.isPaused || isSynchronous && !loss.keepsCommits ? [] : heirs.filter(eligibility.admits)
                loss.leaders = heirs.map(\.name).sorted()
            }
            loss.blocksCommits =
                ClusterMode(view: view).isStrict
                && heirs.contains { heir in
                    !rest.contains { $0.name != heir.name && !$0.tags.isNoSync && zones.admits($0, under: heir) }
                }
            return loss
        }
    }

    /// Whether the cluster would go on by itself, with every commit.
    public var isHarmless: Bool { keepsCommits && !leaders.isEmpty && !blocksCommits }

    /// A sentence, without its full stop.
    public var text: String {
        let cost = keepsCommits ? "would lose no commits" : "could lose commits"
        let next =
            leaders.isEmpty
            ? "no member would lead without an operator" : leaders.joined(separator: " or ") + " would lead"
        return "The loss of zone \(zone) (\(members.joined(separator: ", "))) \(cost): \(next)"
            + (blocksCommits ? ", but commits would wait for a standby" : "")
    }

    /// Its form in `GET /cluster`.
    var json: JSONValue {
        [
            "zone": .string(zone), "members": .array(members.map(JSONValue.string)),
            "keeps_commits": .bool(keepsCommits), "leaders": .array(leaders.map(JSONValue.string)),
            "harmless": .bool(isHarmless), "text": .string(text),
        ]
    }
}
