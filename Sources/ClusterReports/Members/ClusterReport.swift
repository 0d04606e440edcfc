package import ClusterModel
import HighAvailability

/// A cluster as `GET /cluster` describes it, with the status of each member that was asked.
package struct ClusterReport: Sendable {
    /// One member.
    package struct Member: Sendable {
        package var name: String
        /// As reported: `leader`, `standby_leader`, `sync_standby`, `quorum_standby`, `replica`.
        package var role: String
        package var state: String
        package var base: String?
        package var host: String?
        package var port: Int?
        package var timeline: Int?
        /// The member's whole JSON object.
        package var entry: JSONObject
        /// `GET /patroni`; nil if the member was not asked or did not answer.
        package var status: JSONObject?
        /// Parameters that have to be as high as in the cluster that this one follows, with the values there. Lower ones are
        /// configured, but no restart brings them into effect.
        private(set) var imposed: [(name: String, value: String)] = []

        package var isLeader: Bool { role == "leader" || role == "standby_leader" }

        /// `guarded`, `adopted`, `unfenced`; nil if the member does not run Matriarch or does not answer.
        package var fence: String? {
            status?["x_matriarch"]?["fence"]?.string ?? entry["x_matriarch"]?["fence"]?.string
        }

        package var zone: String? { Tags(describedBy: entry).zone }

        /// How far the new copy is, while the member is creating its replica.
        package var copyProgress: CopyProgress? {
            guard state == MemberState.creatingReplica.rawValue else { return nil }
            return CopyProgress(status?["x_matriarch"]?["progress"] ?? entry["x_matriarch"]?["progress"])
        }

        /// One warning for each replication slot that will soon fill the member's disk.
        package var storageWarnings: [String] {
            status?["x_matriarch"]?["storage_warnings"]?.array?.compactMap(\.string) ?? []
        }
        /// How often the member lost contact with the leader in the last 7 days.
        var silences: JSONValue? { status?["x_matriarch"]?["leader_silences"] }
        /// Settings that are not in effect on this member.
        package var configurationWarnings: [String] {
            status?["x_matriarch"]?["configuration_warnings"]?.array?.compactMap(\.string) ?? []
        }

        /// The settings that keep the member from leading because its release does not support them.
        package var keptFromLeadingBy: [String] {
            entry["x_matriarch"]?["kept_from_leading_by"]?.array?.compactMap(\.string) ?? []
        }

        /// Moves the parameters that the remote cluster imposes from the pending restart reasons to `imposed`.
        fileprivate mutating func setImposedApart() {
            guard var reasons = entry["pending_restart_reason"]?.object else { return }
            for name in ClusterReport.inheritedParameters {
                guard let old = reasons[name]?["old_value"], let present = old.lenientInteger,
                    let wanted = reasons[name]?["new_value"]?.lenientInteger, wanted < present,
                    let least = reasons[name]?["primary_value"]?.lenientInteger, least >= present
                else { continue }
                imposed.append((name, old.plainText))
                reasons[name] = nil
            }
            if imposed.isEmpty { return }
            entry["pending_restart_reason"] = reasons.isEmpty ? nil : .object(reasons)
            if reasons.isEmpty { entry["pending_restart"] = nil }
        }

        package init?(_ entry: JSONObject) {
            guard let name = entry["name"]?.string else { return nil }
            self.name = name
            role = entry["role"]?.string ?? "replica"
            state = entry["state"]?.string ?? "unknown"
            base = entry["api_url"]?.string.flatMap(ServiceURL.apiBase(of:))
            host = entry["host"]?.string
            port = entry["port"]?.lenientInteger.map(Int.init)
            timeline = entry["timeline"]?.lenientInteger.map(Int.init)
            self.entry = entry
        }
    }

    package var scope: String?
    package var members: [Member]
    package var isPaused: Bool
    /// The store is unreachable, and the leader keeps its role because the other members confirm it (failsafe mode).
    package var isFailsafeActive: Bool
    package var scheduledSwitchover: JSONObject?
    /// The effect of losing each zone, as `ZoneLoss` describes it.
    package var zones: [JSONValue]
    /// In asynchronous mode, the only members that may lead, if logical replication clients wait for them.
    package var awaited: AwaitedStandbys?
    package var slotWarnings: [SlotWarning]
    package var missingMembers: [Roster.Entry]
    /// The in-place restore that has not ended.
    package var restore: RestoreRecord?
    package var rollingRestart: RollingRestartRecord?
    /// A demotion of the site waits for its leader's checks.
    var isDemotionPending = false
    /// Whether the store answered, not a member.
    package var isFromStore = false
    /// The system identifier, if a member reported it or the store has it.
    package var systemIdentifier: String? {
        members.lazy.compactMap { $0.status?[Self.identifierKey]?.string }.first ?? storedIdentifier
    }
    private var storedIdentifier: String?

    package static let identifierKey = "database_system_identifier"

    /// PostgreSQL's rule: a standby must not have lower values than its primary.
    package static let inheritedParameters = RollingRestartPlan.inheritedParameters

    /// From an answer to `GET /cluster`; nil if it is something else.
    package init?(_ document: JSONValue) {
        guard let object = document.object, object["members"]?.array != nil else { return nil }
        self.init(document: object)
    }

    /// From what the store has.
    package init(_ view: ClusterView, scope: String? = nil) {
        self.init(document: ClusterDocument.make(view: view, scope: scope))
    }

    private init(document object: JSONObject) {
        scope = object["scope"]?.string
        members = (object["members"]?.array ?? []).compactMap { $0.object.flatMap(Member.init) }
        isPaused = object["pause"]?.bool ?? false
        isFailsafeActive = object["failsafe_mode_is_active"]?.bool ?? false
        scheduledSwitchover = object["scheduled_switchover"]?.object
        zones = object["x_matriarch"]?["zones"]?.array ?? []
        awaited = object["x_matriarch"]?["awaited"].flatMap(AwaitedStandbys.init(json:))
        slotWarnings = SlotWarning.all(in: object["x_matriarch"]?["slot_warnings"])
        missingMembers = Roster.Entry.all(in: object["x_matriarch"]?["missing_members"])
        restore = RestoreRecord(json: object["x_matriarch"]?["restore"])
        rollingRestart = object["x_matriarch"]?["rolling_restart"].flatMap(RollingRestartRecord.init(json:))
        isDemotionPending = object["x_matriarch"]?["demotion_pending"]?.bool == true
        storedIdentifier = object[Self.identifierKey]?.string
        if leader?.role == "standby_leader" {
            for index in members.indices { members[index].setImposedApart() }
        }
    }

    package var leader: Member? { members.first(where: \.isLeader) }

    package func member(_ name: String) -> Member? { members.first { $0.name == name } }
}
