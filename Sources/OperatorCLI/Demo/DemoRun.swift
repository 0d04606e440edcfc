import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import HighAvailability
import LocalCluster
import PluginInterfaces

/// A demo from the start of its cluster to the end.
final class DemoRun {
    /// A signal asked for the end.
    struct Interrupted: Error {}

    let cluster: DemoCluster
    let access: ClusterAccess
    let terminal = DemoTerminal()
    let writer: DemoWriter

    init(_ cluster: DemoCluster) throws {
        self.cluster = cluster
        writer = DemoWriter(cluster)
        // With the password from the file.
        var configuration = ControlConfiguration(
            node: try CommandEnvironment.current.readConfiguration("\(cluster.members[0].path).yml"))
        configuration.bases = cluster.members.map { "http://127.0.0.1:\($0.restPort)" }
        access = ClusterAccess(
            configuration: configuration, api: try CommandEnvironment.current.makeAPI(configuration))
    }

    /// Starts everything, checks or shows it, and stops everything; whether all of that went well.
    func perform(checks: Bool, keeps: Bool) async -> Bool {
        let writer = writer
        let writing = Task { await writer.run() }
        var isGood = true
        do {
            try await start()
            if checks { try await check() } else { try await show() }
        } catch is Interrupted {
            isGood = !checks
        } catch {
            CommandEnvironment.current.complain("error: \(error)")
            showLogs()
            isGood = false
        }
        terminal.endKeys()
        terminal.release()
        let leader = writer.leader
        writing.cancel()
        await writing.value
        await access.api.close()
        let isStopped = await stop(leader: leader, keeps: keeps, hasFailed: !isGood)
        if checks { terminal.say(isGood && isStopped ? "The check passed." : "The check failed.") }
        return isGood && isStopped
    }

    private func start() async throws {
        let place = cluster.place
        let complaints = try CommandEnvironment.current.validate("\(cluster.members[0].path).yml", false)
        // Such as a program that was built without this store.
        if let error = complaints.first(where: { $0.severity == .error }) { throw CommandFailure("\(error)") }
        terminal.say("Starting three members in \(place.directory) (store: \(place.store.rawValue))")
        let began = SystemClock.now()
        let cluster = cluster
        do {
            try await onThread { try cluster.startStore() }
        } catch {
            throw CommandFailure("cannot start the store: \(error); its log is in \(place.directory)/store")
        }
        for member in cluster.members { try cluster.start(member) }
        try await wait("there are a leader and two replicas", within: .seconds(120)) {
            if let gone = cluster.members.first(where: { $0.agentPid == nil }) {
                throw CommandFailure("the agent of \(gone.name) has exited; see \(gone.path).log")
            }
            return await self.leaderWithSuccessors() != nil
        }
        place.takeKept()
        terminal.say("The cluster is ready after \((SystemClock.now() - began).components.seconds) s.")
    }

    /// The member that takes writes, if each of the others could take over. A replica that streams may not be in the quorum yet.
    func leaderWithSuccessors() async -> DemoCluster.Member? {
        guard let report = try? await access.fullReport(), report.leader?.name == writer.leader,
            report.members.count(where: { $0.role == .quorum && $0.state == "streaming" }) == cluster.members.count - 1
        else { return nil }
        return member(writer.leader)
    }

    private func showLogs() {
        for member in cluster.members {
            guard let lines = readText("\(member.path).log")?.split(separator: "\n").suffix(15) else { continue }
            CommandEnvironment.current.complain("--- end of \(member.name).log\n\(lines.joined(separator: "\n"))")
        }
    }

    private func stop(leader: String?, keeps: Bool, hasFailed: Bool) async -> Bool {
        terminal.say("Stopping: the replicas, then the leader")
        let cluster = cluster
        let place = cluster.place
        let complaints = (try? await onThread { cluster.stop(leader: leader) }) ?? ["no thread to stop the cluster"]
        for complaint in complaints { CommandEnvironment.current.complain("error: \(complaint)") }
        let others = place.otherServers()
        if !others.isEmpty {
            CommandEnvironment.current.complain(
                "These still run in \(place.directory): \(others.map(describeProcess).joined(separator: "; "))")
        }
        if keeps || hasFailed || !complaints.isEmpty || !others.isEmpty {
            if keeps, !hasFailed { try? place.markKept() }
            terminal.say("Kept: \(place.directory) (logs: \(place.directory)/pg*.log)")
        } else {
            _ = try? await onThread { place.remove() }
            terminal.say("Stopped, and all files were removed.")
        }
        return complaints.isEmpty
    }

    /// Waits for a condition, and shows after two seconds that it does.
    func wait(_ what: String, within limit: Duration, _ condition: () async throws -> Bool) async throws {
        var follower = Follower(for: limit, every: .milliseconds(100))
        var next = Duration.seconds(2)
        while try await !condition() {
            if DemoSignals.haveCome { throw Interrupted() }
            let passed = follower.elapsed
            if passed >= next, passed < limit {
                terminal.say("  ... waiting until \(what): \(passed.components.seconds) s")
                next = passed + .seconds(passed < .seconds(10) ? 2 : 5)
            }
            guard try await follower.pause() else {
                throw CommandFailure("timed out after \(limit.components.seconds) s waiting until \(what)")
            }
        }
    }

    func member(_ name: String?) -> DemoCluster.Member? { cluster.members.first { $0.name == name } }

    /// As `matriarch list` shows it. A frozen member costs half a second.
    func table() async -> String {
        do {
            return MemberListing.table(try await access.fullReport(within: .milliseconds(500)))
        } catch {
            return "\(error)\n"
        }
    }
}
