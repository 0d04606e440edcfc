import AgentConfiguration
import ChildProcesses
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PeerClient
import PostgresControl
import SystemServices

/// Collects the facts about this host. Blocks, except for the guard's trial: do not call it on the cooperative pool.
enum HostLook {
    static func facts(_ settings: Settings, configuration path: String?) async -> HostFacts {
        let trial = await tryGuard(settings.guardProcess.executable)
        var facts = await blocking { look(settings, path, trial) }
        facts.storeDisks = await blocking(within: .seconds(5)) { StoreDisk.find(settings) } ?? []
        guard facts.isServerRunning else { return facts }
        let server = operations(settings)
        /// Runs one check. If it fails, that is reported, and the others go on.
        func check(_ what: String, _ body: (inout HostFacts) async throws -> Void) async {
            do {
                try await body(&facts)
            } catch {
                facts.omissions.append("\(what): \(error)")
            }
        }
        // Each further query would wait for the same timeout, or be another failed login.
        do throws(PostgresError) {
            try await server.logIn(within: .seconds(3))
            facts.admitsLogin = true
        } catch {
            if error.isRefusedLogin {
                facts.loginRefusal = error
            } else {
                facts.omissions.append("the local server: \(error)")
            }
            return facts
        }
        await check("synchronous_commit") { $0.weakerCommits = try await server.weakerCommits(within: .seconds(3)) }
        await check("the configuration files") {
            $0.refusedSettings = try await server.refusedSettings(within: .seconds(3))
        }
        await check("the replication slots") { $0.keptWAL = try await server.walKeptBySlots(within: .seconds(3)) }
        await check("the replication role") { try await askServer(settings, &$0) }
        return facts
    }

    /// The running server's listen addresses and version, its upstream, the state of the replication role, and the cost of a crash.
    private static func askServer(_ settings: Settings, _ facts: inout HostFacts) async throws(PostgresError) {
        let layout = layout(settings)
        let running = layout.listening(as: PostmasterFile.read(dataDirectory: layout.dataDirectory))
        let connection = try await PostgresConnection.connect(ConnectionTarget(local: running), within: .seconds(3))
        let answer = try await connection.query(
            """
            SELECT current_setting('listen_addresses') AS listening, current_setting('server_version_num') AS version,
              (SELECT rolcanlogin AND (rolreplication OR rolsuper) FROM pg_roles WHERE rolname = $1) AS role,
              (SELECT format('%s:%s', sender_host, sender_port) FROM pg_stat_wal_receiver
                WHERE status = 'streaming') AS upstream,
              current_setting('recovery_init_sync_method', true) AS sync_method,
              CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END
                - (SELECT redo_lsn FROM pg_control_checkpoint()) AS wal
            """, [layout.replication.user], within: .seconds(3))
        await connection.close()
        facts.listening = (answer["listening"] ?? "").split(separator: ",").map(\.trimmed)
        facts.replicationRole = answer["role"].map { $0 == "t" ? .able : .unable } ?? .missing
        facts.streamsFrom = answer["upstream"]
        facts.runningVersion = answer["version"].flatMap { Int($0) }
        facts.crashRecovery = CrashRecovery(
            files: await blocking { DataDirectory(layout.dataDirectory).resolved.countFiles() },
            walBytes: answer["wal"].flatMap { UInt64($0) } ?? 0, syncMethod: answer["sync_method"])
    }

    /// For statements on this host's server.
    static func operations(_ settings: Settings) -> PostgresOperations {
        PostgresOperations(
            layout: layout(settings),
            logger: Logger(label: "matriarch.doctor") { _ in
                SwiftLogNoOpLogHandler()
            })
    }

