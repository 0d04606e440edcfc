import AgentConfiguration
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The connections to each server from which this member may have to stream, be rewound or be copied, and to the other agents.
extension Trials {
    /// A server that this member may have to log in to.
    private struct Source {
        var name: String
        var endpoint: ServerEndpoint
        /// Nil for a server of the cluster that this one follows.
        var member: Member?
        /// Changes when a login that was refused there may succeed.
        var circumstances: [String?] = []
        /// Whether `pg_hba.conf` is the one that it would have as the leader.
        var hasLeadersRules = true
    }

    mutating func tryMembers() async {
        let leaderName = subject.view?.leader?.name
        var sources: [Source] = []
        let peers = subject.peers.filter { $0.state == .running }
        for peer in peers.filter({ $0.name == leaderName }) + peers.filter({ $0.name != leaderName }) {
            guard let report = await ask(peer) else { continue }
            let isLeader = peer.name == leaderName
            if isLeader { leader = report.details }
            guard report.state == .running, isLeader || !peer.tags.isNoFailover,
                let endpoint = peer.connURL.flatMap(ServerEndpoint.init(url:))
            else { continue }
            let hasRulesByRole = report.details?.hasRulesByRole ?? subject.postgresql.hasRulesByRole
            sources.append(
                Source(
                    name: peer.name, endpoint: endpoint, member: peer,
                    circumstances: [report.serverStart, report.details?.admission],
                    hasLeadersRules: isLeader || !hasRulesByRole))
        }
        // The standby leader uses that cluster all the time.
        if !subject.isLeader, subject.mayLead {
            sources += (subject.remote?.servers ?? []).map { server in
                Source(
                    name: "\(server.host):\(server.port)",
                    endpoint: ServerEndpoint(host: server.host, port: server.port))
            }
        }
        await tryLogins(.replication, at: sources)
        // A standby cluster is rewound from the other cluster only after a change of sites.
        if subject.postgresql.usesPgRewind { await tryLogins(.rewind, at: sources.filter { $0.member != nil }) }
    }

    // MARK: The REST API

    /// Asks a member for its status, and tries the credentials for its API. Nil if it does not respond.
    private mutating func ask(_ peer: Member) async -> MemberReport? {
        guard let url = peer.apiURL else { return nil }
        let name = peer.name
        let report: MemberReport
        switch await subject.call("GET", url, "/patroni?details=true") {
        case .success(let answer):
            report = MemberReport((try? JSONValue.parse(answer.body))?.object ?? JSONObject(), name: name)
        case .failure(let reason):
            let failure = FailedTrial(
                "the REST API of \(name) is unreachable from this member, so an election or a switchover may go without it: \(reason)",
                remedy:
                    "check restapi.connect_address on \(name), the firewall between the hosts, and the certificates",
                peer: name)
            await attempt("status of \(name)", given: SystemClock.now()) { .doubtful([failure]) }
            return nil
        }
        let dynamic = subject.configuration.dynamic
        let isNeededByAgent = dynamic.failsafeMode || dynamic.takeoverAfter ?? .zero > .zero
        guard isNeededByAgent || subject.isCommand else { return report }
        let control = subject.configuration.local.control
        let certificate = await blocking(within: Self.hostPatience) {
            control.certificateFile.flatMap { Files.facts($0) }
        }
        await attempt(
            "the credentials for \(name)", given: url, control.authentication, certificate,
            report.json[Member.ownField]?["instance"],
            report.details?.reloads
        ) { [subject] in
            // Both Matriarch and Patroni check the credentials first, and then reject the empty request.
            guard case .success(let answer) = await subject.call("POST", url, "/failsafe") else { return .unknown }
            // An allowlist may admit only the operators' hosts on purpose.
            guard answer.status == 401 || answer.status == 403 && isNeededByAgent else { return .found([]) }
            let effect =
                isNeededByAgent ? "failsafe mode and takeovers do not work" : "commands such as switchover fail"
            let remedy =
                answer.status == 401
                ? "give restapi.authentication and ctl.authentication the same values on all members, and reload the agents"
                : "add this host to restapi.allowlist on \(name), or set ctl.certfile here if it requires a certificate"
            let text =
                "the REST API of \(name) rejects this member's requests (\(answer.body.prefix(60))), so \(effect)"
            return .refused([FailedTrial(text, remedy: remedy, peer: name)], isOfCredentials: true)
        }
        return report
    }

    // MARK: PostgreSQL

    private enum Purpose: String {
        case replication, rewind
    }

