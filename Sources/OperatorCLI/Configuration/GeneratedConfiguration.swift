import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import PostgresControl

/// The configuration for a server that runs without an agent, and what is left to do by hand. Pure.
struct GeneratedConfiguration: Sendable {
    struct Setting: Hashable, Sendable {
        var name: String
        var value: String
        /// Whether somebody has set it in a file or on the command line.
        var isSet = true
    }

    /// A role that may replicate.
    struct Role: Hashable, Sendable {
        var name: String
        var isSuperuser: Bool
        /// How the server keeps its password: `md5`, `SCR`; empty if it has none.
        var password: String
    }

    /// The placeholder for values that the operator must fill in.
    static let blank = Settings.placeholders[0]

    var dataDirectory: String
    var port: Int
    /// The directory with PostgreSQL's programs.
    var programs: String?
    var superuser: String
    /// This host's name.
    var host: String
    /// Whether the server lets this account in by its socket.
    var hasSocket = false
    var settings: [Setting] = []
    /// Empty if the server does not tell.
    var roles: [Role] = []
    /// The lines of `pg_hba.conf`, without comments; nil if it cannot be read.
    var rules: [String]?
    var scope: String?
    var name: String?
    /// The store's section; nil to leave it to the operator or to `variables`.
    var store: String? = "zookeeper"
    /// Whether this is for a new cluster, and describes no server.
    var isSample = false
    var apiPassword = blank
    /// The superuser's password and connection options, if the operator has given them.
    var password: Password?
    var loginOptions: [ServerSetting] = []
    /// The settings in environment variables, which take precedence here as they do in the agent.
    var variables: ConfigurationNode?

    /// These follow from other keys of the document.
    private static let derived = [
        "data_directory", "config_file", "hba_file", "ident_file", "hosts_file", "external_pid_file",
    ]

    /// The agent removes these from `postgresql.auto.conf`, and writes what `recovery_conf` has.
    private static let keptRecoverySettings = [
        "restore_command", "archive_cleanup_command", "recovery_end_command", "recovery_min_apply_delay",
    ]

    /// The files for authentication that are not beside `postgresql.conf`, where the agent would expect them.
    private var filesElsewhere: [Setting] {
        let directory = value("config_file").map(Files.parent) ?? dataDirectory
        let usual = ["hba_file": "pg_hba.conf", "ident_file": "pg_ident.conf", "hosts_file": "pg_hosts.conf"]
        return settings.filter { setting in usual[setting.name].map { setting.value != "\(directory)/\($0)" } ?? false }
    }

    /// The agent does not write a `pg_hba.conf` that `hba_file` names.
    private var keepsOwnRules: Bool { filesElsewhere.contains { $0.name == "hba_file" } }

    private func value(_ name: String) -> String? {
        settings.first { $0.name == name }.flatMap { $0.value.isEmpty ? nil : $0.value }
    }

    private var member: String { name ?? host }

    /// The role that the other members log in as. A superuser may replicate too.
    private var replicator: String { roles.first { !$0.isSuperuser }?.name ?? superuser }

    private func role(_ name: String) -> Role? { roles.first { $0.name == name } }

    /// Where PostgreSQL listens now, if no other host reaches that.
    private var localListening: String? {
        let addresses = value("listen_addresses") ?? ""
        return addresses.split(separator: ",").allSatisfy { AccessRules.isLocal($0.trimmed) } ? addresses : nil
    }

    // MARK: What is left to do

    /// Each in a sentence, in its order.
    var steps: [String] {
        var steps = ["Replace every \(Self.blank). All members need the same passwords, also that of restapi."]
        if store == nil, variables.map({ ConfigurationLoader.namesStore($0, knownStores: []) }) != true {
            steps.append("Add the section of your store, with its credentials: zookeeper, etcd3 or consul.")
        }
        let silent = Set([superuser, replicator]).filter { role($0)?.password == "" }.sorted()
        for name in silent {
            steps.append("Give \(name) a password, which the other members need. In psql: \\password \(name)")
        }
        if keepsOwnRules, let path = value("hba_file") {
            let roles = Set([replicator, superuser]).sorted().joined(separator: " and ")
            steps.append(
                "Let the other members log in as \(roles) in \(path), which stays yours.")
        }
        if let delay = value("recovery_min_apply_delay"), delay != "0" {
            steps.append("This server replays with a delay. Set the tags nofailover, nosync and noloadbalance.")
        }
        steps.append("Run: matriarch doctor FILE")
        if isSample { return steps + ["Start the agent, which creates the cluster."] }
        steps.append("Mask the unit that has started PostgreSQL, without stopping it: see docs/tasks/adopt.md.")
        var reasons: [String] = []
        if let localListening {
            reasons.append("listens on \(localListening.isEmpty ? "its socket" : localListening) only")
        }
        if value("wal_level") == "minimal" || value("max_wal_senders") == "0" {
            reasons.append("writes no WAL for replicas")
        }
        let start = "Start the agent, which adopts the running server."
        steps.append(
            reasons.isEmpty
                ? start
                : "\(start) Until its next restart, PostgreSQL \(reasons.joined(separator: " and ")): "
                    + "matriarch restart -c FILE \(member)")
        return steps
    }

