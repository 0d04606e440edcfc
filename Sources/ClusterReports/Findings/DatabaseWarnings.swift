import ClusterModel
import HighAvailability

/// What would go wrong on another host, or in a change of leader.
extension ClusterReport {
    /// What a member's host provides differently than the databases expect. A standby is compared with the leader.
    func mismatches(of member: Member) -> [String] {
        let theirs = member.isLeader ? nil : leader?.status?.databases
        return member.status?.databases.mismatches(unlike: theirs ?? DatabaseFacts()) ?? []
    }

    package static func remedy(for mismatch: String, isLeader: Bool) -> String {
        guard mismatch.hasPrefix("the collation") else {
            return isLeader
                ? "install it on every member that lacks it" : "install on that host what the other members have"
        }
        return isLeader
            ? "text may sort differently than in the indexes: in each of those databases, run `REINDEX DATABASE NAME`, "
                + "then `ALTER DATABASE NAME REFRESH COLLATION VERSION`, or `ALTER COLLATION COLLNAME REFRESH VERSION` if it "
                + "is not the database's own"
            : "its queries may miss rows, and after a promotion unique indexes may accept duplicates: give it the "
                + "leader's C library and ICU, or follow docs/tasks/os-upgrade.md"
    }

    /// What a member has tried in vain. If the other member is down or has left since, its own finding says enough.
    private func failedTrials(of member: Member) -> [FailedTrial] {
        (member.status?.details?.failedTrials ?? []).filter { trial in
            trial.peer.map { self.member($0)?.status?.state == .running } ?? true
        }
    }

    var trialFindings: [ClusterFinding] {
        members.flatMap { member in
            failedTrials(of: member).map {
                ClusterFinding(.trial, of: member.name, .warning, "\(member.name): \($0.text)", remedy: $0.remedy)
            }
        }
    }

    /// What an operator has to know before the primary stops being one.
    ///
    /// - Parameter candidates: the members that may be promoted.
    package func warnings(beforePromoting candidates: [String]) -> [String] {
        var warnings = candidates.compactMap(member).flatMap { member in
            mismatches(of: member).map { "on \(member.name), \($0); \(Self.remedy(for: $0, isLeader: false))" }
        }
        warnings += members.flatMap { member in
            failedTrials(of: member).filter { trial in
                candidates.contains(trial.peer ?? member.name) || candidates.contains(member.name)
                    || member.isLeader && trial.peer == nil
            }.map { "on \(member.name), \($0.text); \($0.remedy)" }
        }
        let mode = ClusterMode(configuration: configuration)
        for member in candidates.compactMap(member) where mode.isSynchronous && !mode.isStandbyCluster {
            guard let rule = zoneRule(excludingStandbysOf: member) else { continue }
            warnings.append(
                "under \(member.name), no standby would be in a zone that \(rule) allows, so "
                    + (mode.isStrict ? "all commits would wait" : "no failover would be possible"))
        }
        if leader?.role == .leader, leader?.status?.databases.hasUnloggedTables == true {
            warnings.append("the unlogged tables will be empty, because no standby has their rows")
        }
        return warnings
    }

    /// The same if the leader chooses the candidate. It prefers one whose host matches.
    package func warnings(beforePromoting candidate: String?) -> [String] {
        if let candidate { return warnings(beforePromoting: [candidate]) }
        let eligible = members.filter { !$0.isLeader && !$0.key.tags.isNoFailover }
        let likely = eligible.contains(where: \.isSynchronous) ? eligible.filter(\.isSynchronous) : eligible
        return warnings(beforePromoting: likely.contains { mismatches(of: $0).isEmpty } ? [] : likely.map(\.name))
    }
}
