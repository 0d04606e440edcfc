package import ArgumentParser
import ClusterModel
import ClusterReports
import ClusterStore
import HighAvailability
import PluginInterfaces

/// `matriarch remove`: deletes a cluster's keys from the store.
package struct RemoveCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Delete all keys of a cluster from the store. PostgreSQL's data stays.",
        discussion: """
            Use it for a cluster that has been decommissioned. Stop all of its agents first: nothing is deleted while \
            an agent has a session with the store, or runs without one in failsafe mode.

            Example: matriarch remove -c /etc/matriarch/pg1.yml demo
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name.", valueName: "cluster"))
    var cluster: String

    @Option(name: .shortAndLong, help: "Format of the list of members: table, json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func run() async throws {
        guard !cluster.isEmpty, !cluster.contains("/") else {
            throw CommandFailure("'\(cluster)' is not a cluster's name", status: 2)
        }
        let configuration = try connection.resolve(cluster: cluster)
        if configuration.expectedScope == nil, let file = configuration.selection.file, let scope = configuration.scope,
            scope != cluster
        {
            throw CommandFailure(
                "this command needs the cluster's scope: run `matriarch remove -c \(file.shellWord) \(scope.shellArgument)`",
                status: 2)
        }
        guard let place = configuration.store, place.scope == cluster else {
            throw CommandFailure(
                "specify the store with an agent's configuration file (-c FILE) or with -d URL", status: 2)
        }
        try await StoreOptions.with(place) { try await remove(from: $0) }
    }

    /// In failsafe mode, the agents may have no keys of their own. Only the key `failsafe` has their addresses.
    private func refuseIfListedMembersRespond(_ view: ClusterView) async throws {
        guard let listed = view.failsafeList?.members.sorted(by: { $0.key < $1.key }) else { return }
        let answers = try await ClusterAccess.with(connection, cluster: cluster) { access in
            await access.api.get(
                "/patroni", fromEach: listed.map { ServiceURL.apiBase(of: $0.value) }, within: ClusterAccess.patience)
        }
        var unknown: [String] = []
        for (member, outcome) in zip(listed, answers) {
            // The address may belong to another cluster by now.
            if outcome?.answer?.json?["patroni"]?["scope"]?.string == cluster {
                throw CommandFailure(
                    "the agent of \(member.key.printable) still runs without a session, perhaps in failsafe mode: stop all agents, "
                        + "and run the command again")
            }
            if case .unreachable(let why)? = outcome, !why.lowercased().contains("connection refused") {
                unknown.append("\(member.key.printable) (\(why))")
            }
        }
        if unknown.isEmpty { return }
        CommandEnvironment.current.complain(
            "warning: these members are unreachable, and may still run in failsafe mode: "
                + unknown.joined(separator: ", "))
    }

    private func remove(from opened: OpenedStore) async throws {
        let environment = CommandEnvironment.current
        let patience = 10
        let snapshot = try await StoreOptions.read(opened, within: patience)
        guard !snapshot.entries.isEmpty else {
            throw CommandFailure("\(opened.section) has no cluster '\(cluster)': no keys at \(opened.root)")
        }
        if let foreign = snapshot.entries.map(\.key).first(where: ClusterKey.isForeign) {
            throw CommandFailure(
                "\(opened.root)\(foreign) belongs to another cluster: '\(cluster)' is not a cluster's name")
        }
        environment.write(MemberListing.text(ClusterReport(ClusterCodec.view(of: snapshot), scope: cluster), format))
        // An agent would write some of the keys again, and a free leader key could be taken while the primary runs.
        let alive = Set(
            snapshot.entries.filter { $0.owner != nil || $0.key == ClusterKey.leader }
                .map { ClusterKey.memberName(of: $0.key) ?? String(decoding: $0.value, as: UTF8.self) })
        guard alive.isEmpty else {
            throw CommandFailure(
                "agents of this cluster still run (\(alive.sorted().joined(separator: ", "))): stop them, wait until "
                    + "their keys have expired (ttl), and run the command again")
        }
        try await refuseIfListedMembersRespond(ClusterCodec.view(of: snapshot))
        try ask("Please confirm the cluster name to remove", expecting: cluster)
        try ask(
            "You are about to remove all keys of \(cluster) from the store, please type \"Yes I am aware\"",
            expecting: "Yes I am aware")
        let transaction = StoreTransaction(
            id: ClusterStore.nextTransaction(),
            compares: [.absent(ClusterKey.leader)]
                + [ClusterKey.initialize, ClusterKey.configuration].map { key in
                    snapshot[key].map { .version(key, $0.version) } ?? .absent(key)
                },
            writes: snapshot.entries.map { .delete($0.key) })
        switch await opened.store.commit(transaction, within: .seconds(patience)) {
        case .committed: format.messages.writeLine("Removed the \(snapshot.entries.count) keys of '\(cluster)'")
        case .refused:
            throw CommandFailure("nothing was removed: the cluster changed in the meantime; run the command again")
        case .notSent(let error): throw CommandFailure("nothing was removed: \(error)")
        case .unknown(let error):
            throw CommandFailure("the keys may or may not have been removed: \(error); run the command again")
        }
        guard let store = opened.store as? any StoreWithRegistrations else { return }
        do {
            for what in try await store.removeRegistrations(within: .seconds(patience)) {
                format.messages.writeLine("Removed \(what.printable)")
            }
        } catch {
            environment.complain("warning: \(error)")
        }
    }

    private func ask(_ question: String, expecting answer: String) throws {
        guard format.messages.ask(question + ": ")?.trimmed == answer else {
            throw CommandFailure("the answer is not \"\(answer)\": nothing was removed")
        }
    }
}
