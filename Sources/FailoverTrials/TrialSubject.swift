package import AgentConfiguration
package import ClusterModel
import HighAvailability
package import PluginInterfaces
package import PostgresControl

/// The member for which the trials are made, and what it knows about the cluster.
package struct TrialSubject: Sendable {
    /// Calls another member's REST API with this member's credentials. A failure is its reason, in words.
    package typealias Call =
        @Sendable (_ method: String, _ apiURL: String, _ path: String) async -> Result<
            (status: Int, body: String), PluginFailure
        >

    package var configuration: EffectiveConfiguration
    package var layout: PostgresLayout
    package var plugins: PluginRegistry
    /// Nil if the store cannot be read.
    package var view: ClusterView?
    /// The other members that may be asked.
    package var peers: [Member]
    package var call: Call
    /// Nil if the local server is down, or cannot be asked.
    package var server: ServerSurvey?
    /// Why the local server refuses the superuser's login; nil if it does not.
    package var loginRefusal: PostgresError?
    /// The guard's program, unless the caller runs it anyway.
    package var guardProgram: String?
    /// Whether an operator has asked for the trials. Their process has another working directory than the agent, and uses the
    /// REST API for commands too.
    package var isCommand = false

    package init(
        _ configuration: EffectiveConfiguration, layout: PostgresLayout, plugins: PluginRegistry, view: ClusterView?,
        peers: [Member], call: @escaping Call
    ) {
        self.configuration = configuration
        self.layout = layout
        self.plugins = plugins
        self.view = view
        self.peers = peers
        self.call = call
    }

    var postgresql: PostgresSettings { configuration.postgresql }
    var isLeader: Bool { view?.leader?.name == layout.memberName }
    var mayLead: Bool { isLeader || !configuration.local.tags.isNoFailover }

    /// The cluster that this standby cluster follows.
    var remote: RemoteCluster? { MachineSettings(configuration.dynamic, configuration.timing).standbyCluster }

    /// The methods with which this member may be copied.
    var replicaMethods: [String] {
        let ofRemote = remote == nil ? [] : configuration.standbyCluster?.createReplicaMethods ?? ["basebackup"]
        return postgresql.createReplicaMethods + ofRemote.filter { !postgresql.createReplicaMethods.contains($0) }
    }

    /// A parameter of the server once it is the primary; nil if it is empty, or not known.
    func primaryValue(_ name: String) -> String? {
        let isOfStandby = server?.isInRecovery == true && postgresql.parametersReplica?[name] != nil
        let value = postgresql.parametersPrimary?[name] ?? (isOfStandby ? postgresql.parameters[name] : server?[name])
        return value?.isEmpty == true ? nil : value
    }

    /// A path in a parameter is relative to the data directory.
    func serverPath(_ path: String) -> String { path.hasPrefix("/") ? path : "\(layout.dataDirectory)/\(path)" }

    /// A number that changes with everything by which the local server admits the other members. Blocks.
    ///
    /// The others read it to learn when a refused login is worth another attempt.
    var admission: Int? {
        guard let server else { return nil }
        var hasher = Hasher()
        hasher.combine(server.roles)
        hasher.combine(server["ssl"])
        for name in ["hba_file", "ident_file", "ssl_cert_file", "ssl_ca_file", "ssl_crl_file"] {
            guard let file = server[name].flatMap({ Files.facts(serverPath($0)) }) else { continue }
            hasher.combine(file)
            // An edit takes effect only at a reload.
            hasher.combine(file.modified <= server.loadedAt.seconds)
        }
        return hasher.finalize()
    }
}
