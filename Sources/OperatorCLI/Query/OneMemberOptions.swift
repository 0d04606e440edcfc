import ArgumentParser
import ClusterReports
import HighAvailability

/// Options that select one member to connect to; without them it is the leader.
struct OneMemberOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "Any member with this role: leader, replica, any ...")
    var role: RoleChoice?

    @Option(name: .shortAndLong, help: "The member with this name.")
    var member: String?

    func validate() throws {
        if role != nil, member != nil { throw ValidationError("--role and --member cannot be combined") }
    }

    /// The member, and where its PostgreSQL listens.
    func choose(_ report: ClusterReport) throws -> (member: ClusterReport.Member, host: String, port: Int) {
        if let member, report.member(member) == nil { throw report.unknown(member) }
        let chosen = report.members.filter { one in
            member.map { one.name == $0 } ?? (role ?? .leader).includes(one)
        }
        guard let first = chosen.first(where: { $0.host != nil }), let host = first.host else {
            throw CommandFailure(
                "the cluster '\(report.scope ?? "?")' has no \(role.map { "member with the role \($0.rawValue)" } ?? member ?? "leader") "
                    + "with a known address")
        }
        return (first, host, first.port ?? 5432)
    }
}
