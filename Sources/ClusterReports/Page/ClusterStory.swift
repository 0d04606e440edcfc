package import ClusterModel

/// Makes events of the members' decisions and the cluster's history.
struct ClusterStory {
    /// The rules that are an event by themselves.
    private static let kinds: [String: StoryEvent.Kind] = [
        "configuration.changed": .configuration, "pause.begin": .configuration, "pause.end": .configuration,
        "restart.begin": .restart, "postgres.exited": .restart, "reinitialize.stop": .restart, "stop.asked": .restart,
        "backup.made": .backup, "backup.failed": .backup, "backup.expired": .backup, "migration.done": .other,
        "failsafe.active": .other,
        "postgres.recovering": .restart, "postgres.shuttingDown": .restart, "stall.stays": .other,
    ]

    /// Oldest first.
    private(set) var events: [StoryEvent] = []

    init(_ all: [MemberDecision], history: TimelineHistory) {
        let decisions = all.filter { $0.time.microseconds > 0 }.sorted()
        var vacancies: [String: Int] = [:]
        var shared: [String: WallTime] = [:]
        var told = Set(decisions.filter { $0.rule == "lease.acquired" }.compactMap { $0.facts["fence"]?.string })
        for (index, decision) in decisions.enumerated() {
            switch decision.rule {
            case "leader.none": vacancies[decision.member] = index
            case "leader.changed" where decision.facts["leader"]?.string != decision.member:
                // Without decisions of the new leader, the first witness tells the change.
                let vacancy = vacancies.removeValue(forKey: decision.member) ?? index
                guard let old = decisions[vacancy].facts["before"]?.string, old != decision.facts["leader"]?.string,
                    let fence = decision.facts["fence"]?.string, told.insert(fence).inserted
                else { continue }
                events.append(LeaderChange(decisions, vacancy: vacancy, acquisition: index).event)
            case "restore.committed":
                var event = Self.event(decision, .other)
                event.leader = decision.member
                event.cause = "in-place restore"
                event.timeline = Timeline(stored: decision.facts["restore_timeline"])
                events.append(event)
            case "lease.acquired":
                // Without a vacancy, a new agent has resumed its term.
                guard let vacancy = vacancies.removeValue(forKey: decision.member) else { continue }
                events.append(LeaderChange(decisions, vacancy: vacancy, acquisition: index).event)
            default:
                guard let kind = Self.kinds[decision.rule] else { continue }
                // Each member sees a change of the configuration.
                if kind == .configuration, let seen = shared[decision.text], decision.time - seen < .seconds(5) {
                    continue
                }
                shared[decision.text] = decision.time
                events.append(Self.event(decision, kind))
            }
        }
        events += history.rows.compactMap(unexplained)
        events.sort { $0.at < $1.at }
        for decision in decisions where decision.rule == "leader.changed" { addWitnessed(decision) }
    }

    /// Adds a leader that only other members' decisions mention, such as a cluster's first leader while it is down.
    private mutating func addWitnessed(_ seen: MemberDecision) {
        guard let name = seen.facts["leader"]?.string else { return }
        let changes = events.filter { $0.leader != nil }
        if changes.last(where: { $0.at <= seen.time })?.leader == name { return }
        if changes.contains(where: { $0.leader == name && $0.at > seen.time && $0.at - seen.time < .seconds(300) }) {
            return
        }
        let event = StoryEvent(
            at: seen.time, kind: .leader, title: "\(name) was the leader", leader: name,
            sentences: [
                .init("\(seen.member) observed this. The log of \(name) shows when and why it became the leader.", seen)
            ])
        events.insert(event, at: events.firstIndex { $0.at > seen.time } ?? events.count)
    }

    private static func event(_ decision: MemberDecision, _ kind: StoryEvent.Kind) -> StoryEvent {
        let title =
            kind == .configuration
            ? decision.text.prefix(1).uppercased() + decision.text.dropFirst() : "\(decision.member): \(decision.text)"
        let meaning = RuleTable.rows.first { $0.codes.contains(decision.rule) }?.meaning ?? title
        return StoryEvent(
            at: decision.time, kind: kind, title: title, isWarning: decision.weight == "warning",
            sentences: [.init(meaning.filter { $0 != "`" }, decision)])
    }

