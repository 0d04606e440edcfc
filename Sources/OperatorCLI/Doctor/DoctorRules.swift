import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PluginInterfaces
import PostgresControl

/// Turns facts into results. Pure.
enum DoctorRules {
    static func judge(_ facts: DoctorFacts) -> [DoctorFinding] {
        var found = configuration(facts)
        if let settings = facts.settings {
            if let host = facts.host {
                found += programs(host) + files(settings, host) + secrets(host) + fencing(settings, host)
                found += commits(host, facts.store)
                found += refusedSettings(host) + sharedMemory(settings, host)
                found +=
                    fullDisk(host, facts.store) + slots(host) + copyRoom(host) + archive(host) + blanks(settings)
                    + replicas(settings, host)
                found += [api(settings)] + ports(settings, host) + clock(host)
                found += host.storeDisks.map(\.finding) + host.omissions.map(omission)
            }
            if let store = facts.store {
                found +=
                    self.store(store) + lease(store) + shortestLease(store, facts.host) + takeover(store, facts.host)
                found += majority(store) + failover(store) + stalls(store) + zones(store) + store.cluster
                found += storeZones(store.zones) + partner(store, version: facts.host?.serverVersion)
                if let host = facts.host { found += unregistered(host, store) }
                if store.error == nil, let host = facts.host, let recovery = host.crashRecovery {
                    found.append(recovery.finding(store, hasWeakerCommits: !host.weakerCommits.isEmpty))
                }
            }
            if let tried = facts.trials {
                found += trials(tried, of: settings.name, isLeader: facts.store?.leader == settings.name, known: found)
            }
        }
        let order = DoctorFinding.Area.allCases
        return order.flatMap { area in found.filter { $0.area == area } }
    }

    static func configuration(_ facts: DoctorFacts) -> [DoctorFinding] {
        var complaints = facts.complaints
        if let store = facts.store {
            // The cluster exists, so the settings for a new one do not matter.
            if let found = store.unsupported { complaints = complaints.filter { !$0.isOfNewCluster } + found }
            complaints += store.configurationComplaints
        }
        let found = complaints.map {
            // The groups of a Citus cluster share one scope, so agents would take them for one cluster.
            $0.path == "citus"
                ? DoctorFinding(
                    .configuration, .error, $0.description,
                    remedy:
                        "keep Patroni for a Citus cluster; otherwise remove the section citus and the variables PATRONI_CITUS_*"
                )
                : DoctorFinding(.configuration, $0.severity == .error ? .error : .warning, $0.description)
        }
        return found.isEmpty ? [DoctorFinding(.configuration, .fine, "the configuration has no errors")] : found
    }

    // MARK: Programs and files

    static func programs(_ host: HostFacts) -> [DoctorFinding] {
        var found = host.deployment.map {
            DoctorFinding(.programs, $0.severity == .error ? .error : .warning, $0.description)
        }
        if let version = host.serverVersion, DeploymentCheck.supportedVersions.contains(version) {
            found.append(DoctorFinding(.programs, .fine, "\(host.server) is PostgreSQL \(version)"))
        }
        if let locks = host.ownLocks, host.serverVersion ?? 0 >= ControlledParameters.locksDoubledIn {
            // A value that reaches the new default may have been doubled already.
            found.append(
                DoctorFinding(
                    .programs, locks < 128 ? .warning : .fine, UpgradeEffects.halvedLocks(locks),
                    remedy: locks < 128 ? UpgradeEffects.doublingLocks(locks) : nil))
        }
        return found
    }

