import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch restart --switchover`. The members carry it out; the command only requests it and reports its progress.
struct SwitchoverRestart {
    let options: RestartOptions
    let access: ClusterAccess

    /// How long a member needs to notice a new setting or program, and to publish that.
    private static let noticeTime = (setting: Duration.seconds(3), program: Duration.seconds(11))
    /// How much longer than a step's timeout the command waits for the leader to report anything.
    private static let grace = Duration.seconds(60)

    private var environment: CommandEnvironment { .current }

    func run() async throws {
        if options.pending || options.outdated {
            try await environment.sleep(options.outdated ? Self.noticeTime.program : Self.noticeTime.setting)
        }
        let report = try await access.fullReport(withDetails: true)
        let isForLater = try options.scheduled.flatMap(ScheduleTime.parse) != nil
        var replaces = false
        if let other = report.rollingRestart, other.isActive {
            replaces = other.state == .waiting && other.request.scheduledAt.map { $0 > environment.now() } == true
            if !replaces, !isForLater {
                environment.writeLine("Following the rolling restart that is in progress\(other.request.selection)")
                return try await follow(other)
            }
            guard replaces, options.force else {
                throw CommandFailure(
                    "another rolling restart is \(replaces ? "scheduled" : "in progress"); "
                        + "`matriarch flush restart` cancels it")
            }
        }
        if !options.force { environment.write(MemberListing.table(report)) }
        let at = try ScheduleTime.choose(options.scheduled, force: options.force, for: "restart", in: report)
        let preview = try await preview(report, at: at)
        if let obstacle = preview.obstacle { throw CommandFailure(obstacle) }
        for sentence in preview.sentences { environment.writeLine(sentence) }
        if preview.steps.isEmpty, at == nil, !preview.continuesStopped { return }
        if !options.force { try Prompt.confirm("Carry out this rolling restart \(at.map { "at \($0)" } ?? "now")?") }
        if replaces { try await access.delete("/rolling-restart", in: report) }
        let answer = try await access.first(
            "POST", of: report.leaderFirst, path: "/rolling-restart", body: .object(preview.request.json))
        guard answer.status == 202, let record = answer.json.flatMap(RollingRestartRecord.init(json:)) else {
            throw CommandFailure(answer.message)
        }
        if let at { return environment.writeLine("Success: rolling restart scheduled at \(at)") }
        environment.writeLine(
            "The cluster continues if this command is interrupted; `matriarch flush restart` stops it.")
        try await follow(record)
    }

    // MARK: - Progress

    private func follow(_ first: RollingRestartRecord) async throws {
        var known = first
        var shown = 0
        var follower = Follower(for: first.request.timeout + Self.grace, every: .milliseconds(500))
        repeat {
            // During the switchover, or an outage of the store, there may be no answer for a while.
            if let report = try? await access.report() {
                guard let record = report.rollingRestart, record.id == first.id else {
                    throw CommandFailure("the rolling restart was cancelled; see `matriarch list`")
                }
                for step in record.finished.dropFirst(shown) {
                    environment.writeLine("Success: restart on member \(step.member.printable)")
                }
                shown = record.finished.count
                if let step = record.current, record.state == .running {
                    follower.show("Step \(shown + 1): \(step.text)")
                }
                switch record.state {
                case .done:
                    let leader = report.leader.map { "; \($0.name) is the leader" } ?? ""
                    return environment.writeLine("The rolling restart is complete\(leader)")
                case .stopped:
                    throw CommandFailure("the rolling restart has stopped: \(record.reason?.printable ?? "")")
                case .waiting, .running: break
                }
                if record != known { follower.extend() }
                known = record
            }
        } while try await follower.pause()
        throw CommandFailure(
            "the rolling restart has made no progress for \(follower.limit.secondsText): check with `matriarch list` that the "
                + "cluster has a leader. Run this command again to follow it, or `matriarch flush restart` to stop it")
    }

    // MARK: - Preview

    /// What would happen if the rolling restart began now.
    struct Preview {
        var request: RollingRestartRecord.Request
        var steps: [RollingRestartRecord.Step]
        var sentences: [String]
        /// Why it cannot be requested.
        var obstacle: String?
        /// Whether it takes the place of one that has stopped, which `list` reports until then.
        var continuesStopped: Bool
    }

    /// - Parameter at: the scheduled time; nil means now.
    func preview(_ report: ClusterReport, at: String?) async throws -> Preview {
        let request = try request(report, at: at)
        guard let leader = report.leader?.key else { throw CommandFailure.noLeader }
        let configuration = try await access.dynamicConfiguration(report)
        let last = report.rollingRestart
        let running = last?.state == .running ? last : nil
        let plan = RollingRestartPlan(
            running ?? RollingRestartRecord(id: "", request, after: last, at: environment.now()),
            members: report.members.map(\.key),
            missing: report.missingMembers.map(\.name), leader: leader, configuration: configuration)
        var preview = Preview(
            request: request, steps: plan.steps, sentences: Self.sentences(plan), obstacle: plan.refusal,
            continuesStopped: last?.state == .stopped)
        if plan.steps.contains(where: { $0.kind == .switchover }) {
            preview.sentences += report.warnings(beforePromoting: nil).map { "Warning: \($0)." }
        }
        if running != nil {
            preview.sentences.insert("A rolling restart is in progress. These steps are left:", at: 0)
        } else if at != nil {
            preview.sentences.append("The members are chosen and checked again at \(at ?? "").")
        } else if let why = ClusterOperation.rollingRestart.obstacle(among: report.operations) {
            preview.obstacle = why
        } else if preview.obstacle == nil, let (name, text) = plan.trouble {
            preview.obstacle =
                "\(name) \(text), so no member is restarted: repair it first (see `matriarch explain \(name)`)"
                + (name == leader.name ? "" : ", or specify the other members to restart only those")
        }
        if preview.obstacle == nil, report.scheduledSwitchover != nil, plan.steps.last?.kind == .switchover {
            preview.obstacle = "a switchover is scheduled; `matriarch flush switchover` cancels it"
        }
        return preview
    }

    private func request(_ report: ClusterReport, at: String?) throws -> RollingRestartRecord.Request {
        var request = RollingRestartRecord.Request()
        request.scheduledAt = at.flatMap { WallTime.parse($0)?.time }
        request.onlyPending = options.pending
        request.onlyOutdated = options.outdated
        let named = try report.selected(options.members).map(\.name)
        // The only word may be the name of the cluster.
        if options.members.contains(where: named.contains) { request.members = named }
        if let seconds = options.timeout.flatMap({ Int64($0) }) { request.timeout = .seconds(seconds) }
        return request
    }

    private static func sentences(_ plan: RollingRestartPlan) -> [String] {
        let steps = plan.steps
        var sentences = steps.enumerated().map { "\($0 + 1). \($1.text)" }
        if steps.isEmpty { sentences = ["No member needs a restart."] }
        if steps.contains(where: { $0.kind == .primary }) {
            sentences.append(
                "There is no switchover, because \(plan.loweredParameters.joined(last: "and")) can be lowered only by "
                    + "a restart of the primary. Clients are disconnected during that restart.")
        }
        let skipped = plan.members.filter { member in
            plan.record.servers[member.name] != nil && !steps.contains { $0.member == member.name }
        }
        if plan.record.state == .waiting, !skipped.isEmpty {
            sentences.append(
                "Already restarted by the last rolling restart: \(skipped.map(\.name).joined(separator: ", ")). "
                    + "To restart all members again, run `matriarch flush restart` first.")
        }
        return sentences
    }
}
