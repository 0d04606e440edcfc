import ClusterModel
import ConfigurationTree
import Foundation
import Testing

@testable import AgentConfiguration

/// Every key that Patroni or our decoders know either has an effect or is reported as unsupported.
///
/// Here a key has an effect if its value changes something in the decoded settings that the rest of the program reads.
@Suite struct EveryKeyTests {
    /// All keys of a member's own file, with values that differ from the defaults: Patroni's, and a few of ours.
    static let file = """
        namespace: db
        site: east
        thread_pool_size: 6
        thread_stack_size: 1MB
        state_dir: /state
        stop_timeout: 20s
        liveness_file: /alive
        guard: {executable: /guard}
        diverged_data: {keep: 2, max_size: 1GB}
        health_check: {command: x, method: command, interval: 7, timeout: 7, failures: 7}
        log: {type: json, level: DEBUG, traceback_level: DEBUG, format: '%(message)s', dateformat: '%H', max_queue_size: 700,
              static_fields: {a: b}, dir: /log, file_num: 5, file_size: 1000000, mode: 0600, loggers: {x: DEBUG},
              deduplicate_heartbeat_logs: true, copy_postgresql: true}
        bootstrap: {method: pitr, initdb: [data-checksums], pitr: {command: x}, pg_hba: [local all all trust],
                    post_bootstrap: x, post_init: x, users: {a: b}, dcs: {ttl: 40}}
        postgresql:
          listen: 127.0.0.2:5434
          connect_address: 127.0.0.3:5434
          proxy_address: 127.0.0.4:6432
          data_dir: /data
          config_dir: /config
          bin_dir: /bin
          bin_name: {pg_ctl: a, initdb: a, pg_controldata: a, pg_basebackup: a, postgres: a, pg_isready: a, pg_rewind: a}
          database: d
          pgpass: /pgpass
          name: pg2
          authentication:
            superuser: {username: s, password: s, sslmode: require, sslcert: a, sslkey: a, sslpassword: a, sslrootcert: a,
                        sslcrl: a, sslcrldir: a, gssencmode: disable, channel_binding: disable, sslnegotiation: direct}
            replication: {username: r, password: r, sslmode: require, sslcert: a, sslkey: a, sslpassword: a,
                          sslrootcert: a, sslcrl: a, sslcrldir: a, gssencmode: disable, channel_binding: disable,
                          sslnegotiation: direct}
            rewind: {username: w, password: w, sslmode: require, sslcert: a, sslkey: a, sslpassword: a, sslrootcert: a,
                     sslcrl: a, sslcrldir: a, gssencmode: disable, channel_binding: disable, sslnegotiation: direct}
          callbacks: {on_start: a, on_stop: a, on_restart: a, on_reload: a, on_role_change: a, timeout: 5,
                      newer_event_waits: 5, retries: 1}
        restapi: {listen: '127.0.0.1:8009', connect_address: '127.0.0.1:8010', authentication: {username: a, password: b},
                  auth: 'a:b', certfile: /c, keyfile: /k, keyfile_password: p, cafile: /ca, ciphers: x,
                  verify_client: optional, allowlist: [a], allowlist_include_members: true, http_extra_headers: {A: b},
                  https_extra_headers: {A: b}, request_queue_size: 6, handshake_timeout: 3, request_timeout: 4, ui: false, protect_decisions: false, thread_pool_size: 6, server_tokens: Minimal}
        ctl: {authentication: {username: a, password: b}, insecure: true, verify_host: true, cacert: /c, certfile: /c, keyfile: /k,
              keyfile_password: p}
        watchdog: {mode: required, device: /dev/w, safety_margin: 6, driver: testing}
        tags: {clonefrom: true, nofailover: true, failover_priority: 0, noloadbalance: true, nosync: true,
               sync_priority: 0, nostream: true, replicatefrom: a}
        citus: {group: 1, database: d}
        """

