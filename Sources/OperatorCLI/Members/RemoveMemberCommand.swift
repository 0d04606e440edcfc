package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch remove-member`: removes a missing member from the cluster's roster.
package struct RemoveMemberCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "remove-member",
        abstract: "Remove a missing member from the cluster, and drop its replication slots.",
        discussion: """
            `matriarch list` reports a member as missing when its key has disappeared from the store. This command \
            ends that warning. The other members drop the member's replication slot without waiting for \
            `member_slots_ttl`, unless the slot is permanent or the cluster is paused.

            Stop the member's agent first: a member that has a key in the store cannot be removed. If its agent is \
            started again, the member rejoins the cluster, and may need a new base backup.

            Example: matriarch remove-member -c /etc/matriarch.yml pg4
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: "The name of the missing member.")
    var member: String

    package init() {}

    package func run() async throws {
        try await ClusterAccess.with(connection) { access in
            guard let leader = try await access.report().leader else { throw CommandFailure.noLeader }
            let answer = try await access.first(
                "POST", of: [leader], path: "/remove-member", body: ["name": .string(member)], within: .seconds(35))
            if answer.status == 501 {
                throw CommandFailure("the leader \(leader.name) runs Patroni, which cannot remove a member")
            }
            guard answer.status == 200 else { throw CommandFailure(answer.message) }
            CommandEnvironment.current.writeLine("Success: \(answer.message)")
        }
    }
}
