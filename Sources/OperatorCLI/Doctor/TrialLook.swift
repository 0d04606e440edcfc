import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import FailoverTrials
import HighAvailability
import PluginInterfaces
import PostgresControl

/// The results of the trials that `doctor` makes for this member.
struct TrialFacts: Hashable, Sendable {
    var failures: [FailedTrial] = []
    /// What this host provides differently than the databases expect.
    var mismatches: [String] = []
    /// What could not be checked, each with the reason.
    var omissions: [String] = []
    /// The trials that could not be made now.
    var undecided: [String] = []
}

/// Makes the agent's trials now, whatever the agent has found before.
enum TrialLook {
    /// Nil if the configuration is not usable.
    static func facts(_ facts: DoctorFacts, plugins: PluginRegistry) async -> TrialFacts? {
        guard let settings = facts.settings, let host = facts.host, !facts.complaints.containsError else { return nil }
        let (effective, _) = ConfigurationLoader.effective(
            local: settings, dynamic: facts.store?.dynamic ?? DynamicSettings(), allPeersOurs: true,
            majorVersion: host.serverVersion)
        var layout = HostLook.layout(settings)
        layout.database = effective.postgresql.database
        layout.rewind = settings.postgresql.authentication.rewind.map {
            HostLook.login($0, default: "rewind_user", effective.postgresql)
        }
        if let passfile = settings.postgresql.pgpass { layout.passfile = passfile }
        // A client that cannot be created has been reported with the members.
        let api = try? RESTClusterAPI(ControlConfiguration(node: settings.tree))
        let view = facts.store?.view
        let peers = (view?.members ?? []).filter {
            $0.name != settings.name && facts.store?.responding.contains($0.name) == true
        }
        var subject = TrialSubject(effective, layout: layout, plugins: plugins, view: view, peers: peers) {
            method, url, path in
            switch await api?.call(
                method, base: url, path: path, body: method == "GET" ? nil : [:], within: .seconds(5))
            {
            case .answer(let answer)?: .success((answer.status, answer.body))
            case .unreachable(let reason)?: .failure(PluginFailure(reason))
            case nil: .failure(PluginFailure("the section ctl is not usable"))
            }
        }
        subject.isCommand = true
        // With peer authentication, root is refused although the agent is not.
        if host.account != 0 { subject.loginRefusal = host.loginRefusal }
        var result = TrialFacts()
        if host.admitsLogin {
            var server = HostLook.operations(settings)
            server.layout.rewind = layout.rewind
            do throws(PostgresError) {
                subject.server = try await server.survey(within: .seconds(10))
            } catch {
                result.omissions.append("the server's commands, libraries and certificates: \(error)")
            }
            do throws(PostgresError) {
                result.mismatches = try await server.mismatches(within: .seconds(60)).texts
            } catch {
                result.omissions.append("the databases' collations and extensions: \(error)")
            }
        }
        let memory = await Trials.run(subject, TrialMemory(confirmsDoubts: false)).memory
        result.failures = memory.failures
        result.undecided = memory.undecided
        if !peers.contains(where: { $0.state == .running }) { result.undecided.append("the logins on other members") }
        if !host.admitsLogin { result.undecided.append("what only the local server knows") }
        await api?.close()
        return result
    }
}

extension DoctorRules {
    /// - Parameter known: the other results. The agent may have found the same.
    static func trials(_ facts: TrialFacts, of name: String, isLeader: Bool, known: [DoctorFinding]) -> [DoctorFinding]
    {
        func isNew(_ text: String) -> Bool { !known.contains { $0.text.contains(text) } }
        var found = facts.omissions.map(omission)
        found += facts.failures.map { DoctorFinding(.failover, .warning, "\(name): \($0.text)", remedy: $0.remedy) }
        found += facts.mismatches.filter(isNew).map {
            DoctorFinding(
                .replicas, .warning, "On \(name), \($0)", remedy: ClusterReport.remedy(for: $0, isLeader: isLeader))
        }
        guard facts.failures.isEmpty, facts.omissions.isEmpty else { return found.filter { isNew($0.text) } }
        let rest =
            facts.undecided.isEmpty
            ? "" : ", except that these cannot be tried now: \(facts.undecided.joined(separator: "; "))"
        let text = "the trials of \(name)'s logins, programs, scripts and files have passed\(rest)"
        return found + [DoctorFinding(.failover, .fine, text)]
    }

    static func omission(_ text: String) -> DoctorFinding {
        DoctorFinding(
            .configuration, .warning, "cannot check \(text)", remedy: "remove the cause, and run this command again")
    }
}
