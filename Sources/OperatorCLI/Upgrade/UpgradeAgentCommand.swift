import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterReports
import ClusterStore
import ConfigurationTree
import HighAvailability
import PostgresControl
import SystemServices

/// `matriarch upgrade agent`: replaces this host's agent with the installed program.
struct UpgradeAgentCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "agent",
        abstract: "Replace this host's agent with the installed version, while PostgreSQL keeps running.",
        discussion: """
            Run it on each member's host after you have upgraded the package, one host at a time, as root or as the \
            agent's user. The leader stays the leader, and clients stay connected. The new program first checks the \
            configuration, and the command waits while a job, a switchover or a store migration is in progress. If the \
            agent already runs the installed program, nothing is changed.

            Example: sudo matriarch upgrade agent -c /etc/matriarch/matriarch.yml
            """)

    /// How long the new agent has to resume the member's role.
    private static let startLimit: Duration = .seconds(30)

    @OptionGroup var file: AgentFileArgument

    @Option(help: ArgumentHelp("Seconds to wait for a moment at which the agent can be replaced.", valueName: "s"))
    var timeout = 60

    @Option(help: ConnectionOptions.reasonHelp) var reason: String?

    func validate() throws {
        if !(0...86_400).contains(timeout) { throw ValidationError("--timeout: 0 to 86400") }
    }

    func run() async throws {
        let terminal = CommandEnvironment.current
        let path = try file.place()
        let settings = try terminal.readSettings(path)
        let state = settings.stateDirectory
        guard let agent = await blocking({ RunningAgent(stateDirectory: state) }) else {
            throw CommandFailure(
                "no running agent was found for state_dir \(state): run this command on the member's host, as root or as "
                    + "the agent's user")
        }
        if agent.isOutdated {
            var control = ControlConfiguration(node: try terminal.readConfiguration(path))
            control.reason = reason
            guard let base = control.bases.first else { throw CommandFailure("restapi.connect_address: missing") }
            let member = LocalMember(
                name: settings.name, stateDirectory: state, api: try terminal.makeAPI(control), base: base)
            do {
                try await upgrade(agent, of: member)
            } catch {
                await member.api.close()
                throw error
            }
            await member.api.close()
        } else {
            terminal.writeLine("the agent of \(settings.name) already runs the installed program, \(agent.program)")
        }
        let guardPid = await blocking { RunningAgent.pid(in: state + "/guard.lock") }
        if let guardPid, SystemFiles.linkTarget("/proc/\(guardPid)/exe")?.hasSuffix(" (deleted)") == true {
            terminal.writeLine("the guard still runs its old program, and is replaced when PostgreSQL next restarts")
        }
    }

    /// This host's member.
    private struct LocalMember {
        var name: String
        var stateDirectory: String
        var api: any ClusterAPI
        var base: String

        /// Nil unless the agent responds with status 200.
        func document(_ path: String) async -> JSONValue? {
            await api.get(path, from: base, within: .seconds(6)).answer?.document
        }

        func status(_ path: String) async -> MemberReport? { await document(path)?.object.map { MemberReport($0) } }

        func agent() async -> RunningAgent? {
            await blocking { [stateDirectory] in RunningAgent(stateDirectory: stateDirectory) }
        }
    }

    private func upgrade(_ agent: RunningAgent, of member: LocalMember) async throws {
        var follower = Follower(for: .seconds(timeout), every: .milliseconds(500))
        while true {
            guard let before = await member.status("/patroni") else {
                throw CommandFailure("the agent does not respond at \(member.base); nothing was changed")
            }
            let wasLeader = await member.document("/leader") != nil
            guard let obstacle = try await replace(agent, of: member) else {
                return try await verify(member, before: before, wasLeader: wasLeader)
            }
            if follower.elapsed < follower.limit { follower.show("waiting: \(obstacle)") }
            guard try await follower.pause() else {
                throw CommandFailure(
                    "the agent of \(member.name) cannot be replaced now: \(obstacle). Nothing was changed")
            }
        }
    }

    /// Returns nil once the old agent has ended, or else what to wait for.
    private func replace(_ agent: RunningAgent, of member: LocalMember) async throws -> String? {
        let outcome = await member.api.call(
            "POST", base: member.base, path: "/upgrade-agent", body: nil, within: .seconds(40))
        switch outcome.answer?.status {
        case 200?: return nil
        case 503?: return outcome.answer?.message
        // If the connection was lost, the agent may have accepted the request.
        case 202?, nil:
            let hasEnded = try await Follower.wait(for: .seconds(5), every: .milliseconds(50)) {
                await member.agent()?.isOutdated != true
            }
            return hasEnded ? nil : "the old agent keeps running; its log has the reason"
        case 422?: throw CommandFailure("\(outcome.answer?.body ?? "")\nNothing was changed")
        default: throw CommandFailure("the agent refused the request: \(outcome.answer?.refusal ?? "")")
        }
    }

    /// Waits until the new agent has resumed the member's role, and reports the result.
    private func verify(_ member: LocalMember, before: MemberReport, wasLeader: Bool) async throws {
        var after: MemberReport?
        let hasResumed = try await Follower.wait(for: Self.startLimit, every: .milliseconds(50)) {
            guard await member.agent()?.isOutdated == false else { return false }
            after = await member.status(wasLeader ? "/leader" : "/patroni")
            return after?.state == .running && after?.storeLastSeen != nil
        }
        guard hasResumed, let after else {
            let isRunning = await member.agent() != nil
            throw CommandFailure(
                "the old agent of \(member.name) has ended, but the new one has not resumed its role within "
                    + "\(Self.startLimit.components.seconds) s: check its log and `matriarch list`."
                    + (wasLeader && !isRunning
                        ? " Without an agent, the guard stops the primary before its lease expires" : ""))
        }
        let upgraded =
            "the agent of \(member.name) was upgraded from \(before.release ?? "?") to \(after.release ?? "?")"
        guard after.serverStart == before.serverStart else {
            throw CommandFailure("\(upgraded), but PostgreSQL has restarted: see `matriarch explain`")
        }
        CommandEnvironment.current.writeLine(
            "\(upgraded); PostgreSQL kept running" + (wasLeader ? ", and \(member.name) is still the leader" : ""))
    }
}

