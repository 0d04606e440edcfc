import ClusterModel
import HighAvailability
import PluginInterfaces

/// The file `grants`: what failsafe mode must remember, and what a store that has lost data no longer shows.
extension StateDirectory {
    /// The grants and the newest term of the previous instance. If the host has rebooted since, the age of a grant is
    /// unknown, so it counts from now.
    ///
    /// - Parameter complain: called with a description of an invalid file.
    func grants(at now: Instant = SystemClock.now(), complain: (String) -> Void = { _ in }) -> GrantFile {
        guard let bytes = read("grants") else { return .unreadable("there is no \(path)/grants") }
        guard let value = try? JSONValue.parse(bytes), let fence = value["newest_term"]?.string.flatMap({ Fence($0) }),
            let holder = value["holder"]?.string, let until = value["until_ns"]?.integer,
            let lasts = value["lasts_ms"]?.integer, lasts >= 0
        else {
            let why = "\(path)/grants is ignored because it is damaged or its term is impossible"
            complain(why)
            return .unreadable(why)
        }
        let isThisBoot = value["boot"]?.string == Self.boot && value["machine"]?.string == Self.machine
        var record = GrantRecord(
            holder: holder, until: Instant(nanoseconds: until), lasts: Duration.milliseconds(lasts).believable,
            newestFence: fence)
        record.round = value["round"]?.string.flatMap { UInt64($0) } ?? 0
        record.instance = value["instance"]?.string.flatMap { UInt64($0) } ?? 0
        record.refusedFence = value["refused_term"]?.string.flatMap { Fence($0) } ?? .none
        record.list = value["list"].flatMap(Self.list)
        record.isUnlisted = value["unlisted"]?.bool == true
        record.sync = value["sync"].map { SyncState.read(Array($0.serialized().utf8)).state }.flatMap {
            $0.isEmpty ? nil : $0
        }
        record.cluster = RememberedCluster(json: value["cluster"])
        record.leadership = isThisBoot ? value["leadership"].flatMap(Self.leadership) : nil
        if until <= 0 {
            record.until = .distantPast
        } else if !isThisBoot {
            record.until = now + record.lasts
        }
        return .record(record)
    }

    func save(_ record: GrantRecord) throws(AgentError) {
        var object: JSONObject = [
            "boot": .string(Self.boot), "machine": .string(Self.machine), "holder": .string(record.holder),
            "until_ns": .integer(max(0, record.until.nanoseconds)), "lasts_ms": .integer(record.lasts.milliseconds),
            "round": .string(String(record.round)), "instance": .string(String(record.instance)),
            "newest_term": .string(record.newestFence.description),
        ]
        if record.refusedFence > .none { object["refused_term"] = .string(record.refusedFence.description) }
        if let list = record.list { object["list"] = Self.value(list) }
        if record.isUnlisted { object["unlisted"] = true }
        if let sync = record.sync { object["sync"] = sync.storedValue() }
        object["cluster"] = record.cluster?.json
        if let saved = record.leadership {
            object["leadership"] = [
                "term": .string(saved.fence.description), "lease_ms": .integer(saved.lease.milliseconds),
                "lists": .array(saved.lists.map(Self.value)),
            ]
        }
        try write("grants", Array(JSONValue.object(object).serialized().utf8))
    }

    private static func value(_ list: FailsafeList) -> JSONValue {
        .object(JSONObject(list.stored.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) }))
    }

    private static func list(_ value: JSONValue) -> FailsafeList? {
        guard let members = value.object?.members, !members.isEmpty else { return nil }
        var stored: [String: String] = [:]
        for (name, url) in members { stored[name] = url.string ?? "" }
        return FailsafeList(stored: stored)
    }

    /// Nil unless it is whole: with fewer lists a leader would ask too few members.
    private static func leadership(_ value: JSONValue) -> SavedLeadership? {
        guard let fence = value["term"]?.string.flatMap({ Fence($0) }), let lease = value["lease_ms"]?.integer,
            lease > 0, let stored = value["lists"]?.array
        else { return nil }
        let lists = stored.compactMap(list)
        guard lists.count == stored.count else { return nil }
        return SavedLeadership(fence: fence, lease: Duration.milliseconds(lease).believable, lists: lists)
    }
}
