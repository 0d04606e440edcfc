package import ClusterModel

/// Which health checks are under way, and which have not succeeded since when. The runtime and the simulator keep it.
package struct HealthLedger: Sendable {
    package enum Check: Hashable, Sendable {
        case connection
        case session
        case login
        case activity
        case disk(String)
    }

    /// When each check that is under way began.
    private var pending: [Check: Instant] = [:]
    private var failed: [Check: HealthReport.Finding] = [:]
    /// The directories that are checked, and whether each holds the WAL.
    private var disks: [String: Bool] = [:]
    /// The postmaster that the results are about; nil while only the disks are checked.
    private var server: Int32?
    private var serverSince = Instant.distantPast
    /// Whether this postmaster has ever answered the check's connection, and the agent's session. If only the session works, the
    /// check itself may be at fault.
    private var hasAnswered = (connection: false, session: false)
    private var flushed: LSN?
    private var flushedAt = Instant.distantPast
    private var advancedAt = Instant.distantPast
    private var activity: ServerActivity?
    private var busyAt = Instant.distantPast
    private var recoveredAt = Instant.distantPast
    /// Since when each session that waits for a disk has not run.
    private var waitingSince: [Int32: Instant] = [:]
    private var schedule = CheckSchedule()

    package init() {}

    /// Sets what is checked from now on. A disk whose writes fail stays, because it may have vanished from the list for that.
    package mutating func watch(
        server: Int32?, disks: [String: Bool]?, every interval: Duration = .milliseconds(250), at now: Instant
    ) {
        schedule.interval = interval
        if server != self.server {
            self.server = server
            serverSince = now
            hasAnswered = (false, false)
            activity = nil
            failed[.connection] = nil
            failed[.session] = nil
            failed[.login] = nil
            flushedAt = .distantPast
            waitingSince = [:]
            schedule.restart(at: now)
            // The last position still counts while a primary that has crashed is down.
            if server != nil {
                flushed = nil
                advancedAt = .distantPast
            }
        }
        let failing = self.disks.filter { failed[.disk($0.key)] != nil || pending[.disk($0.key)] != nil }
        self.disks = disks?.merging(failing) { new, _ in new } ?? [:]
        failed = failed.filter { check, _ in
            if case .disk(let path) = check { self.disks[path] != nil } else { true }
        }
    }

    /// Whether no client has used the server lately, and all checks succeed.
    package var isIdle: Bool { schedule.isIdle && failed.isEmpty }

    /// When the next check of an idle server is due. Nil if the server is not idle, or a check is under way.
    package var restsUntil: Instant? {
        guard isIdle, pending.isEmpty else { return nil }
        return ([.connection, .session, .login] + disks.keys.map(Check.disk)).map(schedule.dueAt).min()
    }

    /// Begins the checks that are due and not under way, and returns them.
    ///
    /// - Parameter isSuspect: whether another query of the agent has failed.
    package mutating func begin(at now: Instant, isSuspect: Bool = false) -> [Check] {
        let isFailing = !report(at: now).findings.isEmpty
        let isOverdue = pending[.session].map { now - $0 >= HealthReport.patience } ?? false
        if isFailing || isSuspect || isOverdue { schedule.alert() }
        var due = disks.keys.map(Check.disk)
        if server != nil {
            due += [.connection, .session]
            if failed[.session] == nil { due.append(.login) }
            if isFailing { due.append(.activity) }
        }
        due = due.filter { check in
            let isUrgent = failed[check] != nil || check == .activity || check == .session && (isFailing || isSuspect)
            return pending[check] == nil && (isUrgent || now >= schedule.dueAt(check))
        }
        for check in due {
            pending[check] = now
            schedule.begin(check, at: now)
        }
        return due
    }

    // MARK: - Results

    /// Returns when the check began; nil if it was about an earlier server.
    private mutating func end(_ check: Check, at now: Instant) -> Instant? {
        guard let began = pending.removeValue(forKey: check) else { return nil }
        schedule.end(check, began: began, at: now)
        if case .disk(let path) = check { return disks[path] == nil ? nil : began }
        return server != nil && began >= serverSince ? began : nil
    }

    private mutating func note(_ trouble: HealthReport.Trouble?, of check: Check, began: Instant) {
        let since = failed[check].flatMap {
            ($0.trouble == .walNotFlushed) == (trouble == .walNotFlushed) ? $0.since : nil
        }
        failed[check] = trouble.map { HealthReport.Finding($0, since: since ?? began, checkedAt: began) }
    }

    /// - Parameter isAnswered: nil if the check could not be made.
    package mutating func connectionEnded(isAnswered: Bool?, at now: Instant) {
        guard let began = end(.connection, at: now) else { return }
        if isAnswered == nil { schedule.forget(.connection) }
        if isAnswered == true { hasAnswered.connection = true }
        note(isAnswered == false ? .noAnswer : nil, of: .connection, began: began)
    }

    package mutating func sessionEnded(_ result: SessionCheck, at now: Instant) {
        guard let began = end(.session, at: now) else { return }
        if case .answered = result {} else { schedule.alert() }
        switch result {
        case .answered(let position, let isAwaited, let use):
            hasAnswered.session = true
            let wasKnown = flushed != nil
            let hasAdvanced = see(position, began: began, at: now)
            if hasAdvanced, wasKnown {
                for (path, holdsWAL) in disks where holdsWAL { schedule.skip(.disk(path), provenAt: began) }
            }
            schedule.note(isAwaited ? nil : use, writes: hasAdvanced, at: began)
            note(isAwaited && !hasAdvanced ? .walNotFlushed : nil, of: .session, began: began)
        case .recovering: note(.recovering, of: .session, began: began)
        case .shuttingDown(let position):
            if position != nil { _ = see(position, began: began, at: now) }
            note(.shuttingDown, of: .session, began: began)
        case .refused:
            hasAnswered.session = true
            note(nil, of: .session, began: began)
        // A slow query is no stall, and nothing is known about the WAL without an answer.
        case .noAnswer: if failed[.session]?.trouble == .walNotFlushed { failed[.session] = nil }
        }
    }

    /// Takes the flush position. Returns whether it differs from the last one.
    private mutating func see(_ position: LSN?, began: Instant, at now: Instant) -> Bool {
        defer {
            flushed = position
            flushedAt = began
        }
        if position != flushed, flushed != nil { advancedAt = now }
        return position != flushed
    }

    package mutating func loginEnded(_ result: LoginCheck, at now: Instant) {
        guard let began = end(.login, at: now) else { return }
        guard case .failed(let error) = result else {
            schedule.isLoginRefused = result == .refused
            return note(nil, of: .login, began: began)
        }
        note(.loginFails(error: error), of: .login, began: began)
    }

    /// Another new session of the agent has worked, which stands for the next check of a login.
    package mutating func loginPassed(at began: Instant) {
        if began >= serverSince { schedule.skip(.login, provenAt: began) }
    }

    package mutating func activityEnded(_ next: ServerActivity, at now: Instant) {
        guard end(.activity, at: now) != nil else { return }
        if let activity {
            // A postmaster that answers is kept busy by the clients that it refuses. The checks use far less processor time.
            if next.postmaster >= activity.postmaster &+ 5, finding(of: .connection, .noAnswer, at: now) != nil {
                busyAt = now
            }
            if next.recovery != activity.recovery { recoveredAt = now }
        }
        waitingSince = next.waitingSessions.reduce(into: [:]) { since, session in
            let hasRun = activity?.waitingSessions[session.key] != session.value
            since[session.key] = hasRun ? now : waitingSince[session.key]
        }
        activity = next
    }

    package mutating func writeEnded(in path: String, error: String?, at now: Instant) {
        guard let began = end(.disk(path), at: now) else { return }
        note(error.map { .writeFails(path, error: $0) }, of: .disk(path), began: began)
    }

    // MARK: - Report

    /// The failure of a check, or this trouble if it is overdue.
    private func finding(of check: Check, _ trouble: HealthReport.Trouble, at now: Instant) -> HealthReport.Finding? {
        if let finding = failed[check] { return finding }
        guard let began = pending[check], now - began >= HealthReport.patience else { return nil }
        return HealthReport.Finding(trouble, since: began, checkedAt: began)
    }

    package func report(at now: Instant) -> HealthReport {
        var findings: [HealthReport.Finding] = []
        for (path, holdsWAL) in disks.sorted(by: { $0.key < $1.key }) {
            guard var finding = finding(of: .disk(path), .writeHangs(path), at: now) else { continue }
            if holdsWAL { finding.progressedAt = advancedAt }
            finding.isOfTablespace = path.split(separator: "/").dropLast().last == "pg_tblspc"
            if finding.isOfTablespace { finding.awaitedSince = waitingSince.values.min() }
            findings.append(finding)
        }
        let refusal = failed[.session].flatMap { $0.trouble == .walNotFlushed ? nil : $0 }
        if var finding = refusal {
            finding.progressedAt = max(busyAt, recoveredAt)
            findings.append(finding)
        } else if hasAnswered.connection || !hasAnswered.session,
            var finding = finding(of: .connection, .noAnswer, at: now)
        {
            finding.progressedAt = busyAt
            findings.append(finding)
        }
        if refusal == nil { findings += [failed[.session], failed[.login]].compactMap(\.self) }
        var report = HealthReport(findings, flushed: flushed, advancedAt: advancedAt)
        report.flushedAt = flushedAt
        return report
    }
}
