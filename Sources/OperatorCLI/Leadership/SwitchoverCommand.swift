package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch switchover`: makes another member the leader while the cluster is healthy.
package struct SwitchoverCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "switchover",
        abstract: "Make another member the leader, now or at a given time.",
        discussion: """
            The leader shuts down cleanly, the candidate is promoted once it has received all WAL, and the old leader \
            becomes its replica. No data is lost, unless the cluster is paused and replication is asynchronous. Asks for \
            missing values and for confirmation, unless --force is given.

            Examples:
              matriarch switchover -c /etc/matriarch.yml
              matriarch switchover -c /etc/matriarch.yml --candidate pg2 --force
              matriarch switchover -c /etc/matriarch.yml --site west
              matriarch switchover -c /etc/matriarch.yml --scheduled 2026-01-31T03:00 --force
            """)

    @OptionGroup var options: SwitchoverOptions

    package init() {}

    package func run() async throws {
        try await options.cluster.withAccess { try await options.run($0) }
    }
}

/// The options of `switchover`, which `plan switchover` takes too.
struct SwitchoverOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Option(
        name: [.customLong("leader"), .customLong("primary"), .customLong("master")],
        help: "The current leader; fails if another member leads.")
    var leader: String?

    @Option(help: "The member to promote (default: the best one).")
    var candidate: String?

    @Option(help: "Promote the best member in this site (zone).")
    var site: String?

    @Option(help: "When: now, or a time in ISO 8601 (local time if it has no time zone).")
    var scheduled: String?

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    static let noLeader = CommandFailure("the cluster has no leader; use `matriarch failover`")

    func validate() throws {
        if candidate != nil, site != nil { throw ValidationError("specify either --candidate or --site, not both") }
    }

    func run(_ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        var report = try await access.fullReport(withDetails: true)
        if report.members.contains(where: { $0.zone != nil }) {
            report.configuration = await access.readConfiguration(from: report.source)
        }
        if !force { environment.write(MemberListing.table(report)) }
        guard let current = report.leader?.name else { throw Self.noLeader }
        let leader = try force ? (self.leader ?? current) : (self.leader ?? Prompt.text("Leader", default: current))
        guard leader == current else {
            throw CommandFailure(
                "'\(leader)' is not the leader of the cluster '\(report.scope ?? "?")'; '\(current)' is")
        }
        let others = report.members.map(\.name).filter { $0 != leader }
        guard !others.isEmpty else { throw CommandFailure("there is no other member to switch over to") }
        if let site { try report.check(switchoverTo: site) }
        var candidate = self.candidate
        if candidate == nil, site == nil, !force { candidate = try Prompt.candidate(among: others, default: "any") }
        if let candidate { try report.check(candidate: candidate) }
        let at = try ScheduleTime.choose(scheduled, force: force, for: "switchover", in: report)
        let inSite = try site.map { try report.members(inSite: $0).filter { !$0.isLeader }.map(\.name) }
        LeadershipChange.warn(
            inSite.map(report.warnings(beforePromoting:)) ?? report.warnings(beforePromoting: candidate))
        if !force {
            let who = candidate.map { "'\($0)'" } ?? site.map { "a member in site '\($0)'" } ?? "any other member"
            let when = at.map { " at \($0)" } ?? " now"
            try Prompt.confirm("Switch over from '\(leader)' to \(who)\(when)?")
        }
        var body: JSONObject = ["leader": .string(leader)]
        if let candidate { body["candidate"] = .string(candidate) }
        if let site { body["site"] = .string(site) }
        if let at { body["scheduled_at"] = .string(at) }
        let answer = try await access.first(
            "POST", of: report.askedFirst(leader, candidate), path: "/switchover", body: .object(body),
            within: LeadershipChange.patience)
        try await LeadershipChange.show(answer, access, from: at == nil ? report : nil)
    }
}

/// Shared by switchover and failover.
enum LeadershipChange {
    /// Longer than the member waits before it reports an unknown result.
    static let patience = Duration.seconds(150)

    static func warn(_ warnings: [String]) {
        for warning in warnings { CommandEnvironment.current.complain("warning: \(warning)") }
    }

    /// - Parameter before: the cluster before a request that is not scheduled.
    static func show(_ answer: APIAnswer, _ access: ClusterAccess, from before: ClusterReport?) async throws {
        let environment = CommandEnvironment.current
        guard answer.status == 200 || answer.status == 202 else {
            // The findings name what the cluster waits for, such as a script.
            if answer.message.contains("status unknown"), let now = try? await access.detailedReport() {
                environment.write(MemberListing.text(now, .pretty))
            }
            throw CommandFailure(answer.refusal)
        }
        environment.writeLine(answer.message)
        if let before, answer.message.hasPrefix(StoreAnswers.notAdmitted) {
            try await follow(before.leader?.name, access)
        }
        // The change is done. It did not fail because the members cannot be asked now.
        if let after = try? await access.fullReport() { environment.write(MemberListing.table(after)) }
    }

    /// Waits for the result of a request in the store. The members remove it when they have carried it out or refused it.
    private static func follow(_ former: String?, _ access: ClusterAccess) async throws {
        var follower = Follower(for: patience, every: .milliseconds(200))
        while try await follower.pause() {
            guard let view = await access.store?.view(), view.failover == nil, let leader = view.leader?.name else {
                continue
            }
            guard leader != former else {
                throw CommandFailure("\(leader) is still the leader; `matriarch explain` on a member's host shows why")
            }
            return CommandEnvironment.current.writeLine("The leader is now \(leader)")
        }
        throw CommandFailure(
            "the request has not been carried out within \(patience.milliseconds / 1000) s, and may still be")
    }
}

extension ClusterReport {
    /// Fails unless the candidate is a member that does not lead.
    func check(candidate: String) throws {
        if leader?.name == candidate { throw CommandFailure("'\(candidate)' is already the leader") }
        var others = self
        others.members.removeAll(where: \.isLeader)
        if others.member(candidate) == nil { throw others.unknown(candidate) }
    }

    /// The members in a site. Fails if there is none.
    func members(inSite site: String) throws -> [Member] {
        let found = members.filter { $0.zone == site }
        guard found.isEmpty else { return found }
        let sites = Set(members.compactMap(\.zone)).sorted().joined(separator: ", ")
        throw CommandFailure(
            "no member of the cluster '\(scope ?? "?")' is in site '\(site)'; "
                + (sites.isEmpty ? "set `site` in each member's configuration file" : "its sites are: \(sites)"))
    }

    /// Fails unless the site has a standby and the leader honors sites. Any other leader would switch over to any member.
    func check(switchoverTo site: String) throws {
        if try members(inSite: site).allSatisfy(\.isLeader) { throw CommandFailure("no standby is in site '\(site)'") }
        guard let leader, !leader.key.knowsSite, leader.status?.knowsSite != true else { return }
        throw CommandFailure("the leader '\(leader.name)' has no site, or its release ignores --site; use --candidate")
    }

    /// The leader, then the candidate, then the other members: any of them accepts the request.
    func askedFirst(_ leader: String?, _ candidate: String?) -> [Member] {
        let names = [leader, candidate].compactMap { $0 }
        return names.compactMap(member) + members.filter { !names.contains($0.name) }
    }
}
