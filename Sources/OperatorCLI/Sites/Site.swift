import ClusterModel
import ClusterReports
import HighAvailability

/// A cluster that a command demotes or promotes, as it was when the command began.
struct Site {
    /// The leader has refused a change, so it has certainly not happened.
    struct Refusal: Error, CustomStringConvertible {
        var description: String
    }

    let access: ClusterAccess
    let report: ClusterReport
    let leader: ClusterReport.Member
    let configuration: JSONObject

    /// How long the leader may take. A shutdown checkpoint may be long.
    private static let longest = Duration.seconds(600)

    init(_ access: ClusterAccess) async throws {
        self.access = access
        report = try await access.api.withStatuses(access.report(), path: "/patroni?site=true")
        let name = "the cluster '\(report.scope ?? "?")'"
        guard let leader = report.leader else { throw CommandFailure("\(name) has no leader") }
        if report.isPaused { throw CommandFailure("\(name) is paused; use `matriarch resume` first") }
        self.leader = leader
        configuration = try await access.dynamicConfiguration(report)
    }

    var name: String { "'\(report.scope ?? "?")'" }
    var isStandby: Bool { leader.role == .standbyLeader }
    var partner: Partnership { Partnership(configuration) }
    /// Nil if the leader does not respond, or runs a release that makes no checks.
    var ownReport: SiteReport? { leader.status?.site }

    var position: LSN? { leader.status?.position }

    /// What a promotion would keep.
    var received: [String] {
        let time = leader.status?.replayedCommit
        let age = time.map { max(0, (CommandEnvironment.current.now() - $0).components.seconds) }
        return [
            "Last WAL position received: "
                + (position.map { "\($0) on timeline \(leader.status?.timeline?.description ?? "?")" } ?? "unknown"),
            "Last commit replayed:       "
                + (time.map { "\($0.iso8601(fractionDigits: 3)) (\(age ?? 0) s ago)" }
                    ?? "none since PostgreSQL was started"),
        ]
    }

    /// Replaces `standby_cluster`, and returns the new configuration once the leader's checks have passed.
    @discardableResult
    func change(to section: JSONValue, accepting accepted: Partnership.Acceptance?, with other: JSONObject = [:])
        async throws -> JSONObject?
    {
        var patch = other
        patch["standby_cluster"] = section
        if var new = section.object {
            // The change is merged into the old section, so what the new one lacks has to be removed.
            for key in (configuration["standby_cluster"]?.object ?? [:]).keys where new[key] == nil { new[key] = .null }
            patch["standby_cluster"] = .object(new)
        }
        if let accepted, ownReport != nil || leader.status == nil {
            patch["partner"] = ["accept": .string(accepted.rawValue)]
        }
        // A leader that this command cannot reach checks the change when it finds it in the store.
        guard leader.status != nil, let base = leader.base else {
            return try await access.changeConfiguration(report, .object(patch)).json?.object
        }
        var follower = Follower(for: .seconds(120), every: .milliseconds(200))
        while true {
            switch await access.api.call(
                "PATCH", base: base, path: "/config", body: .object(patch), within: Self.longest)
            {
            case .unreachable(let why): throw CommandFailure("\(leader.name) did not respond: \(why)")
            case .answer(let answer) where answer.status == 200: return answer.json?.object
            case .answer(let answer) where answer.isRefusedByDefault:
                return try await access.changeConfiguration(report, .object(patch)).json?.object
            case .answer(let answer) where answer.status == 412: throw Refusal(description: answer.message)
            case .answer(let answer):
                // The leader may still be checking the request of a command that was interrupted.
                guard answer.status == 409, try await follower.pause() else { throw CommandFailure(answer.refusal) }
            }
        }
    }

    /// Shows the leader's progress until its PostgreSQL has the new role, and then the members.
    func showProgress(becomingStandby: Bool, showsTable: Bool = true) async throws {
        let environment = CommandEnvironment.current
        var follower = Follower(for: Self.longest, every: .milliseconds(200))
        repeat {
            // The member itself knows what its PostgreSQL is. The role in the list follows from the configuration.
            if let now = try? await access.fullReport(), let leader = now.leader {
                let role = leader.status?.role
                let state = leader.status?.state ?? .unknown
                follower.show("\(leader.name): \((role?.rawValue ?? "unknown").asTitle), \(state.rawValue)")
                if role == (becomingStandby ? .standbyLeader : .primary), state == .running {
                    if showsTable { environment.write(MemberListing.table(now)) }
                    return
                }
                if (leader.role == .standbyLeader) != becomingStandby {
                    throw CommandFailure("the change of standby_cluster was undone; see `matriarch explain`")
                }
            }
        } while try await follower.pause()
        throw CommandFailure(
            "the configuration was changed, but the leader is not ready after \(Self.longest.components.seconds) s; "
                + "see `matriarch explain`")
    }
}
