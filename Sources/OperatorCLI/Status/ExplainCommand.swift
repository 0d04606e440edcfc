package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch explain`: shows why the members acted as they did.
package struct ExplainCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Show what the members decided, and why.",
        discussion: """
            Shows the decisions of all members in chronological order. Each line has the time, the member, the \
            decision, and the rule's code in brackets. The facts behind the decision follow below it. Rule codes are \
            stable; select them with --rule.

            Members keep recent decisions in memory. They also keep several thousand on disk, which --at reads. If a \
            stall caused a failover or switchover, the decisions about that stall are shown even if they are older \
            than the rest, unless --last is given. If the cluster has no leader, the output ends with what each member \
            is waiting for now.

            Examples:
              matriarch explain -c /etc/matriarch.yml
              matriarch explain -c /etc/matriarch.yml pg2 --last 5
              matriarch explain -c /etc/matriarch.yml --at 2026-01-31T03:12
              matriarch explain -c /etc/matriarch.yml --follow
              matriarch explain lease.deadline
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        help: ArgumentHelp(
            "Show only this member's decisions. Given a rule's code instead, explain the rule and what to do.",
            valueName: "member"))
    var member: String?

    @Option(
        name: [.customShort("n"), .customLong("last")],
        help: "Show only this many of the latest decisions (default: 20; with --at, all).")
    var last: Int?

    @Option(
        name: .customLong("at"),
        help: ArgumentHelp(
            "Only decisions from a minute before to a minute after this time, in ISO 8601 (local time if it has no "
                + "time zone).", valueName: "time"))
    var time: String?

    @Option(name: .shortAndLong, help: "Only this rule or group of rules: `race` includes `race.acquire`.")
    var rule: String?

    @Flag(name: .customLong("all"), help: "Include routine decisions, which changed nothing.")
    var all = false

    @Flag(name: .customLong("follow"), help: "Print new decisions as they are made, until Ctrl-C.")
    var follow = false

    @Option(name: .shortAndLong, help: "Output format: table (lines of text), json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func validate() throws {
        if let last, last < 1 { throw ValidationError("--last must be greater than 0") }
        if follow, time != nil { throw ValidationError("--at and --follow cannot be combined") }
    }

    package func run() async throws {
        if let text = member.flatMap(RuleTable.explanation) { return CommandEnvironment.current.write(text) }
        try await ClusterAccess.with(connection, words: member.map { [$0] } ?? []) { try await run($0) }
    }

    private func run(_ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        let moment = try time.map {
            try ScheduleTime.parse($0).flatMap { WallTime.parse($0)?.time } ?? environment.now()
        }
        var seen: [String: MemberDecision] = [:]
        var isFirst = true
        while true {
            let (known, silent) = try await collect(access, around: moment)
            let decisions = known.filter { decision in
                moment.map { Self.surroundings.covers(decision.time - $0) } ?? true
            }
            if isFirst {
                for complaint in silent { environment.complain("(\(complaint))") }
            }
            // Sort by time, not by number: a restarted agent counts from 1 again.
            var fresh = decisions.filter { decision in seen[decision.member].map { $0 < decision } ?? true }
            for decision in fresh { seen[decision.member] = decision }
            if isFirst, let last = last ?? (moment == nil ? 20 : nil) { fresh = Array(fresh.suffix(last)) }
            if isFirst, last == nil { fresh = Self.causes(of: fresh, in: known) + fresh }
            environment.write(text(fresh, environment, isFirst: isFirst))
            if format.isTable, !follow, moment == nil, rule == nil { try await writePresentState(access) }
            guard follow else { return }
            isFirst = false
            try await environment.sleep(.seconds(1))
        }
    }

    /// Without a leader, the last decisions may be long over. What keeps a member from leading now is often a routine one.
    private func writePresentState(_ access: ClusterAccess) async throws {
        guard let known = try? await access.report(mayBeOutdated: true), known.leader == nil else { return }
        let report = await access.api.withStatuses(known, isDetailed: true)
        let lines = try report.selected(member.map { [$0] } ?? []).compactMap { member in
            member.activity.map { activity in
                let failure = activity.failure.map { "; the last attempt has failed: \($0)" } ?? ""
                return "  \(member.name): \(activity.text)\(failure) [\(activity.rule)]".printable + "\n"
            }
        }
        if lines.isEmpty { return }
        let missing = report.missingMembers.filter { $0.name == member ?? $0.name }.map {
            "  \($0.name.printable): is missing\n"
        }
        CommandEnvironment.current.write("\nThe cluster has no leader. Now:\n" + (lines + missing).joined())
    }

    /// How much before and after a moment is shown.
    private static let surroundings = Duration.seconds(60)

    /// The decisions about a stall that are older than the shown ones, if these show the change of leader that it caused.
    /// The stall began at least `primary_stall_timeout` earlier, and an election makes many decisions.
    private static func causes(of shown: [MemberDecision], in known: [MemberDecision]) -> [MemberDecision] {
        guard let first = shown.first, let latest = shown.last else { return [] }
        let endings: Set<String> = ["stall.giveWay", "stall.ordered", "stall.switchover"]
        guard let ending = known.last(where: { endings.contains($0.rule) && $0 <= latest }),
            first.time - ending.time <= surroundings
        else { return [] }
        let related = known.filter { decision in
            guard decision.member == ending.member, decision <= ending else { return false }
            return decision.rule.hasPrefix("stall.") || decision.rule.hasPrefix("healthCheck.")
        }
        let sign = ending.rule == "stall.switchover" ? "healthCheck.failed" : "stall.begin"
        let begin = related.last { $0.rule == sign } ?? ending
        return related.filter { $0 >= begin && $0 < first }
    }

    /// The decisions with the selected rules, oldest first, and the members that could not be asked or do not remember that time.
    private func collect(
        _ access: ClusterAccess, around moment: WallTime?
    ) async throws -> ([MemberDecision], [String]) {
        let report = try await access.report(mayBeOutdated: true)
        // Members that run Patroni have no decisions to show; that is not an error.
        let chosen = try report.selected(member.map { [$0] } ?? [])
        let path = moment == nil ? "/decisions" : "/decisions?kept=true"
        let outcomes = await access.api.get(path, fromEach: chosen.map(\.base), within: ClusterAccess.patience)
        var decisions: [MemberDecision] = []
        var silent: [String] = []
        var forgetful = report.isOutdated ? ["the store is unreachable, so some members may not be known"] : []
        for (member, outcome) in zip(chosen, outcomes) {
            switch outcome {
            case .answer(let answer)?:
                guard let known = MemberDecision.all(of: member.name, in: answer) else {
                    silent.append("\(member.name) did not return its decisions: \(answer.message)")
                    continue
                }
                decisions += known
                if let moment, known.min().map({ $0.time - moment > .zero - Self.surroundings }) ?? true {
                    forgetful.append(Self.forgets(member.name, since: known.min()))
                }
            case .unreachable(let why)?: silent.append("\(member.name) did not respond: \(why)")
            case nil: silent.append("\(member.name) has not published an API address")
            }
        }
        if decisions.isEmpty, chosen.count == silent.count, !follow {
            let why = chosen.isEmpty ? "none has a key in the store; try again" : silent.joined(separator: "; ")
            throw CommandFailure("no member returned its decisions: \(why)")
        }
        let wanted = decisions.filter { decision in
            (all || decision.weight != "routine")
                && (rule.map { decision.rule == $0 || decision.rule.hasPrefix($0 + ".") } ?? true)
        }
        return (wanted.sorted(), silent + forgetful)
    }

    private static func forgets(_ member: String, since oldest: MemberDecision?) -> String {
        let since = oldest.map { "nothing before \($0.at)" } ?? "no decisions"
        return "\(member) has kept \(since): see its log (`journalctl -u matriarch` on its host, or patroni.log in "
            + "`log.dir`)"
    }

    private func text(_ decisions: [MemberDecision], _ environment: CommandEnvironment, isFirst: Bool) -> String {
        switch format {
        case .table, .pretty:
            if decisions.isEmpty { return isFirst ? "No decisions.\n" : "" }
            let name = decisions.map(\.member.count).max() ?? 0
            return decisions.map { $0.lines(nameWidth: name, width: environment.width()) + "\n" }.joined()
        case .json where follow:
            return decisions.map { $0.document.serialized() + "\n" }.joined()
        case .json:
            return JSONValue.array(decisions.map(\.document)).serializedPretty() + "\n"
        case .yaml, .yml:
            return decisions.isEmpty && !isFirst ? "" : YAMLText.write(.array(decisions.map(\.document)))
        case .tsv:
            let lines = decisions.map { decision in
                [decision.at, decision.member, decision.rule, decision.weight, decision.text, decision.factsText]
                    .map { $0.replacing("\t", with: " ").replacing("\n", with: " ") }.joined(separator: "\t") + "\n"
            }
            return (isFirst ? "at\tmember\trule\tweight\ttext\tfacts\n" : "") + lines.joined()
        }
    }
}

extension Duration {
    /// Whether the absolute value of the other duration is at most this one.
    fileprivate func covers(_ other: Duration) -> Bool { other <= self && other >= .zero - self }
}
