import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// What would happen to a stalled primary, and whether the limit suits the cluster.
    static func stalls(_ store: StoreFacts) -> [DoctorFinding] {
        guard let facts = store.stalls else { return [] }
        var found = [outlook(facts)]
        if facts.recentFailovers > 0 {
            let limit: Duration = facts.limit * Int(1 << min(facts.recentFailovers, 6))
            found.append(
                DoctorFinding(
                    .stalls, .warning,
                    "a stalled leader was replaced less than 10 minutes ago, so the stall timeout is temporarily \(limit.secondsText)",
                    remedy: "`matriarch explain --rule stall` shows the cause"))
        }
        return found + shortStalls(facts)
    }

    private static func outlook(_ facts: StallFacts) -> DoctorFinding {
        if facts.limit == .zero {
            return DoctorFinding(
                .stalls, .warning, "primary_stall_timeout is 0: a stalled primary is reported, but not replaced",
                remedy: "unless that is intended: matriarch edit-config -s primary_stall_timeout=null")
        }
        let limit =
            "primary_stall_timeout is \(facts.limit.secondsText)" + (facts.setting == nil ? " (the default)" : "")
        switch facts.outlook {
        case .unknown(let why):
            return DoctorFinding(.stalls, .fine, "\(limit); the outcome of a stall cannot be predicted, because \(why)")
        case .stays(let why):
            return DoctorFinding(
                .stalls, facts.members.count > 1 ? .warning : .fine,
                "\(limit), but a stalled primary would not be replaced now: \(why)",
                remedy: "`matriarch what-if --stall-leader` shows each member's decisions")
        case .replaced(let mayLoseCommits):
            var text = "\(limit): a standby would replace a primary that is stalled for longer"
            if mayLoseCommits {
                text += "; the last acknowledged commits could be lost"
            } else if facts.setting == nil, !facts.isSynchronous {
                text += ", but only if it has all the WAL that the primary is known to have flushed"
            }
            return DoctorFinding(.stalls, .fine, text)
        }
    }

    /// A stall that lasted more than half the timeout nearly caused a failover. Any member may become the leader, so
    /// all members are checked.
    private static func shortStalls(_ facts: StallFacts) -> [DoctorFinding] {
        func longest(_ member: StallFacts.Member) -> Duration { member.health.shortStalls?.longest ?? .zero }
        guard let member = facts.members.max(by: { longest($0) < longest($1) }),
            let text = member.health.shortStalls?.text(of: member.name)
        else { return [] }
        guard facts.limit > .zero, longest(member) * 2 > facts.limit else {
            return [DoctorFinding(.stalls, .fine, text)]
        }
        let enough = (longest(member).milliseconds * 3 + 999) / 1000
        var remedy =
            "find the cause, or increase the timeout with `matriarch edit-config -s primary_stall_timeout=\(enough)s`"
        if facts.setting == nil, !facts.isSynchronous {
            remedy += " (if it is set explicitly, a failover after a stall may lose commits)"
        }
        return [
            DoctorFinding(
                .stalls, .warning, "\(text); that is close to the stall timeout of \(facts.limit.secondsText)",
                remedy: remedy)
        ]
    }
}
