import ClusterModel
import HighAvailability
import Simulation

/// The check "back to normal": what distinguishes a cluster from one that was never disturbed.
///
/// These differences are intended, and are not reported:
/// - Which member leads and which are synchronous, and the numbers of terms and timelines.
/// - The records of the past: the history, promotions, restores, migrations, and recent failovers after stalls and crashes.
/// - A member's marker of its last promotion, which tells its timeline from another one with the same number.
/// - A cascading standby's record that its data was replaced. It ends when the standby streams from the leader, which it must
///   do to become synchronous.
/// - The key `failsafe` after an operator has turned that mode off.
/// - Saved lost writes, old data, and copies of unarchived WAL. The schedules `archive:` judge those and their warnings.
/// - The slot of a renamed member, which stays for `member_slots_ttl`.
/// - The recovery settings of a primary, which have no effect and are written again before it becomes a standby.
/// - A timeline in the archive that the cluster never had. It stays hidden and reported until an operator removes it.
struct Leftovers {
    private(set) var found: [String] = []
    private let cluster: SimulatedCluster

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        for node in cluster.all {
            compareRecovery(node)
            compareParameters(node)
            compareSlots(node)
            compareFiles(node)
            compareReports(node)
        }
        compareKeys()
        note("not all members follow one leader", if: !cluster.isHealthy(cluster.all))
    }

    private mutating func note(_ text: @autoclosure () -> String, if isSo: Bool) {
        if isSo { found.append(text()) }
    }

    private mutating func compareRecovery(_ node: SimulatedMember) {
        guard let run = node.postgres.run, !run.isPrimary else { return }
        found += run.leftOut.map { "\(node.name) still runs without \($0.rawValue)" }.sorted()
        note("\(node.name) bypasses the archive", if: run.bypassesArchive)
        note("\(node.name) suspends max_standby_archive_delay", if: node.jobInputs?.suspendsArchiveDelay == true)
        guard !cluster.holdsLeaderKey(node) else { return }
        let source = cluster.names.first { $0 == node.settings.tags.replicateFrom } ?? cluster.leader
        note("\(node.name) streams from \(run.upstream ?? "nobody")", if: run.upstream != source)
        let slot = node.settings.slots.isOn ? node.slotName : nil
        note("\(node.name) streams through the slot \(run.slot ?? "none")", if: run.slot != slot)
    }

    private mutating func compareParameters(_ node: SimulatedMember) {
        note("\(node.name) starts with its last settings", if: node.startsWithLastSettings && !node.hasBadSettings)
        guard node.postgres.run?.isPrimary == true else { return }
        let names = node.postgres.standbyNames
        note(
            "\(node.name) has synchronous_standby_names '\(names.text)'",
            if: node.settings.synchronous.isOn != (names.number > 0))
        note("commits wait on \(node.name)", if: !cluster.isAcknowledged(by: node))
    }

    private mutating func compareSlots(_ node: SimulatedMember) {
        let permanent = node.settings.slots.permanent.map(\.name)
        let archive = cluster.walArchive == nil ? [] : [ArchiveProgress.slot]
        let slots = Set(node.postgres.slots.keys).subtracting(cluster.formerSlotNames.union(permanent + archive))
        let usual = usualSlots(on: node)
        note("\(node.name) has the slots \(slots.sorted()) instead of \(usual.sorted())", if: slots != usual)
    }

    private func usualSlots(on node: SimulatedMember) -> Set<String> {
        let settings = node.settings
        guard settings.slots.isOn else { return [] }
        let others = cluster.all.filter { $0 !== node }
        let keepsAll = settings.slots.memberTTL > .zero && !settings.tags.isNoFailover
        let followers = others.filter { $0.postgres.isStreaming && $0.postgres.run?.upstream == node.name }
        var slots = Set((keepsAll ? others : followers).map(\.slotName))
        if node.postgres.isWritable, settings.usesRewind, others.contains(where: { !$0.settings.tags.isNoFailover }) {
            slots.insert(ReplicationSlot.forRewind)
        }
        return slots
    }

    private mutating func compareFiles(_ node: SimulatedMember) {
        let isCascading = !cluster.holdsLeaderKey(node) && node.postgres.run?.upstream != cluster.leader
        let records = [
            ("a fork", node.isForked),
            ("a foreign timeline", node.twin != nil), ("incomplete data", node.isIncomplete && !isCascading),
            ("a bootstrap", node.bootstrapVersion != nil),
        ]
        for (what, exists) in records { note("\(node.name) has a record of \(what) in state_dir", if: exists) }
    }

    private mutating func compareReports(_ node: SimulatedMember) {
        note("\(node.name) runs the job \(node.job?.job.name ?? "")", if: node.job != nil)
        note("no guard enforces the lease on \(node.name)", if: !node.guardian.isUp || node.isUnfenced)
        guard let status = node.machine?.status, let standing = node.machine?.standing else {
            return found.append("\(node.name) has no agent")
        }
        let warnings = [
            standing.isQuiet ? nil : standing.text, status.recoveryWarning, status.unfencedWarning, status.lackOfRoom,
            status.storeRefusal, status.restoreStep, status.keptFromLeadingBy.first,
            status.health.stall.map { "\($0)" }, status.isFailsafeActive ? "failsafe mode is active" : nil,
            status.watchdogFailed ? "the watchdog has failed" : nil, status.isCutOff ? "it is cut off" : nil,
            status.claimsRewind ? "it is about to rewind" : nil,
        ]
        found += warnings.compactMap(\.self).map { "\(node.name) reports: \($0)" }
    }

    private mutating func compareKeys() {
        let store = cluster.store
        let names = cluster.names.sorted()
        note("the members' keys are \(store.members.keys.sorted())", if: store.members.keys.sorted() != names)
        for node in cluster.all {
            guard let key = store.members[node.name]?.value else { continue }
            note("the key of \(node.name) says \(key.state)", if: key.state != .running)
            note("the key of \(node.name) has other tags", if: key.tags.isNoFailover != node.settings.tags.isNoFailover)
        }
        note("a request is left in the store", if: store.failover?.value.map { $0.scheduledAt == nil } == true)
        note("/status names an unfenced leader", if: store.status?.value.unfenced != nil)
        note("/sync names an ended term", if: store.sync?.value.ended != nil)
        note("/sync names another leader", if: store.sync?.value.leader.map { $0 != cluster.leader } == true)
        let isFailsafeOn = ["failsafe_mode", "failsafe_majority"].contains {
            store.configuration?.value[$0]?.flag == true
        }
        if let listed = store.failsafeList?.members.keys.sorted(), isFailsafeOn {
            note("/failsafe lists \(listed)", if: listed != names)
        }
    }
}
