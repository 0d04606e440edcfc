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

            Each member keeps a record of limited size. The command says so if one does not cover the period that you ask \
            for. If a stall caused a failover or switchover, the decisions about that stall are shown even if they are \
            older than the rest, unless --last is given. If the cluster has no leader, the output ends with what each \
            member is waiting for now.

            Examples:
              matriarch explain -c /etc/matriarch.yml
              matriarch explain -c /etc/matriarch.yml pg2 --last 5
              matriarch explain -c /etc/matriarch.yml --at 2026-01-31T03:12
              matriarch explain -c /etc/matriarch.yml --changes --since 2026-01-01T00:00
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
        help: "Show only this many of the latest decisions (default: 20; for a time or a period, all).")
    var last: Int?

    @Option(
        name: .customLong("at"),
        help: ArgumentHelp(
            "Only decisions from a minute before to a minute after this time, in ISO 8601 (local time if it has no "
                + "time zone).", valueName: "time"))
    var time: String?

    @Option(help: ArgumentHelp("Only decisions from this time on, in the format of --at.", valueName: "time"))
    var since: String?

    @Option(help: ArgumentHelp("Only decisions up to this time, in the format of --at.", valueName: "time"))
    var until: String?

    @Flag(help: "Only who changed what: requests, changed settings, pauses, removed backups and restores.")
    var changes = false

    @Option(name: .shortAndLong, help: "Only this rule or group of rules: `race` includes `race.acquire`.")
    var rule: String?

    @Flag(name: .customLong("all"), help: "Include the recent routine decisions, which changed nothing.")
    var all = false

    @Flag(name: .customLong("follow"), help: "Print new decisions as they are made, until Ctrl-C.")
    var follow = false

    @Option(name: .shortAndLong, help: "Output format: table (lines of text), json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func validate() throws {
        if let last, last < 1 { throw ValidationError("--last must be greater than 0") }
        if follow, time != nil { throw ValidationError("--at and --follow cannot be combined") }
        if follow, until != nil { throw ValidationError("--until and --follow cannot be combined") }
        if time != nil, since ?? until != nil { throw ValidationError("--at and a period cannot be combined") }
    }

    package func run() async throws {
        if let text = member.flatMap(RuleTable.explanation) {
            guard format.isTable else { throw ValidationError("--format: the explanation of a rule is only text") }
            return CommandEnvironment.current.write(text)
        }
        try await ClusterAccess.with(connection, words: member.map { [$0] } ?? []) { try await run($0) }
    }

    private func run(_ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        let selection = try selection()
        let reading = try await RecordReading(access, member: member, path: MemberRecord.path)
        if reading.records.isEmpty, !follow { throw reading.failure }
        let known = selection.decisions(in: reading.records)
        var shown = known.filter(selection.isInPeriod)
        var start = selection.since
        if let last = last ?? (selection.isPeriod ? nil : 20), shown.count > last {
            shown = Array(shown.suffix(last))
            start = shown.first?.time
            if self.last == nil, selection.isFiltered {
                environment.complain("(these are the last \(last); for more, use --since or --last)")
            }
        }
        if last == nil, since ?? until == nil { shown = Self.causes(of: shown, in: known) + shown }
        let isSearch = selection.isPeriod || selection.isFiltered
        for remark in reading.remarks + (isSearch ? reading.lacks(from: start, selection) : []) {
            environment.complain("(\(remark))")
        }
        environment.write(text(shown, environment, isFirst: true))
        if follow { return try await follow(access, selection, after: known) }
        if format.isTable, !isSearch { try await writePresentState(access) }
    }

    private func selection() throws -> DecisionSelection {
        func parse(_ text: String?) throws -> WallTime? {
            try text.map {
                try ScheduleTime.parse($0).flatMap { WallTime.parse($0)?.time } ?? CommandEnvironment.current.now()
            }
        }
        var selection = DecisionSelection(rule: rule, isOnlyChanges: changes, hasRoutine: all)
        let moment = try parse(time)
        selection.since = try parse(since) ?? moment.map { $0 + (.zero - Self.surroundings) }
        selection.until = try parse(until) ?? moment.map { $0 + Self.surroundings }
        if let since = selection.since, let until = selection.until, until < since {
            throw CommandFailure("--until is before --since", status: 2)
        }
        return selection
    }

    /// Prints what is new, until the command is interrupted. A request appears when it ends, with the time when it began.
    private func follow(_ access: ClusterAccess, _ selection: DecisionSelection, after known: [MemberDecision])
        async throws
    {
        let environment = CommandEnvironment.current
        var seen = Dictionary(grouping: known, by: \.member).mapValues { $0.map(\.identity) }
        while true {
            try await environment.sleep(.seconds(1))
            let reading = try await RecordReading(access, member: member, path: MemberRecord.recentPath)
            let old = Set(seen.values.joined())
            let fresh = selection.decisions(in: reading.records).filter { !old.contains($0.identity) }
            for (name, new) in Dictionary(grouping: fresh, by: \.member) {
                seen[name] = (seen[name] ?? []).suffix(1000) + new.map(\.identity)
            }
            environment.write(text(fresh.filter(selection.isInPeriod), environment, isFirst: false))
        }
    }

    /// Without a leader, the last decisions may be long over. What keeps a member from leading now is often a routine one.
    private func writePresentState(_ access: ClusterAccess) async throws {
        guard let known = try? await access.report(mayBeOutdated: true), known.leader == nil else { return }
        let report = await access.api.withStatuses(known, isDetailed: true)
        let lines = try report.selected(member.map { [$0] } ?? []).compactMap { member in
            member.activity.map { activity in
                let failure = activity.failure.map { "; the last attempt has failed: \($0)" } ?? ""
                return "  \(member.name): \(activity.text)\(failure) [\(activity.rule)]".printable
            }
        }
        if lines.isEmpty { return }
        let missing = report.missingMembers.filter { $0.name == member ?? $0.name }.map {
            "  \($0.name.printable): is missing"
        }
        CommandEnvironment.current.writeLine(
            (["", "The cluster has no leader. Now:"] + lines + missing).joined(separator: "\n"))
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

    private func text(_ decisions: [MemberDecision], _ environment: CommandEnvironment, isFirst: Bool) -> String {
        switch format {
        case .table, .pretty:
            if decisions.isEmpty { return isFirst ? "No decisions.\n" : "" }
            let name = decisions.map(\.member.count).max() ?? 0
            let mention = environment.subject.mention
            return decisions.map { decision in
                var named = decision
                named.text = mention.added(to: decision.text)
                return named.lines(nameWidth: name, width: environment.width()) + "\n"
            }.joined()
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
