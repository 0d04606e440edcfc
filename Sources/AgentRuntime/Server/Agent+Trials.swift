import AgentConfiguration
import ClusterModel
import FailoverTrials
import HighAvailability
import LeaseGuard
import Logging
import PeerClient
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// What the agent's trials have found, and when the next round is due.
struct TrialRounds {
    private(set) var memory = TrialMemory(confirmsDoubts: true)
    private(set) var failures: [FailedTrial] = []
    /// Changes with all by which the server admits the other members.
    private(set) var admission: String?
    /// How often an operator has reloaded the agent.
    private(set) var reloads = 0
    /// The last survey of the local server, and its last refusal of the superuser's login.
    var server: ServerSurvey?
    /// A hash of all that this survey depended on, and when it was taken; nil if the last one has failed.
    var surveyed: (circumstances: Int, at: Instant)?
    private(set) var refusal: (error: PostgresError, at: Instant)?
    private var isRunning = false
    private var nextAt = Instant.distantPast
    /// The members and their roles, and the server's configuration, at the last sample.
    private var cluster: [String] = []
    private var configurationTime: String?

    /// After a reload, all trials are repeated, also the refused logins.
    mutating func noteReload() {
        reloads += 1
        memory = TrialMemory(confirmsDoubts: true)
        refusal = nil
        surveyed = nil
        nextAt = .distantPast
    }

    /// A new session costs an idle server more than all else that the agent does in a minute. Only the login itself, as with LDAP,
    /// and the time can fail a trial while the circumstances stay the same.
    func needsSurvey(given circumstances: Int, at now: Instant) -> Bool {
        guard let surveyed, failures.isEmpty else { return true }
        return surveyed.circumstances != circumstances || now - surveyed.at >= TrialMemory.interval * 4.5
    }

    /// Takes an error of the local server.
    mutating func note(_ error: PostgresError, at now: Instant) {
        if error.isOfLogin, error.isRefusedLogin { refusal = (error, now) }
    }

    /// Whether a round begins now. After a change of the members, it waits until the cluster has settled.
    mutating func begin(_ view: ClusterView, configurationTime: String?, at now: Instant) -> Bool {
        let cluster = [view.leader?.name ?? ""] + view.members.flatMap { [$0.name, $0.stateText, $0.connURL ?? ""] }
        if cluster != self.cluster {
            nextAt = now + TrialMemory.settling
        } else if configurationTime != self.configurationTime {
            nextAt = min(nextAt, now + TrialMemory.settling)
        }
        self.cluster = cluster
        self.configurationTime = configurationTime
        guard !isRunning, now >= nextAt, view.leader != nil else { return false }
        isRunning = true
        nextAt = now + TrialMemory.interval
        return true
    }

    /// - Parameter reloads: as of the round's beginning.
    mutating func end(with trials: Trials, after reloads: Int, at now: Instant) {
        isRunning = false
        guard reloads == self.reloads else { return }
        memory = trials.memory
        failures = memory.failures
        admission = trials.admission.map { String($0, radix: 36) }
        if memory.hasDoubts { nextAt = min(nextAt, now + TrialMemory.settling) }
    }
}

extension Agent {
    /// Tries in the background what only a failover, a rewind, a new copy or a restore would use, as far as that is due.
    func makeTrials(after sample: PostgresSample, configurationTime: String?) {
        guard let view = status.view, status.storeSilentSince == nil, status.job == nil, status.handover == nil,
            trials.begin(view, configurationTime: configurationTime, at: SystemClock.now())
        else { return }
        var configuration = inForce.effective
        // A migration changes the store without a reload.
        configuration.local.store = local.store
        var subject = TrialSubject(
            configuration, layout: inForce.layout, plugins: setup.registry, view: view,
            peers: view.members.filter { $0.name != local.name }
        ) { [peers] method, url, path in
            await peers.call(
                method: method, base: url, path: path, body: method == "GET" ? nil : [:], within: .seconds(5)
            )
            .mapError { PluginFailure($0.description) }
        }
        subject.guardProgram = link.executable
        let (memory, reloads) = (trials.memory, trials.reloads)
        Task { [subject] in
            var subject = subject
            await surveyServer(after: sample, configurationTime: configurationTime)
            subject.server = trials.server
            subject.loginRefusal = isLoginRefused && lockout == nil ? trials.refusal?.error : nil
            let made = await Trials.run(subject, memory)
            let before = trials.failures
            trials.end(with: made, after: reloads, at: SystemClock.now())
            for failure in trials.failures where !before.contains(failure) {
                logger.warning("\(failure.text); \(failure.remedy)")
            }
            if trials.failures.isEmpty, !before.isEmpty { logger.info("all trials pass again") }
            yield(.wake)
        }
    }

    /// Whether the local server has refused the superuser's login, and no health check has succeeded with it since.
    var isLoginRefused: Bool {
        trials.refusal.map { refusal in refusal.at > health.withLock { $0.loginPassedAt } } ?? false
    }

    /// Whether the leader has refused a new password for replication. The trials notice when that may have changed.
    var awaitsReplicationPassword: Bool {
        guard !inForce.layout.replication.older.isEmpty, status.sample != nil else { return false }
        return status.view?.leader.map { trials.memory.isReplicationRefused(by: $0.name) } ?? false
    }

    /// If this fails, the trials go by the last survey.
    private func surveyServer(after sample: PostgresSample, configurationTime: String?) async {
        if isLoginRefused { return }
        let layout = inForce.layout
        let paths = [layout.dataDirectory + "/postgresql.auto.conf"] + (trials.server?.configurationFiles ?? [])
        let files = await blocking { paths.map { Files.facts($0) } }
        // The catalogs change only with the WAL.
        let circumstances =
            ([
                sample.postmasterStartTime, sample.writeLSN, sample.replayLSN, sample.senders.count, sample.slots,
                configurationTime, files,
            ] as [AnyHashable]).hashValue
        let began = SystemClock.now()
        guard trials.needsSurvey(given: circumstances, at: began) else { return }
        trials.surveyed = nil
        do throws(PostgresError) {
            trials.server = try await PostgresOperations(layout: layout, logger: logger).survey(within: .seconds(10))
            trials.surveyed = (circumstances, began)
        } catch {
            logger.debug("cannot read the server's settings for the trials: \(error)")
            trials.note(error, at: SystemClock.now())
        }
    }
}
