package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// Roles that select members.
package enum RoleChoice: String, CaseIterable, ExpressibleByArgument, Sendable {
    case leader, primary
    case standbyLeader = "standby-leader"
    case replica, standby, any

    func includes(_ member: ClusterReport.Member) -> Bool {
        switch self {
        case .leader: member.isLeader
        case .primary: member.role == .leader
        case .standbyLeader: member.role == .standbyLeader
        case .replica, .standby: !member.isLeader
        case .any: true
        }
    }
}

/// `matriarch restart`: restarts PostgreSQL, not the agents.
package struct RestartCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "restart",
        abstract: "Restart PostgreSQL on members, now or at a given time.",
        discussion: """
            The leader stays the leader while it restarts. If no member is specified, all members (or all with the \
            given --role) restart one after another. Replicas restart first, unless a setting such as max_connections \
            is being lowered. Each member restarts when the previous one is streaming again. With --scheduled, all \
            members restart at that time.

            With --switchover, the standbys restart one after another, and then the leader switches over and restarts \
            as a standby. The members carry this out themselves, so it continues if the command is interrupted, and it \
            can be scheduled. It stops at the first member that does not become healthy again. If you run the command \
            again, it does only what is left.

            Examples:
              matriarch restart -c /etc/matriarch.yml pg2
              matriarch restart -c /etc/matriarch.yml --pending --force
              matriarch restart -c /etc/matriarch.yml --switchover --outdated
              matriarch restart -c /etc/matriarch.yml --role replica --scheduled 2026-01-31T03:00
            """)

    @OptionGroup var options: RestartOptions

    package init() {}

    package func run() async throws {
        try await ClusterAccess.with(options.connection, words: options.members) { try await options.run($0) }
    }
}

/// The options of `restart`, which `plan restart` takes too.
struct RestartOptions: ParsableArguments {
    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("Members (default: all).", valueName: "member"))
    var members: [String] = []

    @Option(name: .shortAndLong, help: "Only members with this role: leader, replica, any ...")
    var role = RoleChoice.any

    @Flag(help: "Only one member, chosen at random.")
    var any = false

    @Option(help: "When: now, or a time in ISO 8601 (local time if it has no time zone).")
    var scheduled: String?

    @Option(
        name: .customLong("pg-version"), help: "Only members with a PostgreSQL version below this one, such as 15.9.")
    var version: String?

    @Flag(help: "Only members with a pending restart.")
    var pending = false

    @Flag(help: "Restart the standbys one at a time, then switch over instead of restarting the primary.")
    var switchover = false

    @Flag(help: "With --switchover: only members that run an older PostgreSQL or guard than is installed.")
    var outdated = false

    @Option(
        help: """
            Timeout in seconds; if the leader exceeds it, a failover may follow. With --switchover: how long each \
            member may take to become healthy again (default: 300).
            """)
    var timeout: String?

    @Flag(help: "Do not ask for confirmation; replace a restart that is already scheduled.")
    var force = false

    func validate() throws {
        guard switchover else {
            if outdated { throw ValidationError("--outdated requires --switchover") }
            return
        }
        if role != .any || any || version != nil {
            throw ValidationError(
                "--switchover cannot be combined with --role, --any or --pg-version; specify members or --outdated")
        }
        if let timeout, Int64(timeout).map(RollingRestartRecord.Request.timeouts.contains) != true {
            throw ValidationError("with --switchover, --timeout must be a number of seconds from 1 to 86400")
        }
    }

    /// The members to restart, in their order.
    func chosen(_ report: ClusterReport) throws -> [ClusterReport.Member] {
        var chosen = try report.selected(members).filter(role.includes)
        // For a scheduled restart, each member checks at that time whether a restart is pending.
        if pending, scheduled == nil || scheduled == "now" {
            chosen = chosen.filter(\.key.pendingRestart)
        }
        guard !chosen.isEmpty else { throw CommandFailure("no member matches") }
        if any, let one = chosen.randomElement() { chosen = [one] }
        return RestartSequence.order(chosen)
    }

    func run(_ access: ClusterAccess) async throws {
        if switchover { return try await SwitchoverRestart(options: self, access: access).run() }
        let environment = CommandEnvironment.current
        let report = try await access.fullReport()
        let chosen = try chosen(report)
        if !force { environment.write(MemberListing.table(report)) }
        let at = try ScheduleTime.choose(scheduled, force: force, for: "restart", in: report)
        if !force {
            let when = at.map { " at \($0)" } ?? " now"
            try Prompt.confirm("Restart PostgreSQL on \(chosen.map(\.name).joined(separator: ", "))\(when)?")
        }
        var body = JSONObject()
        if let at { body["schedule"] = .string(at) }
        if let version { body["postgres_version"] = .string(version) }
        if pending { body["restart_pending"] = true }
        if let timeout { body["timeout"] = Int64(timeout).map(JSONValue.integer) ?? .string(timeout) }
        let replaces = force && at != nil
        let document = JSONValue.object(body)
        try await MemberAction.each(chosen, access, "restart on member", oneByOne: at == nil) { base in
            if replaces {
                _ = await access.api.call(
                    "DELETE", base: base, path: "/restart", body: nil, within: ClusterAccess.patience)
            }
            return await access.api.call(
                "POST", base: base, path: "/restart", body: document, within: MemberAction.patience)
        } details: { answer in
            switch answer.status {
            case 200: (true, "")
            case 202: (true, "scheduled at \(at ?? "?")")
            case 503 where answer.message.contains("conditions are not satisfied"): (true, "not needed")
            case 409: (false, "a restart is already scheduled (--force replaces it)")
            default: (false, answer.message)
            }
        }
    }
}