    static func files(_ settings: Settings, _ host: HostFacts) -> [DoctorFinding] {
        var found: [DoctorFinding] = []
        if host.account == 0 {
            found.append(
                DoctorFinding(
                    .files, .warning, "doctor runs as root, so it cannot check the permissions of the agent's user",
                    remedy: "run it as the user that runs the agent: sudo -u postgres matriarch doctor ..."))
        }
        let data = settings.postgresql.dataDirectory
        let state = settings.stateDirectory
        found.append(directory("the data directory", data, modes: [0o700, 0o750], host))
        found.append(directory("the state directory", state, modes: [0o700], host))
        if isInside(state, data) {
            found.append(
                DoctorFinding(
                    .files, .error,
                    "state_dir \(state) is inside the data directory, and reinitializing the member would remove it",
                    remedy: "set state_dir to a directory elsewhere"))
        }
        let above = parent(of: data)
        if let place = host.places[data], place.kind == .directory, let outside = host.places[above] {
            if place.device != outside.device {
                found.append(
                    DoctorFinding(
                        .files, .warning,
                        "\(data) is a mount point: old data is kept inside it, and new replicas copy that too",
                        remedy: "set data_dir to a directory below the mount point"))
            } else if !outside.isWritable, host.account != 0 {
                found.append(
                    DoctorFinding(
                        .files, .warning,
                        "\(above) is not writable: old data is kept inside \(data), and new replicas copy that too",
                        remedy: "allow the agent's user to create directories in \(above)"))
            }
        }
        return found
    }

    private static func directory(
        _ what: String, _ path: String, modes: [UInt32], _ host: HostFacts
    ) -> DoctorFinding {
        let place = host.places[path] ?? HostFacts.Place()
        let readOnly = DoctorFinding(
            .files, .error, "\(what) \(path) is on a read-only file system",
            remedy: "check the kernel's log for disk errors, and mount the file system read-write")
        switch place.kind {
        case .missing:
            // The agent also creates the missing parent directories.
            let above = ancestors(of: path).first { (host.places[$0]?.kind ?? .missing) != .missing } ?? "/"
            guard let outside = host.places[above], outside.kind == .directory else {
                return DoctorFinding(
                    .files, .error, "\(what) \(path) cannot be created because \(above) is not a directory",
                    remedy: "move \(above) away, or choose another directory")
            }
            if outside.isMountedReadOnly { return readOnly }
            if !outside.isWritable, host.account != 0 {
                return DoctorFinding(
                    .files, .error, "\(what) \(path) cannot be created because \(above) is not writable",
                    remedy: "create \(path) with mode 0700, owned by the user that runs the agent")
            }
            return DoctorFinding(.files, .fine, "\(what) \(path) does not exist yet; it can be created")
        case .file, .other:
            return DoctorFinding(.files, .error, "\(what) \(path) is not a directory", remedy: "move it away")
        case .directory:
            if host.account != 0, place.owner != host.account {
                return DoctorFinding(
                    .files, .error,
                    "\(what) \(path) belongs to user \(place.owner), but doctor runs as user \(host.account)",
                    remedy: "run the agent and this command as the owner, or chown -R it")
            }
            if host.account == 0, place.owner == 0 {
                return DoctorFinding(
                    .files, .error,
                    "\(what) \(path) belongs to root, but neither the agent nor PostgreSQL can run as root",
                    remedy: "chown -R it to the user that runs the agent")
            }
            if place.isMountedReadOnly { return readOnly }
            if !place.isWritable, host.account != 0 {
                return DoctorFinding(
                    .files, .error, "\(what) \(path) is not writable",
                    remedy: modes.contains(place.mode)
                        ? "check its attributes with lsattr -d" : "chmod \(octal(modes[0])) \(path.shellWord)")
            }
            guard modes.contains(place.mode) else {
                return DoctorFinding(
                    .files, .warning, "\(what) \(path) has mode \(octal(place.mode))",
                    remedy: "chmod \(octal(modes[0])) \(path.shellWord)")
            }
            return DoctorFinding(.files, .fine, "\(what) \(path), mode \(octal(place.mode))")
        }
    }

