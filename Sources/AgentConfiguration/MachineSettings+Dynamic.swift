package import HighAvailability

extension MachineSettings {
    /// Takes the values of the dynamic configuration. The others come from each member's configuration file.
    package init(_ dynamic: DynamicSettings, _ timing: Timing) {
        self.init(
            ttl: timing.ttl, loopWait: timing.loopWait, retryTimeout: timing.retryTimeout,
            maximumLagOnFailover: UInt64(max(0, dynamic.maximumLagOnFailover)), checkTimeline: dynamic.checksTimeline,
            maxTimelinesHistory: dynamic.maximumTimelinesHistory, primaryStartTimeout: dynamic.primaryStartTimeout)
        primaryRaceBackoff = dynamic.primaryRaceBackoff
        // The leader is asked twice in this time. With less, the standbys would do nothing else.
        takeoverAfter = dynamic.takeoverAfter.map { $0 > .zero ? max($0, .milliseconds(50)) : $0 }
        // With less, the stalls of all disks together could not be told from that of one.
        stallTimeout = dynamic.primaryStallTimeout.map { $0 > .zero ? max($0, .seconds(2)) : $0 }
        slots = SlotSettings(
            isOn: dynamic.usesSlots, memberTTL: dynamic.memberSlotsTTL, permanent: Set(dynamic.slots),
            ignored: dynamic.ignoreSlots)
        slots.reserved = Set(dynamic.reservedSlots)
        if let remote = dynamic.standbyCluster, remote.isActive {
            standbyCluster = RemoteCluster(host: remote.host, port: remote.port, slot: remote.primarySlotName)
        }
        // As in Patroni, a standby cluster has no synchronous mode.
        if !dynamic.isStandbyCluster, dynamic.synchronousMode != .off {
            synchronous = SynchronousSettings(
                mode: dynamic.synchronousMode == .quorum ? .quorum : .on, isStrict: dynamic.synchronousModeStrict,
                count: dynamic.synchronousNodeCount,
                maximumLag: dynamic.maximumLagOnSyncnode > 0 ? UInt64(dynamic.maximumLagOnSyncnode) : nil)
            synchronous.zones = dynamic.synchronousCrossSite.flatMap(ZoneChoice.init) ?? .spread
            synchronous.isZoneStrict =
                dynamic.synchronousZoneStrict || synchronous.isStrict && synchronous.zones == .remoteOnly
        }
        if dynamic.managesStandbySlots ?? synchronous.isOn, !dynamic.isStandbyCluster {
            slots.standbySlots = dynamic.usesSlots ? .managed : .withoutSlots
        }
        preferredZone = dynamic.preferredZone.map { PreferredZone($0, after: dynamic.preferredZoneAfter) }
        minimumFreeSpace = UInt64(max(0, dynamic.minimumFreeSpace))
        backups = dynamic.backups
    }
}
