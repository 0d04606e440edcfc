package import ClusterModel

/// What this member's callback scripts were told last, and therefore what to tell them next.
///
/// A script that holds a virtual address has to hear that its member is no longer the primary, whatever became of
/// PostgreSQL.
package struct CallbackRecord: Hashable, Sendable {
    /// The role in the last call; nil if there was none yet.
    package private(set) var role: MemberRole?
    /// Whether the last call was `on_stop`.
    package private(set) var isStopped = false
    /// The role in the last call of an earlier instance of the agent.
    private var earlierRole: MemberRole?
    /// Whether a primary was found running, of which the scripts may know from an earlier agent.
    fileprivate var isPrimaryUntold = false
    /// Why PostgreSQL is being started, stopped or changed.
    private(set) var cause: String?
    /// Why this member took the leader key.
    private(set) var leadCause: String?
    /// The last known position of this member's WAL.
    private(set) var position: LSN?

    /// The role that scripts know of.
    var knownRole: MemberRole? { role ?? earlierRole }
    /// Whether the scripts still believe that this member is the primary.
    package var saysPrimary: Bool { role == .primary && !isStopped || isPrimaryUntold }
    /// Whether a running PostgreSQL is news to the scripts.
    var saysDown: Bool { role == nil || role == .demoted || isStopped }

    /// An earlier instance of the agent may have told them so before it ended together with PostgreSQL.
    mutating func assumePrimary() {
        role = .primary
    }

    mutating func withholdPrimary() {
        isPrimaryUntold = true
    }

    /// Continues after an earlier instance of the agent.
    mutating func resume(_ last: CallbackCall, isServerUp: Bool) {
        earlierRole = last.role
        if last.role == .primary, last.action != .onStop, !isServerUp { assumePrimary() }
    }

    mutating func begins(because cause: String?) {
        self.cause = cause
    }

    mutating func leads(because cause: String?) {
        leadCause = cause
    }

    mutating func note(_ position: LSN) {
        self.position = position
    }

    /// PostgreSQL was started or restarted, or found running. A change of role replaces the other two calls.
    mutating func started(as new: MemberRole, isRestart: Bool = false) -> CallbackAction {
        defer {
            role = new
            isStopped = false
        }
        if isRestart { return .onRestart }
        return role == nil || role == new ? .onStart : .onRoleChange
    }

    mutating func startedAnew(as new: MemberRole) -> CallbackAction {
        role = new
        isStopped = false
        return .onStart
    }

    mutating func promoted() -> CallbackAction {
        role = .primary
        isStopped = false
        return .onRoleChange
    }

    /// The running standby has another role.
    mutating func became(_ new: MemberRole) -> CallbackAction {
        role = new
        return .onRoleChange
    }

    mutating func stopped() -> CallbackAction {
        isStopped = true
        return .onStop
    }

    /// The member is no longer the primary, and no `on_stop` said so.
    mutating func demoted() -> CallbackAction {
        role = .demoted
        return .onRoleChange
    }
}

extension HAMachine {
    /// Tells the callback scripts that PostgreSQL has been started. As with Patroni, a standby leader starts as a replica.
    mutating func tellStarted(as role: MemberRole, isRestart: Bool = false, because cause: String?) {
        guard role == .standbyLeader, !isRestart, world.callbacks.saysDown else {
            return tellScripts(role, because: cause) { $0.started(as: role, isRestart: isRestart) }
        }
        tellScripts(.replica, because: cause) { $0.startedAnew(as: .replica) }
        tellScripts(role, because: cause) { $0.became(role) }
    }

    /// Tells the callback scripts this member's role.
    ///
    /// - Parameter choose: notes in the record what they are told, and chooses the action.
    mutating func tellScripts(
        _ role: MemberRole, timeline: Timeline? = nil, because cause: String?,
        _ choose: (inout CallbackRecord) -> CallbackAction
    ) {
        let old = world.callbacks.knownRole
        world.callbacks.isPrimaryUntold = false
        var call = CallbackCall(choose(&world.callbacks), role)
        call.oldRole = old
        call.fence = world.term?.fence
        call.timeline = timeline ?? world.dataTimeline
        call.position = world.callbacks.position
        call.cause = cause
        emit(.callback(call))
    }
}
