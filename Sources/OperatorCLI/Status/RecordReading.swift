import ClusterModel
import ClusterReports
import HighAvailability

/// Which decisions `explain` shows.
struct DecisionSelection {
    var rule: String?
    var isOnlyChanges: Bool
    var hasRoutine: Bool
    var since: WallTime?
    var until: WallTime?

    /// Every member records these when it sees them in the store.
    private static let shared: Set = ["configuration.changed", "pause.begin", "pause.end"]

    var isPeriod: Bool { since != nil || until != nil }
    var isFiltered: Bool { rule != nil || isOnlyChanges }

    /// Whether it selects only what the members keep longest.
    var needsOnlyChanges: Bool { isOnlyChanges || rule.map { RuleCode.changes.contains(RuleCode($0)) } == true }

    func isInPeriod(_ decision: MemberDecision) -> Bool {
        decision.time >= since ?? decision.time && decision.time <= until ?? decision.time
    }

    /// Those with the selected rules, whatever their time, oldest first.
    func decisions(in records: [MemberRecord]) -> [MemberDecision] {
        let wanted = records.flatMap(\.decisions).filter { decision in
            let hasRule = rule.map { decision.rule == $0 || decision.rule.hasPrefix($0 + ".") } ?? true
            let hasWeight = hasRoutine || decision.weight != "routine"
            return hasRule && hasWeight && (decision.isChange || !isOnlyChanges)
        }
        return isOnlyChanges ? Self.withoutEchoes(wanted.sorted()) : wanted.sorted()
    }

    /// Leaves one line of a change that several members have seen.
    private static func withoutEchoes(_ decisions: [MemberDecision]) -> [MemberDecision] {
        var told: [String: (at: WallTime, members: Set<String>)] = [:]
        return decisions.filter { decision in
            guard shared.contains(decision.rule) else { return true }
            let key = decision.text + decision.factsText
            if let first = told[key], decision.time - first.at < .seconds(5), !first.members.contains(decision.member) {
                told[key]?.members.insert(decision.member)
                return false
            }
            told[key] = (decision.time, [decision.member])
            return true
        }
    }
}

/// The records of the members, and what is missing from them.
struct RecordReading {
    private(set) var records: [MemberRecord] = []
    /// Why each of the other members has returned none.
    private var silent: [String] = []
    private let report: ClusterReport
    private let isOfAll: Bool

    /// - Parameter member: the only one to ask.
    init(_ access: ClusterAccess, member: String?, path: String) async throws {
        report = try await access.report(mayBeOutdated: true)
        let chosen = try report.selected(member.map { [$0] } ?? [])
        isOfAll = chosen.count == report.members.count && report.member(member ?? "") == nil
        let outcomes = await access.api.get(path, fromEach: chosen.map(\.base), within: ClusterAccess.patience)
        for (member, outcome) in zip(chosen, outcomes) {
            switch outcome {
            case .answer(let answer)?:
                if let record = MemberRecord(of: member.name, in: answer) {
                    records.append(record)
                } else if answer.json?["patroni"] != nil {
                    silent.append("\(member.name) runs Patroni, which records no decisions")
                } else {
                    silent.append("\(member.name) did not return its decisions: \(answer.message)")
                }
            case .unreachable(let why)?: silent.append("\(member.name) did not respond: \(why)")
            case nil: silent.append("\(member.name) has not published an API address")
            }
        }
    }

    /// For the case that there is no record at all.
    var failure: CommandFailure {
        let why = silent.isEmpty ? "none has a key in the store; try again" : silent.joined(separator: "; ")
        return CommandFailure("no member returned its decisions: \(why)")
    }

    /// What is missing from any answer.
    var remarks: [String] {
        silent
            + records.filter(\.lacksDisk).map {
                "\($0.member) could not read its record from disk, so its requests and older decisions are missing"
            } + (report.isOutdated ? ["the store is unreachable, so some members may not be known"] : [])
    }

    /// What is missing from a period. Without a start, that is everything before each record's own.
    func lacks(from start: WallTime?, _ selection: DecisionSelection) -> [String] {
        func text(_ time: WallTime) -> String { time.iso8601(fractionDigits: 0, zone: "Z") }
        var found: [String] = []
        for record in records where !record.lacksDisk {
            guard let first = record.start(ofChanges: selection.needsOnlyChanges) else {
                found.append("\(record.member) has kept no decisions: see its log")
                continue
            }
            if start.map({ $0 < first }) ?? true {
                found.append(
                    "the record of \(record.member) is complete from \(text(first)); for earlier times, see its log")
            }
            for gap in record.gaps
            where gap.upperBound >= start ?? gap.upperBound && gap.lowerBound <= selection.until ?? gap.lowerBound {
                found.append(
                    "the record of \(record.member) has a gap from \(text(gap.lowerBound)) to \(text(gap.upperBound)): see its log"
                )
            }
        }
        return found
            + absent(from: start, to: selection.until).map {
                "\($0.printable) is not running in the cluster, so its record is missing"
            }
    }

    /// The members that are missing, and the leaders of the period that have left. Most requests go to the leader.
    private func absent(from start: WallTime?, to end: WallTime?) -> [String] {
        guard isOfAll else { return [] }
        let terms = records.flatMap(\.decisions).filter { $0.rule == "leader.changed" || $0.rule == "lease.acquired" }
            .sorted()
        let first = start.flatMap { start in terms.lastIndex { $0.time <= start } } ?? 0
        let leaders = terms[first...].filter { $0.time <= end ?? $0.time }.compactMap { $0.facts["leader"]?.string }
        return Set(leaders + report.missingMembers.map(\.name)).filter { report.member($0) == nil }.sorted()
    }
}
