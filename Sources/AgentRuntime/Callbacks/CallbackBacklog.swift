import ClusterModel
import HighAvailability
import PluginInterfaces

/// The events that callback scripts have still to be told, in order, and what became of the last ones. Does no I/O.
///
/// There are two lanes: reloads, and everything else, which tells a role. Each runs one event at a time. So a reload
/// never delays a role.
struct CallbackBacklog: Sendable {
    enum Lane: CaseIterable, Sendable {
        case role, reload
    }

    private struct Entry {
        var event: CallbackEvent
        /// Nil if it is from an earlier instance of the agent.
        var addedAt: Instant?
        var isInherited: Bool { addedAt == nil }
        /// Nil while it waits.
        var run: CallbackReport.Run?
        /// Whether it says that this member leads, and that has ended since it began to run.
        var isOutdated = false
    }

    /// An event that is not told.
    struct Omission: Hashable, Sendable {
        var event: CallbackEvent
        var outcome: CallbackReport.Outcome
    }

    private struct Kind: Hashable {
        var action: CallbackEvent.Action
        var outcome: CallbackReport.Outcome
    }

    /// The number of events that may wait. Beyond it, the oldest one is dropped that has a newer one of its action: so
    /// the newest of each action always stays.
    static let limit = 100
    /// The number of past runs that are remembered.
    static let remembered = 20

    private var entries: [Entry] = []
    /// The newest event that tells a role, whether it has been told or not.
    private(set) var newest: CallbackEvent?
    /// Whether this instance of the agent has said which role this member has.
    private(set) var knowsRole = false
    /// Whether scripts have missed a promotion because PostgreSQL stopped. It is reported if PostgreSQL starts as the leader again.
    private var owesPromotion = false {
        didSet { if owesPromotion != oldValue { version += 1 } }
    }
    /// Increases with each change of what is on disk.
    private(set) var version = 0
    private var last: [CallbackReport.Run] = []
    private var counts: [Kind: UInt64] = [:]

    var waitingCount: Int { entries.count { $0.run == nil } }
    /// The events that an earlier instance may have been telling when it ended.
    var inheritedIDs: Set<String> { Set(entries.filter(\.isInherited).map(\.event.id)) }
    /// Whether an event waits for the one that runs.
    func hasNewer(in lane: Lane) -> Bool { entries.count { $0.event.lane == lane } > 1 }
    /// Whether the event that runs must not be started or repeated.
    func isOutdated(_ lane: Lane) -> Bool { entries.first { $0.event.lane == lane }?.isOutdated == true }

    /// When the event that runs must end, so that no event waits longer than `patience`; nil if none waits.
    ///
    /// Even if many wait, each gets a second: most scripts need less. An outdated one gets no more.
    func deadline(in lane: Lane, patience: Duration) -> Instant? {
        let events = entries.filter { $0.event.lane == lane }
        guard events.count > 1, let start = events[0].run?.startedAt else { return nil }
        let earliest = start + min(patience, .seconds(1))
        if events[0].isOutdated { return earliest }
        let since = events.dropFirst().lazy.compactMap(\.addedAt).first ?? start
        return max(since + patience, earliest)
    }

    /// - Parameter isWanted: whether any callback is configured for the event's action.
    mutating func add(_ event: CallbackEvent, isWanted: Bool, at now: Instant) -> [Omission] {
        var omitted: [Omission] = []
        if event.lane == .role {
            if event.saysLeader {
                resumeLeading(with: event, at: now)
            } else {
                omitted = endLeading(with: event, at: now)
            }
            knowsRole = true
        }
        guard isWanted else { return omitted }
        version += 1
        if event.lane == .reload {
            // They all mean the same.
            entries.removeAll { $0.run == nil && $0.event.lane == .reload }
        } else {
            newest = event
        }
        entries.append(Entry(event: event, addedAt: now))
        if waitingCount > Self.limit {
            omitted += omit(.dropped, at: now, count: 1) { backlog, index in
                let action = backlog.entries[index].event.action
                return backlog.entries[(index + 1)...].contains { $0.event.action == action }
            }
        }
        return omitted
    }

    private var hasPromotion: Bool { entries.contains { $0.event.saysLeader && $0.event.action == .onRoleChange } }

    /// Takes back all events that say that this member leads. A script that took the virtual address now would take it from the
    /// next leader.
    private mutating func endLeading(with event: CallbackEvent, at now: Instant) -> [Omission] {
        owesPromotion = event.action == .onStop && (owesPromotion || hasPromotion)
        for index in entries.indices where entries[index].event.saysLeader { entries[index].isOutdated = true }
        return omit(.outdated, at: now) { backlog, index in backlog.entries[index].isOutdated }
    }

    private mutating func resumeLeading(with event: CallbackEvent, at now: Instant) {
        defer { owesPromotion = false }
        guard owesPromotion, event.action != .onRoleChange else { return }
        var promotion = event
        promotion.id += "p"
        promotion.action = .onRoleChange
        entries.append(Entry(event: promotion, addedAt: now))
        version += 1
    }

    /// Omits the inherited events that say that this member leads, if a later one takes that back.
    mutating func omitClaims(at now: Instant) -> [Omission] {
        let hadPromotion = hasPromotion
        defer { if hadPromotion, !hasPromotion, newest?.action == .onStop { owesPromotion = true } }
        return omit(.outdated, at: now) { backlog, index in
            backlog.entries[index].isInherited && backlog.entries[index].event.saysLeader
                && backlog.entries[index...].contains { !$0.event.saysLeader }
        }
    }

