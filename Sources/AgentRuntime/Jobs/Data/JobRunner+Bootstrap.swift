import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Creates the first data directory of a new cluster.
extension JobRunner {
    func bootstrap() async throws(PostgresError) -> JobEnd {
        let name = setup.settings.bootstrap?.method ?? "initdb"
        let lack = setup.registry.lack(ofBootstrapMethod: name, setup.settings.bootstrap?.methods[name])
        let method: any BootstrapMethod
        do throws(ConfigurationComplaints) {
            guard let found = try setup.bootstrapMethod(name) else {
                return .failed("bootstrap.method: " + (lack ?? "there is no plugin '\(name)'"))
            }
            method = found
        } catch {
            return .failed(lack.map { "bootstrap.method: \($0)" } ?? "\(error)")
        }
        try await processes.end()
        let places = state.outsidePlaces()
        let data = layout.dataDirectory
        let left = try await blocking { () throws(PostgresError) in
            try Files.makeParents(of: data)
            return try DataDirectory.moveAside(leftIn: places, "diverged")
        }
        for old in left { await keep(old, removable: false) }
        var passwordFile: String?
        if let password = layout.superuser.password {
            do throws(AgentError) {
                try state.write("initdb.password", Array((password.reveal() + "\n").utf8))
            } catch {
                return .failed(error.description)
            }
            passwordFile = state.path + "/initdb.password"
        }
        defer { state.remove("initdb.password") }
        let reporter = ProgressReporter(logger: logger, progress)
        let growth = Task { if method.isRestored { await Self.watchGrowth(of: data, reporter) } }
        defer { growth.cancel() }
        let context = context(data, upstream: nil, passwordFile: passwordFile, reporter: reporter)
        let failure = try await lending(data) {
            await PluginFailure.of { () async throws(PluginFailure) in try await method.createDataDirectory(context) }
        }
        if let failure { return Task.isCancelled ? .cancelled : .failed(failure.description) }
        growth.cancel()
        if let fault = try await fault(ofDataIn: data, cluster: nil) {
            return .failed("bootstrap method \(name): \(fault.text)")
        }
        var recovery = await exactRecovery(of: method)
        // The method's own server was still recovering. A start as a primary would discard the rest of the WAL.
        if recovery == .none, try await ControlFile.load(dataDirectory: data)?.data.state == .shutDownInRecovery,
            await blocking({ Files.exists(data + "/recovery.signal") })
        {
            recovery = .asWritten
        }
        if let why = try await firstStart(isRestored: method.isRestored, recovery) {
            // The same backup would recover in the same way.
            return method.recovery == .none || Task.isCancelled ? .failed(why) : .useless(why)
        }
        guard let control = try await ControlFile.load(dataDirectory: data)?.data else {
            return .failed("\(data) has no control file any more")
        }
        return .made(control)
    }

    /// Replaces a target time with the position after the last transaction before it, if the method allows that search.
    ///
    /// PostgreSQL would replay up to the next commit, and `DROP DATABASE` removes the files before its commit.
    private func exactRecovery(of method: any BootstrapMethod) async -> RestoredRecovery {
        guard let method = method as? any SearchableBootstrap, case .settings(var settings) = method.recovery else {
            return method.recovery
        }
        do {
            guard let timed = try await method.timedRecovery() else { return method.recovery }
            progress(["step": "searching the archived WAL for the target"])
            let fetch: WALSearch.Fetch = {
                try await timed.archive.copy($0.name, of: timed.backup.systemIdentifier, to: $1)
            }
            let stop = try await WALSearch.with(timed.segments, layout, run: runReading, fetch: fetch) {
                search -> LSN? in
                // PostgreSQL reports a target that is beyond the archive, or inside the backup.
                guard let limit = try await search.firstTransaction(after: timed.time)?.position,
                    limit >= timed.backup.end
                else { return nil }
                return try await search.stop(from: timed.backup.end, before: limit)
            }
            guard let stop else { return method.recovery }
            logger.info("recovering to WAL position \(stop), after the last transaction before recovery_target_time")
            settings["recovery_target_time"] = nil
            settings["recovery_target_lsn"] = "\(stop)"
            settings["recovery_target_inclusive"] = "off"
        } catch {
            logger.warning("cannot search the archived WAL, so recovery_target_time is used unchanged: \(error)")
        }
        return .settings(settings)
    }

