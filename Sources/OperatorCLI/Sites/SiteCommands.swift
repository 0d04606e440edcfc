package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch demote-cluster`: makes this cluster a standby cluster of another one.
package struct DemoteClusterCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "demote-cluster",
        abstract: "Make this cluster a standby cluster, which follows another cluster.",
        discussion: """
            The primary shuts down, archives its last WAL, and follows the other cluster. No member of this cluster \
            accepts writes until `promote-cluster`. If the other cluster is a standby of this one, the leader first \
            checks that it is streaming and has caught up. Without --host, the cluster follows its partner site.

            For a planned swap of two sites, use `swap-sites`, which also promotes the other site.

            Examples:
              matriarch demote-cluster -c /etc/matriarch.yml --host 10.2.0.1,10.2.0.2 --port 5432
              matriarch demote-cluster -c /etc/matriarch.yml --restore-command 'cp /archive/%f %p' --force
            """)

    @OptionGroup var cluster: ClusterOptions

    @OptionGroup var remote: RemoteOptions

    @Flag(help: "Demote the cluster even if the other one lacks some of its commits, or is unreachable.")
    var acceptLoss = false

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    package init() {}

    package func run() async throws {
        try await cluster.withAccess { access in
            let site = try await Site(access)
            guard let section = remote.section(or: site.partner.section, servers: site.partner.servers) else {
                throw ValidationError("specify the cluster to follow: --host, --port or --restore-command")
            }
            if let partner = site.leader.status?.partner { CommandEnvironment.current.writeLine(partner.text) }
            LeadershipChange.warn(site.report.warnings(beforePromoting: []))
            if !force {
                try Prompt.confirm("Stop the primary of the cluster \(site.name), and follow the other cluster?")
            }
            let stored = try await site.change(to: .object(section), accepting: acceptLoss ? .loss : nil)
            if !Partnership(stored).exists {
                CommandEnvironment.current.complain(
                    "warning: the other cluster is not a partner of this one, so it was not verified that it has all "
                        + "commits of this cluster")
            }
            try await site.showProgress(becomingStandby: true)
        }
    }
}

/// `matriarch promote-cluster`: makes a standby cluster accept writes.
package struct PromoteClusterCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "promote-cluster",
        abstract: "Promote a standby cluster: its leader becomes a primary.",
        discussion: """
            The cluster stops following the other cluster and accepts writes. If the other cluster was demoted, the \
            promotion waits for its last WAL. If it is unreachable, the commits that it has not sent are lost.

            A partner site stops accepting writes as soon as it can reach this one. Any other cluster does not: demote \
            it first, or make sure that it stays down. Otherwise both clusters accept writes (split brain).

            Examples:
              matriarch promote-cluster -c /etc/matriarch.yml
              matriarch promote-cluster -c /etc/matriarch.yml --independent
            """)

    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Promote the cluster even if the other one is known to have WAL that this one lacks.")
    var acceptLoss = false

    @Flag(help: "Replace a partner site that still accepts writes. It stops, and what it has not sent is lost.")
    var replacePartner = false

    @Flag(help: "Promote the cluster as a copy, for a drill or a clone. The other cluster keeps running.")
    var independent = false

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    package init() {}

    package func validate() throws {
        if independent, replacePartner { throw ValidationError("specify either --independent or --replace-partner") }
    }

    package func run() async throws {
        let environment = CommandEnvironment.current
        try await cluster.withAccess { access in
            let site = try await Site(access)
            guard site.isStandby else { throw CommandFailure("the cluster \(site.name) is not a standby cluster") }
            for line in site.received + [site.leader.status?.partner?.text].compactMap(\.self) {
                environment.writeLine(line)
            }
            if !force {
                let detail =
                    independent
                    ? " as an independent copy"
                    : site.partner.exists ? "" : ", although no partnership stops the other cluster's writes"
                try Prompt.confirm("Promote the standby cluster \(site.name)\(detail)?")
            }
            let accepted: Partnership.Acceptance? =
                independent ? .independence : replacePartner ? .replacement : acceptLoss ? .loss : nil
            let stored = try await site.change(to: .null, accepting: accepted)
            if !Partnership(stored).exists, !independent {
                environment.complain(
                    "warning: the other cluster is not a partner of this one, so nothing stops it from accepting writes too"
                )
            }
            try await site.showProgress(becomingStandby: false)
        }
    }
}

/// The options that become the section `standby_cluster`.
struct RemoteOptions: ParsableArguments {
    @Option(help: "The other cluster's host, or all of its hosts, separated by commas.")
    var host: String?

    @Option(help: "The port on those hosts, or one port for each host.")
    var port: String?

    @Option(
        name: .customLong("restore-command"),
        help: ArgumentHelp("The command that fetches the other cluster's WAL from an archive.", valueName: "command"))
    var restoreCommand: String?

    @Option(
        name: .customLong("primary-slot-name"),
        help: ArgumentHelp(
            "A replication slot of the other cluster, for this one to stream through.", valueName: "name"))
    var slot: String?
    @Option(
        name: .customLong("application-name"),
        help: ArgumentHelp(
            "The name under which this cluster's leader logs in to the other cluster.", valueName: "name"))
    var applicationName: String?

    /// If the options specify no cluster, the section that was used last counts, or else the partner's servers. Nil if there
    /// is neither.
    func section(or last: JSONObject?, servers: [HostAddress]) -> JSONObject? {
        var section = JSONObject()
        if [host, port, restoreCommand].allSatisfy({ ($0 ?? "").isEmpty }) {
            guard last != nil || !servers.isEmpty else { return nil }
            section =
                last ?? [
                    "host": .string(servers.map(\.host).joined(separator: ",")),
                    "port": .string(servers.map { String($0.port ?? 5432) }.joined(separator: ",")),
                ]
        }
        if let host { section["host"] = .string(host) }
        if let port { section["port"] = Int64(port).map(JSONValue.integer) ?? .string(port) }
        if let restoreCommand { section["restore_command"] = .string(restoreCommand) }
        if let slot { section["primary_slot_name"] = .string(slot) }
        if let applicationName { section["application_name"] = .string(applicationName) }
        return section
    }
}
