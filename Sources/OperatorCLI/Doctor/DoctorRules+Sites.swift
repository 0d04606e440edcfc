import AgentConfiguration
import ClusterModel
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// Whether the standby site could take over, and the primary site could then follow it.
    static func partner(_ store: StoreFacts, version: Int? = nil) -> [DoctorFinding] {
        guard let facts = store.partner else { return [] }
        var found = facts.refusedLogins.map {
            DoctorFinding(
                .partner, .error, "the partner site refuses this member's replication login: \($0)",
                remedy: "allow this site's hosts in pg_hba.conf there, and use the same passwords at both sites")
        }
        guard let theirs = facts.theirs else {
            return found + [
                DoctorFinding(
                    .partner, .warning, "the partner site's configuration cannot be read from this host",
                    remedy: "check that its REST API is reachable, and that both sites trust each other's certificates")
            ]
        }
        let isStandby = ClusterMode(configuration: facts.own).isStandbyCluster
        let (primary, standby) = isStandby ? (theirs, facts.own) : (facts.own, theirs)
        guard let remote = RemoteCluster(configuration: standby), !remote.servers.isEmpty,
            !ClusterMode(configuration: primary).isStandbyCluster
        else { return found }
        if let slot = remote.slot, primary["slots"]?[slot] == nil {
            found.append(
                DoctorFinding(
                    .partner, .warning,
                    "the standby site's slot \(slot) is not a permanent slot of the primary site, so it is missing after a failover there",
                    remedy: "matriarch edit-config -s slots.\(slot).type=physical"
                        + (isStandby ? " --cluster PRIMARY_SITE" : "")))
        } else if remote.slot == nil, standby["standby_cluster"]?["restore_command"] == nil {
            found.append(
                DoctorFinding(
                    .partner, .warning,
                    "the standby site has no replication slot, so it may need a new base backup after an outage of the link",
                    remedy:
                        "add a physical slot to `slots` at the primary site, and set standby_cluster.primary_slot_name")
            )
        }
        for name in RollingRestartPlan.inheritedParameters {
            guard let high = parameter(name, in: primary, version), let low = parameter(name, in: standby, version),
                low < high
            else {
                continue
            }
            found.append(
                DoctorFinding(
                    .partner, .warning,
                    "\(name) is \(low) at the standby site and \(high) at the primary site, so it falls at the first restart after a promotion",
                    remedy: "matriarch edit-config -p \(name)=\(high)" + (isStandby ? "" : " --cluster STANDBY_SITE")))
        }
        return found
    }

    private static func parameter(_ name: String, in configuration: JSONObject, _ version: Int?) -> Int64? {
        configuration["postgresql"]?["parameters"]?[name]?.lenientInteger
            ?? ControlledParameters.standard(of: name, majorVersion: version).flatMap { Int64($0) }
    }

    /// A zone whose loss would leave the store without a majority. A server is in a zone if it has the address of a member there,
    /// or is in the same /24 network as members of only that zone.
    static func storeZones(_ facts: ZoneFacts) -> [DoctorFinding] {
        func network(_ address: String) -> [Substring] {
            address.contains(":") ? [address[...]] : address.split(separator: ".").dropLast()
        }
        func only(_ isNear: (String) -> Bool) -> String? {
            let zones = facts.addresses.filter { $0.value.contains(where: isNear) }.keys
            return zones.count == 1 ? zones.first : nil
        }
        let zones = facts.storeAddresses.compactMap { addresses in
            only(addresses.contains) ?? only { addresses.map(network).contains(network($0)) }
        }
        let total = facts.storeAddresses.count
        return Set(zones).sorted().compactMap { zone in
            let count = zones.count { $0 == zone }
            guard total > 1, count * 2 >= total else { return nil }
            return DoctorFinding(
                .zones, .warning,
                "judging by their addresses, \(count) of the store's \(total) servers are in zone \(zone): if that zone is "
                    + "lost, the store has no majority and there is no failover",
                remedy: "spread the store's servers over three places; see docs/tasks/sites.md")
        }
    }
}