/// `matriarch upgrade check-agent`: the installed program's check before it replaces an agent. It gets the arguments and the
/// environment of that agent. The previous release runs it, so its name and exit status must not change.
struct UpgradeCheckAgentCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-agent", abstract: "Check whether this program can replace the running agent.",
        shouldDisplay: false)

    /// How long the commands for secrets may take. The new agent runs them before it renews the lease or responds to a health
    /// check, and only 3 s of the lease are certain to be left.
    private static let secretLimit: Duration = .seconds(2)

    @Argument(help: ArgumentHelp("The agent's YAML file.", valueName: "file")) var file: String?

    func run() async throws {
        let terminal = CommandEnvironment.current
        let began = SystemClock.now()
        let errors = try terminal.validate(file, false).filter { $0.severity == .error }
        let readingTime = SystemClock.now() - began
        guard errors.isEmpty else { throw CommandFailure(errors.map(\.description).joined(separator: "\n")) }
        // The file may have been edited since the agent started, and must still describe the same member.
        let settings = try terminal.readSettings(file)
        try requirePromptSecrets(settings, readingTime: readingTime)
        let state = settings.stateDirectory
        let data = settings.postgresql.dataDirectory
        guard await blocking({ RunningAgent(stateDirectory: state) }) != nil else {
            throw CommandFailure("the running agent does not use state_dir \(state)")
        }
        guard await blocking({ Postmaster.running(dataDirectory: data) != nil }) else {
            throw CommandFailure("PostgreSQL is not running in data_dir \(data)")
        }
        guard terminal.fileExists(state + "/session") else {
            throw CommandFailure(
                "the agent has not saved its session with the store, so a new agent could not resume it")
        }
        let snapshot = try await StoreOptions.with(StorePlace(file: file, mustExist: true)) {
            try await StoreOptions.read($0, within: 10)
        }
        let view = ClusterCodec.view(of: snapshot)
        guard view.member(settings.name) != nil else {
            throw CommandFailure("the configured cluster has no member \(settings.name) in its store")
        }
        try await requireLogin(settings, dynamic: view.configuration ?? JSONObject())
        // Last, so that little time passes between this write and those of the new agent.
        try await UpgradeCheckStateCommand.requireWrite(to: state)
    }

    private func requirePromptSecrets(_ settings: Settings, readingTime: Duration) throws {
        let commands = settings.tree.sourcedSecrets.filter { if case .command = $0.source { true } else { false } }
        if commands.isEmpty || readingTime <= Self.secretLimit { return }
        throw CommandFailure(
            "the commands for secrets (\(commands.map { $0.path.joined(separator: ".") }.joined(separator: ", "))) took "
                + "\(readingTime.milliseconds) ms, and a new agent must have its secrets within "
                + "\(Self.secretLimit.milliseconds) ms: try again, or provide the secrets in files")
    }

    /// The running agent may depend on an open connection or on a previous password, and the new one has neither.
    private func requireLogin(_ settings: Settings, dynamic: JSONObject) async throws {
        // The dynamic configuration can change how the agent connects, for example with `use_unix_socket`.
        let admitted = DynamicSettings.admit(dynamic, last: nil, source: "key config").settings
        let effective = ConfigurationLoader.effective(local: settings, dynamic: admitted, allPeersOurs: true)
        let merged = effective.configuration.postgresql
        var settings = settings
        settings.postgresql.usesUnixSocket = merged.usesUnixSocket
        settings.postgresql.database = merged.database
        settings.postgresql.kerberosServiceName = merged.kerberosServiceName
        settings.postgresql.parameters = merged.parameters
        do throws(PostgresError) {
            try await HostLook.operations(settings).logIn(within: .seconds(10))
        } catch {
            throw CommandFailure(
                "a new agent could not connect to PostgreSQL with postgresql.authentication.superuser: \(error)\n"
                    + "If you are changing the password, complete that change first")
        }
        if let error = await HostLook.operations(settings).replicationPasswordRefusal(within: .seconds(3)) {
            throw CommandFailure(
                "a new agent could not replicate with postgresql.authentication.replication: \(error)\n"
                    + "If you are changing the password, complete that change first")
        }
    }
}