    /// Starts the new server without network access, creates the roles, and stops it. Returns why it did not start.
    private func firstStart(isRestored: Bool, _ recovery: RestoredRecovery) async throws(PostgresError) -> String? {
        let directory = setup.settings.stateDirectory + "/bootstrap"
        let scope = ListeningScope.privateSocket(directory: directory)
        try await files.preparePrivateStart(in: directory)
        try await files.writeFirstHBA(setup.settings.bootstrap?.pgHBA, isRestored: isRestored)
        var server = postmaster(.bootstrap)
        switch recovery {
        case .none: tell(try await files.prepareStart(as: .primary))
        case .asWritten: tell(try await files.prepareRecovery(nil))
        case .settings(let settings):
            tell(try await files.prepareRecovery(settings.map { ServerSetting($0.key, $0.value) }))
        }
        let log = await markLog()
        let began = SystemClock.wallTime()
        if recovery != .none {
            if await pausesAtTarget(recovery), try await !recoverWithPause(log) { return await recoveryFailure(log) }
            // No client can read the data before it is promoted.
            server.layout.controlledParameters.removeAll { $0.name == "hot_standby" }
            server.layout.controlledParameters += [
                ServerSetting("hot_standby", "off"), ServerSetting("recovery_target_action", "promote"),
            ]
        }
        let process = try await server.start(scope: scope, asStandby: recovery != .none, logFile: logFile)
        let isReady =
            recovery == .none
            ? try await server.waitUntilAccepting(process, within: .seconds(300)) == .accepting
            : try await recover(process, log, pauses: false)
        guard isReady else {
            return recovery == .none
                ? "the new server did not start\(log.errors(in: await lastLines(of: log)))" : await recoveryFailure(log)
        }
        let operations = PostgresOperations(layout: layout, scope: scope, logger: logger)
        if recovery != .none, let command = try await operations.restoreCommand(within: .seconds(60)),
            let why = try await ArchiveEnd.shortfall(layout, restoreCommand: command, began: began, run: runReading)
        {
            return why
        }
        for name in try await operations.invalidDatabases(within: .seconds(60)) {
            logger.warning(
                """
                the database \(name) is invalid in the restored data, because DROP DATABASE had begun and not ended. If you need it, \
                bootstrap again with an earlier target; `matriarch backup rehearse --to TIME` prints the position of the DROP
                """)
        }
        progress(["step": "roles"])
        // If there is a script, create only the superuser: the script may create the other roles.
        try await operations.createRoles(
            onlySuperuser: setup.settings.bootstrap?.postBootstrap != nil, within: .seconds(60))
        progress(["step": "stopping"])
        _ = try await server.stopFast(process, within: .seconds(120))
        await waitUntilServerIsGone()
        return nil
    }

    func waitUntilServerIsGone() async {
        let until = SystemClock.now() + .seconds(10)
        while SystemClock.now() < until {
            if link.client?.latestStatus.postmaster == nil,
                Postmaster.running(dataDirectory: layout.dataDirectory) == nil
            {
                return
            }
            try? await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Runs the operator's script on the new primary, which now listens as configured, and then creates the roles that
    /// the script did not create.
    func postBootstrap() async throws(PostgresError) -> JobEnd {
        guard let line = setup.settings.bootstrap?.postBootstrap else { return .done }
        progress(["step": "post_bootstrap"])
        try await writePassfile()
        var target = ConnectionTarget(local: layout)
        // The script connects in the way that the server accepts from the agent.
        if let accepted = try? await PostgresConnection.with(target, within: .seconds(5), { $0.endpoint }) {
            target.endpoint = accepted
        }
        let passfile = layout.superuser.password == nil ? nil : layout.passfile
        let end = await runHook("post_bootstrap") { () throws(ShellWordsError) in
            try HookCommands.postBootstrap(
                line, connectionString: target.connectionString(passfile: nil), passfile: passfile)
        }
        if end == .cancelled { return .cancelled }
        guard end.isSuccess else { return .failed("post_bootstrap \(end.explanation)") }
        try await PostgresOperations(layout: layout, logger: logger).createRoles(within: .seconds(60))
        return .done
    }

    /// Moves the data of a failed bootstrap aside.
    func discardBootstrap() async throws(PostgresError) -> JobEnd {
        link.stop(.immediate)
        await waitUntilServerIsGone()
        try await processes.end()
        let directory = DataDirectory(layout.dataDirectory)
        let left = try await blocking { () throws(PostgresError) -> OldData? in
            switch try directory.state() {
            case .absent, .empty: nil
            default: try directory.moveAside("failed")
            }
        }
        if let left { await keep(failed: left) }
        return .done
    }
}
