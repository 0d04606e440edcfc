import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import Synchronization

/// `matriarch store migrate`.
struct StoreMigrateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate",
        abstract: "Move the running cluster to another store without downtime.",
        discussion: """
            FILE is a YAML file whose store section (zookeeper, etcd3, consul, embedded) describes the new store; the \
            rest is ignored. All members must run Matriarch and reach the new store. The leader copies the cluster's \
            keys, takes the leader key in both stores, and switches over in one step. PostgreSQL is not restarted and \
            keeps accepting writes. If something fails before that step, the cluster stays in the old store. The \
            agents continue if you interrupt this command; run it again to see the result.

            Afterwards put the new section into every member's configuration file. Until then the agents remember the \
            new store and log a warning. The old store keeps its keys, marked as migrated so that no member can become \
            leader there; `matriarch store clear` removes them.

            Examples:
              matriarch store migrate -c /etc/matriarch/pg1.yml --to new.yml --dry-run
              matriarch store migrate -c /etc/matriarch/pg1.yml --to new.yml
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(help: ArgumentHelp("The YAML file with the new store's section.", valueName: "file")) var to: String

    @Option(help: ArgumentHelp("Timeout for the whole migration, in seconds.", valueName: "s")) var timeout = 120

    @Flag(
        name: [.customShort("n"), .customLong("dry-run")],
        help: "Check whether every member can migrate, but change nothing.")
    var isDryRun = false

    @Flag(help: "Do not ask for confirmation.") var force = false

    @Flag(
        name: .customLong("allow-plain-http"),
        help: "Send the section, including passwords, to other hosts over HTTP without TLS.")
    var allowsPlainHTTP = false

    @Option(name: [.customShort("f"), .customLong("format")], help: "Output format: table (lines of text) or json.")
    var format = ProgressFormat.table

    func validate() throws {
        if timeout < 10 || timeout > 3600 { throw ValidationError("--timeout: 10 to 3600 seconds") }
    }

    func run() async throws {
        try await cluster.withAccess { access in
            let progress = MigrationProgress(isJSON: format == .json)
            do {
                try await run(access, progress)
                progress.end("done", nil)
            } catch {
                progress.end("failed", "\(error)")
                throw error
            }
        }
    }

    private func run(_ access: ClusterAccess, _ progress: MigrationProgress) async throws {
        let environment = CommandEnvironment.current
        let deadline = SystemClock.now() + .seconds(timeout)
        let section = try environment.readStoreSection(to)
        let report = try await access.fullReport()
        guard let leader = report.leader, let leaderBase = leader.base else {
            throw CommandFailure("the cluster has no leader, and only the leader can migrate it")
        }
        if let running = await Self.status(access, leaderBase)?.running {
            progress.say("migration \(running) is already running: watching it")
            try await watchOther(access, leaderBase, running, deadline, progress)
            nameMissingMembers(report, section.name, progress)
            return
        }
        try check(report)
        let members = report.members
        progress.say("the cluster '\(report.scope ?? "?")' will move to the \(section.name) store in \(to)")
        nameMissingMembers(report, section.name, progress)
        let id = "m" + String(UInt64.random(in: .min ... .max), radix: 36)
        var body: JSONObject = [
            "id": .string(id), "store": .string(section.name), "section": section.section, "dry_run": true,
        ]
        try await tell(members, body, access, progress, "can reach the new store, which has no keys of this cluster")
        if isDryRun {
            progress.say("dry run: nothing was changed")
            return
        }
        if !force {
            try CommandEnvironment.$current.withValue(format.plain.messages) {
                try Prompt.confirm("Move \(members.count) members to \(section.name)?")
            }
        }
        body["dry_run"] = nil
        do {
            try await tell(members, body, access, progress, "ready")
            try await move(access, leaderBase, id, deadline, progress)
        } catch {
            // Make the members forget the new store, unless the migration succeeded or may still succeed.
            await forget(members, id, access)
            throw error
        }
        try await verify(access, report, id, section.name, deadline, progress)
    }

    /// Checks that every member can migrate.
    private func check(_ report: ClusterReport) throws {
        if report.isPaused { throw CommandFailure("the cluster is paused: resume it first") }
        if let why = ClusterOperation.migration.obstacle(among: report.operations) { throw CommandFailure(why) }
        for member in report.members {
            guard let base = member.base, let status = member.status else {
                throw CommandFailure("\(member.name) does not respond: a migration requires all members to be running")
            }
            guard status.release != nil else {
                throw CommandFailure("\(member.name) does not run Matriarch: replace or stop it first")
            }
            if !allowsPlainHTTP, base.hasPrefix("http://"), !Self.isLoopback(base) {
                throw CommandFailure(
                    "\(member.name) uses HTTP without TLS (\(base)), and the section may contain passwords: "
                        + "configure TLS for the REST API, or add --allow-plain-http")
            }
        }
    }

    private func nameMissingMembers(_ report: ClusterReport, _ store: String, _ progress: MigrationProgress) {
        for member in report.missingMembers {
            progress.say(
                "\(member.name.printable) is down, and does not learn of the new store: before its agent starts again, "
                    + "replace the old store section in its configuration file with '\(store)'")
        }
    }

    static func isLoopback(_ base: String) -> Bool {
        let authority = base.drop { $0 != ":" }.dropFirst(3)
        let host =
            authority.hasPrefix("[") ? authority.prefix { $0 != "]" }.dropFirst() : authority.prefix { $0 != ":" }
        return host == "localhost" || host == "::1" || host.hasPrefix("127.")
    }

    /// Sends the section to every member; all of them must accept it.
    private func tell(
        _ members: [ClusterReport.Member], _ body: JSONObject, _ access: ClusterAccess,
        _ progress: MigrationProgress, _ success: String
    ) async throws {
        let answers = await access.api.each(members.map(\.base)) { base in
            await access.api.call(
                "PUT", base: base, path: "/store/migration", body: .object(body), within: .seconds(20))
        }
        var complaints: [String] = []
        for (member, answer) in zip(members, answers) {
            switch answer {
            case .answer(let answer)? where answer.status == 200: progress.say("\(member.name): \(success)")
            case .answer(let answer)?: complaints.append("\(member.name): \(answer.refusal)")
            case .unreachable(let why)?: complaints.append("\(member.name): \(why)")
            case nil: complaints.append("\(member.name): not asked")
            }
        }
        if !complaints.isEmpty {
            throw CommandFailure("not every member can migrate:\n" + complaints.joined(separator: "\n"))
        }
    }

    private func forget(_ members: [ClusterReport.Member], _ id: String, _ access: ClusterAccess) async {
        // Best effort: a member ignores a prepared store until the cluster migrates to it.
        _ = await access.api.each(members.map(\.base)) { base in
            await access.api.call(
                "DELETE", base: base, path: "/store/migration", body: ["id": .string(id)], within: .seconds(5))
        }
    }

    static func status(_ access: ClusterAccess, _ base: String) async -> MigrationReport? {
        MigrationReport(await access.api.get("/store/migration", from: base, within: .seconds(3)).answer?.json)
    }

    /// Asks the leader to migrate and shows its progress.
    private func move(
        _ access: ClusterAccess, _ base: String, _ id: String, _ deadline: Instant, _ progress: MigrationProgress
    ) async throws {
        let outcome = await withTaskGroup(of: APIOutcome?.self) { group in
            group.addTask {
                await access.api.call(
                    "POST", base: base, path: "/store/migration", body: ["id": .string(id)],
                    within: max(deadline - SystemClock.now(), .seconds(1)))
            }
            group.addTask {
                var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(150))
                repeat {
                    if let step = await Self.status(access, base)?.step {
                        follower.show("leader: \(step)", with: progress.say)
                    }
                } while (try? await follower.pause()) == true
                return nil
            }
            var outcome: APIOutcome?
            for await one in group {
                if let one {
                    outcome = one
                    group.cancelAll()
                }
            }
            return outcome ?? .unreachable("not asked")
        }
        switch outcome {
        case .answer(let answer) where answer.status == 200: progress.say("leader: \(answer.message)")
        case .answer(let answer) where answer.status == 412: throw CommandFailure(answer.message)
        case .answer(let answer): try await findOut(access, id, "\(answer.message)", deadline, progress)
        case .unreachable(let why): try await findOut(access, id, why, deadline, progress)
        }
    }

    /// The leader's answer did not give the result, so ask the members.
    private func findOut(
        _ access: ClusterAccess, _ id: String, _ why: String, _ deadline: Instant, _ progress: MigrationProgress
    ) async throws {
        progress.say("the leader did not report the result (\(why)): asking the members")
        var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(300))
        repeat {
            if let report = try? await access.report(), let leader = report.leader?.base,
                let status = await Self.status(access, leader)
            {
                if status.moved == id { return }
                if status.running == nil, status.leader != nil, status.markID != id {
                    throw CommandFailure("the migration was cancelled, and the cluster is still in the old store")
                }
            }
        } while try await follower.pause()
        throw CommandFailure("the result of the migration is unknown (\(why)): run the command again to see it")
    }

    /// Watches a migration that was started elsewhere.
    private func watchOther(
        _ access: ClusterAccess, _ base: String, _ id: String, _ deadline: Instant, _ progress: MigrationProgress
    ) async throws {
        var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(150))
        repeat {
            guard let status = await Self.status(access, base) else {
                return try await findOut(access, id, "it no longer responds", deadline, progress)
            }
            if status.moved == id {
                progress.say("the cluster has moved")
                return
            }
            guard status.running == id else { throw CommandFailure("migration \(id) was cancelled") }
            if let step = status.step { follower.show("leader: \(step)", with: progress.say) }
        } while try await follower.pause()
        throw CommandFailure("migration \(id) is still running")
    }

    /// Checks the result: a leader, all members present, replicas streaming, the same dynamic configuration.
    private func verify(
        _ access: ClusterAccess, _ before: ClusterReport, _ id: String, _ store: String, _ deadline: Instant,
        _ progress: MigrationProgress
    ) async throws {
        var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(300))
        var waits: [String] = []
        repeat {
            waits = []
            let bases = before.members.map(\.base)
            let statuses = await access.api.each(bases) { base in await Self.status(access, base) }
            for (member, status) in zip(before.members, statuses) where (status ?? nil)?.moved != id {
                waits.append("\(member.name) has not migrated yet")
            }
            do {
                let report = try await access.fullReport()
                if report.leader == nil { waits.append("there is no leader") }
                for member in before.members {
                    guard let now = report.member(member.name) else {
                        waits.append("\(member.name) is not in the new store yet")
                        continue
                    }
                    if member.condition == .healthy, now.condition != .healthy {
                        waits.append("\(member.name) is \(report.stateInWords(of: now))")
                    }
                }
            } catch {
                waits.append("\(error)")
            }
            if waits.isEmpty {
                let moved = before.missingMembers.isEmpty ? "all members" : "the running members"
                progress.say("verified: \(moved) use the new store, and the cluster has a leader")
                for member in before.members {
                    progress.say(
                        "\(member.name): replace the old store section in its configuration file with '\(store)'")
                }
                nameMissingMembers(before, store, progress)
                progress.say(
                    "the old keys are still in the old store: keep a copy of the old file, and when every member has the "
                        + "new one, remove them with `matriarch store clear -c COPY`")
                return
            }
        } while try await follower.pause()
        throw CommandFailure(
            "the cluster has moved, but: " + waits.joined(separator: "; "))
    }
}

/// The output of a migration: lines with the elapsed time, or one JSON document at the end.
final class MigrationProgress: Sendable {
    private let isJSON: Bool
    private let began = SystemClock.now()
    private let steps = Mutex<[JSONValue]>([])

    init(isJSON: Bool) {
        self.isJSON = isJSON
    }

    func say(_ text: String) {
        let elapsed = (SystemClock.now() - began).milliseconds
        steps.withLock { $0.append(["at_ms": .integer(elapsed), "text": .string(text)]) }
        if !isJSON { CommandEnvironment.current.writeLine("\(Self.seconds(elapsed))  \(text)") }
    }

    func end(_ outcome: String, _ failure: String?) {
        guard isJSON else { return }
        var document: JSONObject = ["outcome": .string(outcome), "steps": .array(steps.withLock { $0 })]
        if let failure { document["failure"] = .string(failure) }
        CommandEnvironment.current.write(JSONValue.object(document).serializedPretty() + "\n")
    }

    private static func seconds(_ milliseconds: Int64) -> String {
        let tenths = (milliseconds + 50) / 100
        let text = "\(tenths / 10).\(tenths % 10) s"
        return String(repeating: " ", count: max(0, 7 - text.utf8.count)) + text
    }
}
