import AgentConfiguration
import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

/// The facts about stalls in the whole cluster.
struct StallFacts: Hashable, Sendable {
    struct Member: Hashable, Sendable {
        var name: String
        var health = ReportedHealth(nil)
    }

    /// What would happen if the leader's disk hung now.
    enum Outlook: Hashable, Sendable {
        case replaced(mayLoseCommits: Bool)
        /// With the reason.
        case stays(String)
        /// With the reason why it is not known.
        case unknown(String)
    }

    /// `primary_stall_timeout`; nil: it is not set.
    var setting: Duration?
    var isSynchronous = false
    /// How many leaders in a row have recently stepped down because of a stall. Each doubles the timeout.
    var recentFailovers = 0
    var members: [Member] = []
    var outlook = Outlook.unknown("the cluster has no leader")

    /// The limit in effect; zero: only warn.
    var limit: Duration { ClusterPicture.stallLimit(setting) }
}

/// Collects the facts about stalls: lets the simulator decide what a stall would lead to.
enum StallLook {
    static func facts(_ view: ClusterView, _ dynamic: DynamicSettings, _ answers: Result<ClusterReport, any Error>)
        -> StallFacts
    {
        var facts = StallFacts(setting: dynamic.primaryStallTimeout, isSynchronous: dynamic.synchronousMode != .off)
        if let failovers = view.status?.stallFailovers {
            facts.recentFailovers = failovers.count(limit: facts.limit, at: CommandEnvironment.current.now())
        }
        if view.members.isEmpty { return facts }
        switch answers {
        case .failure(let error): facts.outlook = .unknown("the members cannot be queried: \(error)")
        case .success(let report):
            facts.members = report.members.map { StallFacts.Member(name: $0.name, health: $0.health) }
            facts.outlook = outlook(report, configuration: view.configuration ?? JSONObject(), history: view.history)
        }
        return facts
    }

    static func outlook(
        _ report: ClusterReport, configuration: JSONObject, history: TimelineHistory?
    ) -> StallFacts.Outlook {
        guard let leader = report.leader else { return .unknown("the cluster has no leader") }
        let name = leader.name
        if leader.status == nil { return .unknown("\(name) does not respond") }
        if !leader.isMatriarch { return .stays("\(name) runs Patroni") }
        if report.members.count == 1 { return .stays("there is no standby") }
        if let why = leader.health.stall?.stays { return .stays(why) }
        if report.members.count > LivePicture.mostMembers { return .unknown("there are too many members to simulate") }
        let picture = LivePicture(report, configuration: configuration, history: history).picture
        if picture.stallLimit == .zero { return .stays("primary_stall_timeout is 0") }
        let forecast = picture.singleForecast(stalling: name)
        if forecast.takesWrites, !forecast.leaders.contains(name) {
            return .replaced(mayLoseCommits: forecast.mayLoseCommits)
        }
        return .stays(forecast.whyLeaderStays ?? "no other member would accept writes")
    }
}