    private mutating func omit(
        _ outcome: CallbackReport.Outcome, at now: Instant, count: Int = .max, where isMeant: (Self, Int) -> Bool
    ) -> [Omission] {
        let indices = entries.indices.filter { entries[$0].run == nil && isMeant(self, $0) }.prefix(count)
        let omitted = indices.map { Omission(event: entries[$0].event, outcome: outcome) }
        for index in indices.reversed() {
            let event = entries.remove(at: index).event
            remember(event, CallbackReport.Run(event: event.json, startedAt: now), outcome, at: now)
        }
        if !omitted.isEmpty { version += 1 }
        return omitted
    }

    /// The index of the lane's next event; nil if one runs, none waits, or it may be outdated.
    private func next(in lane: Lane) -> Int? {
        guard let index = entries.firstIndex(where: { $0.event.lane == lane }), entries[index].run == nil,
            knowsRole || !entries[index].isInherited || !entries[index].event.saysLeader
        else { return nil }
        return index
    }

    func canBegin(_ lane: Lane) -> Bool { next(in: lane) != nil }

    mutating func begin(_ lane: Lane, at now: Instant) -> CallbackEvent? {
        guard let index = next(in: lane) else { return nil }
        entries[index].run = CallbackReport.Run(event: entries[index].event.json, startedAt: now)
        return entries[index].event
    }

    /// The event was told.
    mutating func end(
        _ lane: Lane, _ outcome: CallbackReport.Outcome, failure: String?, output: [String], at now: Instant
    ) {
        guard let index = entries.firstIndex(where: { $0.event.lane == lane }), var run = entries[index].run else {
            return
        }
        let event = entries.remove(at: index).event
        version += 1
        run.failure = failure
        run.output = output
        remember(event, run, outcome, at: now)
    }

    private mutating func remember(
        _ event: CallbackEvent, _ run: CallbackReport.Run, _ outcome: CallbackReport.Outcome, at now: Instant
    ) {
        var run = run
        run.took = now - run.startedAt
        run.outcome = outcome
        last.append(run)
        if last.count > Self.remembered { last.removeFirst() }
        counts[Kind(action: event.action, outcome: outcome), default: 0] += 1
    }

    var report: CallbackReport {
        var report = CallbackReport()
        report.running = entries.compactMap(\.run)
        report.waiting = entries.filter { $0.run == nil }.map(\.event.json)
        report.last = last
        report.counts = counts.map { kind, number in
            CallbackReport.Count(action: kind.action.rawValue, outcome: kind.outcome, number: number)
        }.sorted { ($0.action, $0.outcome.rawValue) < ($1.action, $1.outcome.rawValue) }
        return report
    }

    // MARK: - On disk

    /// One event in each line, the oldest first.
    var bytes: [UInt8] {
        var lines = entries.map(\.event.json)
        if let newest, !entries.contains(where: { $0.event.id == newest.id }) {
            var told = newest.json
            told["told"] = true
            lines.insert(told, at: 0)
        }
        // The next instance repeats a promotion that is still running.
        if owesPromotion, !hasPromotion, !lines.isEmpty { lines[0]["owes_promotion"] = true }
        return Array(lines.map { JSONValue.object($0).serialized() + "\n" }.joined().utf8)
    }

    init() {}

    /// Continues after an earlier instance.
    ///
    /// - Parameter complain: called with the number of lines that are not events, if there are any.
    init(_ bytes: [UInt8], complain: (Int) -> Void) {
        var damaged = 0
        for line in bytes.split(separator: UInt8(ascii: "\n")) {
            guard let value = try? JSONValue.parse(Array(line)), let event = CallbackEvent(stored: value) else {
                damaged += 1
                continue
            }
            if event.lane == .role { newest = event }
            if value["owes_promotion"] == true { owesPromotion = true }
            if value["told"] != true { entries.append(Entry(event: event)) }
        }
        entries = entries.suffix(Self.limit)
        if damaged > 0 { complain(damaged) }
    }
}

extension CallbackEvent {
    var lane: CallbackBacklog.Lane { action == .onReload ? .reload : .role }

    /// Whether a script may conclude that this member leads from now on.
    fileprivate var saysLeader: Bool {
        switch role {
        case .primary, .promoted, .standbyLeader: action != .onStop
        case .replica, .demoted, .uninitialized: false
        }
    }

    /// Reads `json`; nil if it cannot be an event.
    fileprivate init?(stored value: JSONValue) {
        guard let id = value["id"]?.string, (1...64).contains(id.utf8.count),
            id.utf8.allSatisfy({ $0 > 32 && $0 < 127 }), let action = value["action"]?.string.flatMap(Action.init),
            let role = value["role"]?.string.flatMap(MemberRole.init(stored:)), let scope = value["scope"]?.string,
            let member = value["member"]?.string, let time = value["time"]?.string.flatMap(WallTime.parse)?.time
        else { return nil }
        self.init(id: id, action: action, role: role, scope: scope, member: member, time: time)
        oldRole = value["old_role"]?.string.flatMap(MemberRole.init(stored:))
        timeline = Timeline(stored: value["timeline"])
        fence = value["fence"]?.string.flatMap { Fence($0) }
        position = value["lsn"]?.string.flatMap { LSN(text: $0) }
        cause = value["cause"]?.string
    }
}