    /// Ends at the first server that rejects the credentials, because the others would count the same failure again.
    private mutating func tryLogins(_ purpose: Purpose, at sources: [Source]) async {
        var login = purpose == .replication ? subject.layout.replication : subject.layout.rewindLogin
        login.older = []
        let paths = login.options.map(\.value).filter { $0.hasPrefix("/") }
        let files = await blocking(within: Self.hostPatience) { paths.map { Files.facts($0) } }
        for source in sources {
            let outcome = await attempt(
                "the \(purpose) login on \(source.name)", given: login, files, source.endpoint, source.circumstances,
                source.hasLeadersRules, subject.server?.roles
            ) { [subject, login] in
                let server = RemoteServer(endpoint: source.endpoint, layout: subject.layout)
                do throws(PostgresError) {
                    return purpose == .replication
                        ? try await Self.replicate(from: server, source, subject)
                        : try await Self.rewind(from: server, subject)
                } catch {
                    return Self.outcome(of: error, purpose, as: login.user, at: source, subject)
                }
            }
            if case .refused(_, isOfCredentials: true) = outcome { return }
        }
    }

    private static func replicate(
        from server: RemoteServer, _ source: Source, _ subject: TrialSubject
    ) async throws(PostgresError) -> TrialOutcome {
        let found = try await server.tryReplication(within: patience)
        guard let member = source.member else { return .found([]) }
        let other = subject.view?.members.first { $0.apiURL == found.apiURL && $0.apiURL != member.apiURL }
        let isForeign = subject.view?.systemIdentifier.map { $0 != found.systemIdentifier } ?? false
        guard isForeign || found.apiURL != nil && other != nil else { return .found([]) }
        return .doubtful([
            FailedTrial(
                "the address of \(source.name) leads to \(isForeign ? "another cluster" : other?.name ?? ""), so this member "
                    + "could not follow \(source.name)",
                remedy: "correct postgresql.connect_address on \(source.name), and reload its agent", peer: source.name)
        ])
    }

    private static func rewind(
        from server: RemoteServer, _ subject: TrialSubject
    ) async throws(PostgresError) -> TrialOutcome {
        let grants = try await server.tryRewind(within: patience)
        if grants.isEmpty { return .found([]) }
        return .found([
            FailedTrial(
                "the role \(subject.layout.rewindLogin.user) lacks privileges that pg_rewind needs, so this member may need a "
                    + "new base backup after a failover",
                remedy:
                    "on the primary, in the database \(subject.layout.database), run `\(grants.joined(separator: "; "))`"
            )
        ])
    }

    private static func outcome(
        of error: PostgresError, _ purpose: Purpose, as role: String, at source: Source, _ subject: TrialSubject
    ) -> TrialOutcome {
        let name = source.name
        func failure(_ what: String, _ remedy: String) -> [FailedTrial] {
            let effect =
                purpose == .replication
                ? "this member could not stream or be copied from it" : "pg_rewind could not rewind this member from it"
            let text = "\(what), so \(effect): \(error.reason.prefix(300))"
            return [FailedTrial(text, remedy: remedy, peer: source.member?.name)]
        }
        let refusal = "the \(purpose) login of \(role) on \(name) fails"
        if error.lacksConnection {
            return .doubtful(
                failure(refusal, "raise that limit of connections, or end the sessions that are not needed"))
        }
        if error.kind == .notAccepting || error.kind == .cancelled || error.isTemporary { return .unknown }
        guard error.kind == .notAuthorized else {
            // The other login would report the same.
            if purpose == .rewind, error.kind == .unreachable || error.kind == .timedOut { return .unknown }
            let remedy =
                "check postgresql.listen and postgresql.connect_address there, and the firewall between the hosts"
            return .doubtful(failure("PostgreSQL on \(name) is unreachable", remedy))
        }
        let database = purpose == .replication ? "replication" : subject.layout.database
        let setting =
            "postgresql.authentication.\(purpose == .rewind && subject.layout.rewind == nil ? "superuser" : purpose.rawValue)"
        // The file's name is the same in every language.
        let isOfRules = !error.isOfPassword && error.message.contains("pg_hba.conf")
        if isOfRules, !source.hasLeadersRules { return .refused([], isOfCredentials: false) }
        let isOfCredentials = error.isOfPassword || !isOfRules && error.sqlState?.hasPrefix("28") == true
        let remedy =
            if isOfRules {
                "admit the role \(role) from this host to the database \(database) in pg_hba.conf on \(name), or in "
                    + "postgresql.pg_hba if that is set"
            } else if isOfCredentials {
                "correct \(setting) on this member, or the role on the primary"
            } else if error.sqlState == "42501" {
                "on the primary, give the role \(role) the \(purpose == .rewind ? "privilege CONNECT on the database \(database)" : "attribute REPLICATION")"
            } else if error.sqlState == nil {
                "check the certificate of PostgreSQL on \(name), and the TLS options in \(setting) on this member"
            } else {
                "see PostgreSQL's log on \(name), and remove the cause"
            }
        return .refused(failure(refusal, remedy + "; then run `matriarch reload`"), isOfCredentials: isOfCredentials)
    }
}
