import AgentConfiguration
import ClusterModel
import HighAvailability

/// Whether the client of each logical slot of the leader is protected in a failover.
///
/// That requires two things: the next leader has a copy of the slot, and it has every change that the client has received.
struct LogicalSlotRisks {
    private typealias Slot = LogicalReplicationStatus.Slot

    private let report: ClusterReport
    private let leader: ClusterReport.Member
    private let status: LogicalReplicationStatus
    private let settings: DynamicSettings

    private static let setting = "manage_synchronized_standby_slots"
    private static let turnOnSlots = "run `matriarch edit-config -s postgresql.use_slots=true`"

    init(_ report: ClusterReport, leader: ClusterReport.Member, configuration: JSONObject) {
        self.report = report
        self.leader = leader
        status = leader.logicalReplication
        settings = DynamicSettings.admit(configuration, last: nil, source: "/config").settings
    }

    var all: [FailoverRisk] { [ineffectiveSetting, unreported].compactMap(\.self) + status.slots.flatMap(risks) }

    private var isSynchronous: Bool { settings.synchronousMode != .off }

    private var ineffectiveSetting: FailoverRisk? {
        guard settings.managesStandbySlots == true else { return nil }
        if let version = leader.status?.serverVersion, version < 170_000 {
            return FailoverRisk(
                "\(Self.setting) has no effect, because \(leader.name) runs PostgreSQL \(version / 10_000)",
                remedy: "upgrade to PostgreSQL 17 or later, or remove the setting")
        }
        if settings.usesSlots { return nil }
        return FailoverRisk(
            "\(Self.setting) has no effect, because postgresql.use_slots is off", remedy: Self.turnOnSlots)
    }

    private var unreported: FailoverRisk? {
        let hasClients = settings.managesStandbySlots == true || settings.slots.contains { $0.kind == .logical }
        guard hasClients, !leader.isMatriarch else { return nil }
        return FailoverRisk(
            "the leader \(leader.name) runs Patroni, so it is not known whether logical replication "
                + "clients are protected in a failover", remedy: "run Matriarch on all members")
    }

    private func risks(_ slot: Slot) -> [FailoverRisk] {
        if slot.isLost {
            return [
                FailoverRisk(
                    "the logical slot \(slot.name) has been invalidated, so its client cannot continue",
                    remedy: "drop the slot, create it again, and resynchronize the client")
            ]
        }
        let found = [missingCopies(slot), clientAhead(slot), waiting(slot)].compactMap(\.self)
        guard found.isEmpty else { return found }
        return [
            FailoverRisk(
                "the client of the logical slot \(slot.name) is protected in a failover: it receives a change only after "
                    + "the standbys that can be promoted have it (\(parameter))")
        ]
    }

    private var parameter: String { "synchronized_standby_slots = '\(status.awaitedSlots.joined(separator: ","))'" }

    /// How a slot becomes one that the standbys copy.
    private func howToCopy(_ slot: Slot) -> String {
        let listing = "list the slot under `slots` in the dynamic configuration"
        if status.maintenance == .unsupported { return listing }
        let alter = "disable the subscription, run `ALTER SUBSCRIPTION ... SET (failover = true)`, and enable it again"
        return slot.isPermanent
            ? "disconnect the client briefly, so that the agent can make the slot a failover slot"
            : "on the subscriber, \(alter); or \(listing)"
    }

