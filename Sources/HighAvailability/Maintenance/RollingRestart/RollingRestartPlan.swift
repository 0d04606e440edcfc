package import ClusterModel

/// Which members a rolling restart has yet to restart, in which order, and what prevents it.
///
/// It follows from the record and the members' keys alone. The leader therefore plans again after each step, whoever led
/// before, and the operator's commands show the same plan.
package struct RollingRestartPlan: Sendable {
    package typealias Step = RollingRestartRecord.Step

    /// PostgreSQL's rule: a standby must not have lower values than its primary.
    package static let inheritedParameters = [
        "max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_transactions",
        "max_locks_per_transaction",
    ]

    package private(set) var record: RollingRestartRecord
    private let all: [Member]
    private let missing: [String]
    private let leader: Member
    private let configuration: JSONObject

    /// - Parameter missing: the members of the roster that have no key.
    package init(
        _ record: RollingRestartRecord, members: [Member], missing: [String] = [], leader: Member,
        configuration: JSONObject
    ) {
        self.record = record
        self.all = members
        self.missing = missing
        self.leader = leader
        self.configuration = configuration
        if record.state == .waiting { chooseServers() }
    }

    /// The members that the request covers. All of them must be healthy, whether they restart or not.
    package var members: [Member] { all.filter { covers($0.name) } }

    private var standbys: [Member] {
        let standbys = members.filter { $0.name != leader.name }
        return standbys.filter(needsRestartToStream) + standbys.filter { !needsRestartToStream($0) }
    }

    private var mode: ClusterMode { ClusterMode(configuration: configuration) }

    private func covers(_ name: String) -> Bool {
        record.request.members.isEmpty || record.request.members.contains(name)
    }

    /// Notes the servers that are to be replaced. The record may have inherited some from the restart that it continues.
    private mutating func chooseServers() {
        let request = record.request
        let isFiltered = request.onlyPending || request.onlyOutdated
        let inherited = record.servers
        record.servers = inherited.filter { name, _ in all.contains { $0.name == name } }
        for member in members {
            let isPending = member.hasChangeToApply || isLowering && !member.lowered.isEmpty
            let isOutdated = member.outdatedPrograms.contains(where: \.isReplacedByRestart)
            if isPending && (request.onlyPending || !isFiltered) || isOutdated && (request.onlyOutdated || !isFiltered)
            {
                record.servers[member.name] = member.serverStart
            } else if !isFiltered {
                record.servers[member.name] = inherited[member.name] ?? member.serverStart
            } else {
                record.servers[member.name] = nil
            }
        }
    }

    // MARK: - Steps

    /// The steps that are left.
    package var steps: [Step] {
        func step(_ kind: Step.Kind, _ member: Member) -> Step {
            Step(kind, member.name, server: member.serverStart ?? "")
        }
        guard isUnrestarted(leader) else {
            return standbys.filter { isUnrestarted($0) || canLowerNow($0) }.map { step(.standby, $0) }
        }
        guard isLowering else {
            return standbys.filter(isUnrestarted).map { step(.standby, $0) } + [step(.switchover, leader)]
        }
        // A promoted standby would still have the higher value, so no switchover can lower it. Values that are raised at the
        // same time must reach the standbys before the primary, so these restart twice.
        let first = standbys.filter { isUnrestarted($0) && !$0.raised.isEmpty }
        let last = standbys.filter { isUnrestarted($0) || !$0.lowered.isEmpty }
        return first.map { step(.standby, $0) } + [step(.primary, leader)] + last.map { step(.standby, $0) }
    }

    /// The parameters for which the primary has to restart first.
    package var loweredParameters: [String] { mode.isStandbyCluster ? [] : leader.lowered }

    private var isLowering: Bool { !loweredParameters.isEmpty }
    private var hasRestartedPrimary: Bool { record.finished.contains { $0.kind == .primary } }

    private func isUnrestarted(_ member: Member) -> Bool {
        covers(member.name) && member.serverStart != nil && record.servers[member.name] == member.serverStart
    }

    /// Whether the restart is the likely remedy for a standby that does not stream, so that it is not waited for. A new WAL
    /// receiver loads the installed library, which may need functions that the old server lacks.
    func needsRestartToStream(_ member: Member) -> Bool {
        isUnrestarted(member) && member.outdatedPrograms.contains(.postgresql) && member.replicationState != .streaming
    }

    /// Whether a standby that restarted before the primary has to restart again, for the lower values.
    private func canLowerNow(_ member: Member) -> Bool {
        guard let primary = record.finished.lastIndex(where: { $0.kind == .primary }) else { return false }
        return !member.lowered.isEmpty && !record.finished[primary...].contains { $0.member == member.name }
    }

    // MARK: - Obstacles

    /// Why the remaining steps cannot be carried out however long one waits, with the remedy.
    package var refusal: String? {
        if let why = Self.refusal(of: members + [leader], configuration) { return why }
        let steps = steps
        for step in steps where step.kind != .primary && wouldBlockCommits(step) {
            return "commits would wait while \(step.member) restarts, because synchronous mode is strict and no other "
                + "standby can take its place: add a standby, or turn strict mode off for the restart"
        }
        guard steps.contains(where: { $0.kind == .switchover }) else { return nil }
        if record.finished.contains(where: { $0.kind == .switchover }) {
            return "\(leader.name) became the leader before it had restarted, so a second switchover is needed: "
                + "run the command again"
        }
        guard all.contains(where: { $0.name != leader.name && !$0.tags.isNoFailover }) else {
            return
                "no standby can be promoted, so a switchover is impossible: use `matriarch restart` without --switchover"
        }
        return nil
    }

    /// Why a cluster with these members cannot take part in a rolling restart.
    static func refusal(of members: [Member], _ configuration: JSONObject) -> String? {
        if ClusterMode(configuration: configuration).isPaused {
            return "the cluster is paused: run `matriarch resume` first"
        }
        guard let member = members.first(where: { !$0.isMatriarch }) else { return nil }
        return
            "\(member.name) runs Patroni, which cannot take part: replace it with Matriarch first, or run "
            + "`matriarch restart --role replica` and then `matriarch switchover`"
    }

    private func wouldBlockCommits(_ step: Step) -> Bool {
        let zones = ZoneChoice(required: configuration)
        guard mode.isStrict else { return false }
        let others = all.filter { $0.name != leader.name && $0.name != step.member && $0.canBeSynchronous }
        func hasStandby(_ primary: Member) -> Bool {
            others.contains { $0.name != primary.name && zones.admits($0, under: primary) }
        }
        return step.kind == .standby ? !hasStandby(leader) : !others.contains(where: hasStandby)
    }

    /// Why the next step has to wait, as far as the members' keys show.
    package var trouble: (member: String, text: String)? {
        let expected = record.request.members.isEmpty ? missing + record.servers.keys.sorted() : record.request.members
        if let name = expected.first(where: { name in !all.contains { $0.name == name } }) {
            return (name, "is missing: its agent is down or cannot reach the store")
        }
        for member in [leader] + standbys {
            if let text = trouble(of: member) { return (member.name, text) }
        }
        return nil
    }

    private func trouble(of member: Member) -> String? {
        if let failure = member.startFailure { return failure }
        guard member.state == .running, member.serverStart != nil else {
            return "does not accept connections (its state is '\(member.state.rawValue)')"
        }
        if member.name == leader.name { return nil }
        if member.role != .replica { return "is not a standby yet" }
        if member.tags.isNoStream || needsRestartToStream(member) { return nil }
        if member.replicationState != .streaming { return "does not stream WAL" }
        if member.timeline != leader.timeline { return "is not on the leader's timeline" }
        if hasRestartedPrimary, member.lowered.contains(where: member.isHeldUp) {
            return "has not replayed the primary's lower settings"
        }
        return nil
    }
}