    /// Synchronous mode protects only the commits of sessions that wait for the standbys.
    static func commits(_ host: HostFacts, _ store: StoreFacts?) -> [DoctorFinding] {
        guard store?.isSynchronous == true else { return [] }
        return host.weakerCommits.map { setting in
            DoctorFinding(
                .configuration, .warning,
                "\(setting): synchronous_mode does not protect these commits, so a failover can lose them",
                remedy: "reset synchronous_commit there, unless that is intended")
        }
    }

    /// One invalid line can make PostgreSQL ignore all changes to its configuration files, and can prevent its next
    /// start.
    static func refusedSettings(_ host: HostFacts) -> [DoctorFinding] {
        host.refusedSettings.map { line in
            DoctorFinding(
                .configuration, .error, "PostgreSQL refuses its configuration: \(line)",
                remedy:
                    "correct the line, or its source: postgresql.parameters or ALTER SYSTEM"
            )
        }
    }

    /// A replica that is reinitialized keeps its old data until the new base backup is complete, so both must fit.
    static func copyRoom(_ host: HostFacts) -> [DoctorFinding] {
        switch host.copyRoom {
        case .besideOldData: []
        case .afterOldData(let text), .none(let text):
            host.removesOldDataForRoom
                ? [
                    DoctorFinding(
                        .files, .fine, "if this member is reinitialized, the old data is removed first: \(text)")
                ]
                : [
                    DoctorFinding(
                        .files, .warning, "this member cannot be reinitialized: \(text)",
                        remedy:
                            "free disk space, or set \(CopyRoom.setting) to true: then the old data is removed first"
                    )
                ]
        }
    }

    /// An agent that responds reports this itself, for all of its disks.
    static func fullDisk(_ host: HostFacts, _ store: StoreFacts?) -> [DoctorFinding] {
        guard let free = host.freeForWAL, free < DiskWatch.least,
            store?.cluster.contains(where: { $0.area == .files && $0.grade == .error }) != true
        else { return [] }
        return [
            DoctorFinding(
                .files, .error, "the disk with the WAL is full (\(FreeSpace.size(free)) free)",
                remedy: "free some space there or enlarge the file system, but never remove files from pg_wal")
        ]
    }

    /// A slot retains WAL while its client is disconnected, which can fill the disk.
    static func slots(_ host: HostFacts) -> [DoctorFinding] {
        guard let free = host.freeForWAL else { return [] }
        return host.keptWAL.compactMap { kept in
            // The agent moves and limits its own slots.
            let ownRemedy = ReplicationSlot.remedy(forOwn: kept.slot)
            let isUnused = !kept.isActive && ownRemedy == nil
            guard kept.bytes >= 256 << 20, isUnused || kept.bytes > free / 4 else { return nil }
            return DoctorFinding(
                .files, kept.bytes > free / 2 && ownRemedy == nil ? .error : .warning,
                "the replication slot \(kept.slot) keeps \(kept.bytes >> 20) MB of WAL, with \(free >> 20) MB left on the disk"
                    + (isUnused ? "; no client uses the slot" : ""),
                remedy: ownRemedy ?? "start its client, or drop the slot if nobody needs it")
        }
    }

    static func secrets(_ host: HostFacts) -> [DoctorFinding] {
        var found = host.endingCertificates.map {
            DoctorFinding(.secrets, .warning, $0, remedy: "renew the file; the agent uses the new one without a reload")
        }
        if let (text, remedy) = ClientAuthentication.complaint(host.trustingLines, in: host.hbaFile) {
            found.append(DoctorFinding(.secrets, .warning, text, remedy: remedy))
        }
        let all =
            host.configurationFiles.map { ($0, "the configuration file with passwords") }
            + host.secretFiles.map { ($0, "the secret file") }
        for (path, what) in all {
            guard let place = host.places[path], place.kind == .file else { continue }
            if place.mode & 0o006 != 0 {
                let may = place.mode & 0o002 != 0 ? "changed" : "read"
                found.append(
                    DoctorFinding(
                        .secrets, .error, "\(what) \(path) can be \(may) by all users (mode \(octal(place.mode)))",
                        remedy: "chmod 0600 \(path.shellWord)"))
            } else if place.mode & 0o020 != 0 {
                found.append(
                    DoctorFinding(
                        .secrets, .warning, "\(what) \(path) can be changed by its group (mode \(octal(place.mode)))",
                        remedy: "chmod 0640 \(path.shellWord)"))
            }
        }
        if found.isEmpty, !all.isEmpty {
            found.append(DoctorFinding(.secrets, .fine, "only their owner can read the files with passwords and keys"))
        }
        return found
    }

