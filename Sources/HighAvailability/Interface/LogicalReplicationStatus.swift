package import ClusterModel

/// What a member reports about logical replication, so that commands can tell what a failover would mean for it.
package struct LogicalReplicationStatus: Hashable, Sendable {
    /// A logical slot of a primary.
    package struct Slot: Hashable, Sendable {
        package var name: String
        package var isFailover = false
        /// Whether the dynamic configuration lists it under `slots`.
        package var isPermanent = false
        package var isLost = false

        package init(_ name: String, isFailover: Bool = false, isPermanent: Bool = false, isLost: Bool = false) {
            self.name = name
            self.isFailover = isFailover
            self.isPermanent = isPermanent
            self.isLost = isLost
        }
    }

    /// Whether the agent maintains `synchronized_standby_slots`, or why it does not.
    package enum Maintenance: String, Hashable, Sendable {
        case managed, off, overridden, unsupported
        case setBySite = "set_in_parameters"
        case withoutSlots = "without_slots"
    }

    package var slots: [Slot] = []
    package var maintenance = Maintenance.off
    /// The slots in the effective value of `synchronized_standby_slots`.
    package var awaitedSlots: [String] = []
    /// Those of them that do not exist or are inactive.
    package var unusedSlots: [String] = []
    /// The enabled subscriptions of a primary.
    package var subscriptions: [Subscription] = []
    /// On a standby, the logical slots from which a client could continue after a promotion.
    package var readyCopies: [String] = []

    package init() {}

    /// Empty for a member that has nothing to do with logical replication.
    package var json: JSONObject {
        var object = JSONObject()
        if !slots.isEmpty {
            object["slots"] = .array(
                slots.map {
                    [
                        "name": .string($0.name), "failover": .bool($0.isFailover), "permanent": .bool($0.isPermanent),
                        "lost": .bool($0.isLost),
                    ]
                })
            object["standby_slots"] = [
                "state": .string(maintenance.rawValue), "listed": .array(awaitedSlots.map(JSONValue.string)),
                "unused": .array(unusedSlots.map(JSONValue.string)),
            ]
        }
        if !subscriptions.isEmpty { object["subscriptions"] = .array(subscriptions.map(\.json)) }
        if !readyCopies.isEmpty { object["ready_copies"] = .array(readyCopies.map(JSONValue.string)) }
        return object
    }

    package init(json: JSONValue?) {
        func names(_ value: JSONValue?) -> [String] { value?.array?.compactMap(\.string) ?? [] }
        slots = (json?["slots"]?.array ?? []).compactMap { slot in
            slot["name"]?.string.map {
                Slot(
                    $0, isFailover: slot["failover"]?.bool == true, isPermanent: slot["permanent"]?.bool == true,
                    isLost: slot["lost"]?.bool == true)
            }
        }
        let parameter = json?["standby_slots"]
        maintenance = parameter?["state"]?.string.flatMap(Maintenance.init) ?? .off
        awaitedSlots = names(parameter?["listed"])
        unusedSlots = names(parameter?["unused"])
        subscriptions = (json?["subscriptions"]?.array ?? []).compactMap(Subscription.init(json:))
        readyCopies = names(json?["ready_copies"])
    }
}

extension World {
    var logicalReplicationStatus: LogicalReplicationStatus {
        var status = LogicalReplicationStatus()
        guard isServerUp, let sample else { return status }
        let logical = sample.slots.filter { !$0.isPhysical }
        func isPermanent(_ slot: ReplicationSlot) -> Bool { settings.slots.describes(slot) }
        if sample.isInRecovery {
            if !settings.tags.isNoFailover { status.readyCopies = readySlots }
            return status
        }
        status.subscriptions = sample.subscriptions
        guard !logical.isEmpty else { return status }
        status.slots = logical.map {
            .init($0.name, isFailover: $0.isFailover, isPermanent: isPermanent($0), isLost: $0.isLost)
        }
        status.maintenance =
            switch settings.slots.standbySlots {
            case _ where sample.standbySlots == nil: .unsupported
            case .managed: holdsBackClients ? .managed : .overridden
            case .off: .off
            case .setBySite: .setBySite
            case .withoutSlots: .withoutSlots
            }
        let listed = (sample.standbySlots ?? "").lowercased().split { $0 == "," || $0 == "\"" || $0.isWhitespace }
        status.awaitedSlots = listed.map(String.init)
        status.unusedSlots = status.awaitedSlots.filter { name in
            !sample.slots.contains { $0.name == name && $0.isPhysical && $0.isActive }
        }
        return status
    }
}
