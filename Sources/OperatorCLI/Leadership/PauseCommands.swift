package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch pause`: turns automatic management off.
package struct PauseCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Stop managing the cluster until `resume`: no failover, no start or stop of PostgreSQL.",
        discussion: """
            Use it for manual maintenance of PostgreSQL. While the cluster is paused, fencing is off: the guard does \
            not stop a primary that has lost the leader key, and the members are shown as `unfenced`. You must prevent \
            split brain yourself.
            """)

    @OptionGroup var options: PauseOptions

    package init() {}

    package func run() async throws {
        try await options.set(paused: true)
    }
}

/// `matriarch resume`: turns automatic management on again.
package struct ResumeCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Manage the cluster again after `pause`.")

    @OptionGroup var options: PauseOptions

    package init() {}

    package func run() async throws {
        try await options.set(paused: false)
    }
}

/// The options of `pause` and `resume`.
struct PauseOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Wait until all members have confirmed.")
    var wait = false

    func set(paused: Bool) async throws {
        try await cluster.withAccess { access in
            let report = try await access.report()
            if report.isPaused == paused {
                throw CommandFailure("the cluster is \(paused ? "already paused" : "not paused")")
            }
            let answer = try await access.changeConfiguration(report, ["pause": paused ? true : .null])
            func seconds(_ setting: String) -> Int64 { min(3600, max(1, answer.json?[setting]?.lenientInteger ?? 10)) }
            // The leader confirms a pause only after a write to the store.
            let limit = seconds("loop_wait") + (paused ? seconds("retry_timeout") : 1)
            if wait { try await Self.waitFor(paused, access, seconds: limit) }
            CommandEnvironment.current.writeLine("Success: cluster management is \(paused ? "paused" : "resumed")")
            guard !paused, report.unfencedLeader != nil, var now = try? await access.fullReport() else { return }
            now.isPaused = false
            if let finding = now.unfencedLeaderFinding {
                CommandEnvironment.current.complain("warning: \(finding.sentence)")
            }
        }
    }

    /// A leader knows of a pause before its guard does, because it first has to record in the store that it is unfenced.
    private static func hasConfirmed(_ paused: Bool, _ status: MemberReport?) -> Bool {
        guard paused else { return status?.isPaused != true }
        let isFenced = status?.guardCoverage.map { $0 != .unfenced } ?? false
        return status?.isPaused == true && !isFenced
    }

    private static func waitFor(_ paused: Bool, _ access: ClusterAccess, seconds: Int64) async throws {
        CommandEnvironment.current.writeLine("Waiting until all members have confirmed")
        var late: [String] = []
        let isConfirmed = try await Follower.wait(for: .seconds(seconds), every: .milliseconds(250)) {
            guard let report = try? await access.fullReport() else { return false }
            late = report.members.filter { !hasConfirmed(paused, $0.status) }.map(\.name)
            return late.isEmpty
        }
        if isConfirmed { return }
        let advice =
            ". A start, restart or promotion stays fenced until it ends; wait until `matriarch list` shows `unfenced`"
        throw CommandFailure(
            "the change is saved, but these members did not confirm it within \(seconds) s: "
                + late.joined(separator: ", ") + (paused ? advice : ""))
    }
}
