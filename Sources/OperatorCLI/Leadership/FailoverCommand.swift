package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch failover`: makes a member the leader, with or without a current leader.
package struct FailoverCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Make a member the leader, whether or not there is a healthy leader now.",
        discussion: """
            Use it if the cluster has no leader, or the leader cannot be repaired. Writes that have not reached the \
            candidate are lost. If the leader is healthy, use `matriarch switchover`.

            Example:
              matriarch failover -c /etc/matriarch.yml --candidate pg2
            """)

    @OptionGroup var options: FailoverOptions

    package init() {}

    package func run() async throws {
        try await options.cluster.withAccess { try await options.run($0) }
    }
}

/// The options of `failover`, which `plan failover` takes too.
struct FailoverOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Option(help: "The member to promote.")
    var candidate: String?

    @Option(help: "Offer and accept only candidates in this site (zone).")
    var site: String?

    @Flag(
        help: """
            With failsafe_majority: confirm that the members that do not respond are down, not just unreachable. If \
            they are still running, the cluster gets two primaries (split brain).
            """)
    var othersAreDown = false

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    func run(_ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        let report = try await access.fullReport(withDetails: true)
        if !force { environment.write(MemberListing.table(report)) }
        let others = try candidates(in: report)
        guard let candidate = try self.candidate ?? (force ? nil : Prompt.candidate(among: others, default: "none"))
        else {
            throw Self.needsCandidate(others)
        }
        try report.check(candidate: candidate)
        try checkSite(of: candidate, in: report)
        LeadershipChange.warn(report.warnings(beforePromoting: [candidate]))
        if !force {
            let current = report.leader.map { " in place of '\($0.name)'" } ?? ""
            try Prompt.confirm("Make '\(candidate)' the leader\(current)? Writes that it has not received are lost.")
        }
        var body: JSONObject = ["candidate": .string(candidate)]
        if othersAreDown { body["others_are_down"] = true }
        let answer = try await access.first(
            "POST", of: report.askedFirst(report.leader?.name, candidate), path: "/failover",
            body: .object(body), within: LeadershipChange.patience)
        try await LeadershipChange.show(answer, access, from: report)
    }

    func candidates(in report: ClusterReport) throws -> [String] {
        try (site.map(report.members(inSite:)) ?? report.members).filter { !$0.isLeader }.map(\.name)
    }

    func checkSite(of candidate: String, in report: ClusterReport) throws {
        guard let site, report.member(candidate)?.zone != site else { return }
        throw CommandFailure("'\(candidate)' is not in site '\(site)'")
    }

    static func needsCandidate(_ others: [String]) -> CommandFailure {
        CommandFailure(
            "failover needs a candidate: give --candidate with one of \(others.joined(separator: ", "))", status: 2)
    }
}
