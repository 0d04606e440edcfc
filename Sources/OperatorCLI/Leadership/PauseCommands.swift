public import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch pause`: turns automatic management off.
public struct PauseCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Stop managing the cluster until `resume`: no failover, no start or stop of PostgreSQL.",
        discussion: """
            Use it for manual maintenance of PostgreSQL. While the cluster is paused, fencing is off: the guard does \
            not stop a primary that has lost the leader key, and the members are shown as `unfenced`. You must prevent \
            split brain yourself.
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name (optional).", valueName: "cluster"))
    var cluster: String?

    @Flag(help: "Wait until all members have confirmed.")
    var wait = false

    public init() {}

    public func run() async throws {
        try await PauseSwitch.set(true, connection, cluster: cluster, wait: wait)
    }
}

/// `matriarch resume`: turns automatic management on again.
public struct ResumeCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Manage the cluster again after `pause`.")

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name (optional).", valueName: "cluster"))
    var cluster: String?

    @Flag(help: "Wait until all members have confirmed.")
    var wait = false

    public init() {}

    public func run() async throws {
        try await PauseSwitch.set(false, connection, cluster: cluster, wait: wait)
    }
}

enum PauseSwitch {
    static func set(_ paused: Bool, _ connection: ConnectionOptions, cluster: String?, wait: Bool) async throws {
        try await ClusterAccess.with(connection, cluster: cluster) { access in
            let environment = CommandEnvironment.current
            let report = try await access.report(of: cluster)
            if report.isPaused == paused {
                throw CommandFailure("the cluster is \(paused ? "already paused" : "not paused")")
            }
            let answer = try await access.changeConfiguration(report, ["pause": paused ? true : .null])
            let result = "Success: cluster management is \(paused ? "paused" : "resumed")"
            guard wait else { return environment.writeLine(result) }
            let loopWait = answer.json?["loop_wait"]?.lenientInteger ?? 10
            try await waitFor(paused, access, seconds: min(3600, max(1, loopWait)) + 1)
            environment.writeLine(result)
        }
    }

    private static func waitFor(_ paused: Bool, _ access: ClusterAccess, seconds: Int64) async throws {
        let environment = CommandEnvironment.current
        environment.writeLine("Waiting until all members have confirmed")
        var late: [String] = []
        let isConfirmed = try await Follower.wait(for: .seconds(seconds), every: .milliseconds(250)) {
            guard let report = try? await access.fullReport() else { return false }
            late = report.members.filter { ($0.status?.isPaused ?? false) != paused }.map(\.name)
            return late.isEmpty
        }
        if isConfirmed { return }
        throw CommandFailure(
            "the change is saved, but these members did not confirm it within \(seconds) s: \(late.joined(separator: ", "))"
        )
    }
}