    /// The paths, addresses and credentials of the local server that a command needs.
    static func layout(_ settings: Settings) -> PostgresLayout {
        let local = settings.postgresql
        var layout = PostgresLayout(
            dataDirectory: local.dataDirectory, stateDirectory: settings.stateDirectory, clusterName: settings.scope,
            memberName: settings.name)
        layout.listenAddresses = local.listenAddresses.joined(separator: ",")
        layout.port = local.port
        layout.connectHost = local.connectAddress.host
        layout.connectPort = local.connectAddress.port
        layout.useUnixSocket = local.usesUnixSocket
        layout.unixSocketDirectories = local.parameters["unix_socket_directories"]
        layout.database = local.database
        layout.superuser = login(local.authentication.superuser, default: "postgres", local)
        layout.replication = login(local.authentication.replication, default: "replicator", local)
        return layout
    }

    static func login(
        _ credentials: PostgresCredentials, default name: String, _ settings: PostgresSettings
    ) -> RoleLogin {
        let service = settings.kerberosServiceName.map { [ServerSetting("krbsrvname", $0)] } ?? []
        return RoleLogin(
            user: credentials.username ?? name, password: credentials.password.map { Password($0.value) },
            options: credentials.options.map { ServerSetting($0.name, $0.value) } + service,
            sslPassword: credentials.sslPassword.map { Password($0.value) })
    }

    private static func look(_ settings: Settings, _ path: String?, _ trial: HostFacts.GuardTrial) -> HostFacts {
        var facts = HostFacts(account: geteuid())
        facts.fencing = runningGuard(in: settings.stateDirectory, after: trial) ?? trial
        let probes = DeploymentCheck.Probes.host
        facts.deployment = DeploymentCheck.run(settings, ignoringPorts: true, probes: probes)
        facts.server = settings.postgresql.executable(.postgres)
        if case .success(let version) = probes.majorVersion(facts.server) { facts.serverVersion = version }
        facts.ownLocks = ownLocks(settings)

        facts.configurationFiles = holdsSecrets(settings.tree) ? path.map(files) ?? [] : []
        let api = settings.restAPI
        let control = settings.control
        let named = [api.keyFile, control.keyFile, settings.postgresql.pgpass, settings.store.node["key"]?.text]
        let sources = settings.tree.sourcedSecrets.map(\.source.path)
        facts.secretFiles = Set((named + sources).compactMap(\.self).filter { $0.hasPrefix("/") }).sorted()
        let data = settings.postgresql.dataDirectory
        let directories = [data, settings.stateDirectory].flatMap { [$0] + DoctorRules.ancestors(of: $0) }
        let now = WallTime(seconds: Int64(time(nil)))
        facts.endingCertificates = settings.certificateFiles.compactMap { file in
            CertificateEnd(of: file.path, isAuthority: file.isAuthority)?.complaint(file.path, at: now)
        }
        for place in directories + facts.configurationFiles + facts.secretFiles {
            facts.places[place] = self.place(place)
        }

        let usage = DataDirectory(data).resolved.usage()
        if !usage.isEmpty {
            var disks = CopyDisks(usage + [CopyDisks.Usage(path: data + "/pg_wal", bytes: CopyDisks.walReserve)])
            disks.count(old: usage)
            facts.copyRoom = CopyRoom(disks.all)
        }
        facts.removesOldDataForRoom =
            settings.postgresql.removesDataDirectoryIfCopyDoesNotFit
            || dynamic(settings)?["remove_data_directory_if_copy_does_not_fit"]?.bool == true
        facts.freeForWAL = DiskSpace.free(data + "/pg_wal")
        facts.isStandby = access(data + "/standby.signal", F_OK) == 0
        facts.wasInStandbyCluster = savedConfiguration(settings)?.object.map { RemoteCluster(configuration: $0) != nil }
        if !facts.isStandby,
            let queue = (try? UnarchivedWAL.queue(dataDirectory: data)) ?? nil
        {
            facts.waitingWAL = queue.count
            facts.waitingFor = .seconds(max(0, Int64(time(nil)) - queue.since))
        }
        facts.hbaFile = settings.postgresql.configDirectory + "/pg_hba.conf"
        facts.trustingLines = trustingLines(settings, facts.hbaFile)
        facts.accessRules = accessRules(settings, facts.hbaFile)
        facts.isAgentRunning = SystemFiles.isLocked(settings.stateDirectory + "/agent.lock")
        facts.isServerRunning = isRunning(data + "/postmaster.pid")
        facts.apiPortFailure = probes.bindingFailure(api.listen)
        for address in settings.postgresql.listenAddresses {
            let place = HostPort(host: address, port: settings.postgresql.port)
            facts.serverPortFailures[place.description] = probes.bindingFailure(place)
        }
        facts.hasWatchdog = access(settings.watchdog.device, F_OK) == 0
        if access(settings.watchdog.device, W_OK) != 0 { facts.watchdogFailure = String(cString: strerror(errno)) }
        facts.loginManager = LoginManager.read()
        facts.clockSource = firstLine("/sys/devices/system/clocksource/clocksource0/current_clocksource")
        facts.isClockSynchronized = HostClock.isSynchronized
        return facts
    }

