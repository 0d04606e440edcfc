import AgentConfiguration
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The server from which a standby streams: another member, or a remote cluster.
extension JobRunner {
    func standbySettings(_ upstream: UpstreamTarget?) throws(PostgresError) -> StandbySettings {
        var settings = try settings(of: upstream)
        settings.leftOut = Set(inputs.leftOut.map(\.rawValue))
        settings.bypassesArchive = inputs.bypassesArchive
        settings.suspendsArchiveDelay = inputs.suspendsArchiveDelay
        settings.hiddenWALList = state.path + "/" + StateDirectory.List.hiddenWAL.rawValue
        return settings
    }

    private func settings(of upstream: UpstreamTarget?) throws(PostgresError) -> StandbySettings {
        let section = inForce.effective.standbyCluster
        if upstream == nil, !inputs.trustsRemoteArchive { return StandbySettings(upstream: nil) }
        var settings = StandbySettings(
            upstream: nil, restoreCommand: section?.restoreCommand,
            archiveCleanupCommand: section?.archiveCleanupCommand)
        guard let upstream else { return settings }
        settings.slotName = upstream.slot
        settings.applicationName = upstream.login
        guard let remote = upstream.remote else {
            settings.upstream = try endpoint(upstream)
            return settings
        }
        settings.isStandbyLeader = true
        settings.applicationName =
            section?.applicationName ?? StandbyLogin.standbyLeader(layout.memberName, scope: setup.settings.scope)
        // Only the leader replays later. The others get from it what it has replayed or not, and replay it at once.
        settings.recoveryMinApplyDelay = section?.recoveryMinApplyDelay
        if let first = remote.servers.first {
            settings.upstream = ServerEndpoint(host: first.host, port: first.port)
            if remote.servers.count > 1 {
                settings.upstream?.host = remote.servers.map(\.host).joined(separator: ",")
                settings.upstream?.ports = remote.servers.map { String($0.port) }.joined(separator: ",")
                settings.requiresWritableUpstream = !remote.acceptsStandby
            }
        }
        return settings
    }

    /// The command with which a standby gets WAL from the archive.
    var restoreCommand: String? {
        inForce.effective.standbyCluster?.restoreCommand ?? layout.restoreCommand?.value
    }

    /// Another member's server.
    func endpoint(_ target: UpstreamTarget) throws(PostgresError) -> ServerEndpoint {
        guard let endpoint = ServerEndpoint(url: target.connURL) else {
            throw PostgresError(
                .malformed, "members/\(target.name): conn_url '\(target.connURL)' is not postgres://host:port/database")
        }
        return endpoint
    }

    /// Asks a server for its state. Of a remote cluster with several hosts, it is the primary, or else the first one that
    /// answers.
    func inspect(
        _ target: UpstreamTarget, within time: Duration
    ) async throws(PostgresError) -> (endpoint: ServerEndpoint, facts: RemoteServer.Facts) {
        let endpoints: [ServerEndpoint] =
            if let remote = target.remote {
                remote.servers.map { ServerEndpoint(host: $0.host, port: $0.port) }
            } else {
                [try endpoint(target)]
            }
        var standby: (endpoint: ServerEndpoint, facts: RemoteServer.Facts)?
        var failure = PostgresError(.unreachable, "\(target.name) has no host")
        for endpoint in endpoints {
            do throws(PostgresError) {
                let facts = try await RemoteServer(endpoint: endpoint, layout: layout).inspect(within: time)
                if facts.isInRecovery != true { return (endpoint, facts) }
                if standby == nil { standby = (endpoint, facts) }
            } catch {
                failure = error
            }
        }
        guard let standby else { throw failure }
        return standby
    }

    /// Whether the stopped data is proved to have other WAL than a primary on the same timeline.
    func stoppedStandbyDiffers(from target: UpstreamTarget) async -> Bool {
        let directory = layout.dataDirectory
        let limit = Duration.seconds(3)
        // The control file of a base backup does not say how far its pages go.
        guard let control = try? await ControlFile.load(dataDirectory: directory)?.data,
            [.shutDownInRecovery, .inArchiveRecovery].contains(control.state),
            await !blocking({ Files.exists(directory + "/backup_label") })
        else { return false }
        let differs = await cancelling(after: limit) {
            guard let (endpoint, facts) = try? await inspect(target, within: limit / 2), facts.isInRecovery == false
            else { return false }
            return await RemoteServer(endpoint: endpoint, layout: layout).hasOtherWAL(
                thanReplayed: control.minimumRecoveryEnd, on: control.minimumRecoveryTimeline, facts, within: limit)
        }
        return differs == true
    }

    /// Why nothing can be streamed from a server.
    ///
    /// - Parameter position: where the standby is; nil if the WAL does not matter.
    func examine(_ target: UpstreamTarget, from position: LSN?) async -> UpstreamAnswer {
        do throws(PostgresError) {
            let (endpoint, facts) = try await inspect(target, within: .seconds(3))
            var answer = UpstreamFacts(
                systemIdentifier: facts.systemIdentifier, timeline: facts.timeline, position: facts.position,
                isInRecovery: facts.isInRecovery, history: TimelineHistory(facts.ancestry))
            let server = RemoteServer(endpoint: endpoint, layout: layout)
            if target.remote != nil {
                answer.startTime = await server.startTime(within: .seconds(3))
                answer.apiURL = try await server.apiURL(within: .seconds(3))
            }
            if let position, position < facts.position {
                answer.hasWAL = await server.hasWAL(from: position, within: .seconds(3))
                if let timeline = inputs.standbyTimeline,
                    await server.canSend(from: position, on: timeline, of: facts.ancestry, within: .seconds(3)) == false
                {
                    answer.hasWAL = false
                }
            }
            if position != nil, answer.hasWAL != false, let replayed = inputs.replayed,
                let timeline = inputs.standbyTimeline
            {
                answer.hasOtherWAL = await server.hasOtherWAL(
                    thanReplayed: replayed, on: timeline, facts, within: .seconds(5))
                if await server.lacksOnlyPadding(ofReplayed: replayed, on: timeline, facts) {
                    answer.position = replayed
                }
            }
            if position != nil, inputs.streamsNothing {
                let log = LogMark(dataDirectory: layout.dataDirectory, output: logFile)
                answer.receiverError =
                    await blocking(within: .seconds(1)) { LogTail.receiverError(in: log.lines()) } ?? nil
            }
            return .facts(answer)
        } catch {
            switch error.kind {
            case .notAccepting, .notAuthorized, .statementFailed, .malformed, .refused:
                return .refuses(error.description)
            case .unreachable, .timedOut, .connectionLost, .cancelled, .file, .program:
                return .silent(error.description, isDown: error.isConnectionRefused)
            }
        }
    }
}

extension UpstreamTarget {
    /// The files do not have the member's name.
    init(written: WrittenUpstream) {
        self.init(name: "\(written.address)", connURL: "postgres://\(written.address)/postgres", slot: written.slot)
        login = written.login
    }
}

extension TimelineHistory {
    init(_ ancestry: TimelineAncestry) {
        self.init(
            rows: ancestry.steps.map { Row(timeline: $0.timeline, switchLSN: $0.switchpoint, reason: $0.reason) },
            timeline: ancestry.timeline)
    }
}
