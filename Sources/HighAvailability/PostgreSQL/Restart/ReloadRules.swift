import ClusterModel

/// New settings for the running PostgreSQL.
///
/// Only jobs write PostgreSQL's configuration files, and there is one job at a time. So a reload never writes them at
/// the same time as a start or a change of upstream, and a change that comes during a job is applied after it.
enum ReloadRules {
    static func reload(_ world: World) -> Verdict? {
        guard world.server.needsReload, world.isServerUp, world.job == nil,
            world.promotion.phase == .none, world.handover == nil, world.migration == nil,
            let role = world.sample == nil ? silentRole(world) : role(world)
        else { return nil }
        // A new leader comes first, unless none can be found.
        let election = world.election.began.map { $0 + world.settings.ttl }
        if let later = world.later(world.server.nextReloadAt, election) { return later }
        return Verdict(
            "reload.begin", .action, "reloading PostgreSQL, because its settings have changed", [],
            .startJob(.reload(role)))
    }

    private static func role(_ world: World) -> StartRole? {
        if world.isRunningPrimary { return .primary(world.term?.fence ?? .none) }
        // It is promoted first.
        if world.term != nil, !world.isStandbyCluster { return nil }
        return standby(world)
    }

    /// The files also say what to stream from. Without knowing that, this member would stop to stream.
    private static func standby(_ world: World) -> StartRole? {
        if let upstream = world.server.receiving.upstream { return .standby(upstream) }
        return world.wantedUpstream.map { .standby($0) }
    }

    /// How many times in a row PostgreSQL has to refuse the agent, or not to answer, before its files are written all the
    /// same.
    private static let patience = 3

    /// The role of a server that does not answer the agent; nil if it is not known. PostgreSQL may refuse the agent's login
    /// because of the very settings that are to be replaced.
    private static func silentRole(_ world: World) -> StartRole? {
        guard world.server.samples.failures >= patience else { return nil }
        // Whoever runs while another member leads is a standby, or is about to be stopped.
        if !world.server.mayAcknowledge || world.isLedByOther { return standby(world) }
        guard let term = world.term, !world.isStandbyCluster else { return nil }
        // The files also say for which standbys commits wait. Of a server that an earlier instance of the agent has started,
        // only the server itself can tell that.
        guard world.server.isJustStarted || !world.settings.synchronous.isOn else { return nil }
        return .primary(term.fence)
    }
}