extension Member {
    /// Why this member's last start of PostgreSQL did not succeed; nil if it did.
    var startFailure: String? {
        if usesLastSettings {
            return
                "could not start PostgreSQL with the configured settings (it uses the previous ones until you change "
                + "them or run `matriarch restart \(name)`)"
        }
        return state == .startFailed ? "could not start PostgreSQL" : nil
    }

    package var canBeSynchronous: Bool { !tags.isNoSync && !tags.isNoStream && tags.replicateFrom == nil }

    package var lowered: [String] { inheritedParameters(changing: >) }
    fileprivate var raised: [String] { inheritedParameters(changing: <) }

    private func inheritedParameters(changing compare: (_ old: Int64, _ new: Int64) -> Bool) -> [String] {
        RollingRestartPlan.inheritedParameters.filter { name in
            guard let old = value("old_value", of: name), let new = value("new_value", of: name) else { return false }
            return compare(old, new)
        }
    }

    /// Whether this standby would start with its present value again, because its primary's is no lower.
    func isHeldUp(_ name: String) -> Bool {
        guard let old = value("old_value", of: name), let least = value("primary_value", of: name) else { return false }
        return least >= old
    }

    /// Whether a restart would change a setting now.
    fileprivate var hasChangeToApply: Bool {
        guard let reasons = pendingRestartReason, !reasons.isEmpty else { return pendingRestart }
        return reasons.members.count > lowered.count(where: isHeldUp)
    }

    func value(_ key: String, of name: String) -> Int64? { pendingRestartReason?[name]?[key]?.lenientInteger }
}