    // MARK: Files

    private static func place(_ path: String) -> HostFacts.Place {
        var status = stat()
        guard stat(path, &status) == 0 else { return HostFacts.Place() }
        let kind: HostFacts.Place.Kind
        switch status.st_mode & S_IFMT {
        case S_IFDIR: kind = .directory
        case S_IFREG: kind = .file
        default: kind = .other
        }
        let refusal = access(path, kind == .directory ? W_OK | X_OK : W_OK) == 0 ? nil : errno
        return HostFacts.Place(
            kind: kind, owner: status.st_uid, mode: status.st_mode & 0o777, device: UInt64(status.st_dev),
            isWritable: refusal == nil, isMountedReadOnly: refusal == EROFS)
    }

    /// The file itself, or the YAML files of a directory.
    private static func files(of path: String) -> [String] {
        guard let names = try? Files.list(path) else { return [path] }
        return names.filter { $0.hasSuffix(".yml") || $0.hasSuffix(".yaml") }.map { path + "/" + $0 }.sorted()
    }

    /// Whether a password or a token is written in this configuration.
    ///
    /// - Parameter isSecret: whether the node is the value of a secret's key, or part of it.
    static func holdsSecrets(_ node: ConfigurationNode, isSecret: Bool = false) -> Bool {
        switch node.content {
        case .map(let pairs):
            return pairs.contains { pair in
                let key = pair.key.lowercased()
                let isSecretKey = ["password", "token", "auth_data", "secret"].contains { key.contains($0) }
                return holdsSecrets(pair.value, isSecret: isSecret || isSecretKey)
            }
        case .list(let elements): return elements.contains { holdsSecrets($0, isSecret: isSecret) }
        case .scalar(let text, _): return isSecret && !text.isEmpty && node.secretSource == nil
        case .null: return false
        }
    }

    /// A file's text; nil if this user cannot read it, in which case it is not checked.
    private static func text(_ path: String) -> String? { (try? Files.readText(path)) ?? nil }

    /// `postgresql` of the dynamic configuration, as the agent has last seen it.
    private static func dynamic(_ settings: Settings) -> JSONValue? { savedConfiguration(settings)?["postgresql"] }

    private static func savedConfiguration(_ settings: Settings) -> JSONValue? {
        text(settings.postgresql.dataDirectory + "/patroni.dynamic.json").flatMap { try? JSONValue.parse($0) }
    }

    /// `max_locks_per_transaction`, if the dynamic configuration sets it. Blocks.
    static func ownLocks(_ settings: Settings) -> Int32? {
        dynamic(settings)?["parameters"]?[ControlledParameters.locks]?.lenientInteger.flatMap { Int32(exactly: $0) }
    }

    /// Whether the configuration, local or dynamic, names another file in place of pg_hba.conf.
    private static func namesOtherHBA(_ settings: Settings, _ dynamic: JSONValue?) -> Bool {
        settings.postgresql.parameters["hba_file"] != nil || dynamic?["parameters"]?["hba_file"]?.string != nil
    }