    // MARK: The file

    var text: String {
        let steps = steps.enumerated().map { "# \($0.offset + 1). \($0.element)\n" }.joined()
        let own = JSONValue.object(document)
        let merged = variables.map { ConfigurationNode(own, at: $0.mark).merging($0).json }
        return """
            # For \(isSample ? "a new cluster" : "the server in \(dataDirectory)"). What is left to do:
            \(steps)# The file will have passwords: it must belong to PostgreSQL's user, with mode 0600.

            """ + YAMLText.write(merged ?? own)
    }

    private func login(_ name: String) -> JSONValue {
        let secret = name == superuser ? password?.reveal() : nil
        var login: JSONObject = ["username": .string(name), "password": .string(secret ?? Self.blank)]
        for option in loginOptions where name == superuser { login[option.name] = .string(option.value) }
        return .object(login)
    }

    var document: JSONObject {
        let own = settings.filter {
            $0.isSet && !Self.derived.contains($0.name) && !ControlledParameters.isControlled($0.name)
                // Recovery settings that pg_basebackup -R wrote may contain a password.
                && !StandbySettings.recoverySettingNames.contains($0.name)
        }
        let shared = settings.filter {
            $0.isSet && ControlledParameters.isControlled($0.name) && !ControlledParameters.isDerived($0.name)
        }
        func object(_ list: [Setting]) -> JSONValue {
            .object(JSONObject(list.map { (key: $0.name, value: .string($0.value)) }))
        }
        let listen = localListening == nil ? value("listen_addresses") ?? "*" : "*"
        var postgresql: JSONObject = [
            "listen": .string("\(listen):\(port)"), "connect_address": .string("\(host):\(port)"),
            "data_dir": .string(dataDirectory),
        ]
        if let place = value("config_file").map(Files.parent), place != dataDirectory {
            postgresql["config_dir"] = .string(place)
        }
        if let programs { postgresql["bin_dir"] = .string(programs) }
        if hasSocket { postgresql["use_unix_socket"] = true }
        postgresql["authentication"] = ["superuser": login(superuser), "replication": login(replicator)]
        let recovery = settings.filter { Self.keptRecoverySettings.contains($0.name) && value($0.name) != nil }
        if !recovery.isEmpty { postgresql["recovery_conf"] = object(recovery) }
        if !(own + filesElsewhere).isEmpty { postgresql["parameters"] = object(own + filesElsewhere) }
        if let rules, !keepsOwnRules {
            let needed = [(replicator, AccessRules.Purpose.replication), (superuser, .queries)].map { name, purpose in
                (role: name, purpose: purpose, method: method(for: name))
            }
            postgresql["pg_hba"] = .array(AccessRules.completed(rules, needed).map { .string($0) })
        }
        var dynamic: JSONObject = ["use_pg_rewind": true]
        if !shared.isEmpty { dynamic["parameters"] = object(shared) }
        var document: JSONObject = [
            "scope": .string(scope ?? value("cluster_name")?.replacing("/", with: "-") ?? "main"),
            "name": .string(member),
            "restapi": [
                "listen": "0.0.0.0:8008", "connect_address": .string("\(host):8008"),
                "authentication": ["username": "matriarch", "password": .string(apiPassword)],
            ],
        ]
        if let store { document[store] = Self.section(of: store) }
        document["bootstrap"] = ["dcs": ["synchronous_mode": synchronousMode, "postgresql": .object(dynamic)]]
        document["postgresql"] = .object(postgresql)
        return document
    }

    /// An adoption does not protect the nodes in ZooKeeper by itself.
    private static func section(of store: String) -> JSONValue {
        let (hosts, secret): (JSONValue, JSONValue) = ([.string(blank)], .string(blank))
        return switch store {
        case "consul": ["host": "127.0.0.1:8500", "token": secret]
        case "zookeeper": ["hosts": hosts, "auth_data": ["digest": .string("matriarch:" + blank)], "acl": "creator"]
        default: ["hosts": hosts, "username": "matriarch", "password": secret]
        }
    }

    /// The mode would overwrite the server's own list of standbys, and with `remote_apply` it would make commits wait for replay.
    private var synchronousMode: JSONValue {
        value("synchronous_standby_names") != nil || value("synchronous_commit") == "remote_apply" ? false : "quorum"
    }

    /// `md5` works with both kinds of stored passwords, `scram-sha-256` only with its own.
    private func method(for name: String) -> String {
        let stored = role(name)?.password ?? ""
        return stored == "md5" || stored.isEmpty && value("password_encryption") == "md5" ? "md5" : "scram-sha-256"
    }
}
