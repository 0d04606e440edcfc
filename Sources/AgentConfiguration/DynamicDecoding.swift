package import ClusterModel
package import ConfigurationTree

extension DynamicSettings {
    /// Checks a document from the store. Returns nil and the complaints if any value in it is an error.
    ///
    /// `source` names the document in complaints, such as `key /service/demo/config`.
    package static func decode(
        _ document: JSONValue, source: String
    ) -> (settings: DynamicSettings?, complaints: [ConfigurationComplaint]) {
        decode(ConfigurationNode(document, at: SourceMark(source: source)))
    }

    /// Checks a document that has positions, such as `bootstrap.dcs` of a file.
    package static func decode(
        _ node: ConfigurationNode, path: String = ""
    ) -> (settings: DynamicSettings?, complaints: [ConfigurationComplaint]) {
        let reader = ConfigurationReader(node, path: path)
        let settings = DynamicDecoding(reader: reader).settings()
        let complaints = reader.finish()
        return (complaints.containsError ? nil : settings, complaints)
    }

    /// The same, but every wrong value is an error, also where a default could replace it.
    static func decodeStrictly(
        _ document: JSONObject, source: String = "config"
    ) -> (settings: DynamicSettings, complaints: [ConfigurationComplaint]) {
        let reader = ConfigurationReader(ConfigurationNode(.object(document), at: SourceMark(source: source)))
        let settings = DynamicDecoding(reader: reader, isStrict: true).settings()
        return (settings, reader.finish())
    }
}

/// Decodes the dynamic configuration.
///
/// A wrong value where Patroni keeps the previous document is an error. In place of other wrong values the default counts,
/// with a warning, as in Patroni.
struct DynamicDecoding {
    let reader: ConfigurationReader
    /// Whether every wrong value is an error.
    var isStrict = false

    func settings() -> DynamicSettings {
        var settings = DynamicSettings()
        settings.node = reader.node.isMap ? reader.node : ConfigurationNode(.map([]), at: reader.node.mark)
        settings.pathPrefix = reader.path
        settings.document = settings.node.json.object ?? JSONObject()
        // Too short times are raised later, by members with other limits than these.
        settings.ttl = reader.number("ttl", in: .min...year)
        settings.loopWait = reader.number("loop_wait", in: .min...year)
        settings.retryTimeout = reader.number("retry_timeout", in: .min...year)
        settings.maximumLagOnFailover = Int64(number("maximum_lag_on_failover"))
        settings.maximumLagOnSyncnode = Int64(number("maximum_lag_on_syncnode"))
        settings.minimumFreeSpace = Int64(max(0, number("minimum_free_space")))
        settings.checksTimeline = reader.flag("check_timeline")
        settings.maximumTimelinesHistory = number("max_timelines_history")
        settings.primaryStartTimeout = duration("primary_start_timeout")
        // A wrong value is no agreement to lose commits.
        settings.primaryStallTimeout =
            lenient("primary_stall_timeout", Duration?.none) { $0.duration($1).map(Optional.some) } ?? nil
        if let limit = settings.primaryStallTimeout, limit > .zero, limit < .seconds(2) {
            reader.warn("primary_stall_timeout", "less than 2s counts as 2s")
        }
        settings.primaryStopTimeout = duration("primary_stop_timeout")
        settings.primaryRaceBackoff = duration("primary_race_backoff")
        settings.takeoverAfter = lenient("takeover_after", .zero) { $0.duration($1) }
        settings.memberSlotsTTL = duration("member_slots_ttl")
        settings.synchronousMode = reader.word("synchronous_mode").flatMap(DynamicSettings.SynchronousMode.init) ?? .off
        settings.synchronousZoneStrict = reader.flag("synchronous_zone_strict")
        settings.synchronousModeStrict = reader.flag("synchronous_mode_strict") || settings.synchronousZoneStrict
        settings.synchronousCrossSite =
            lenient("synchronous_cross_site", String?.none) { $1.text.flatMap($0.word).map(Optional.some) } ?? nil
        if settings.synchronousZoneStrict, settings.synchronousCrossSite ?? "remote_only" != "remote_only" {
            reader.warn("synchronous_cross_site", "is overridden by synchronous_zone_strict; remove one of them")
            settings.synchronousCrossSite = nil
        }
        settings.managesStandbySlots =
            lenient("manage_synchronized_standby_slots", Bool?.none) {
                $1.text.flatMap { ValueText.boolean($0) }.map(Optional.some)
            } ?? nil
        settings.preferredZone = lenient("preferred_zone", "") { $1.text }.flatMap { $0.isEmpty ? nil : $0 }
        settings.preferredZoneAfter = duration("preferred_zone_after")
        settings.synchronousNodeCount = max(number("synchronous_node_count"), settings.synchronousModeStrict ? 1 : 0)
        settings.failsafeMode = reader.flag("failsafe_mode")
        settings.failsafeMajority = reader.flag("failsafe_majority")
        settings.pause = reader.flag("pause")
        settings.standbyCluster = standbyCluster()
        checkPartner()
        settings.backups = reader.givenSection("backup").map {
            BackupDecoding(section: $0, severity: isStrict ? .error : .warning).plan()
        }
        (settings.slots, settings.reservedSlots) = slots(inStandbyCluster: settings.isStandbyCluster)
        settings.ignoreSlots = reader.list("ignore_slots")?.map(\.json) ?? []
        if let postgresql = reader.reader(for: "postgresql") {
            settings.usesSlots = PostgresDecoding.decode(postgresql, .dynamic).usesSlots
        }
        return settings
    }

