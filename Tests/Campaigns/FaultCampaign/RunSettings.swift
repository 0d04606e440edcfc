import ClusterHarness
import ClusterModel

/// The cluster that the command line asks for.
struct ClusterChoice: Sendable {
    enum Kind: String, CaseIterable, Sendable {
        /// What the Ansible playbook builds.
        case playbook
        /// Patroni's defaults: asynchronous replication, without failsafe mode or an archive.
        case patroni
        /// No settings but the times: quorum mode, without `use_pg_rewind`, failsafe mode or an archive.
        case `default`
    }

    var kind: Kind
    /// `--synchronous`. It also applies to the faults that ask for asynchronous replication.
    var synchronousMode: String?
    var hasProfile: Bool
}

/// The settings of the cluster in one run: those of the campaign, except where the fault needs others.
struct RunSettings: Hashable, Sendable {
    enum Failsafe: String, Sendable {
        case off, on, majority
    }

    enum Archive: String, Sendable {
        case none, hanging, pgBackRest
        case builtIn = "wal_archive"
    }

    var cluster: ClusterChoice.Kind
    /// `synchronous_mode`; nil: off.
    var synchronousMode: String?
    /// In seconds; nil: not set.
    var takeoverAfter: Int?
    var primaryStartTimeout: Int?
    var failsafe = Failsafe.off
    var archive = Archive.none
    var hasProfile: Bool

    init(_ choice: ClusterChoice, for fault: Fault) {
        cluster = choice.kind
        synchronousMode = choice.synchronousMode
        // A small disk has no room for the profile's WAL, and the hanging archive has a command of its own.
        hasProfile = choice.hasProfile && fault.setting != .smallDisk && fault.setting != .archive
        if cluster == .playbook { takePlaybook(without: fault.omission?.feature) }
        if cluster == .default, fault.omission?.feature != .synchronousMode {
            synchronousMode = synchronousMode ?? "quorum"
        }
        if hasProfile { archive = .pgBackRest }
        switch fault.setting {
        case .takeover:
            synchronousMode = synchronousMode ?? "quorum"
            takeoverAfter = takeoverAfter ?? 1
        case .stallDiskQuorum: synchronousMode = synchronousMode ?? "quorum"
        case .stallStandby: synchronousMode = "true"
        case .failsafe: failsafe = .on
        case .majority: failsafe = .majority
        case .archive: archive = .hanging
        default: break
        }
    }

    private mutating func takePlaybook(without omitted: Fault.Feature?) {
        if omitted != .synchronousMode { synchronousMode = synchronousMode ?? Playbook.synchronousMode }
        if omitted != .failsafeMode, Playbook.hasFailsafe { failsafe = .on }
        archive = .builtIn
        guard isSynchronous else { return }
        primaryStartTimeout = Playbook.primaryStartTimeout
        if omitted != .takeover { takeoverAfter = Playbook.takeoverAfter }
    }

    /// Then no acknowledged write may be lost.
    var isSynchronous: Bool { synchronousMode != nil }

    func apply(to plan: inout ClusterPlan) {
        plan.synchronousMode = synchronousMode ?? "false"
        plan.usesDefaults = cluster == .default
        // `failsafe_majority` turns the mode on by itself, but the playbook would have set both.
        plan.hasFailsafe = failsafe == .on || (failsafe == .majority && cluster == .playbook)
        if failsafe == .majority { plan.dynamicLines.append("    failsafe_majority: true") }
        if let takeoverAfter { plan.dynamicLines.append("    takeover_after: \(takeoverAfter)s") }
        if let primaryStartTimeout { plan.dynamicLines.append("    primary_start_timeout: \(primaryStartTimeout)") }
        plan.hasProfile = hasProfile
        plan.archives = archive == .hanging
        plan.hasBuiltInArchive = archive == .builtIn
    }

    private var values: [(name: String, value: String)] {
        [
            ("cluster", cluster.rawValue), ("synchronous_mode", synchronousMode ?? "off"),
            ("takeover_after", takeoverAfter.map { "\($0)s" } ?? "unset"),
            ("primary_start_timeout", primaryStartTimeout.map { "\($0)" } ?? "unset"), ("failsafe", failsafe.rawValue),
            ("archive", archive.rawValue), ("profile", hasProfile ? "production" : "plain"),
        ]
    }

    var text: String { values.map { "\($0.name) \($0.value)" }.joined(separator: ", ") }

    var json: JSONValue {
        var object = JSONObject()
        for (name, value) in values { object[name] = .string(value) }
        return .object(object)
    }
}
