import ClusterModel
package import ConfigurationTree

/// Reads, merges and checks the configuration. Blocks on file reads: do not call it on the cooperative pool.
package enum ConfigurationLoader {
    /// The result of loading. `settings` is nil if there is an error among the complaints. The runtime removes the
    /// listed variables from its environment.
    package typealias Loaded = (
        settings: Settings?, complaints: [ConfigurationComplaint], consumedEnvironment: Set<String>
    )
    /// The result of loading an operator's configuration.
    package typealias LoadedForOperator = (
        settings: OperatorSettings?, complaints: [ConfigurationComplaint], consumedEnvironment: Set<String>
    )

    /// Loads an agent's configuration and returns all complaints at once.
    ///
    /// `path` is a YAML file or a directory of them; `PATRONI_*` and `MATRIARCH_*` are merged over it. Without a path
    /// that exists, `MATRIARCH_CONFIGURATION` or `PATRONI_CONFIGURATION` is the whole YAML text and the other
    /// variables are ignored; without that, the variables alone are the configuration.
    /// - Parameter knownStores: the store sections that have a plugin, in the order in which complaints list them.
    /// - Parameter secrets: by default, no source of a secret is read.
    package static func load(
        path: String?, environment: [String: String], knownStores: [String], secrets: SecretLookup = { _ in [:] }
    ) -> Loaded {
        var merged = merge(path: path, environment: environment, knownStores: knownStores).reading(secrets)
        merged.tree = merged.tree.map { InstalledPostgres.completing($0, path: environment["PATH"]) }
        return checked(merged, knownStores)
    }

    /// Loads an agent's configuration from a text, merged with the environment variables.
    ///
    /// `source` names the text in complaints.
    package static func load(
        text: String, source: String, environment: [String: String], knownStores: [String],
        secrets: SecretLookup = { _ in [:] }
    ) -> Loaded {
        let variables = EnvironmentConfiguration.read(environment, stores: allStores(knownStores))
        var merged = Merged(complaints: variables.complaints, consumed: variables.consumed)
        do {
            merged.tree = over(
                try YAMLParser.parse(bytes: Array(text.utf8), source: source, warnings: &merged.complaints), variables)
        } catch {
            merged.complaints += error.complaints
        }
        return checked(merged.reading(secrets), knownStores)
    }

    /// The configuration as it is written, merged with the environment variables, for commands that need little of it. Empty
    /// if there is neither a path nor a variable; nil if a file cannot be read. No source of a secret is read.
    package static func tree(
        path: String?, environment: [String: String], knownStores: [String]
    ) -> (tree: ConfigurationNode?, complaints: [ConfigurationComplaint]) {
        let merged = merge(
            path: path, environment: environment, knownStores: knownStores, isCommand: true, mayBeEmpty: true
        ).reading { _ in [:] }
        return (merged.tree, merged.complaints)
    }

    /// Whether a configuration has the section of a store, supported or not.
    package static func namesStore(_ tree: ConfigurationNode, knownStores: [String]) -> Bool {
        let names = allStores(knownStores)
        return tree.pairs.contains { names.contains($0.key) }
    }

    private static func checked(_ merged: Merged, _ knownStores: [String]) -> Loaded {
        var complaints = merged.complaints
        guard let tree = merged.tree else { return (nil, complaints.inReadingOrder(), merged.consumed) }
        let (settings, found) = SettingsDecoding.decode(tree, knownStores: knownStores)
        complaints += found
        if let settings { complaints += UnsupportedSetting.findings(in: settings) }
        return (complaints.containsError ? nil : settings, complaints.inReadingOrder(), merged.consumed)
    }

    /// The settings that a running agent applies after a reload, with a warning for each change that needs a restart.
    ///
    /// Scope, name, namespace, store, directories and thread pools keep their values.
    /// - Parameter storeIsTaken: the running store has accepted its new section, so that it needs no restart.
    package static func reloading(
        _ running: Settings, with newer: Settings, storeIsTaken: Bool = false
    ) -> (settings: Settings, complaints: [ConfigurationComplaint]) {
        var complaints: [ConfigurationComplaint] = []
        var tree = newer.tree
        let isSameStore = newer.store.name == running.store.name
        for path in fixed + (isSameStore && storeIsTaken ? [] : [[running.store.name]])
            + (isSameStore ? [] : [[newer.store.name]])
        {
            let old = running.tree.node(at: path[...])
            let new = newer.tree.node(at: path[...])
            guard old?.jsonWithSecrets != new?.jsonWithSecrets else { continue }
            let holder = new ?? newer.tree.node(at: path.dropLast()) ?? newer.tree
            complaints.append(
                ConfigurationComplaint(
                    .warning, at: holder.mark, path: path.joined(separator: "."),
                    "has changed; restart the agent to apply the change"))
            tree = tree.replacing(path[...], with: old)
        }
        // If a leader published the loopback address, the standbys on other hosts would connect to themselves.
        for (section, old, new, isSubstitute) in [
            (
                "restapi", running.restAPI.connectAddress, newer.restAPI.connectAddress,
                newer.restAPI.isConnectAddressSubstitute
            ),
            (
                "postgresql", running.postgresql.connectAddress, newer.postgresql.connectAddress,
                newer.postgresql.isConnectAddressSubstitute
            ),
        ] where isSubstitute && old.host != new.host {
            let kept = HostPort(host: old.host, port: new.port)
            let mark = (newer.tree[section] ?? newer.tree).mark
            complaints.append(
                ConfigurationComplaint(
                    .warning, at: mark, path: "\(section).connect_address",
                    "is no longer an address that other hosts can connect to; using \(kept) until the agent is restarted"
                ))
            let value = ConfigurationNode(JSONValue.string(kept.description), at: mark)
            tree = tree.replacing([section, "connect_address"], with: value)
        }
        guard !complaints.isEmpty else { return (newer, []) }
        // Both were valid, but the combination may not be.
        let (mixed, found) = SettingsDecoding.decode(tree, knownStores: [running.store.name])
        guard let mixed else { return (running, complaints + found.filter { $0.severity == .error }) }
        return (mixed, complaints.inReadingOrder())
    }

    /// The running settings with new values of secrets; nil if one of them is invalid.
    package static func filling(
        _ running: Settings, in readings: [SourcedSecret: SecretReading]
    ) -> (settings: Settings?, complaints: [ConfigurationComplaint]) {
        SettingsDecoding.decode(running.tree.filling(in: readings), knownStores: [running.store.name])
    }

    /// The settings that keep their values until the agent is restarted, and the sections that have names of the user's own.
    private static let fixed: [[String]] = {
        let keys = SettingsTable.rows.filter {
            $0.effect == .agentRestart && $0.kind != .mapping
        }
        .map { Array($0.key.split(separator: ".").map(String.init).prefix { $0 != "*" }) }
        return Set(keys).filter { key in !keys.contains { $0.count < key.count && key.starts(with: $0) } }
            .sorted { $0.joined() < $1.joined() }
    }()

    /// Loads the settings for an operator's command: scope, namespace, store, `ctl`. Ignores everything else.
    /// - Parameter store: the store given on the command line; the file then needs no store section.
    package static func loadForOperator(
        path: String?, environment: [String: String], knownStores: [String], store: StoreSection? = nil,
        secrets: SecretLookup = { _ in [:] }
    ) -> LoadedForOperator {
        var merged = merge(
            path: path, environment: environment, knownStores: knownStores, isCommand: true, mayBeEmpty: store != nil
        ).reading(secrets)
        guard let tree = merged.tree else { return (nil, merged.complaints.inReadingOrder(), merged.consumed) }
        let (settings, complaints) = SettingsDecoding.decodeForOperator(tree, knownStores: knownStores, store: store)
        merged.complaints += complaints
        return (
            merged.complaints.containsError ? nil : settings, merged.complaints.inReadingOrder(), merged.consumed
        )
    }

    /// Combines the dynamic and the local configuration, with a warning for each value that had to be adjusted.
    ///
    /// `allPeersOurs` is false while a member does not run Matriarch. `majorVersion` is PostgreSQL's, if it is known.
    package static func effective(
        local: Settings, dynamic: DynamicSettings, allPeersOurs: Bool, majorVersion: Int? = nil
    ) -> (configuration: EffectiveConfiguration, complaints: [ConfigurationComplaint]) {
        var (timing, complaints) = dynamic.timing(allPeersOurs: allPeersOurs)
        let postgresql = merged(
            local: local.tree["postgresql"], dynamic: dynamic.postgresqlNode, settings: local.postgresql)
        let (controlled, warnings) = ControlledParameters.make(
            scope: local.scope, postgresql: local.postgresql, dynamic: dynamic.postgresqlNode,
            majorVersion: majorVersion)
        complaints += warnings
        complaints += UnsupportedSetting.findings(in: dynamic)
        return (
            EffectiveConfiguration(
                local: local, dynamic: dynamic, timing: timing, postgresql: postgresql, controlled: controlled,
                standbyCluster: dynamic.standbyCluster.flatMap { $0.isActive ? $0 : nil }, majorVersion: majorVersion),
            complaints
        )
    }

    /// `postgresql`: local keys replace dynamic ones completely; `parameters` are merged by name.
    private static func merged(
        local: ConfigurationNode?, dynamic: ConfigurationNode?, settings: PostgresSettings
    ) -> PostgresSettings {
        let mark = local?.mark ?? dynamic?.mark ?? SourceMark(source: "built-in defaults")
        var pairs = (dynamic?.pairs ?? []).filter { !PostgresDecoding.localKeys.contains($0.key) }
        var places: [String: Int] = [:]
        for (index, pair) in pairs.enumerated() { places[pair.key] = index }
        for pair in local?.pairs ?? []
        where pair.key != "use_slots" && pair.key != "parameters" && !pair.value.isNull {
            if let index = places[pair.key] {
                pairs[index].value = pair.value
            } else {
                pairs.append(pair)
            }
        }
        let union = ConfigurationNode(.map(pairs), at: mark)
        var result = PostgresDecoding.decode(ConfigurationReader(union, path: "postgresql"), .effective)
        result.parameters = ParameterList(
            result.parameters.merging(settings.parameters).filter { !ControlledParameters.isControlled($0.name) })
        return result
    }

    private struct Merged {
        /// Nil if nothing could be read.
        var tree: ConfigurationNode?
        var complaints: [ConfigurationComplaint] = []
        var consumed: Set<String> = []

        /// The same with a text in place of each source of a secret.
        func reading(_ lookup: SecretLookup) -> Merged {
            guard let (filled, found) = tree?.readingSecrets(lookup) else { return self }
            return Merged(tree: filled, complaints: complaints + found, consumed: consumed)
        }
    }

    private static func merge(
        path: String?, environment: [String: String], knownStores: [String], isCommand: Bool = false,
        mayBeEmpty: Bool = false
    ) -> Merged {
        var merged = Merged()
        let variables = EnvironmentConfiguration.read(environment, stores: allStores(knownStores))
        merged.consumed = variables.consumed
        var file: ConfigurationNode?
        if let path {
            switch ConfigurationFiles.read(path, warnings: &merged.complaints) {
            case .tree(let node):
                file = node
            case .unreadable(let complaints):
                merged.complaints += complaints
                return merged
            case .missing:
                break
            }
        }
        func missing(_ severity: ConfigurationComplaint.Severity, _ consequence: String) {
            guard let path else { return }
            merged.complaints.append(
                ConfigurationComplaint(
                    severity, at: SourceMark(source: path), path: "", "no such file or directory; \(consequence)"))
        }
        if file == nil, let (name, text) = EnvironmentConfiguration.wholeText(in: environment) {
            missing(.warning, "using the text in \(name)")
            do {
                merged.tree = try YAMLParser.parse(
                    bytes: Array(text.utf8), source: "environment variable \(name)", warnings: &merged.complaints)
            } catch {
                merged.complaints += error.complaints
            }
            return merged
        }
        merged.complaints += variables.complaints
        guard let file else {
            if variables.node.pairs.isEmpty {
                if path != nil {
                    missing(.error, "specify an existing file, or set PATRONI_* environment variables")
                } else if !mayBeEmpty {
                    merged.complaints.append(
                        ConfigurationComplaint(
                            at: SourceMark(source: "configuration"), path: "",
                            "there is no configuration; specify a YAML file, or set PATRONI_* environment variables"))
                }
                if mayBeEmpty, path == nil { merged.tree = variables.node }
                return merged
            }
            missing(.warning, "using only the environment variables")
            merged.tree = variables.node
            return merged
        }
        let isOperators = isCommand && file.isMap && file["postgresql"] == nil
        merged.tree =
            isOperators ? completed(file, by: variables.node, allStores(knownStores)) : over(file, variables)
        return merged
    }

    /// An operator's file names the cluster that he means, on whatever host he is. The variables there may describe an agent of
    /// another cluster, so they only add what the file lacks, such as a password, and no other address.
    private static func completed(
        _ file: ConfigurationNode, by variables: ConfigurationNode, _ stores: [String]
    ) -> ConfigurationNode {
        var others = variables
        let named = stores.filter { file[$0]?.isNull == false }
        if !named.isEmpty || file["scope"]?.isNull == false, let api = others["restapi"], api.isMap {
            others = others.setting("restapi", to: api.removing(["connect_address", "listen"]))
        }
        if !named.isEmpty { others = others.removing(Set(stores).subtracting(named)) }
        for store in named {
            guard let section = others[store], section.isMap else { continue }
            others = others.setting(
                store, to: section.removing(["host", "hosts", "url", "proxy", "srv", "srv_suffix"]))
        }
        return others.merging(file)
    }

    /// The file merged with the variables. A file that is not a mapping is returned unchanged, to be reported later.
    private static func over(_ file: ConfigurationNode, _ variables: EnvironmentConfiguration) -> ConfigurationNode {
        let base = file.isNull ? ConfigurationNode(.map([]), at: file.mark) : file
        return base.isMap ? base.merging(variables.node) : base
    }

    private static func allStores(_ knownStores: [String]) -> [String] {
        knownStores + SettingsDecoding.recognisedStores.filter { !knownStores.contains($0) }
    }
}