    /// Empty if the configuration, local or dynamic, provides the whole pg_hba.conf or names another file.
    private static func trustingLines(_ settings: Settings, _ path: String) -> [ClientAuthentication.TrustingLine] {
        let local = settings.postgresql
        let dynamic = dynamic(settings)
        guard local.pgHBA == nil, dynamic?["pg_hba"] == nil, !namesOtherHBA(settings, dynamic) else { return [] }
        return ClientAuthentication.trustingLines(
            in: text(path) ?? "", superuser: local.authentication.superuser.username ?? "postgres",
            configured: settings.bootstrap?.pgHBA ?? [])
    }

    /// The rules that a primary on this host has, or will have.
    private static func accessRules(_ settings: Settings, _ path: String) -> AccessSource? {
        let local = settings.postgresql
        let dynamic = dynamic(settings)
        if namesOtherHBA(settings, dynamic) { return nil }
        for (key, own) in [("pg_hba_primary", local.pgHBAPrimary), ("pg_hba", local.pgHBA)] {
            if let own { return AccessSource(place: "postgresql.\(key)", lines: own) }
            guard let shared = dynamic?[key], !shared.isNull, shared != [], shared != "" else { continue }
            let lines =
                shared.array?.compactMap(\.string) ?? shared.string?.split(whereSeparator: \.isNewline).map(String.init)
            return lines.map { AccessSource(place: "postgresql.\(key) of the dynamic configuration", lines: $0) }
        }
        if let text = text(path) {
            return AccessSource(place: path, lines: text.split(whereSeparator: \.isNewline).map(String.init))
        }
        // The rules for a new cluster. If there are none, the agent writes rules for all members.
        return settings.bootstrap?.pgHBA.map { AccessSource(place: "bootstrap.pg_hba", lines: $0) }
    }

    private static func firstLine(_ path: String) -> String? {
        guard let line = text(path)?.prefix(while: { !$0.isNewline }), !line.isEmpty else { return nil }
        return String(line)
    }

    // MARK: Processes

    private static func isRunning(_ pidFile: String) -> Bool {
        guard let pid = firstLine(pidFile).flatMap({ pid_t($0) }), pid > 0 else { return false }
        return kill(pid, 0) == 0 || errno == EPERM
    }

    /// The agent's own guard, if it is running. Its service usually has other resource limits than this shell.
    private static func runningGuard(in state: String, after trial: HostFacts.GuardTrial) -> HostFacts.GuardTrial? {
        let lock = state + "/guard.lock"
        guard case .ran(let lacking) = trial, SystemFiles.isLocked(lock),
            let pid = firstLine(lock).flatMap({ pid_t($0) }),
            let status = text("/proc/\(pid)/status"), let stat = text("/proc/\(pid)/stat"),
            let adjustment = text("/proc/\(pid)/oom_score_adj"),
            let running = RunningGuard(status: status, stat: stat, oomAdjustment: adjustment)
        else { return nil }
        return .running(lacking: running.degradations(given: lacking))
    }

    /// Runs a guard without PostgreSQL and asks it what it lacks.
    private static func tryGuard(_ executable: String?) async -> HostFacts.GuardTrial {
        let above = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(above)/matriarch-doctor.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            return .failed("cannot create a directory for the test: \(String(cString: strerror(errno)))")
        }
        let directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        var result: HostFacts.GuardTrial
        do throws(GuardError) {
            let client = try await GuardClient.connect(
                stateDirectory: directory, executable: executable ?? GuardClient.defaultExecutable)
            let status = try await client.status()
            result = .ran(lacking: status.degradations)
            try await client.leave()
            let limit = ContinuousClock.now + .seconds(2)
            while kill(status.pid, 0) == 0, ContinuousClock.now < limit {
                try? await Task.sleep(for: .milliseconds(10))
            }
        } catch {
            result = .failed(error.description)
        }
        for name in ["guard.sock", "guard.lock", "guard.log"] { unlink(directory + "/" + name) }
        rmdir(directory)
        return result
    }
}
