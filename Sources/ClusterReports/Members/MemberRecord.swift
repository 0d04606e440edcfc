package import ClusterModel
package import HighAvailability

/// What one member has recorded, in memory and on disk, and for which period that is complete.
package struct MemberRecord: Sendable {
    package static let path = "/decisions?kept=true"
    /// Only the newest of the decisions on disk, for a client that asks repeatedly.
    package static let recentPath = "/decisions?kept=recent"

    package let member: String
    /// In no particular order.
    package let decisions: [MemberDecision]
    /// Whether the member's disk has not answered. Only the disk has the requests.
    package let lacksDisk: Bool

    /// Nil if the answer is no list of decisions.
    package init?(of member: String, in answer: APIAnswer) {
        guard let json = answer.document, let rows = json.array ?? json["decisions"]?.array else { return nil }
        var seen: Set<String> = []
        self.member = member
        lacksDisk = json["kept"]?.array?.isEmpty == true
        decisions = ((json["kept"]?.array ?? []) + rows).compactMap { MemberDecision(member: member, $0) }
            .filter { seen.insert($0.identity).inserted }
    }

    /// From when nothing is missing, of the changes or of all decisions; nil if the record is empty.
    package func start(ofChanges: Bool) -> WallTime? {
        guard let mark = decisions.last(where: { RuleCode($0.rule) == .recordThinned }) else {
            return decisions.min()?.time
        }
        return ofChanges ? mark.time(of: "changes_since") ?? mark.time : mark.time
    }

    /// The periods in which the member could not write its decisions.
    package var gaps: [ClosedRange<WallTime>] {
        decisions.filter { RuleCode($0.rule) == .recordGap }.map {
            $0.time...max($0.time, $0.time(of: "until") ?? $0.time)
        }
    }
}

extension MemberDecision {
    fileprivate func time(of fact: String) -> WallTime? { facts[fact]?.string.flatMap(WallTime.parse)?.time }
}

extension ClusterAPI {
    /// Each member's decisions; nil for a member that does not return them.
    package func keptDecisions(of members: [ClusterReport.Member], within: Duration = .seconds(2)) async
        -> [(String, [MemberDecision]?)]
    {
        let outcomes = await get(MemberRecord.path, fromEach: members.map(\.base), within: within)
        return zip(members, outcomes).map { member, outcome in
            (member.name, outcome?.answer.flatMap { MemberRecord(of: member.name, in: $0) }?.decisions)
        }
    }
}