    private func missingCopies(_ slot: Slot) -> FailoverRisk? {
        guard settings.usesSlots, slot.isPermanent || slot.isFailover else {
            let steps = [
                settings.usesSlots ? nil : Self.turnOnSlots,
                slot.isPermanent || slot.isFailover ? nil : howToCopy(slot),
            ]
            return FailoverRisk(
                "the logical slot \(slot.name) exists only on \(leader.name), so it is lost in any switchover or failover",
                remedy: steps.compactMap(\.self).joined(separator: "; then "))
        }
        let lacking = candidates.filter { !$0.logicalReplication.readyCopies.contains(slot.name) }
        guard !lacking.isEmpty else { return nil }
        let sources = lacking.map { $0.key.tags.replicateFrom ?? leader.name }
        if status.maintenance != .unsupported, !sources.contains(leader.name) {
            return FailoverRisk(
                "the logical slot \(slot.name) has no copy on \(lacking.map(\.name).joined(last: "and")), because PostgreSQL "
                    + "copies slots only from the primary. A member that is promoted without a copy loses the slot",
                remedy: "remove the tag replicatefrom there, or add the tag nofailover")
        }
        // Only a Matriarch member that responds reports its copies.
        let isKnown = lacking.allSatisfy { $0.status != nil && $0.isMatriarch }
        return FailoverRisk(
            "the logical slot \(slot.name) \(isKnown ? "has no" : "is not known to have a") ready copy on "
                + "\(lacking.map(\.name).joined(last: "and")). A member that is promoted without one loses the slot",
            remedy: "check that the standbys are streaming and that the client is consuming changes")
    }

    /// The standbys whose tags allow a promotion.
    private var candidates: [ClusterReport.Member] {
        report.members.filter { !$0.isLeader && !$0.key.tags.isNoFailover }
    }

    private func clientAhead(_ slot: Slot) -> FailoverRisk? {
        guard let (reason, remedy) = whyClientIsNotHeldBack(slot) else { return nil }
        return FailoverRisk(
            "the client of the logical slot \(slot.name) is not protected in a failover, because \(reason). "
                + "It can receive changes that the new leader lacks, and then skip changes without an error",
            remedy: remedy)
    }

    private func whyClientIsNotHeldBack(_ slot: Slot) -> (reason: String, remedy: String)? {
        switch status.maintenance {
        case .unsupported:
            return (
                "PostgreSQL before version 17 cannot make it wait for the standbys",
                "upgrade to PostgreSQL 17 or later; until then, check the client's data after each failover"
            )
        case .withoutSlots: return ("postgresql.use_slots is off", Self.turnOnSlots)
        case .off:
            return (
                "\(Self.setting) is off"
                    + (settings.managesStandbySlots == nil ? " by default in asynchronous mode" : ""),
                "run `matriarch edit-config -s \(Self.setting)=true`"
                    + (isSynchronous ? "" : "; then only the standbys that clients wait for can be promoted")
            )
        case .setBySite:
            return (
                "postgresql.parameters sets \(parameter), which the agent does not adjust to the standbys that can be promoted",
                "remove the parameter, or run `matriarch edit-config -s \(Self.setting)=true`"
            )
        case .overridden:
            return (
                "PostgreSQL's own configuration overrides the agent's value with \(parameter)",
                "on \(leader.name), run `ALTER SYSTEM RESET synchronized_standby_slots` or remove the line that sets it, "
                    + "then run `matriarch reload`"
            )
        case .managed: break
        }
        if !slot.isFailover { return ("the slot is not a failover slot", howToCopy(slot)) }
        if status.awaitedSlots.isEmpty || !isSynchronous && report.awaited == nil {
            return ("no standby is listed for it to wait for", "start or repair a standby")
        }
        let patronis = isSynchronous ? [] : candidates.filter { !$0.isMatriarch }.map(\.name)
        if patronis.isEmpty { return nil }
        return (
            "Patroni on \(patronis.joined(last: "and")) ignores which standbys it waits for",
            "run Matriarch on all members, or turn on synchronous_mode"
        )
    }

    private func waiting(_ slot: Slot) -> FailoverRisk? {
        guard slot.isFailover, !status.unusedSlots.isEmpty else { return nil }
        return FailoverRisk(
            "the client of the logical slot \(slot.name) receives no changes, because synchronized_standby_slots lists "
                + "\(status.unusedSlots.joined(last: "and")), which no standby is using",
            remedy: status.maintenance == .managed
                ? "start or repair a standby" : "start the standby, or remove its slot from the parameter")
    }
}