/// `matriarch reload`: the agents read their configuration again.
package struct ReloadCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Reload the members' configuration files.",
        discussion: """
            Same as sending SIGHUP to the agents. If a file has errors, nothing changes and the member's log shows \
            them. Check the file first with `matriarch validate FILE`.
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("Members (default: all).", valueName: "member"))
    var members: [String] = []

    @Option(name: .shortAndLong, help: "Only members with this role: leader, replica, any ...")
    var role = RoleChoice.any

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    package init() {}

    package func run() async throws {
        try await ClusterAccess.with(connection, words: members) { access in
            let report = try await access.fullReport()
            let chosen = try report.selected(members).filter(role.includes)
            guard !chosen.isEmpty else { throw CommandFailure("no member matches") }
            if !force {
                CommandEnvironment.current.write(MemberListing.table(report))
                try Prompt.confirm("Reload \(chosen.map(\.name).joined(separator: ", "))?")
            }
            try await MemberAction.each(chosen, access, "reload for member") { base in
                await access.api.call("POST", base: base, path: "/reload", body: nil, within: ClusterAccess.patience)
            } details: { answer in
                switch answer.status {
                case 200: (true, "no changes to apply")
                case 202: (true, "requested")
                default: (false, answer.message)
                }
            }
            await Self.showNewWarnings(of: chosen, report, access)
        }
    }

    /// A reload succeeds although a changed setting is ignored, or needs a restart of the agent.
    private static func showNewWarnings(
        of chosen: [ClusterReport.Member], _ report: ClusterReport, _ access: ClusterAccess
    ) async {
        let after = await access.api.withStatuses(report)
        for member in chosen {
            let known = member.status?.configurationWarnings ?? []
            for warning in after.member(member.name)?.status?.configurationWarnings ?? [] where !known.contains(warning)
            {
                CommandEnvironment.current.complain("warning: \(member.name): \(warning)")
            }
        }
    }
}

/// `matriarch reinit`: removes a replica's data and clones it again.
package struct ReinitCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "reinit",
        abstract: "Reinitialize replicas: replace their data with a new base backup.",
        discussion: """
            For a replica that can no longer follow the leader. Fails on the leader, and if there is no leader.

            The old data is kept until the copy is complete, if there is room for both. Until then, --cancel returns to it.
            Examples:
              matriarch reinit -c /etc/matriarch.yml pg3
              matriarch reinit -c /etc/matriarch.yml pg3 --cancel
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("One or more replicas.", valueName: "member"))
    var members: [String] = []

    @Flag(help: "Do not ask for confirmation; cancel a job that is running there.")
    var force = false

    @Flag(help: "Copy from the leader, not from a replica or a backup.")
    var fromLeader = false

    @Flag(help: "Wait until the replicas are ready.")
    var wait = false

    @Flag(help: "Cancel the reinitialization, and start PostgreSQL with the old data.")
    var cancel = false

    package init() {}

    package func run() async throws {
        try await ClusterAccess.with(connection, words: members) { try await run($0) }
    }

    private func run(_ access: ClusterAccess) async throws {
        let report = try await access.fullReport()
        let names =
            members.first.map(report.isNamed) == true && report.member(members.first ?? "") == nil
            ? Array(members.dropFirst()) : members
        guard !names.isEmpty else { throw CommandFailure("specify the replicas to reinitialize", status: 2) }
        let chosen = try report.selected(names)
        if cancel { try await withdraw(chosen, access) } else { try await request(chosen, report, access) }
        if wait { try await Self.wait(for: chosen, access) }
    }

    private func withdraw(_ chosen: [ClusterReport.Member], _ access: ClusterAccess) async throws {
        try await MemberAction.each(chosen, access, "cancel reinitialize for member") { base in
            await access.api.call(
                "DELETE", base: base, path: "/reinitialize", body: nil, within: ClusterAccess.patience)
        } details: { answer in
            switch answer.status {
            case 200: (true, "")
            case 501: (false, "its agent cannot cancel a reinitialization: restart that agent instead")
            default: (false, answer.message)
            }
        }
    }

    private func request(_ chosen: [ClusterReport.Member], _ report: ClusterReport, _ access: ClusterAccess)
        async throws
    {
        let environment = CommandEnvironment.current
        if let leader = chosen.first(where: \.isLeader) {
            throw CommandFailure("'\(leader.name)' is the leader; only replicas can be reinitialized")
        }
        if !force {
            environment.write(MemberListing.table(report))
            try Prompt.confirm("Remove the data of \(chosen.map(\.name).joined(separator: ", ")) and copy it again?")
        }
        let body: JSONValue = ["force": .bool(force), "from_leader": .bool(fromLeader)]
        try await MemberAction.each(chosen, access, "reinitialize for member") { base in
            await access.api.call("POST", base: base, path: "/reinitialize", body: body, within: ClusterAccess.patience)
        } details: { answer in
            if answer.status < 400 { return (true, "") }
            let hint = answer.body.trimmed.hasSuffix("already in progress") ? " (--force cancels that)" : ""
            return (false, "\(answer.message)\(hint)")
        }
    }

    private static func wait(for chosen: [ClusterReport.Member], _ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        var failed: [String] = []
        for member in chosen {
            guard let base = member.base else { continue }
            environment.writeLine("Waiting for \(member.name)")
            let state = try await Self.settle(base, access)
            environment.writeLine("\(member.name): \(state?.rawValue ?? "does not respond")")
            if state != .running { failed.append(member.name) }
        }
        if !failed.isEmpty {
            throw CommandFailure("not ready: \(failed.joined(separator: ", ")); see `matriarch explain`")
        }
    }

    /// How often a replica may be found in a state that does not lead to its start.
    private static let patience = 15

    /// The state in which the copy has ended; nil if the member no longer answers. Copying may take hours.
    private static func settle(_ base: String, _ access: ClusterAccess) async throws -> MemberState? {
        var failures = 0
        var told: Set<String> = []
        while true {
            try await CommandEnvironment.current.sleep(.seconds(2))
            let answer = await access.api.get("/decisions?limit=0", from: base, within: ClusterAccess.patience).answer
            let activity = MemberActivity(decisions: answer?.json)
            for line in [activity?.step, activity?.failure.map { "the last attempt has failed: \($0)" }].compactMap(
                \.self)
            where told.count < 100 && told.insert(line).inserted {
                CommandEnvironment.current.writeLine("  \(line)")
            }
            let state = await access.status(at: base)?.state
            switch state {
            case .running?: return state
            case .creatingReplica?, .starting?, .restarting?, .stopping?: failures = 0
            default:
                failures += 1
                if failures >= patience { return state }
            }
        }
    }
}
