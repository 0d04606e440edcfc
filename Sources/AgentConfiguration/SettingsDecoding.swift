import ClusterModel
import ConfigurationTree

/// Decodes the merged local tree into settings and collects all complaints.
struct SettingsDecoding {
    /// Store sections that Patroni supports. One without a plugin is an error that says so.
    static let recognisedStores = ["etcd3", "etcd", "consul", "kubernetes", "raft", "exhibitor", "zookeeper"]
    /// The traits of `Package.swift` that include a store.
    private static let traits = ["zookeeper": "ZooKeeper", "etcd3": "Etcd", "consul": "Consul"]
    /// Reserved by Patroni: means that there is no synchronous standby.
    static let reservedName = "__patroni_strict_sync_replica_placeholder__"

    let reader: ConfigurationReader
    let knownStores: [String]

    static func decode(
        _ tree: ConfigurationNode, knownStores: [String]
    ) -> (settings: Settings?, complaints: [ConfigurationComplaint]) {
        let reader = ConfigurationReader(tree)
        // If the file is a list or a string, complaints about missing keys would hide the real error.
        if reader.complaints.containsError { return (nil, reader.complaints) }
        let settings = SettingsDecoding(reader: reader, knownStores: knownStores).settings()
        let complaints = reader.finish()
        return (complaints.containsError ? nil : settings, complaints)
    }

    /// Decodes the settings for an operator's command. Ignores other sections.
    static func decodeForOperator(
        _ tree: ConfigurationNode, knownStores: [String], store: StoreSection?
    ) -> (settings: OperatorSettings?, complaints: [ConfigurationComplaint]) {
        let reader = ConfigurationReader(tree)
        if reader.complaints.containsError { return (nil, reader.complaints) }
        let decoding = SettingsDecoding(reader: reader, knownStores: knownStores)
        var settings = OperatorSettings(store: store ?? decoding.store() ?? StoreSection(name: "", node: tree))
        settings.scope = reader.string("scope")
        settings.name = reader.string("name")
        settings.namespace = decoding.namespace()
        settings.control = decoding.control(decoding.rest(required: false))
        let usual = tree["postgresql"]?["data_dir"]?.text.map(stateDirectory(beside:))
        settings.stateDirectory = tree["state_dir"]?.text ?? usual
        return (reader.complaints.containsError ? nil : settings, reader.complaints)
    }

    private static func stateDirectory(beside data: String) -> String { withoutSlash(data) + ".matriarch" }

    func settings() -> Settings {
        var name = ""
        if !reader.has("name"), let old = reader.node["postgresql"]?["name"]?.text, !old.isEmpty {
            reader.allow("name")
            name = old
        } else {
            name = reader.requiredString("name", "this member's name, unique in the cluster")
        }
        check(name: name)
        var settings = Settings(
            scope: reader.requiredString("scope", "the cluster's name, the same on all members"), name: name,
            store: store() ?? StoreSection(name: "", node: reader.node), tree: reader.node)
        settings.namespace = namespace()
        settings.log = log()
        settings.restAPI = rest(required: true)
        settings.control = control(settings.restAPI)
        settings.bootstrap = bootstrap()
        settings.postgresql = postgresql()
        settings.watchdog = watchdog()
        settings.tags = addingSite(to: tags())
        let directory = settings.postgresql.dataDirectory
        settings.stateDirectory = AbsolutePath.of(
            reader.string("state_dir", default: Self.stateDirectory(beside: directory)))
        settings.stopTimeout = reader.duration("stop_timeout", in: .seconds(1) ... .seconds(86_400))
        settings.livenessFile = reader.string("liveness_file").map(AbsolutePath.of)
        if let section = reader.reader(for: "guard") {
            settings.guardProcess.executable = section.string("executable")
        }
        // For the archive's plugin, which checks it.
        reader.allow("wal_archive")
        if let section = reader.reader(for: "diverged_data") {
            settings.divergedData.keep = section.number("keep")
            settings.divergedData.maximumSize = section.number("max_size")
        }
        if let section = reader.reader(for: "health_check") { settings.healthCheck = HealthCheckSettings(section) }
        reader.allow("thread_pool_size", "thread_stack_size", "citus")
        for key in ["ttl", "loop_wait", "retry_timeout", "standby_cluster"] where reader.has(key) {
            reader.allow(key)
            reader.warn(
                key,
                "can only be set in the dynamic configuration (bootstrap.dcs for a new cluster); ignored here"
            )
        }
        return settings
    }