    /// The change of leader that a row of the history records.
    private func change(to name: String, at: WallTime) -> StoryEvent? {
        let around = Duration.seconds(-5) ... .seconds(300)
        func distance(_ event: StoryEvent) -> Duration { max(at - event.at, event.at - at) }
        return events.filter { $0.leader == name && around.contains(at - $0.at) }.min { distance($0) < distance($1) }
    }

    /// The member may have been the leader long before the promotion.
    fileprivate func cause(ofPromotionBy name: String, at: WallTime, _ decisions: [MemberDecision]) -> String? {
        let change = change(to: name, at: at)
        let since = change?.at ?? at + .seconds(-3600)
        let own = decisions.filter { $0.member == name && $0.time > since && $0.time <= at }.sorted()
        let recent = own.filter { at - $0.time < .seconds(300) }
        if recent.contains(where: { $0.rule == "configuration.changed" && $0.text.contains("standby_cluster") }) {
            return "promotion of the standby cluster"
        }
        guard let start = own.lastIndex(where: { $0.rule == "primary.startAsStandby" }),
            change?.cause == nil || own[..<start].contains(where: { $0.rule == "promote.done" })
        else { return change?.cause }
        return "no failover: \(name) promoted its PostgreSQL again after it was down"
    }

    /// A promotion for which no member has decisions: Patroni made it, the member is down, or it is too old.
    private func unexplained(_ row: TimelineHistory.Row) -> StoryEvent? {
        guard let name = row.newLeader, let at = row.timestamp.flatMap({ WallTime.parse($0)?.time }) else { return nil }
        if change(to: name, at: at) != nil { return nil }
        return StoryEvent(
            at: at, kind: .leader, title: "\(name) became the leader", leader: name,
            sentences: [.init("Timeline \(row.timeline) ended at \(row.switchLSN). The log of \(name) shows why.")])
    }
}

extension TimelineHistory {
    /// A row with what the members' decisions add to it.
    package struct ExplainedRow {
        package var row: Row
        package var cause: String?
        /// The cluster had no primary for at most this long.
        package var gap: Duration?
    }

    /// Each row with the cause of the change, as far as the members' decisions show it. These also supply the time and the
    /// leader of a row that an in-place restore has brought back.
    package func explained(by decisions: [MemberDecision]) -> [ExplainedRow] {
        let story = ClusterStory(decisions, history: TimelineHistory())
        let sightings = decisions.filter { $0.rule == "primary.seen" }
        return rows.indices.map { index in
            var result = ExplainedRow(row: rows[index])
            let next = rows.dropFirst(index + 1).first?.timeline
            if let name = result.row.newLeader, let at = result.row.timestamp.flatMap(WallTime.parse)?.time {
                result.cause = story.cause(ofPromotionBy: name, at: at, decisions)
            } else if let next, let event = story.events.last(where: { $0.timeline == next }) {
                result.row.timestamp = event.at.iso8601()
                result.row.newLeader = event.leader
                result.cause = event.cause
            }
            guard let name = result.row.newLeader else { return result }
            let seen = result.row.sightings(among: sightings, of: next)
            // A witness's clock may differ from that of the leader, which has written the row.
            result.cause =
                result.cause ?? seen.lazy.compactMap { story.cause(ofPromotionBy: name, at: $0.time, decisions) }.first
            // A witness that was delayed may have measured too little.
            let own = seen.filter { $0.member == name }
            result.gap = (own.isEmpty ? seen : own).compactMap { $0.facts["gap_ms"]?.integer }.max().map {
                .milliseconds($0)
            }
            return result
        }
    }
}

extension TimelineHistory.Row {
    /// The decisions in which members saw the primary that this row records. The last row does not name its new timeline.
    fileprivate func sightings(among all: [MemberDecision], of next: Timeline?) -> [MemberDecision] {
        guard let at = timestamp.flatMap(WallTime.parse)?.time else { return [] }
        // The numbers begin again after a major upgrade.
        let near = all.filter {
            $0.facts["leader"]?.string == newLeader && max($0.time - at, at - $0.time) < .seconds(3600)
        }
        let wanted = next ?? near.compactMap { Timeline(stored: $0.facts["timeline"]) }.filter { $0 > timeline }.max()
        return near.filter { wanted != nil && Timeline(stored: $0.facts["timeline"]) == wanted }
    }
}
