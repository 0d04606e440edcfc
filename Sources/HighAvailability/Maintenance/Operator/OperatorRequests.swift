package import ClusterModel

/// An operator's request that has not been answered yet.
package struct PendingRequest: Hashable, Sendable {
    package var id: RequestID
    package var request: OperatorRequest
    package var deadline: Instant
    /// The leader when the request came.
    package var leader: String?
    /// The zone that a switchover specifies.
    package var zone: String?
    /// The commit that writes the request to the store, while it is in flight.
    package var commit: EffectID?
    /// When the request was known to be in the store.
    package var writtenAt: Instant?
    /// When the leader was asked why it has refused the request.
    package var reasonAskedAt: Instant?
    /// The job that answers it.
    package var job: EffectID?
    /// The new configuration or record, to be returned.
    package var document: JSONValue?
    /// How the new configuration differs from the one that it replaces.
    package var changes: SettingChanges?
}

/// What operators have asked for.
package struct OperatorRequests: Hashable, Sendable {
    package private(set) var pending: [PendingRequest] = []
    /// How long a request waits for a view.
    static let viewLimit: Duration = .seconds(5)
    /// Requests that are judged by the first view that is read after they came.
    private(set) var deferred: [PendingRequest] = []
    private(set) var restart: RestartRequest?
    /// When the server was started for which the restart is scheduled.
    private(set) var restartOf: String?
    /// Why this leader has refused the last switchover or failover.
    private(set) var refusal: String?

    package init() {}

    mutating func refuse(_ why: String?) {
        refusal = why
    }

    mutating func askedReason(of id: RequestID, at now: Instant) {
        guard let index = pending.firstIndex(where: { $0.id == id }) else { return }
        pending[index].reasonAskedAt = now
    }

    mutating func add(_ request: PendingRequest) {
        pending.append(request)
    }

    mutating func extend(_ id: RequestID, to deadline: Instant) {
        guard let index = pending.firstIndex(where: { $0.id == id }) else { return }
        pending[index].deadline = deadline
    }

    mutating func remove(_ id: RequestID) {
        pending.removeAll { $0.id == id }
    }

    /// Ends the commit of a request. Returns the request as it was; nil if the commit belongs to none.
    mutating func written(by commit: EffectID, isCommitted: Bool, at now: Instant) -> PendingRequest? {
        guard let index = pending.firstIndex(where: { $0.commit == commit }) else { return nil }
        let request = pending[index]
        pending[index].commit = nil
        if isCommitted { pending[index].writtenAt = now }
        return request
    }

    /// The job answers all requests for a restart that have no job yet.
    mutating func attach(_ job: EffectID, deadline: (RestartRequest) -> Instant) {
        for index in pending.indices where pending[index].isWaitingForRestart {
            guard case .restart(let restart) = pending[index].request else { continue }
            pending[index].job = job
            pending[index].deadline = deadline(restart)
        }
    }

    // MARK: - Deferred requests

    mutating func postpone(_ request: PendingRequest) {
        deferred.append(request)
    }

    mutating func takeDeferred(for view: ClusterView) -> [PendingRequest] {
        func isCovered(_ request: PendingRequest) -> Bool { request.deadline - Self.viewLimit <= view.requestedAt }
        defer { deferred.removeAll(where: isCovered) }
        return deferred.filter(isCovered)
    }

    mutating func dropDeferred(_ id: RequestID) {
        deferred.removeAll { $0.id == id }
    }

    // MARK: - Scheduled restart

    mutating func schedule(_ restart: RestartRequest?, of server: String?) {
        self.restart = restart
        restartOf = server
    }

    /// A restart has come first.
    mutating func dropRestart() {
        restart = nil
    }
}

extension PendingRequest {
    /// Whether it asks for a restart that no job has taken up yet.
    var isWaitingForRestart: Bool {
        guard case .restart = request else { return false }
        return job == nil
    }
}
