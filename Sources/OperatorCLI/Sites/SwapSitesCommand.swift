package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch swap-sites`: demotes this site and promotes its standby site. The leaders make the checks.
package struct SwapSitesCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "swap-sites",
        abstract: "Switch over from this site to its standby site, without losing a commit.",
        discussion: """
            Run it with the configuration of the site that accepts writes now. If the standby site is not streaming, \
            the swap is refused before anything stops. If it does not receive the last WAL, this site is promoted again.

            If the command is interrupted, run it again with the same options. To swap back, run it with the \
            configuration of the other site. The first swap makes the sites partners, and needs the other site's address.

            Examples:
              matriarch swap-sites -c east1.yml --partner-url https://west1:8008
              matriarch swap-sites -c west1.yml
            """)

    @OptionGroup var connection: ConnectionOptions

    @Option(help: ArgumentHelp("The REST API of a member of the other site. Default: the partner's.", valueName: "url"))
    var partnerURL: String?

    @Option(help: ArgumentHelp("An agent's file of the other site, if that has other credentials.", valueName: "file"))
    var partnerConfig: String?

    @OptionGroup var remote: RemoteOptions

    @Flag(help: "Show the plan, and change nothing.")
    var dryRun = false

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    package init() {}

    private struct PartnerSelection: ClusterSelection {
        var config: String?
        var urls: [String]
        var insecure: Bool
        var storeURL: String?
        var group: String?
        var reason: String?
    }

    package func run() async throws {
        try await ClusterAccess.with(connection) { access in
            let old = try await Site(access)
            CommandEnvironment.current.subject.withdraw()
            if let partnerConfig {
                let selection = PartnerSelection(
                    config: partnerConfig, urls: partnerURL.map { [$0] } ?? [], insecure: connection.insecure,
                    reason: connection.reason)
                return try await ClusterAccess.with(selection) { try await swap(from: old, to: Site($0)) }
            }
            var other = access.configuration
            other.scope = nil
            other.expectedScope = nil
            other.store = nil
            other.bases = partnerURL.map { ServiceURL.apiBase(of: $0).map { [$0] } ?? [] } ?? old.partner.urls
            if other.bases.isEmpty {
                throw CommandFailure(
                    "specify a member of the other site with --partner-url http://host:port", status: 2)
            }
            try await swap(from: old, to: Site(ClusterAccess(configuration: other, api: access.api)))
        }
    }

    private func swap(from old: Site, to new: Site) async throws {
        let environment = CommandEnvironment.current
        let servers = try check(old, new)
        guard new.isStandby else {
            environment.writeLine("\(new.name) is already the primary site, and \(old.name) is its standby site.")
            return try await finish(old, new)
        }
        var section = old.configuration["standby_cluster"]?.object ?? [:]
        if !old.isStandby {
            let last =
                new.ownReport?.urls.contains(where: old.partner.urls.contains) == true ? old.partner.section : nil
            section = remote.section(or: last, servers: servers) ?? [:]
            if last == nil, remote.slot == nil, new.ownReport?.slot != nil {
                section["primary_slot_name"] = .string(
                    ReplicationSlot.name(forMember: "site_\(old.report.scope ?? "")"))
            }
        }
        let slot = section["primary_slot_name"]?.string.flatMap { name in
            name.isEmpty || new.configuration["slots"]?[name] != nil ? nil : name
        }
        environment.write(plan(old, new, section, newSlot: slot))
        // A request that changes nothing shows whether the other site accepts these credentials.
        do {
            try await new.access.changeConfiguration(new.report, [Member.ownField: .null])
        } catch let failure as CommandFailure {
            throw CommandFailure("\(new.name): \(failure). If that site has other credentials, add --partner-config")
        }
        LeadershipChange.warn(old.report.warnings(beforePromoting: []))
        if dryRun { return }
        if !force { try Prompt.confirm("Swap the sites?") }
        if !old.isStandby {
            environment.writeLine("Demoting \(old.name)")
            try await old.change(to: .object(section), accepting: .nothing)
        }
        environment.writeLine("Promoting \(new.name)")
        let slots = slot.map { JSONObject([($0, ["type": "physical", "cluster_type": "primary"])]) }
        try await promote(new, with: slots.map { ["slots": .object($0)] } ?? [:], orElse: old)
        try await finish(old, new)
    }

    /// Returns the servers of the new primary site.
    private func check(_ old: Site, _ new: Site) throws -> [HostAddress] {
        guard let ours = old.ownReport, let theirs = new.ownReport else {
            let leader = (old.ownReport == nil ? old : new).leader
            throw CommandFailure(
                leader.status == nil
                    ? "the leader \(leader.name) does not respond"
                    : "the leader \(leader.name) runs Patroni, which cannot check a swap")
        }
        if ours.urls.contains(where: theirs.urls.contains) {
            throw CommandFailure("the other site's address is that of this site")
        }
        if ours.systemIdentifier != theirs.systemIdentifier {
            throw CommandFailure("\(old.name) and \(new.name) have different system identifiers")
        }
        for site in [old, new] where Partnership.isReplaced(site.configuration) {
            throw CommandFailure("\(site.name) was replaced by its partner: run `matriarch demote-cluster` there first")
        }
        if !old.isStandby, !new.isStandby {
            throw CommandFailure("neither \(old.name) nor \(new.name) is a standby cluster: demote one of them first")
        }
        return theirs.servers
    }

    private func plan(_ old: Site, _ new: Site, _ section: JSONObject, newSlot: String?) -> String {
        let lag = old.position.flatMap { written in new.position.map(written.bytes(aheadOf:)) }
        var steps = [
            "Check that \(new.name) is streaming, and run pre_switchover on \(old.leader.name).",
            "Stop the primary \(old.leader.name). Writes stop.",
        ]
        if old.isStandby { steps = [] }
        steps += [
            "Wait until \(new.leader.name) has the last WAL of \(old.name), and promote it. Writes resume."
                + (newSlot.map { " It gets the permanent slot \($0)." } ?? ""),
            "\(old.name) follows \(new.name) with standby_cluster: \(JSONValue.object(section).serialized())",
        ]
        return "Swap from \(old.name) to \(new.name)"
            + (old.isStandby
                ? ", which was interrupted after the demotion" : lag.map { ", which is \($0) bytes behind" } ?? "")
            + ":\n" + steps.enumerated().map { "  \($0.offset + 1). \($0.element)\n" }.joined()
    }

    /// The old site is promoted again only if the new one has certainly not been.
    private func promote(_ new: Site, with patch: JSONObject, orElse old: Site) async throws {
        let environment = CommandEnvironment.current
        var follower = Follower(for: .seconds(30), every: .seconds(1))
        var new = new
        while true {
            do {
                try await new.change(to: .null, accepting: .nothing, with: patch)
                return try await new.showProgress(becomingStandby: false, showsTable: false)
            } catch let refusal as Site.Refusal {
                environment.writeLine("Promoting \(old.name) again, because \(new.name) was not promoted")
                do {
                    try await Site(old.access).change(to: .null, accepting: nil)
                } catch {
                    throw CommandFailure(
                        "neither site accepts writes. \(new.name): \(refusal). \(old.name): \(error). Run this command "
                            + "again, or `matriarch promote-cluster` on one of the sites")
                }
                try await old.showProgress(becomingStandby: false, showsTable: false)
                throw CommandFailure("\(new.name): \(refusal). \(old.name) accepts writes again, and has lost nothing")
            } catch let failure as CommandFailure {
                guard try await follower.pause() else {
                    throw CommandFailure(
                        "\(old.name) is demoted, and it is unknown whether \(new.name) was promoted: \(failure). Run this "
                            + "command again. If \(new.name) is lost, run `matriarch promote-cluster` on \(old.name)")
                }
                new = (try? await Site(new.access)) ?? new
            }
        }
    }

    private func finish(_ old: Site, _ new: Site) async throws {
        let environment = CommandEnvironment.current
        func isHealthy(_ site: Site) async -> Bool {
            (try? await site.access.fullReport())?.leader?.status?.partner?.isHealthy == true
        }
        let isStreaming = try await Follower.wait(for: .seconds(60), every: .milliseconds(200)) {
            await isHealthy(new) ? await isHealthy(old) : false
        }
        for site in [new, old] {
            if let report = try? await site.access.fullReport() { environment.write(MemberListing.table(report)) }
        }
        if !isStreaming {
            environment.complain("warning: \(old.name) is not streaming from \(new.name) yet; see `matriarch explain`")
        }
    }
}
