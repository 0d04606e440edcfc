import ClusterModel
import HighAvailability

/// Chooses the lines that stay when the journal is full. Pure.
///
/// Half of the room is for the newest decisions of any kind. Of the older ones, the changes and the elections each have a
/// share of their own, so that frequent decisions displace neither. The first line says what is complete since when.
enum JournalThinning {
    private enum Share {
        case changes, elections
    }

    /// The rules from which `history` tells why the leader has changed. With one of them, all later ones must stay.
    private static let electionRules: Set = [
        "leader.none", "leader.changed", "leader.move", "lease.acquired", "lease.released", "lease.lost",
        "lease.deadline", "promote.done", "promote.failed", "takeover.end", "race.candidate", "race.handedOver",
        "switchover.begin", "switchover.prepare", "switchover.confirm", "switchover.notClean", "switchover.release",
        "switchover.releaseUnconfirmed", "switchover.handOverKey", "switchover.takeBack", "stop.handover",
        "stop.noSuccessor", "stall.giveWay", "stall.ordered", "stall.switchover", "zone.return", "rolling.step",
        "restore.switchover", "sync.giveWay", "primary.seen", "primary.crashLoop", "primary.giveWay", "primary.hangs",
        "primary.diskFull", "primary.damaged", "primary.dataVanished", "primary.startAsStandby",
    ]

    /// These are frequent on a bad network, and matter only if the leader key becomes free soon afterwards.
    private static let suspicions: Set = ["leader.suspected", "leader.silent"]

    /// The content of the older file, from the lines of both, oldest first.
    static func thin(_ lines: [ArraySlice<UInt8>], to limit: Int) -> [UInt8] {
        var roomForAny = limit / 2
        var room: [Share: Int] = [.changes: limit * 5 / 16 - 512, .elections: limit * 3 / 16]
        var kept: [ArraySlice<UInt8>] = []
        var droppedAny: [WallTime] = []
        var droppedChanges: [WallTime] = []
        var start: WallTime?
        var vacancy: WallTime?
        for line in lines.reversed() {
            guard let entry = try? JSONValue.parse(Array(line)), let rule = entry["rule"]?.string,
                let at = time(entry["at"])
            else { continue }
            if RuleCode(rule) == .recordThinned {
                droppedAny.append(at)
                start = time(entry["facts"]?["changes_since"]) ?? at
                break
            }
            start = at
            if rule == "leader.none" { vacancy = at }
            roomForAny -= line.count + 1
            let share = share(of: rule, entry, isBeforeVacancy: vacancy.map { $0 - at < .seconds(120) } ?? false)
            if roomForAny < 0, let share { room[share, default: 0] -= line.count + 1 }
            if roomForAny >= 0 || share.flatMap({ room[$0] }) ?? -1 >= 0 {
                kept.append(line)
                continue
            }
            droppedAny.append(at)
            if share == .changes { droppedChanges.append(at) }
        }
        guard let start else { return [] }
        let mark = Decision(
            at: droppedAny.max() ?? start, rule: .recordThinned, weight: .routine,
            text: "of the decisions before this time, only changes and elections are kept",
            facts: [Fact("changes_since", .string(max(start, droppedChanges.max() ?? start).iso8601()))])
        return Array(mark.json.serialized().utf8) + kept.reversed().flatMap { [UInt8(ascii: "\n")] + $0 }
    }

    private static func share(of rule: String, _ entry: JSONValue, isBeforeVacancy: Bool) -> Share? {
        // Anybody can cause these.
        if rule == "operator.request", [401, 403].contains(entry["facts"]?["status"]?.integer) { return nil }
        if RuleCode.changes.contains(RuleCode(rule)) { return .changes }
        let isSign = suspicions.contains(rule) && isBeforeVacancy
        return isSign || electionRules.contains(rule) ? .elections : nil
    }

    private static func time(_ value: JSONValue?) -> WallTime? { value?.string.flatMap(WallTime.parse)?.time }
}
