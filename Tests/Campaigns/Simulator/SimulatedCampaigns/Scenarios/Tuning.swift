import ClusterModel
import HighAvailability
import Simulation

/// The settings that most clusters leave at their defaults.
struct Tuning: Sendable {
    var preferredZoneAfter = Duration.zero
    var primaryRaceBackoff = Duration.zero
    var retryTimeout = Duration.seconds(1)
    var maxTimelinesHistory = 0
    var slots = SlotSettings()
    var minimumFreeSpace: UInt64 = 0
    var requiresWatchdog = false
    var hasPostBootstrap = false
    var removesOldData = false
    var differsByRole = false
    var copiesWithoutLeader = false
    var archives = true
    var stallTimeout: Duration?
    /// More tags, by the member's number.
    var tags: [JSONObject] = []

    init() {}

    init(members: Int, _ random: inout SplitMix) {
        if random.percent(50) { preferredZoneAfter = .seconds(random.pick([1, 3, 8]) ?? 3) }
        if random.percent(30) { primaryRaceBackoff = .seconds(random.pick([1, 5]) ?? 1) }
        retryTimeout = .seconds(random.pick([1, 1, 3, 10]) ?? 1)
        maxTimelinesHistory = random.pick([0, 0, 1, 3]) ?? 0
        slots.isOn = random.percent(80)
        slots.memberTTL = .seconds(random.pick([0, 5, 1800]) ?? 1800)
        if random.percent(20) { slots.permanent = [PermanentSlot("archiver")] }
        if random.percent(30) { minimumFreeSpace = 1 << 30 }
        requiresWatchdog = random.percent(25)
        hasPostBootstrap = random.percent(15)
        removesOldData = random.percent(30)
        differsByRole = random.percent(20)
        copiesWithoutLeader = random.percent(15)
        archives = random.percent(70)
        tags = (0..<members).map { index in
            var tags = JSONObject()
            if random.percent(20) { tags["sync_priority"] = .integer(Int64(2 + random.below(2))) }
            if random.percent(15) { tags["clonefrom"] = true }
            // The first two members can always be each other's synchronous standby.
            if index >= 2, random.percent(15) { tags["nosync"] = true }
            if index >= 2, random.percent(15) { tags["replicatefrom"] = .string("pg\(1 + random.below(index))") }
            return tags
        }
        if random.percent(60) { stallTimeout = .seconds(random.pick([0, 2, 2, 3]) ?? 2) }
    }

    func apply(to settings: inout MachineSettings, member index: Int) {
        settings.preferredZone?.after = preferredZoneAfter
        settings.primaryRaceBackoff = primaryRaceBackoff
        settings.retryTimeout = retryTimeout
        settings.maxTimelinesHistory = maxTimelinesHistory
        settings.slots = slots
        settings.minimumFreeSpace = minimumFreeSpace
        settings.requiresWatchdog = requiresWatchdog
        settings.hasPostBootstrap = hasPostBootstrap
        settings.removesOldData = removesOldData
        settings.differsByRole = differsByRole
        settings.copiesWithoutLeader = copiesWithoutLeader
        settings.archives = archives
        settings.stallTimeout = stallTimeout
        settings.ownCheckFailures = 2
        guard tags.indices.contains(index) else { return }
        for (name, value) in tags[index].members { settings.tags.values[name] = value }
    }
}

extension Scenario {
    /// Draws the rarer settings, those of zones and of synchronous replication included.
    mutating func tune(_ random: inout SplitMix) {
        tuning = Tuning(members: members, &random)
        if random.percent(50) { zones = 2 + random.below(2) }
        guard isSynchronous else { return }
        synchronous.isZoneStrict = zones > 0 && random.percent(50)
        if zones > 0, random.percent(40) { synchronous.count = 2 }
        if random.percent(30) { synchronous.maximumLag = random.pick([1024, 65_536]) }
        // From a copy, so that earlier seeds keep their faults.
        var copy = random
        if zones > 0, !synchronous.isZoneStrict, copy.percent(50) {
            // An exclusive choice may rightly leave no synchronous standby, which the checks at the end would take for a fault.
            synchronous.zones = copy.pick(ZoneChoice.allCases.filter { !$0.isExclusive }) ?? .spread
        }
    }
}