    /// The dynamic configuration, and what may stand below `postgresql` in either place.
    static let cluster = """
        ttl: 40
        loop_wait: 9
        retry_timeout: 9
        maximum_lag_on_failover: 5
        maximum_lag_on_syncnode: 5
        check_timeline: true
        max_timelines_history: 5
        minimum_free_space: 1GB
        backup:
          schedule: '5 5 * * *'
          keep: 5
          keep_for: 5d
          command: a
          run_on: standby
          timeout: 5h
          jobs: {a: {schedule: '5 5 * * *', command: a, run_on: leader, rehearsal: true}}
        primary_start_timeout: 5
        master_start_timeout: 5
        primary_stall_timeout: 5
        primary_stop_timeout: 5
        master_stop_timeout: 5
        primary_race_backoff: 5
        takeover_after: 5
        preferred_zone: east
        preferred_zone_after: 5
        synchronous_zone_strict: true
        synchronous_cross_site: remote_only
        manage_synchronized_standby_slots: true
        synchronous_mode: true
        synchronous_mode_strict: true
        synchronous_node_count: 2
        failsafe_mode: true
        failsafe_majority: true
        pause: true
        slots: {a: {type: physical}}
        permanent_slots: {a: {type: physical}}
        permanent_replication_slots: {a: {type: physical}}
        ignore_slots: [{name: a}]
        member_slots_ttl: 5
        partner: {urls: [a], wait_at_start: true, accept: loss, pending: {host: a}, state: {role: standby}}
        standby_cluster: {host: a, port: 1, primary_slot_name: a, application_name: a, create_replica_methods: [a], restore_command: a,
                          archive_cleanup_command: a, recovery_min_apply_delay: 1}
        postgresql:
          krbsrvname: a
          use_unix_socket: true
          use_unix_socket_repl: true
          parameters: {work_mem: 1GB}
          parameters_primary: {work_mem: 1GB}
          parameters_replica: {work_mem: 1GB}
          parameters_standby_leader: {work_mem: 1GB}
          pg_hba: [a]
          pg_hba_primary: [a]
          pg_hba_replica: [a]
          pg_hba_standby_leader: [a]
          pg_ident: [a]
          pg_hosts: [a]
          pg_ident_primary: [a]
          pg_ident_replica: [a]
          pg_ident_standby_leader: [a]
          custom_conf: a
          config_base_name: a
          recovery_conf: {restore_command: a}
          create_replica_methods: [a]
          create_replica_method: [a]
          a: {command: b, no_leader: true}
          basebackup: [verbose]
          rewind: [debug]
          use_pg_rewind: true
          use_slots: false
          remove_data_directory_on_rewind_failure: true
          remove_data_directory_on_diverged_timelines: true
          remove_data_directory_if_copy_does_not_fit: true
          pg_ctl_timeout: 5
          pre_promote: a
          pre_promote_timeout: 5
          pre_switchover: a
          pre_switchover_timeout: 5
          hold_clients: a
          hold_clients_timeout: 5
          release_clients: a
          release_clients_after: 5
          release_clients_timeout: 5
          before_stop: a
          before_stop_timeout: 5
        """

    /// Read by their names: from the document in the store, or by the plugin that a replica method belongs to.
    static let readFromDocument = [
        "failsafe_majority", "failsafe_mode", "pause", "postgresql.a.no_leader", "partner.urls",
        "partner.wait_at_start", "partner.accept", "partner.pending.host", "partner.state.role",
    ]
    /// `users` has a complaint of its own, `postgresql.name` counts where `name` is missing, and a password that takes
    /// another's place looks the same.
    static let special = [
        "bootstrap.users", "postgresql.name", "postgresql.authentication.replication.password",
        // The guard sees whether the device is a pipe.
        "watchdog.driver",
    ]

    /// Every name that follows a dot in the sources outside of the decoders.
    private static let readNames: Set<String> = {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        var names: Set<String> = []
        for folder in ["Sources", "Plugins"] {
            let files = FileManager.default.enumerator(
                at: root.appendingPathComponent(folder), includingPropertiesForKeys: nil)
            while let file = files?.nextObject() as? URL {
                let isDecoder =
                    file.path.contains("/AgentConfiguration/")
                    && file.lastPathComponent != "MachineSettings+Dynamic.swift"
                guard file.pathExtension == "swift", !isDecoder,
                    let text = try? String(contentsOf: file, encoding: .utf8)
                else { continue }
                for part in text.split(separator: ".").dropFirst() {
                    names.insert(String(part.prefix { $0.isLetter || $0.isNumber || $0 == "_" }))
                }
            }
        }
        return names
    }()

    /// What stands below these has names of the user's own, or counts only as a whole.
    private static let whole: Set<String> = [
        "log.static_fields", "log.loggers", "restapi.http_extra_headers", "restapi.https_extra_headers",
        "restapi.authentication", "ctl.authentication", "bootstrap.users", "bootstrap.dcs", "bootstrap.pitr",
        "postgresql.parameters", "postgresql.recovery_conf",
    ]

    private func paths(_ node: ConfigurationNode, below path: [String] = []) -> [[String]] {
        node.pairs.flatMap { pair -> [[String]] in
            let path = path + [pair.key]
            let isWhole = pair.value.pairs.isEmpty || Self.whole.contains(path.joined(separator: "."))
            return isWhole ? [path] : paths(pair.value, below: path)
        }
    }