    /// A section that can be omitted. As in Patroni, `false` in its place means the same.
    func optionalSection(_ key: String) -> ConfigurationReader? {
        guard reader.node(key)?.resolved == .bool(false) else { return reader.reader(for: key) }
        reader.warn(key, "is not a mapping (name: value); using the defaults of this section")
        return nil
    }

    private func check(name: String) {
        if name == Self.reservedName { reader.complain("name", "'\(name)' is reserved; choose another name") }
        if name.contains("/") || name.unicodeScalars.contains(where: { $0.value < 32 || $0.value == 127 }) {
            reader.complain("name", "a member's name cannot contain slashes or control characters")
        }
    }

    private func namespace() -> String {
        let text = reader.string("namespace", default: SettingsTable.text("namespace"), allowEmpty: true)
        return text.split(separator: "/", omittingEmptySubsequences: true).joined(separator: "/")
    }

    // MARK: Store

    private func store() -> StoreSection? {
        let names = knownStores + Self.recognisedStores.filter { !knownStores.contains($0) }
        reader.allow(names)
        var present = reader.node.pairs.filter { names.contains($0.key) }
        // An empty `zookeeper:` counts only if there is no other store section.
        if present.contains(where: { !$0.value.isNull }) { present.removeAll { $0.value.isNull } }
        guard let pair = present.first else {
            reader.complain(
                at: reader.node.mark, path: "",
                "no store is configured; add one of these sections: \(knownStores.joined(separator: ", "))")
            return nil
        }
        if present.count > 1 {
            for other in present.dropFirst() {
                reader.complain(
                    at: other.keyMark, path: other.key,
                    "there is already a store section '\(pair.key)' (\(pair.keyMark)); a cluster has exactly one store, so remove one of them"
                )
            }
            return nil
        }
        guard knownStores.contains(pair.key) else {
            reader.complain(at: pair.keyMark, path: pair.key, unsupported(pair.key))
            return nil
        }
        guard pair.value.isMap || pair.value.isNull else {
            reader.complain(pair.key, "expected a mapping (name: value), found \(pair.value.kind)")
            return nil
        }
        let node = pair.value.isMap ? pair.value : ConfigurationNode(.map([]), at: pair.keyMark)
        return StoreSection(name: pair.key, node: node)
    }

    /// Why a store section that Patroni supports cannot be used here.
    private func unsupported(_ name: String) -> String {
        if name == "etcd", knownStores.contains("etcd3") {
            return
                "etcd's v2 API is not supported; current versions of etcd have removed it. For a new cluster, rename the section to "
                + "etcd3. Move a running cluster as a whole, because v3 does not see v2's keys: see \"From etcd's v2 API\" in "
                + "docs/tasks/etcd.md"
        }
        let stores = knownStores.joined(separator: ", ")
        guard let trait = Self.traits[name] else { return "this store is not supported; use one of: \(stores)" }
        return
            "this program was built without this store; it has: \(stores). Build it again with the trait \(trait) (swift "
            + "build --traits \(trait)), or without --traits, which includes every store"
    }

    // MARK: Bootstrap

    private static let forbiddenInitdb: Set<String> = ["pgdata", "nosync", "pwfile", "sync-only", "version"]