    private var year: Int { SettingsTable.known("ttl").most ?? .max }

    /// As in Patroni, an entry that cannot be used is left out.
    private func slots(inStandbyCluster isStandby: Bool) -> ([PermanentSlot], reserved: [String]) {
        let key = reader.current("slots")
        guard let pairs = reader.map(key) else { return ([], []) }
        let slots = pairs.compactMap { pair -> PermanentSlot? in
            func text(_ name: String) -> String? {
                pair.value[name]?.text.flatMap { $0.isEmpty ? nil : $0.lowercased() }
            }
            func refuse(_ why: String) {
                reader.complain(
                    isStrict ? .error : .warning, at: pair.keyMark, path: "\(reader.path(of: key)).\(pair.key)",
                    "the slot is not created: \(why)")
            }
            guard ReplicationSlot.isValid(pair.key) else {
                refuse("PostgreSQL's slot names have at most 63 characters: a-z, 0-9 and _")
                return nil
            }
            // An entry without a type, or none at all, is a physical slot.
            guard let kind = PermanentSlot.Kind(rawValue: text("type") ?? "physical") else {
                refuse("the type is neither physical nor logical")
                return nil
            }
            // Without the entry, it is meant for both.
            if let wanted = text("cluster_type"), wanted != (isStandby ? "standby" : "primary") {
                if !["standby", "primary"].contains(wanted) { refuse("cluster_type is neither primary nor standby") }
                return nil
            }
            guard kind == .logical else { return PermanentSlot(pair.key) }
            guard let database = pair.value["database"]?.text, let plugin = text("plugin"), !database.isEmpty else {
                refuse("a logical slot needs a database and a plugin")
                return nil
            }
            return PermanentSlot(pair.key, kind, database: database, plugin: plugin)
        }
        return (slots, pairs.map(\.key).filter { key in !slots.contains { $0.name == key } })
    }

    private func standbyCluster() -> StandbyClusterSettings? {
        guard let section = reader.givenSection("standby_cluster") else { return nil }
        var result = StandbyClusterSettings()
        result.host = section.string("host", allowEmpty: true)
        result.port = section.string("port", allowEmpty: true)
        let ports = result.port?.filter { $0 != " " }.split(separator: ",") ?? []
        if ports.contains(where: { UInt16($0) == nil }), let node = section.node["port"] {
            section.complain(
                isStrict ? .error : .warning, at: node.mark, path: section.path(of: "port"),
                "is not a port or a list of ports" + (isStrict ? "" : ": the standby leader cannot connect"))
        }
        result.primarySlotName = section.string("primary_slot_name", allowEmpty: true)
        result.applicationName = section.string("application_name", allowEmpty: true).flatMap { $0.isEmpty ? nil : $0 }
        result.createReplicaMethods = section.stringList("create_replica_methods")
        result.restoreCommand = section.string("restore_command", allowEmpty: true)
        result.archiveCleanupCommand = section.string("archive_cleanup_command", allowEmpty: true)
        result.recoveryMinApplyDelay = section.string("recovery_min_apply_delay", allowEmpty: true)
        return result
    }

    /// The state machine reads this section from the stored document, so that it means the same to all members.
    private func checkPartner() {
        guard let section = reader.givenSection("partner") else { return }
        for url in section.stringList("urls") ?? [] where ServiceURL.apiBase(of: url) == nil {
            section.complain("urls", "'\(url)' is not an address such as http://10.0.0.1:8008")
        }
        _ = (section.flag("wait_at_start", isStrict: true), section.word("accept"))
        _ = (section.map("pending"), section.map("state"))
    }

    private func number(_ key: String) -> Int {
        lenient(key, Int(reader.row(key).substitute.integer ?? 0)) { $0.number($1) }
            ?? SettingsTable.number(reader.row(key).key)
    }

    private func duration(_ key: String) -> Duration {
        lenient(key, .seconds(reader.row(key).substitute.integer ?? 0)) { $0.duration($1) }
            ?? SettingsTable.duration(reader.row(key).key)
    }

    /// A value that Patroni, too, replaces if it is wrong; nil if it is absent.
    private func lenient<Value>(
        _ key: String, _ substitute: Value, _ read: (SettingRow, ConfigurationNode) -> Value?
    ) -> Value? {
        let key = reader.current(key)
        let row = reader.row(key)
        guard let node = reader.node(key) else { return nil }
        if let value = read(row, node) { return value }
        if let limit = reader.nearestLimit(key) {
            return read(row, ConfigurationNode(.integer(Int64(limit)), at: node.mark))
        }
        if isStrict {
            reader.complain(key, row.refusal(of: node))
        } else {
            let instead = row.substitute.isNull ? "ignoring it" : "using \(row.text(row.substitute))"
            reader.warn(key, "\(row.refusal(of: node)); \(instead)")
        }
        return substitute
    }
}
