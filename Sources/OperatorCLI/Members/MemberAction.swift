import ClusterModel
import ClusterReports
import HighAvailability

/// Sends one request to each of several members and prints a line for each.
enum MemberAction {
    /// How long a restart may take, including crash recovery.
    static let patience = Duration.seconds(600)

    /// Prints the result of each, in words that scripts look for: `Success: restart on member pg2`. Throws if one
    /// failed.
    ///
    /// `details` interprets an answer. With `oneByOne`, the next member follows when the last one has settled.
    static func each(
        _ members: [ClusterReport.Member], _ access: ClusterAccess, _ action: String, oneByOne: Bool = false,
        _ request: @escaping @Sendable (String) async -> APIOutcome, details: (APIAnswer) -> (Bool, String)
    ) async throws {
        let environment = CommandEnvironment.current
        var failed: [String] = []
        func tell(_ member: ClusterReport.Member, _ outcome: APIOutcome?) {
            let (isGood, text): (Bool, String) =
                switch outcome {
                case .answer(let answer)?: details(answer)
                case .unreachable(let why)?: (false, "did not respond: \(why)")
                case nil: (false, "has not published an API address")
                }
            environment.writeLine(
                "\(isGood ? "Success" : "Failed"): \(action) \(member.name)\(text.isEmpty ? "" : ": \(text)")")
            if !isGood { failed.append(member.name) }
        }
        if !oneByOne {
            for (member, outcome) in zip(members, await access.api.each(members.map(\.base), request)) {
                tell(member, outcome)
            }
        } else {
            for (index, member) in members.enumerated() {
                tell(member, await access.api.each([member.base], request)[0])
                let left = members[(index + 1)...].map(\.name).joined(separator: ", ")
                if left.isEmpty { break }
                let obstacle =
                    failed.isEmpty ? try await RestartSequence.settle(member, access) : "\(member.name) failed"
                if let obstacle { throw CommandFailure("\(obstacle): not continuing with \(left)") }
            }
        }
        if !failed.isEmpty { throw CommandFailure("failed for: \(failed.joined(separator: ", "))") }
    }
}