    // MARK: The guard

    static func fencing(_ settings: Settings, _ host: HostFacts) -> [DoctorFinding] {
        var found: [DoctorFinding] = []
        switch host.fencing {
        case .failed(let why) where why.contains("cannot run as root"):
            found.append(
                DoctorFinding(
                    .fencing, .warning, "the guard was not tested, because it refuses to run as root",
                    remedy: "run doctor as the user that runs the agent"))
        case .failed(let why):
            found.append(
                DoctorFinding(
                    .fencing, .error, "the guard does not run: \(why)",
                    remedy: "install matriarch-guard next to matriarch, or set guard.executable"))
        case .ran(let lacking), .running(let lacking):
            let limits = "LimitMEMLOCK, OOMScoreAdjust and LimitNICE"
            let (subject, remedy) =
                if case .running = host.fencing {
                    (
                        "the agent's guard is running",
                        "the packaged unit sets \(limits). If the agent uses that unit, the host denies them, as a "
                            + "container does without CAP_SYS_RESOURCE and CAP_SYS_NICE"
                    )
                } else {
                    (
                        "the guard runs when started from this shell",
                        "the packaged unit sets \(limits), so run this command again while the agent is running"
                    )
                }
            found.append(DoctorFinding(.fencing, .fine, "the guard runs"))
            // The guard works without these protections, but may be late or be killed when the host is overloaded. A
            // service may have different resource limits than this shell.
            found += lacking.map { DoctorFinding(.fencing, .warning, "\(subject), but \($0)", remedy: remedy) }
        }
        return found + watchdog(settings.watchdog, host)
    }

    private static func watchdog(_ settings: WatchdogSettings, _ host: HostFacts) -> [DoctorFinding] {
        let device = settings.device
        switch (settings.mode, host.watchdogFailure) {
        case (.off, _): return []
        case (_, nil): return [DoctorFinding(.fencing, .fine, "\(device) can be used")]
        case (.required, let why?):
            return [
                DoctorFinding(
                    .fencing, .error, "this member cannot become leader: \(device) is required, but: \(why)",
                    remedy:
                        "load a driver, such as softdog, and let the account that runs PostgreSQL write to the device")
            ]
        case (.automatic, let why?) where host.hasWatchdog:
            return [
                DoctorFinding(
                    .fencing, .warning, "\(device) is not used: \(why)",
                    remedy: "let the account that runs PostgreSQL write to it, or set watchdog.mode to off")
            ]
        case (.automatic, _):
            return [
                DoctorFinding(
                    .fencing, .fine,
                    "there is no \(device): a host where both the guard and the postmaster hang is not reset")
            ]
        }
    }

    // MARK: API, ports, clock

    static func api(_ settings: Settings) -> DoctorFinding {
        let api = settings.restAPI
        let isLocal = ["127.0.0.1", "::1", "localhost"].contains(api.listen.host)
        if isLocal { return DoctorFinding(.api, .fine, "the API listens on \(api.listen) only") }
        let isGuarded = api.authentication != nil || (api.usesTLS && api.clientVerification != .none)
        if !isGuarded, api.allowlist.isEmpty, !api.allowlistIncludesMembers {
            return DoctorFinding(
                .api, .warning,
                "every user of a member's host can restart, switch over and reconfigure this cluster",
                remedy: "set restapi.authentication or restapi.verify_client")
        }
        if api.authentication != nil, !api.usesTLS {
            return DoctorFinding(
                .api, .warning, "the API's password is sent without TLS",
                remedy: "set restapi.certfile and restapi.keyfile")
        }
        return DoctorFinding(.api, .fine, "the API requires authentication for changes")
    }

