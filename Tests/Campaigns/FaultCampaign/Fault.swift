import ClusterHarness

/// A fault of the catalogue: what it does to a healthy cluster, and what is promised.
struct Fault: Sendable {
    enum Group: String, CaseIterable, Sendable {
        case planned = "planned moves"
        case kill = "processes killed"
        case freeze = "processes stopped"
        case ensemble = "the store's servers"
        case outage = "the store lost"
        case majority = "the store lost, with failsafe_majority"
        case network = "the network"
        case host = "whole hosts"
        case takeover = "hosts lost, with takeover_after"
        case disk = "full disks"
        case stall = "stalls, with primary_stall_timeout 3"
        case steady = "no reason for a failover, with primary_stall_timeout 3"
        case archive = "a hanging archive"
        case recovery = "crashes, and much WAL to replay"
        case hand = "PostgreSQL's own programs used by hand"
        case settings = "settings changed"
        case member = "members and their hosts changed"
        case residual = "measured, not promised"

        var part: Part {
            switch self {
            case .planned, .hand, .settings, .member: .operators
            case .kill, .freeze, .archive, .recovery, .residual: .processes
            case .ensemble, .outage, .majority: .store
            case .network, .host, .takeover: .hosts
            case .disk, .stall, .steady: .stalls
            }
        }
    }

    /// The whole catalogue takes well over an hour, so it can run in these parts.
    enum Part: String, CaseIterable, Sendable {
        case operators, processes, store, hosts, stalls
    }

    /// What the machine must support.
    enum Need: String, Sendable {
        case clocks = "faketime, which sets an agent's wall clock"
        case networks = "network namespaces"
        case disks = "mounting a small disk"
        case loopDisks = "mounting and freezing a file system on a loop device"
        case storeServers = "a store with servers of its own"
    }

    /// A setting of the playbook's cluster that can hide what a fault is for.
    enum Feature: String, Sendable {
        case synchronousMode = "synchronous_mode"
        case failsafeMode = "failsafe_mode"
        case takeover = "takeover_after"
    }

    /// A setting that the cluster must not have.
    struct Omission: Sendable {
        var feature: Feature
        var reason: String

        var text: String { "without \(feature.rawValue), because \(reason)" }
    }

    /// How its cluster differs from the campaign's.
    enum Setting: String, CaseIterable, Sendable {
        case usual, smallDisk, archive, bigLog
        /// The lease is longer than an agent or a server of the store needs to start on a busy machine.
        case longLease
        /// The same, and Consul has the default `ttl` and `retry_timeout`.
        case slowStore
        /// `failsafe_mode` is on, and each member has its own ways to the store.
        case failsafe
        /// The ways alone.
        case links
        /// The ways, and `failsafe_majority`.
        case majority
        /// The members know only the followers among the store's servers, and the lease lasts 5 s or more.
        case followers
        /// The lease lasts 30 s, and `takeover_after` is set: to the playbook's value, or else to 1 s.
        case takeover
        /// `primary_stall_timeout` is 3 s, and the lease is much longer.
        case stall
        /// The same with a `health_check`.
        case ownCheck
        /// The same with disks that can hang. `state_dir` and the agent's log are on them.
        case stallDisk
        /// Only the data directory is on them.
        case stallDiskApart
        /// Like `stallDisk`, in quorum mode unless the campaign has another synchronous mode.
        case stallDiskQuorum
        /// Like `stallDisk`, always with `synchronous_mode: true`.
        case stallStandby

        var hasLoopDisks: Bool {
            switch self {
            case .stallDisk, .stallDiskApart, .stallDiskQuorum, .stallStandby: true
            default: false
            }
        }

        var hasStallLimit: Bool { self == .stall || self == .ownCheck || hasLoopDisks }
    }

    /// What becomes of writes that were acknowledged, where the leadership moves.
    enum Promise: Sendable {
        /// One writer at every instant. Only asynchronous replication may lose the last writes.
        case oneWriter
        /// One writer, and every acknowledged write is kept.
        case keepsAll
        /// Nothing: this is one of the residual risks. The report says what happened.
        case nothing
    }

    var name: String
    var title: String
    var group: Group
    var needs: [Need] = []
    /// The stores that have what it changes; nil: all.
    var stores: Set<StoreKind>?
    var setting = Setting.usual
    var promise = Promise.oneWriter
    /// Whether the short list has it.
    var isShort = false
    /// Whether sessions that are open go on committing. Then only new connections show the time without writes.
    var sparesOldSessions = false
    /// Whether it changes what operators set, and so has to put it back.
    var isAct: Bool { [.hand, .settings, .member].contains(group) }
    /// How long the cluster may take to be whole again after the fault, in seconds.
    var patience = 120.0
    /// How many servers the agents may end for taking too long, in a fault that is not about a stall or a full disk.
    var kills = 0
    /// Whether it can cut off the first segment of a new timeline. PostgreSQL then exits when that standby is promoted.
    var breaksPromotion = false
    /// Whether the primary's crash recovery may exceed `primary_start_timeout`, which then asks for a failover.
    var recoversLong = false
    /// Whether it leaves a member with data that cannot be rewound, or without the WAL that it needs.
    var needsCopy = false
    /// Whether it hits only the store or the way to it. In failsafe mode, no client may then notice it.
    var hitsOnlyStore = false
    var omission: Omission?
    var act: @Sendable (FaultRun) throws -> Void

    /// The same fault on a cluster that lacks one of the playbook's settings.
    func without(_ feature: Feature, because reason: String) -> Fault {
        var fault = self
        fault.omission = Omission(feature: feature, reason: reason)
        return fault
    }

    /// In a stall, one server does nothing. With a full disk, none can start.
    var allowedKills: Int { group == .disk ? .max : group == .stall ? 1 : kills }

    /// Whether an acknowledgement shows that applications are served.
    func showsService(_ one: Acknowledgement) -> Bool {
        one.place == .outside && (one.isOnNewConnection || !sparesOldSessions)
    }
}