    private func bootstrap() -> BootstrapSettings? {
        guard let section = reader.givenSection("bootstrap") else { return nil }
        var result = BootstrapSettings()
        section.allow("dcs")
        if let node = section.node("dcs"), node.isMap || !node.isEmpty {
            let (dynamic, complaints) = DynamicSettings.decode(node, path: section.path(of: "dcs"))
            section.adopt(complaints)
            if let dynamic {
                result.dynamic = dynamic.document
                section.adopt(dynamic.timing(allPeersOurs: true).complaints)
                section.adopt(
                    ControlledParameters.make(
                        scope: "", postgresql: PostgresSettings(), dynamic: dynamic.postgresqlNode
                    ).1.map { complaint in
                        var complaint = complaint
                        complaint.path = section.path(of: "dcs") + "." + complaint.path
                        return complaint
                    })
            }
            result.dynamicNode = node
        }
        result.method = section.stringIfSet("method") ?? result.method
        result.initdb =
            section.options("initdb", forbidden: Self.forbiddenInitdb, .error, program: "initdb") ?? []
        result.pgHBA = section.accessRules("pg_hba")
        section.allow("post_init")
        result.postBootstrap = section.stringIfSet("post_bootstrap") ?? section.stringIfSet("post_init")
        if section.has("users") {
            section.warn("users", "is no longer supported since Patroni 4.0; create roles in post_bootstrap; ignored")
        }
        section.allow("users")
        for pair in section.node.pairs
        where pair.key == result.method || pair.key == "initdb" || pair.value["command"] != nil
            || pair.value["staging_command"] != nil
        {
            section.allow(pair.key)
            if !pair.value.isEmpty || pair.key != "initdb" { result.methods[pair.key] = pair.value }
            if let action = pair.value["recovery_conf"]?["recovery_target_action"],
                action.text?.lowercased() == "shutdown"
            {
                section.complain(
                    .warning, at: action.mark,
                    path: section.path(of: pair.key) + ".recovery_conf.recovery_target_action",
                    "is overridden: PostgreSQL is promoted at the target. To examine the data first, use pause")
            }
        }
        return result
    }

    // MARK: PostgreSQL, watchdog, tags

    private func postgresql() -> PostgresSettings {
        guard let section = reader.reader(for: "postgresql") else {
            reader.complainMissing("postgresql", "add a section with at least listen, data_dir and authentication")
            return PostgresSettings()
        }
        section.allow("name")
        return PostgresDecoding.decode(section, .local)
    }

    private func watchdog() -> WatchdogSettings {
        var result = WatchdogSettings()
        guard let section = optionalSection("watchdog") else { return result }
        result.mode = section.word("mode", or: "off").flatMap(WatchdogSettings.Mode.init) ?? .automatic
        result.device = section.stringIfSet("device") ?? result.device
        result.safetyMargin = section.number("safety_margin")
        // With `testing` the device is a pipe, which the guard recognizes.
        _ = section.word("driver", or: "default")
        return result
    }

    /// `site` and `tags.zone` are one setting. A conflict is no error, because to Patroni `zone` is only a custom tag.
    private func addingSite(to tags: Tags) -> Tags {
        guard let site = reader.stringIfSet("site"), site != tags.zone else { return tags }
        if let zone = tags.zone {
            reader.warn(
                "site",
                "is '\(site)', but tags.zone is '\(zone)'. Both specify this member's zone, and '\(site)' is used for "
                    + "both: remove or rename tags.zone")
        }
        var tags = tags
        tags.values["zone"] = .string(site)
        return tags
    }

    private func tags() -> Tags {
        guard let section = optionalSection("tags") else { return Tags() }
        let pairs = section.node.pairs
        section.allow(pairs.map(\.key))
        let tags = Tags(JSONObject(pairs.map { (key: $0.key, value: $0.value.json) }))
        func warn(_ key: String, _ message: String) {
            let pair = pairs.last { $0.key == key }
            reader.complain(.warning, at: pair?.value.mark ?? reader.node.mark, path: "tags.\(key)", message)
        }
        for (boolean, number) in [("nofailover", "failover_priority"), ("nosync", "sync_priority")] {
            let priority = tags.values[number]
            if let priority, !priority.isNull, priority.lenientInteger == nil {
                warn(number, "is not a whole number; using 1")
            }
            guard let value = tags.values[boolean], let priority = priority?.lenientInteger else { continue }
            let isOn = boolean == "nofailover" ? tags.isNoFailover : tags.isNoSync
            if isOn != (priority <= 0) {
                let shown = value.bool.map { $0 ? "True" : "False" } ?? value.string ?? value.serialized()
                warn(
                    number,
                    "Conflicting configuration between \(boolean): \(shown) and \(number): \(priority). "
                        + "Defaulting to \(boolean): \(shown)")
            }
        }
        return tags
    }

    private static func withoutSlash(_ path: String) -> String {
        let last = path.utf8.lastIndex { $0 != UInt8(ascii: "/") }
        guard let last else { return String(path.prefix(1)) }
        return String(path[...last])
    }
}
