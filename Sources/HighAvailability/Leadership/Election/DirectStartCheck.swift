import ClusterModel

/// The question whether a stopped primary needs a direct start, and whether the archive allows one. See ``ResumeRules``.
struct DirectStartCheck: Hashable, Sendable {
    /// How long the archive has to respond.
    static let limit: Duration = .seconds(10)

    let id: EffectID
    /// The shutdown that it is about.
    let checkpoint: LSN
    /// Whether the data has WAL from single-user mode.
    let hasOwnWork: Bool
    let deadline: Instant
    /// Nil until the answer is there.
    private(set) var isPassed: Bool?

    fileprivate mutating func end(isPassed: Bool) {
        self.isPassed = isPassed
    }

    func hasFailed(at now: Instant) -> Bool { isPassed.map { !$0 } ?? (now >= deadline) }
}

extension World {
    /// The check of the present data since the last election began.
    var directStartCheck: DirectStartCheck? {
        election.directStart.flatMap { $0.checkpoint == control?.checkpoint ? $0 : nil }
    }
}

extension HAMachine {
    mutating func checkDirectStart(_ control: ControlData) {
        let check = DirectStartCheck(
            id: newID(), checkpoint: control.checkpoint, hasOwnWork: world.server.hasWorkedWhileDown,
            deadline: world.now + DirectStartCheck.limit + .seconds(1))
        world.election.directStart = check
        emit(.checkDirectStart(check.id, hasOwnWork: check.hasOwnWork, within: DirectStartCheck.limit))
    }

    mutating func directStartChecked(_ id: EffectID, _ facts: DirectStartFacts) {
        guard let check = world.directStartCheck, check.id == id, !check.hasFailed(at: world.now) else { return }
        let losses = [
            facts.hasUnloggedTables ? "the unlogged tables will be empty" : nil,
            check.hasOwnWork ? "the work in single-user mode is lost if another member is elected" : nil,
        ].compactMap(\.self)
        let obstacle: String? =
            switch facts.archive {
            case .hasNothingLater: nil
            case .has(let file): "the WAL archive has \(file), so the cluster may have continued from this data before"
            case .unknown: "the WAL archive has not responded in time, or lacks the WAL from before the shutdown"
            }
        world.election.directStart?.end(isPassed: !losses.isEmpty && obstacle == nil)
        guard let obstacle, !losses.isEmpty else { return }
        record(
            "race.noResume", .warning,
            "not starting directly as the primary, because \(obstacle): \(losses.joined(separator: ", and "))",
            [Fact("checkpoint", check.checkpoint)])
    }
}
