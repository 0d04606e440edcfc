import AgentConfiguration
import ClusterModel
import HighAvailability
import LeaseGuard
import Logging
import PostgresControl
import SystemServices

/// What has to be known before a job writes PostgreSQL's files.
extension JobRunner {
    /// This runner, with the parameters judged by the installed PostgreSQL, and with the login that the leader accepts.
    ///
    /// Nearly always everything is known already, so that a failover does not wait.
    func prepared(for job: Job) async -> JobRunner {
        switch job {
        case .promote, .prePromote, .stop, .demote, .discardBootstrap, .checkRestore, .installRestore: return self
        default: break
        }
        var runner = self
        switch job {
        case .start(.standby), .restart(.standby):
            guard inputs.strayTimeline == nil, let foreignTimeline = inputs.foreignTimeline,
                !inputs.leftOut.contains(.restore),
                await hasArchived(foreignTimeline, within: .seconds(3)) == true
            else { break }
            logger.warning(
                "not following timeline \(foreignTimeline) in the archive, which the cluster has not reached")
            runner.inputs.strayTimeline = foreignTimeline
            foundStray(foreignTimeline)
        default: break
        }
        if let judge, catalog != nil {
            var isStart = false
            switch job {
            case .start, .restart: isStart = true
            default: break
            }
            var (judged, failure) = await judge.judge(layout.configuredParameters, again: isStart)
            if !isStart { judged.postpone(await parametersUnknownToRunningServer()) }
            if let failure { logger.warning("PostgreSQL's parameters are checked only in part: \(failure)") }
            runner.catalog?.judged = judged
        }
        if !layout.replication.older.isEmpty, let leader = inputs.leader, let login = await acceptedLogin(at: leader) {
            runner.inForce.layout.replication = login
        }
        return runner
    }

    /// After the installation of a newer minor release. One unknown name in its files makes a server ignore every reload.
    private func parametersUnknownToRunningServer() async -> Set<String> {
        guard let process = link.client?.latestStatus.postmaster else { return [] }
        let isOutdated = await blocking(within: .seconds(1)) { [layout] in
            var comparison = ProgramComparison()
            return layout.programPath("postgres").map { comparison.differs(process: process, from: $0) } ?? false
        }
        guard isOutdated == true else { return [] }
        let names = layout.configuredParameters.map(\.name)
        return
            (try? await PostgresOperations(layout: layout, logger: logger).unknownParameters(
                among: names, within: .seconds(1))) ?? []
    }

    /// The configured replication login or an older one; nil if the server does not answer, or refuses all.
    ///
    /// libpq's password file has one password for each role, and a standby does not try another one.
    private func acceptedLogin(at leader: UpstreamTarget) async -> RoleLogin? {
        guard leader.name != setup.settings.name else { return nil }
        guard let server = try? endpoint(leader) else { return nil }
        let target = ConnectionTarget(server, of: layout, isReplication: true)
        return try? await PostgresConnection.with(target, within: .seconds(1)) { $0.login }
    }

    /// Brings the password file up to date: another program may have replaced it, and an upstream may accept another
    /// password by now.
    ///
    /// - Parameter upstream: the server that is to accept the password; nil if there is none.
    func renewPassfile(for upstream: UpstreamTarget?) async {
        var runner = self
        if !layout.replication.older.isEmpty {
            guard let upstream, upstream.remote == nil, let login = await acceptedLogin(at: upstream) else { return }
            runner.inForce.layout.replication = login
        }
        do throws(PostgresError) {
            try await runner.writePassfile()
        } catch {
            logger.warning("\(error)")
        }
    }
}
