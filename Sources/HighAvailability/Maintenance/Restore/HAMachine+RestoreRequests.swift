import ClusterModel

/// An operator's requests about an in-place restore. Each changes the record in the store, and is answered with the new one.
/// Repeating a request does no harm.
extension HAMachine {
    /// Returns the answer if it is known at once; nil if the request waits for the store.
    mutating func handle(_ request: RestoreRequest, _ id: RequestID) -> OperatorAnswer? {
        guard let view = world.view, world.store.facts != nil else {
            return OperatorAnswer(.unavailable, "the store does not respond")
        }
        let restore: RestoreRecord
        do throws(RestoreRefusal) {
            restore = try request.record(world, view)
        } catch {
            record("operator.refused", .action, "\(request.name): \(error.text)")
            return OperatorAnswer(error.code, error.text)
        }
        let isNewCutOver =
            request == .cutOver(restore.id) && restore.state == .requested && world.restore.cutOver == nil
        if restore == view.promotions.restore, !isNewCutOver {
            return OperatorAnswer(.done, "", document: restore.json)
        }
        if isNewCutOver {
            world.restore.cutOver = CutOver(restore.id, at: world.now)
            // An earlier request that the store still shows may have an unsettled commit point.
            if world.requestedRestore == nil { world.restore.mayBeCommitted = false }
        }
        var pending = pendingRequest(id, .restore(request))
        pending.document = restore.json
        // A new leader chooses its timeline from a view of its own term, and writes the records without comparing them.
        let leader = view.leader.map { ClusterCondition.leaderVersion($0.version) } ?? .leaderAbsent
        var promotions = view.promotions.with(restore)
        // Members look only at the newest record, so nobody else would end one that this restore replaces.
        for other in promotions.restores.values where other.isOpen && other.timeline < restore.timeline {
            promotions.restores[other.timeline]?.state = .cancelled
        }
        pending.commit = commit(
            ClusterChange(if: [leader, .promotionsVersion(view.promotionsVersion)], [.putPromotions(promotions)]),
            .request)
        world.requests.add(pending)
        return nil
    }
}

private struct RestoreRefusal: Error {
    var code: OperatorAnswer.Code
    var text: String

    init(_ code: OperatorAnswer.Code, _ text: String) {
        self.code = code
        self.text = text
    }
}

extension RestoreRequest {
    /// The record as it should be after this request.
    fileprivate func record(_ world: World, _ view: ClusterView) throws(RestoreRefusal) -> RestoreRecord {
        switch self {
        case .reserve(let id, let member, let above, let target):
            let timeline = try Self.timeline(for: id, on: member, above: above, world, view)
            if let known = view.promotions.restores[timeline] { return known }
            return RestoreRecord(id: id, member: member, timeline: timeline, state: .reserved, target: target)
        case .cutOver(let id):
            var restore = try Self.newest(id, view)
            if restore.isCommitted || restore.state == .requested && world.restore.cutOver?.id == id { return restore }
            guard restore.isOpen else { throw RestoreRefusal(.conflict, "this restore was \(restore.state.rawValue)") }
            guard restore.member == world.me else {
                throw RestoreRefusal(.conditionsNotMet, "send this request to \(restore.member), which has the data")
            }
            guard world.restore.cutOver == nil else { throw RestoreRefusal(.conflict, "a cut-over is in progress") }
            if let why = CutOverRules.obstacle(world, view, restore) ?? Self.obstacle(to: world.me, world, view) {
                throw RestoreRefusal(.conditionsNotMet, why)
            }
            restore.state = .requested
            restore.reason = nil
            return restore
        case .cancel(let id):
            var restore = try Self.newest(id, view)
            guard restore.isOpen || restore.state == .cancelled else {
                throw RestoreRefusal(
                    .conflict, "the cut-over is committed; to return to the former data, run `matriarch restore undo`")
            }
            restore.state = .cancelled
            restore.reason = nil
            return restore
        }
    }

    private static func newest(_ id: String, _ view: ClusterView) throws(RestoreRefusal) -> RestoreRecord {
        guard let restore = view.promotions.restore, restore.id == id else {
            throw RestoreRefusal(
                .notFound, "no timeline is reserved for this restore, or a later restore has replaced it")
        }
        return restore
    }

    /// A number above all that are known, or the one that this restore has and can still use.
    private static func timeline(
        for id: String, on member: String, above: Timeline, _ world: World, _ view: ClusterView
    ) throws(RestoreRefusal) -> Timeline {
        let last = view.promotions.restore
        if let last {
            let isUsable = last.isOpen && !view.isStale(last)
            if last.id == id, last.member == member, last.isCommitted || isUsable && last.timeline >= above {
                return last.timeline
            }
            if last.state == .committed || isUsable && (last.state == .requested || last.member != member) {
                throw RestoreRefusal(
                    .conflict,
                    "another restore is in progress on \(last.member): wait for it, or run `matriarch restore cancel`")
            }
        }
        if let why = CutOverRules.obstacle(world, view) ?? obstacle(to: member, world, view) {
            throw RestoreRefusal(.conditionsNotMet, why)
        }
        let heard = world.peers.all.compactMap(world.timeline(of:)).max() ?? above
        let highest = max(above, heard, view.highestTimeline, last?.timeline ?? above)
        // One number is left for the switchover to that member.
        let timeline = highest.advanced(by: view.leader?.name == member ? 1 : 2)
        guard timeline > highest, timeline.isPossible(after: view.currentTimeline ?? Timeline(1)) else {
            throw RestoreRefusal(.badRequest, "timeline \(highest) is too far above the cluster's timeline")
        }
        return timeline
    }

    /// Why a member cannot become the leader for a cut-over now; nil if it can.
    private static func obstacle(to member: String, _ world: World, _ view: ClusterView) -> String? {
        guard let leader = view.leader, let timeline = view.currentTimeline,
            timeline == (leader.name == world.me ? world.sample?.timeline : world.leaderTimeline),
            // A leader that is still a standby is about to choose a timeline of its own.
            leader.name != world.me || world.isRunningPrimary
        else { return "the cluster has no running primary, or a promotion has only just ended" }
        if let why = ClusterOperation.restore.obstacle(among: view.operations) { return why }
        if member == leader.name { return nil }
        return SwitchoverRules.refusal(world, FailoverRequest(leader: leader.name, candidate: member))
            .map { "\(member) cannot become the leader: \($0.text)" }
    }
}
