public import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch wait`: lets a script wait until the cluster is healthy.
public struct WaitCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Wait until the cluster is healthy. Changes nothing.",
        discussion: """
            The cluster is healthy if it has a leader, is not paused, and each member responds, runs PostgreSQL and is \
            not stalled. Each standby must be streaming, unless it has the tag nostream. With synchronous_mode, one \
            standby must be synchronous, if any is eligible. No member may be missing.

            If you specify members, the command also waits until these have joined, and ignores the other standbys.

            Exit status: 0 healthy, 1 not healthy within the timeout; the message then lists the reasons.

            Example: matriarch wait -c /etc/matriarch.yml pg1 pg2 pg3
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The members to wait for (default: all).", valueName: "member"))
    var members: [String] = []

    @Option(help: ArgumentHelp("How long to wait, in seconds; 0: check once.", valueName: "s")) var timeout = 300

    public init() {}

    public func validate() throws {
        if timeout < 0 || timeout > 604_800 { throw ValidationError("--timeout: 0 to 604800 seconds") }
    }

    public func run() async throws {
        let environment = CommandEnvironment.current
        let deadline = ContinuousClock.now + .seconds(timeout)
        try await ClusterAccess.with(connection) { access in
            while true {
                let problems = try await problems(access)
                if problems.isEmpty { return environment.writeLine("The cluster is healthy") }
                guard ContinuousClock.now < deadline else {
                    throw CommandFailure(
                        "the cluster is not healthy after \(timeout) s: \(problems.joined(separator: "; "))")
                }
                try await environment.sleep(.seconds(1))
            }
        }
    }

    private func problems(_ access: ClusterAccess) async throws -> [String] {
        do {
            let report = try await access.fullReport()
            guard let leader = report.leader else { return ["there is no leader"] }
            let expected = members.isEmpty ? report.members.map(\.name) + report.missingMembers.map(\.name) : members
            var found = report.isPaused ? ["it is paused"] : []
            for name in [leader.name] + expected.filter({ $0 != leader.name }) {
                if let problem = Self.problem(of: report.member(name)) { found.append("\(name) \(problem)") }
            }
            // The leader of a standby cluster has no synchronous standbys.
            guard found.isEmpty, leader.role == "leader" else { return found }
            let mode = ClusterMode(configuration: try await access.dynamicConfiguration(report))
            return mode.isSynchronous && Self.lacksSynchronousStandby(report) ? ["no standby is synchronous"] : []
        } catch let failure as CommandFailure {
            // The agents may still be starting.
            return [failure.description]
        }
    }

    /// A member's key in the store can be older than its status, or the other way round, so both must agree.
    private static func problem(of member: ClusterReport.Member?) -> String? {
        guard let member else { return "is missing" }
        guard let status = member.status else { return "does not respond" }
        let state = status["state"]?.string ?? MemberState.unknown.rawValue
        if state != MemberState.running.rawValue { return "has the state '\(state)'" }
        if member.health.stall != nil { return "is stalled" }
        if member.role == "leader" { return status["role"]?.string == "replica" ? "is not promoted yet" : nil }
        if member.isLeader || Tags(describedBy: member.entry).isNoStream { return nil }
        let isStreaming = member.state == "streaming" && status["replication_state"]?.string == "streaming"
        return isStreaming ? nil : "is not streaming"
    }

    private static func lacksSynchronousStandby(_ report: ClusterReport) -> Bool {
        let standbys = report.members.filter { !$0.isLeader }
        let hasCandidate = standbys.contains { standby in
            let tags = Tags(describedBy: standby.entry)
            return standby.state == "streaming" && !tags.isNoSync && !tags.isNoFailover && tags.replicateFrom == nil
        }
        return hasCandidate && !standbys.contains { ["sync_standby", "quorum_standby"].contains($0.role) }
    }
}