    static func ports(_ settings: Settings, _ host: HostFacts) -> [DoctorFinding] {
        func judge(_ place: String, _ failure: String?, isOurs: Bool, _ owner: String) -> DoctorFinding {
            guard let failure else { return DoctorFinding(.ports, .fine, "\(place) is free") }
            if isOurs { return DoctorFinding(.ports, .fine, "\(place) is used by \(owner), which is running") }
            return DoctorFinding(
                .ports, .error,
                "cannot listen on \(place): \(failure)",
                remedy: "stop the program that listens there (see ss -ltnp), or choose another port")
        }
        var found = [
            judge("\(settings.restAPI.listen)", host.apiPortFailure, isOurs: host.isAgentRunning, "the agent")
        ]
        for address in settings.postgresql.listenAddresses {
            let place = HostPort(host: address, port: settings.postgresql.port).description
            found.append(
                judge(place, host.serverPortFailures[place], isOurs: host.isServerRunning, "PostgreSQL"))
        }
        return found
    }

    static func clock(_ host: HostFacts) -> [DoctorFinding] {
        var found: [DoctorFinding] = []
        if let source = host.clockSource {
            // The kernel falls back to the first two if the processor's own clock is unreliable.
            if ["jiffies", "refined-jiffies", "hpet", "acpi_pm", "pit"].contains(source) {
                found.append(
                    DoctorFinding(
                        .clock, .warning,
                        "the kernel's clock source is \(source): it is slow, and the kernel has probably rejected better ones",
                        remedy: "look for 'clocksource' in the kernel's log, and check the virtual machine's settings"))
            } else {
                found.append(DoctorFinding(.clock, .fine, "the kernel's clock source is \(source)"))
            }
        }
        if host.isClockSynchronized == false {
            found.append(
                DoctorFinding(
                    .clock, .warning,
                    "the system clock is not synchronized: log times and schedules may be wrong; leases are not affected",
                    remedy: "run chrony or systemd-timesyncd"))
        }
        return found
    }

    // MARK: Store

    static func store(_ facts: StoreFacts) -> [DoctorFinding] {
        var found = facts.findings.map { DoctorFinding(.store, $0) }
        if let error = facts.error {
            found.append(
                DoctorFinding(
                    .store, .error, "\(facts.section) cannot be read: \(error)",
                    remedy:
                        "without the store no member can become the leader; check the store's addresses and permissions, and that it is running"
                ))
            return found
        }
        let leader = facts.leader.map { "leader \($0)" } ?? "no leader"
        let text = "\(facts.section) was read in \(facts.took.milliseconds) ms: \(facts.keys) keys, \(leader)"
        if facts.took > .seconds(1) {
            found.append(
                DoctorFinding(.store, .warning, text, remedy: "the store is slow: increase retry_timeout and ttl"))
        } else {
            found.append(DoctorFinding(.store, .fine, text))
        }
        return found
    }

    // MARK: Helpers

    static func octal(_ mode: UInt32) -> String {
        let digits = String(mode, radix: 8)
        return String(repeating: "0", count: max(0, 4 - digits.count)) + digits
    }

    static func parent(of path: String) -> String {
        Files.parent(path.hasSuffix("/") ? String(path.dropLast()) : path)
    }

    /// The directories above a path, the nearest first.
    static func ancestors(of path: String) -> [String] {
        let names = path.split(separator: "/")
        return names.indices.reversed().map { "/" + names[..<$0].joined(separator: "/") }
    }

    static func isInside(_ path: String, _ directory: String) -> Bool {
        let prefix = directory.hasSuffix("/") ? directory : directory + "/"
        return !directory.isEmpty && (path == directory || path.hasPrefix(prefix))
    }
}
