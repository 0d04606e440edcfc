package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

/// `matriarch what-if`: what the loss of hosts, or a disk that hangs, would mean now.
package struct WhatIfCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "what-if",
        abstract: "Show what would happen if members were lost or stalled now. Nothing is changed.",
        discussion: """
            Shows which member would be the leader, or why no member could be promoted; whether commits would \
            continue; whether acknowledged commits could be lost; and which further host failure would cause an \
            outage. The command simulates the agents' own decision rules, starting from the cluster's current state.

            Exit status: 0 commits would continue, 1 they would stop, 3 the outcome cannot be determined.

            Examples:
              matriarch what-if -c /etc/matriarch.yml --lose pg1
              matriarch what-if -c /etc/matriarch.yml --lose pg1 --lose pg2
              matriarch what-if -c /etc/matriarch.yml --lose-zone east
              matriarch what-if -c /etc/matriarch.yml --lose-store
              matriarch what-if -c /etc/matriarch.yml --stall-leader
              matriarch what-if -c /etc/matriarch.yml --stall pg2
              matriarch what-if -c /etc/matriarch.yml --crash
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(help: ArgumentHelp("A member whose host is lost; repeat it for several.", valueName: "member"))
    var lose: [String] = []

    @Option(help: ArgumentHelp("A zone (tags.zone) whose members are lost; repeat it for several.", valueName: "zone"))
    var loseZone: [String] = []

    @Flag(help: "The store is unreachable.") var loseStore = false

    @Option(help: ArgumentHelp("A member whose disk hangs; repeat it for several.", valueName: "member"))
    var stall: [String] = []

    @Flag(help: "The leader's disk hangs.") var stallLeader = false

    @Flag(help: "PostgreSQL crashes on the leader. Run it on a member's host, with that member's file.")
    var crash = false

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    /// Used by the agent's web page, which runs the simulator in a separate process.
    @Option(help: .private) var picture: String?

    package init() {}

    package func validate() throws {
        let isLoss = !lose.isEmpty || !loseZone.isEmpty || loseStore || !stall.isEmpty || stallLeader
        if crash, isLoss { throw ValidationError("--crash cannot be combined with another failure") }
        if !crash, !isLoss {
            throw ValidationError(
                "specify what is lost or stalled: --lose MEMBER, --lose-zone ZONE, --lose-store, --stall MEMBER, "
                    + "--stall-leader, --crash")
        }
    }

    package func run() async throws {
        if let picture {
            let text = try CommandEnvironment.current.readFile(picture)
            guard let live = LivePicture(question: try JSONValue.parse(text)) else {
                throw CommandFailure("\(picture) does not describe a cluster", status: PlanReport.unknown)
            }
            return try print(Set(lose), live)
        }
        try await PlanReport.answer {
            try await cluster.withAccess { access in
                let report = try await access.fullReport()
                for name in lose + stall where report.member(name) == nil { throw report.unknown(name) }
                let lost = try lose + loseZone.flatMap { try Self.members(of: $0, report) }
                var live = try await LivePicture(report, access)
                if crash { return try await printCrash(live, report) }
                if !loseZone.isEmpty, !loseStore {
                    live.remarks.append(
                        "The store is assumed to stay available; add --lose-store if most of its servers are in the zone"
                    )
                }
                try print(Set(lost), live)
            }
        }
    }

    private static func members(of zone: String, _ report: ClusterReport) throws -> [String] {
        let names = report.members.filter { $0.zone == zone }.map(\.name)
        guard names.isEmpty else { return names }
        let known = Set(report.members.compactMap(\.zone)).sorted()
        throw CommandFailure(
            "no member is in zone '\(zone)'; "
                + (known.isEmpty
                    ? "set tags.zone in the members' configuration files"
                    : "the zones are \(known.joined(last: "and"))")
        )
    }

    /// The members whose disk hangs, except those that are lost anyway.
    private func stalling(in picture: ClusterPicture, lost: Set<String>) throws -> Set<String> {
        var names = Set(stall)
        if stallLeader {
            guard let leader = picture.leader else {
                throw CommandFailure(
                    "the cluster has no leader; specify a member with --stall MEMBER", status: PlanReport.unknown)
            }
            names.insert(leader)
        }
        return names.subtracting(lost)
    }

    /// What the simulation cannot show about the stall of the leader.
    private static func remarks(onStalled leader: String, _ picture: ClusterPicture) -> [String] {
        if picture.members.contains(where: { $0.status.name == leader && !$0.detectsStalls }) {
            return ["\(leader) runs Patroni, which does not detect a disk that hangs"]
        }
        if picture.stallLimit == .zero { return [] }
        var remarks: [String] = []
        let settings = picture.settings
        if settings.stallTimeout == nil, !settings.synchronous.isOn, settings.standbyCluster == nil {
            remarks.append(
                "primary_stall_timeout is not set, so \(leader) steps down only for a standby that has all the WAL that "
                    + "it is known to have flushed")
        }
        if let text = picture.history.rows.last?.timestamp, let changed = WallTime.parse(text)?.time,
            CommandEnvironment.current.now() - changed < .seconds(600)
        {
            remarks.append(
                "The leader changed less than 10 minutes ago. If a stall caused that, the stall timeout is temporarily longer"
            )
        }
        return remarks
    }

    private func print(_ lost: Set<String>, _ live: LivePicture) throws {
        var takeover = live.picture.leader.map(lost.contains) == true ? TakeoverFacts(live, losing: lost) : nil
        let picture = takeover?.restricting(live.picture) ?? live.picture
        let stalled = try stalling(in: picture, lost: lost)
        let forecast = picture.forecast(losing: lost, andStore: loseStore, stalling: stalled)
        let last = forecast.takesWrites && !loseStore ? picture.lastStraws(after: lost, stalling: stalled) : []
        let names = forecast.leaders.joined(last: "or")
        var report = PlanReport(risks: live.risks, steps: forecast.steps, remarks: live.remarks)
        takeover?.allow(for: forecast)
        var gap = takeover.map { $0.outage(lease: $0.lease ?? live.ttl).duration } ?? forecast.gap
        let hanging = stalled.union(picture.members.filter(\.isStalled).map(\.status.name)).subtracting(lost)
        if let leader = picture.leader, hanging.contains(leader) {
            report.remarks += Self.remarks(onStalled: leader, picture)
            gap += live.skippedStall
        }
        // Nobody knows how much is left of the lease of a leader that is already lost.
        let seconds = picture.hasLeader && forecast.takesWrites ? Int64(gap.seconds.rounded(.up)) : nil
        if forecast.leaders.isEmpty {
            report.sentences = ["The cluster would have no leader."]
        } else if forecast.leaders == [picture.leader] {
            report.sentences = ["\(names) would remain the leader."]
        } else {
            report.sentences = ["\(names) would become the leader."]
        }
        let isRemote = picture.settings.standbyCluster != nil
        let what = isRemote ? "Replication from the remote cluster" : "Commits"
        if let seconds {
            report.sentences.append("\(what) would continue" + (seconds > 0 ? " after about \(seconds) s." : "."))
        } else if forecast.takesWrites {
            report.sentences.append("\(what) would continue after the election.")
        } else if !isRemote, !loseStore, let leader = forecast.leaders.first, hanging.contains(leader) {
            report.sentences.append("No commit would be acknowledged as long as \(leader) is stalled.")
            if let why = forecast.whyLeaderStays { report.sentences.append("It would not step down: \(why).") }
        } else {
            report.sentences.append(isRemote ? "\(what) would stop." : "No commit would be acknowledged any more.")
        }
        // Without a leader, the lost hosts may be the only ones that have everything.
        let hasLostHosts = !lost.isEmpty || !picture.hasLeader
        let needsReturn = !isRemote && forecast.leaders.isEmpty && hasLostHosts
        let mayLose = forecast.mayLoseCommits || needsReturn || live.mayLackVoter
        if needsReturn {
            report.sentences.append("Acknowledged commits could be lost if none of the lost members came back.")
        } else if !isRemote {
            report.sentences.append(
                mayLose ? "The last acknowledged commits could be lost." : "No acknowledged commit would be lost.")
        }
        if forecast.takesWrites, !loseStore {
            report.sentences.append(
                last.isEmpty
                    ? "After that, the cluster would survive the loss of one more member."
                    : "After that, the loss of \(last.joined(last: "or")) would cause an outage.")
        }
        if forecast.leaders != [picture.leader] { report.delays = picture.delays(stopsPrimary: false) }
        report.example = forecast.example
        report.members = forecast.standings.map { (name: $0.member, text: $0.text) }
        report.document = [
            "lost": .array(lost.sorted().map(JSONValue.string)), "store_lost": .bool(loseStore),
            "stalled": .array(stalled.sorted().map(JSONValue.string)),
            "leader": .optional(picture.leader),
            "next_leaders": .array(forecast.leaders.map(JSONValue.string)),
            "takes_writes": .bool(forecast.takesWrites && !isRemote),
            "follows_remote_cluster": .bool(forecast.takesWrites && isRemote),
            "seconds_without_writes": seconds.map(JSONValue.integer) ?? .null,
            "may_lose_commits": .bool(mayLose),
            "must_not_be_lost_next": .array(last.map(JSONValue.string)),
            "members": .object(JSONObject(forecast.standings.map { ($0.member, .string($0.text)) })),
        ]
        try report.print(format, isGood: forecast.takesWrites)
    }
}
