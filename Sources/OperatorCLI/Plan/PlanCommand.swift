package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

/// `matriarch plan`: what a command would do, without doing it.
package struct PlanCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Show what a switchover, failover or restart would do. Nothing is changed.",
        discussion: """
            The command simulates the agents' own decision rules, starting from the cluster's current state. Hooks and \
            other scripts are not run, so `pre_switchover` may still refuse the real switchover.

            Exit status: 0 it would succeed, 1 it would be refused or fail, 3 the outcome cannot be determined.
            """,
        subcommands: [PlanSwitchoverCommand.self, PlanFailoverCommand.self, PlanRestartCommand.self])

    package init() {}
}

struct PlanSwitchoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "switchover",
        abstract: "Show which member a switchover would promote, and which members are ineligible.",
        discussion: """
            Takes the options of `matriarch switchover`.

            Example: matriarch plan switchover -c /etc/matriarch.yml --candidate pg2
            """)

    @OptionGroup var planned: SwitchoverOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func run() async throws {
        try await LeadershipPlan.make(planned.cluster, format) { report in
            guard let leader = planned.leader ?? report.leader?.name else { throw SwitchoverOptions.noLeader }
            let at = try planned.scheduled.flatMap { try ScheduleTime.parse($0) }.flatMap { WallTime.parse($0)?.time }
            if let site = planned.site {
                try report.check(switchoverTo: site)
                return .switchoverToZone(leader: leader, zone: site, scheduledAt: at)
            }
            return .switchover(leader: leader, candidate: planned.candidate, scheduledAt: at)
        }
    }
}

struct PlanFailoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Show whether a member could be made the leader, and whether commits could be lost.",
        discussion: """
            Takes the options of `matriarch failover`.

            Example: matriarch plan failover -c /etc/matriarch.yml --candidate pg2
            """)

    @OptionGroup var planned: FailoverOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func run() async throws {
        try await LeadershipPlan.make(planned.cluster, format) { report in
            guard let candidate = planned.candidate else {
                throw FailoverOptions.needsCandidate(try planned.candidates(in: report))
            }
            try planned.checkSite(of: candidate, in: report)
            return planned.othersAreDown
                ? .failoverWithoutOthers(candidate: candidate) : .failover(candidate: candidate)
        }
    }
}

/// Shared by both.
private enum LeadershipPlan {
    /// - Parameter request: what the operator would ask the cluster for.
    static func make(
        _ cluster: ClusterOptions, _ format: OutputFormat, _ request: (ClusterReport) throws -> OperatorRequest
    ) async throws {
        try await PlanReport.answer {
            try await cluster.withAccess { access in
                let report = try await access.fullReport(withDetails: true)
                try print(try request(report), report, try await LivePicture(report, access), format)
            }
        }
    }

    /// A failover stays in the store when its request times out, and the candidate is still promoted.
    private static func outlastsItsAnswer(_ request: OperatorRequest, _ forecast: Forecast) -> Bool {
        switch request {
        case .failover(let candidate?), .failoverWithoutOthers(let candidate):
            forecast.answer?.code == .unavailable && forecast.leaders == [candidate]
        default: false
        }
    }

    private static func print(
        _ request: OperatorRequest, _ cluster: ClusterReport, _ live: LivePicture, _ format: OutputFormat
    ) throws {
        let picture = live.picture
        let forecast = picture.forecast(request)
        let successors = picture.successors()
        // The simulated members have elected a leader before the request, so its answer says nothing about the real ones.
        if !picture.hasLeader, successors != nil {
            throw CommandFailure(
                "no member has replaced the lost leader, and the simulation cannot reproduce why. An election may be under "
                    + "way. Assume that a failover can lose commits; `matriarch explain` shows what the members wait for"
            )
        }
        let isLate = outlastsItsAnswer(request, forecast)
        let isGood =
            (forecast.answer?.isSuccess == true || isLate)
            && forecast.leaders.first.map { $0 != picture.leader } == true
        let names = forecast.leaders.joined(last: "or")
        // An ordered failover does not wait for the votes that prove that its candidate has all commits.
        let needsVotes = picture.sync.quorum > 0 || live.mayLackVoter
        let hasAllCommits = forecast.leaders.allSatisfy(picture.protectsCommits) && !needsVotes
        let mayLose = forecast.mayLoseCommits || isGood && !picture.hasWorkingLeader && !hasAllCommits
        var report = PlanReport(risks: live.risks, remarks: live.remarks)
        let seconds = Int64(forecast.gap.seconds.rounded(.up))
        // Without a leader, writes have already stopped, and nobody knows how much is left of its lease.
        let hasGap = isGood && !isLate && !mayLose && picture.hasLeader && picture.settings.standbyCluster == nil
        if isGood {
            report.sentences = [
                picture.leader.map { "\(names) would take over from \($0)." } ?? "\(names) would become the leader.",
                mayLose
                    ? "Any commits that the new leader has not received would be lost."
                    : "No commit would be lost."
                        + (hasGap
                            ? " Writes would stop for \(seconds > 1 ? "about \(seconds)" : "less than 1") s." : ""),
            ]
            if isLate { report.sentences.append("The command could time out before the failover is complete.") }
            report.sentences += cluster.warnings(beforePromoting: forecast.leaders).map { "Warning: \($0)." }
        } else {
            report.sentences = ["No member would take over: \(forecast.answer?.text ?? "no member responds")"]
        }
        report.delays = picture.delays(stopsPrimary: true)
        report.members =
            (successors?.fit ?? []).map { (name: $0, text: "could take over") }
            + (successors?.refused ?? []).map { (name: $0.name, text: "is ineligible: \($0.why)") }
        report.steps = forecast.steps
        report.example = forecast.example
        report.document = [
            "possible": .bool(isGood), "answer": .optional(forecast.answer?.text),
            "leader": .optional(picture.leader),
            "next_leaders": .array(isGood ? forecast.leaders.map(JSONValue.string) : []),
            "may_lose_commits": .bool(mayLose), "seconds_without_writes": hasGap ? .integer(seconds) : .null,
            "candidates": .array((successors?.fit ?? []).map(JSONValue.string)),
            "refused": .object(JSONObject((successors?.refused ?? []).map { ($0.name, .string($0.why)) })),
        ]
        try report.print(format, isGood: isGood)
    }
}
