package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch wait`: lets a script wait until the cluster is healthy.
package struct WaitCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Wait until the cluster is healthy. Changes nothing.",
        discussion: """
            The cluster is healthy if it has a leader, is not paused, and each member responds, runs PostgreSQL and is \
            not stalled. Each standby must be streaming, unless it has the tag nostream. With synchronous_mode, one \
            standby must be synchronous, if any is eligible. No member may be missing, and `list` may \
            report nothing critical.

            If you specify members, the command also waits until these have joined, and ignores the other standbys.

            Exit status: 0 healthy, 1 not healthy within the timeout; the message then lists the reasons.

            Example: matriarch wait -c /etc/matriarch.yml pg1 pg2 pg3
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The members to wait for (default: all).", valueName: "member"))
    var members: [String] = []

    @Option(help: ArgumentHelp("How long to wait, in seconds; 0: check once.", valueName: "s")) var timeout = 300

    package init() {}

    package func validate() throws {
        if timeout < 0 || timeout > 604_800 { throw ValidationError("--timeout: 0 to 604800 seconds") }
    }

    package func run() async throws {
        try await ClusterAccess.with(connection) { access in
            var found: [String] = []
            let isHealthy = try await Follower.wait(for: .seconds(timeout), every: .seconds(1)) {
                found = try await problems(access)
                return found.isEmpty
            }
            guard isHealthy else {
                throw CommandFailure("the cluster is not healthy after \(timeout) s: \(found.joined(separator: "; "))")
            }
            CommandEnvironment.current.writeLine("The cluster is healthy")
        }
    }

    private static let awaited: Set<ClusterFinding.Code> = [
        .noLeader, .paused, .missing, .unreachable, .notRunning, .stalled, .notPromoted, .notStreaming, .delayed,
        .unpublished, .synchronyPending,
    ]

    private func problems(_ access: ClusterAccess) async throws -> [String] {
        do {
            var report = try await access.fullReport()
            func problems() -> [String] {
                report.findings().filter { finding in
                    if finding.severity == .critical { return true }
                    guard Self.awaited.contains(finding.code) else { return false }
                    guard let name = finding.member, !members.isEmpty else { return true }
                    return members.contains(name) || name == report.leader?.name
                }.map { $0.brief ?? $0.text }
            }
            let known = report.members.map(\.name) + report.missingMembers.map(\.name)
            let found = problems() + members.filter { !known.contains($0) }.map { "\($0) is missing" }
            guard found.isEmpty else { return found }
            // In failsafe mode, or in a store that the cluster has left, the findings say only that.
            guard report.leader != nil, report.migration != .moved else { return ["no leader"] }
            report.configuration = try await access.dynamicConfiguration(report)
            return problems()
        } catch let failure as CommandFailure {
            // The agents may still be starting.
            return [failure.description]
        }
    }
}
