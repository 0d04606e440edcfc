public import ClusterModel

/// The cluster that a standby cluster follows (`standby_cluster`).
public struct RemoteCluster: Hashable, Sendable {
    /// One server of it.
    public struct Server: Hashable, Sendable {
        public var host: String
        public var port: Int
    }

    /// Its servers; none if WAL comes only from an archive.
    public var servers: [Server]
    /// The replication slot that our leader uses there; nil: none.
    public var slot: String?
    /// Whether to stream from any of the servers, instead of the one that accepts writes.
    package var acceptsStandby = false

    /// Reads hosts and ports as libpq does: both are lists, separated by commas, and one port is enough for all hosts.
    /// A port without a host means this host.
    public init(host: String? = nil, port: String? = nil, slot: String? = nil) {
        func list(_ text: String?) -> [String] {
            (text ?? "").split(separator: ",").map { $0.filter { $0 != " " } }.filter { !$0.isEmpty }
        }
        // libpq refuses port 0. The default port could belong to another cluster.
        let ports = list(port).map { Int(UInt16($0) ?? 0) }
        var hosts = list(host)
        if hosts.isEmpty, !ports.isEmpty { hosts = ["localhost"] }
        self.servers = hosts.enumerated().map { index, host in
            Server(host: host, port: index < ports.count ? ports[index] : ports.last ?? 5432)
        }
        self.slot = slot.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// How decisions name it as an upstream.
    package static let name = "the remote cluster"

    /// Its servers in words.
    var text: String {
        servers.isEmpty ? "an archive" : servers.map { "\($0.host):\($0.port)" }.joined(separator: ", ")
    }
}

/// What a server says that a standby is to stream from.
public struct UpstreamFacts: Hashable, Sendable {
    public var systemIdentifier: String
    public var timeline: Timeline
    public var position: LSN
    /// nil: unknown.
    public var isInRecovery: Bool?
    /// Where the timelines before its own ended.
    public var history: TimelineHistory
    /// `pg_postmaster_start_time()`, as its own agent would read it.
    public var startTime: String?
    /// The REST API of its agent; nil if it has none that reports it.
    public var apiURL: String?
    /// Whether it still has the WAL that the standby needs next; nil: unknown.
    public var hasWAL: Bool?
    /// Whether its WAL is proved to differ from what the standby has replayed on the same timeline.
    public var hasOtherWAL = false
    /// The last error of the standby's own WAL receiver, if its log has one since it last began to stream.
    package var receiverError: String?

    public init(
        systemIdentifier: String, timeline: Timeline, position: LSN, isInRecovery: Bool? = nil,
        history: TimelineHistory = TimelineHistory(), hasWAL: Bool? = nil
    ) {
        self.systemIdentifier = systemIdentifier
        self.timeline = timeline
        self.position = position
        self.isInRecovery = isInRecovery
        self.history = history
        self.hasWAL = hasWAL
    }
}

/// The answer to the question why nothing can be streamed from a server.
public enum UpstreamAnswer: Hashable, Sendable {
    case facts(UpstreamFacts)
    /// It cannot be asked, and why. `isDown`: its host has refused the connection, so no server listens there.
    case silent(String, isDown: Bool = false)
    /// It runs, and does not let us ask, and why.
    case refuses(String)

    var isThere: Bool {
        if case .silent = self { false } else { true }
    }

    /// Why it has told nothing.
    var trouble: String? {
        switch self {
        case .facts: nil
        case .silent(let why, _), .refuses(let why): why
        }
    }
}