    private func only(_ path: ArraySlice<String>, of node: ConfigurationNode) -> ConfigurationNode {
        guard let name = path.first, let pair = node.pairs.first(where: { $0.key == name }) else { return node }
        return ConfigurationNode(
            .map([.init(key: name, keyMark: pair.keyMark, value: only(path.dropFirst(), of: pair.value))]),
            at: node.mark)
    }

    /// The names of all properties, with texts that show their values.
    private func properties(_ values: [Any]) -> [String: String] {
        var found: [String: String] = [:]
        for value in values {
            for child in Mirror(reflecting: value).children {
                if let label = child.label { found[label, default: ""] += String(reflecting: child.value) }
            }
        }
        return found
    }

    private func changed(_ old: [String: String], _ new: [String: String]) -> [String] {
        Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.filter {
            $0 != "tree" && $0 != "node" && $0 != "document"
        }
        .sorted()
    }

    private func isCarriedOut(_ key: String, by changed: [String]) -> Bool {
        Self.readFromDocument.contains(key)
            || changed.contains { Self.readNames.contains($0) }
    }

    @Test func `a file's keys`() throws {
        let everything = try YAMLParser.parse(text: Self.file, source: "everything")
        let base = try YAMLParser.parse(text: Samples.minimal + "bootstrap: {}", source: "base")
        func decoded(_ node: ConfigurationNode) -> [String: String] {
            let reader = ConfigurationReader(node)
            let settings = SettingsDecoding(reader: reader, knownStores: Samples.stores).settings()
            var values: [Any] = [
                settings.log, settings.restAPI, settings.control, settings.watchdog, settings.postgresql,
                settings.guardProcess, settings.divergedData, settings.healthCheck,
                (
                    namespace: settings.namespace, stateDirectory: settings.stateDirectory, name: settings.name,
                    tags: settings.tags, stopTimeout: settings.stopTimeout, livenessFile: settings.livenessFile
                ),
            ]
            if let bootstrap = settings.bootstrap { values.append(bootstrap) }
            return properties(values)
        }
        let before = decoded(base)
        for path in paths(everything) {
            let key = path.joined(separator: ".")
            if SettingsTable.row(around: key)?.unsupported != nil || Self.special.contains(key) { continue }
            let changed = changed(before, decoded(base.merging(only(path[...], of: everything))))
            #expect(isCarriedOut(key, by: changed), "\(key): nobody reads \(changed)")
        }
    }

    @Test func `the dynamic configuration's keys`() throws {
        let everything = try YAMLParser.parse(text: Self.cluster, source: "everything")
        func decoded(_ node: ConfigurationNode) throws -> [String: String] {
            let settings = DynamicDecoding(reader: ConfigurationReader(node)).settings()
            let local = try #require(Samples.load(Samples.minimal).settings)
            let (effective, _) = ConfigurationLoader.effective(local: local, dynamic: settings, allPeersOurs: true)
            return properties([settings, effective.postgresql])
        }
        let before = try decoded(ConfigurationNode(.map([]), at: everything.mark))
        for path in paths(everything) {
            let key = path.joined(separator: ".")
            if SettingsTable.row(around: key)?.unsupported != nil { continue }
            let changed = changed(before, try decoded(only(path[...], of: everything)))
            #expect(isCarriedOut(key, by: changed), "\(key): nobody reads \(changed)")
        }
    }

    @Test func `the tests above cover every key that a decoder knows`() throws {
        let file = try YAMLParser.parse(text: Samples.minimal, source: "c").merging(
            try YAMLParser.parse(text: Self.file, source: "c"))
        let cluster = try YAMLParser.parse(text: Self.cluster, source: "c")
        let reader = ConfigurationReader(file)
        _ = SettingsDecoding(reader: reader, knownStores: Samples.stores).settings()
        let dynamic = ConfigurationReader(cluster)
        _ = DynamicDecoding(reader: dynamic).settings()
        func isThere(_ key: String, _ node: ConfigurationNode) -> Bool {
            var node = node
            for name in key.split(separator: ".") {
                guard let next = node[String(name)] else { return false }
                node = next
            }
            return true
        }
        // Sections of plugins, which decode them, and places where a key stood long ago.
        let others = Set(SettingsDecoding.recognisedStores + Samples.stores).union([
            "postgresql.superuser", "postgresql.replication", "postgresql.pg_rewind",
            "postgresql.authentication.pg_rewind",
            "ttl", "loop_wait", "retry_timeout", "standby_cluster", "wal_archive",
        ])
        for key in reader.knownPaths.sorted() where !others.contains(key) {
            #expect(isThere(key, file) || isThere(key, cluster), "\(key) of a file")
        }
        for key in dynamic.knownPaths.sorted() {
            #expect(isThere(key, cluster) || isThere(key, file), "\(key) of the dynamic configuration")
        }
    }
}
