import ClusterModel
import HighAvailability

/// The disk of a member's `state_dir`. The data directory is on another disk, which these faults do not affect.
package struct ModelStateDisk {
    package enum Condition {
        case working
        /// Files can be read and removed, but not written.
        case full
        /// Every call blocks until the disk answers again.
        case hanging
    }

    package var condition = Condition.working
    /// The calls that are blocked, in their order.
    var blocked: [() -> Void] = []
    /// When the writes that are queued have ended.
    var freeAt = Instant.distantPast

    var isHanging: Bool { condition == .hanging }
}

/// Writes to `state_dir`, with the outcome that each has in the real agent.
extension SimulatedCluster {
    package func setStateDisk(of node: SimulatedMember, _ condition: ModelStateDisk.Condition) {
        let isNewlyFull = condition == .full && node.stateDisk.condition != .full
        node.stateDisk.condition = condition
        // With a quota, or a file system that has become read-only, only a failed write shows it.
        if isNewlyFull, random.percent(50) { reportFullStateDisk(of: node) }
        while !node.stateDisk.isHanging, !node.stateDisk.blocked.isEmpty { node.stateDisk.blocked.removeFirst()() }
    }

    /// The agent measures the free space every two seconds.
    private func reportFullStateDisk(of node: SimulatedMember) {
        after(.seconds(2)) { [unowned self, unowned node] in
            guard node.stateDisk.condition == .full else { return }
            self.deliverInOrder(node, .stateDirectoryIsFull)
            self.reportFullStateDisk(of: node)
        }
    }

    /// Runs `action` at once, or when the disk no longer hangs.
    func whenStateDiskAnswers(_ node: SimulatedMember, _ action: @escaping () -> Void) {
        if node.stateDisk.isHanging { node.stateDisk.blocked.append(action) } else { action() }
    }

    /// Queues a write. The agent has one queue for all records, so writes never overtake each other, and those that are
    /// still queued when the agent ends are lost.
    ///
    /// - Parameters:
    ///   - isRemoval: whether the file is removed, which also works on a full disk.
    ///   - delay: how long the disk is busy with other work first.
    ///   - ended: called with whether the write has succeeded.
    func writeRecord(
        of node: SimulatedMember, _ fault: Mishap? = nil, isRemoval: Bool = false, delay: Duration = .zero,
        _ ended: @escaping (_ succeeded: Bool) -> Void
    ) {
        var due = now + .milliseconds(3) + delay
        var fails = false
        switch fault {
        case .late(let more)?: due = due + more
        case .lost?, .notSent?: fails = true
        case .answerLost?, .crashBefore?, .crashAfter?, nil: break
        }
        node.stateDisk.freeAt = max(due, node.stateDisk.freeAt)
        let instance = node.instance
        at(node.stateDisk.freeAt) { [unowned self, unowned node] in
            self.whenStateDiskAnswers(node) { [unowned node] in
                guard node.instance == instance, !node.isHostDown else { return }
                ended(isRemoval || !fails && node.stateDisk.condition != .full)
            }
        }
    }

    /// Writes a record, and reports the outcome to the state machine.
    func persist(
        _ node: SimulatedMember, _ id: EffectID, _ fault: Mishap?, delay: Duration = .zero,
        _ change: @escaping (SimulatedMember) -> Void
    ) {
        writeRecord(of: node, fault, delay: delay) { [unowned self, unowned node] succeeded in
            if succeeded { change(node) }
            self.deliverInOrder(node, .persisted(id, succeeded: succeeded))
        }
    }

    /// Writes a record whose failure the agent only logs.
    func keep(
        _ node: SimulatedMember, _ fault: Mishap? = nil, isRemoval: Bool = false,
        _ change: @escaping (SimulatedMember) -> Void
    ) {
        writeRecord(of: node, fault, isRemoval: isRemoval) { [unowned node] succeeded in
            if succeeded { change(node) }
        }
    }

    /// Saves a new session, so that the next instance of the agent can resume it, and reports it to the machine. A leader's
    /// second session is reported only once it is saved.
    func saveSession(of node: SimulatedMember, isSecond: Bool, opened: Event, failed: Event) {
        guard node.stateDisk.condition != .working else {
            if !isSecond { node.isSessionSaved = true }
            return deliver(node, opened, after: .milliseconds(1))
        }
        if !isSecond {
            node.isSessionSaved = false
            deliver(node, opened, after: .milliseconds(1))
        }
        writeRecord(of: node) { [unowned self, unowned node] succeeded in
            if isSecond { self.deliver(node, succeeded ? opened : failed) } else { node.isSessionSaved = succeeded }
        }
    }
}

extension Job {
    /// What a job needs of `state_dir`.
    enum StateDirectoryUse {
        case nothing
        /// It opens PostgreSQL's log there, which also works on a full disk.
        case log
        /// It fails unless it can write a record first.
        case record
    }

    var stateDirectoryUse: StateDirectoryUse {
        switch self {
        case .bootstrap, .clone, .rewind, .demote: .record
        case .start, .restart: .log
        case .postBootstrap, .discardBootstrap, .stop, .prePromote, .promote, .follow, .reload, .nameStandbys,
            .switchArchive, .checkRestore, .installRestore:
            .nothing
        }
    }
}
