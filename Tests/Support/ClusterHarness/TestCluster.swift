import ClusterModel
package import Glibc
package import TestServers

/// A cluster of real agents with real PostgreSQL servers, on loopback or in its own networks, in its own directory.
///
/// All calls block. Use it from one thread, see `onThread`. If there are networks, that thread is outside of them,
/// where the clients are.
package final class TestCluster {
    /// One member: its files, ports and processes.
    package final class Member: LocalMember {
        package let name: String
        /// Counted from one.
        package let number: Int
        package let host: Host
        package let restPort: Int
        package internal(set) var postgresPort: Int
        package let directory: String
        package fileprivate(set) var agent: LocalProcess?

        fileprivate init(_ prefix: String, number: Int, host: Host?, directory: String) throws {
            name = "\(prefix)\(number)"
            self.number = number
            self.host = host ?? .loopback
            self.restPort = try LocalPorts.take()
            self.postgresPort = try LocalPorts.take()
            self.directory = "\(directory)/\(name)"
        }

        /// The contents of its disk: the data directory, and the agent's state next to it.
        package var volume: String { "\(directory)/volume" }
        package internal(set) var dataName = "data"
        package var dataDirectory: String { "\(volume)/\(dataName)" }
        package var configuration: String { "\(directory)/\(name).yml" }
        package var log: String { "\(directory)/agent.log" }
        /// The agent's log file if `log.dir` is its disk, and then its output.
        package var logText: String { (readText("\(volume)/patroni.log") ?? "") + (readText(log) ?? "") }

        fileprivate var hasStateApart = false
        package var stateDirectory: String { hasStateApart ? "\(directory)/state" : "\(dataDirectory).matriarch" }
        package var guardPid: pid_t? { livingPid(inFile: "\(stateDirectory)/guard.lock") }
    }

    package let environment: SystemEnvironment
    package let plan: ClusterPlan
    package let directory: String
    package let members: [Member]
    package let network: Network?
    /// The store's servers; none where it has none.
    package internal(set) var storeServers: [any StoreServer] = []
    /// Stores that the cluster may move to.
    var otherServers: [any StoreServer] = []
    var otherSections: [String] = []
    private var disks: [String] = []
    /// By member.
    private(set) var loopDisks: [String: LoopDisk] = [:]
    private var realm: KerberosRealm?
    /// By member: its own ways to the store's servers.
    var storeLinks: [String: [FaultProxy]] = [:]
    /// The load and the reports of the production profile.
    var profileClients: [LocalProcess] = []
    package internal(set) var password: String
    /// The secrets that must not appear anywhere, by their purpose.
    package private(set) var secrets: [String: String] = [:]

    package var store: StoreKind { plan.store }
    package var ttl: Int { plan.ttl }
    /// What `matriarch` needs in its environment to get a ticket.
    var kerberosVariables: [String: String] { realm?.environment.filter { $0.key == "KRB5_CONFIG" } ?? [:] }

    /// Makes the files; nothing runs yet but the store. Where the plan has networks, the calling thread is outside of
    /// them until the end.
    package init(_ plan: ClusterPlan) throws {
        environment = try SystemEnvironment.read()
        self.plan = plan
        password = plan.password ?? String(UInt64.random(in: .min ... .max), radix: 16)
        var template = Array("\(SystemEnvironment.workPlace)/system.XXXXXX".utf8CString)
        guard let made = mkdtemp(&template) else { throw SystemFailure("cannot make a directory") }
        directory = String(cString: made)
        Leftovers.register(directory)
        try makeDirectory(directory, mode: 0o755, account: environment.account)
        let directory = directory
        let network = plan.hasNetwork ? try Network() : nil
        self.network = network
        members = try (1...plan.members).map { number in
            try Member(
                plan.prefix, number: number, host: try network?.addHost("\(plan.prefix)\(number)"), directory: directory
            )
        }
        secrets["superuser"] = password
        if plan.hasSecrets {
            func secret() -> String { String(UInt64.random(in: UInt64.max / 2 ... .max), radix: 16) }
            for purpose in ["replication", "rewind", "restapi"] { secrets[purpose] = secret() }
            // Consul's are UUIDs.
            secrets["store"] =
                plan.store == .consul ? "\(secret().prefix(8))-aaaa-4bbb-8ccc-\(secret().prefix(12))" : secret()
        }
        do {
            if plan.store.hasServers {
                let prefix =
                    switch plan.store {
                    case .embedded, .zooKeeper: "zk"
                    case .etcd: "etcd"
                    case .consul: "consul"
                    }
                let hosts = try (1...plan.ensemble).compactMap { try network?.addHost("\(prefix)\($0)") }
                if plan.hasKerberos {
                    realm = try KerberosRealm(
                        services: (hosts.isEmpty ? [.loopback] : hosts).map { "zookeeper/\($0.address)" },
                        directory: "\(directory)/realm", account: environment.account,
                        host: try network?.addHost("kdc") ?? .loopback)
                }
                storeServers = try Self.startStore(
                    plan, directory, environment.account, hosts, token: secrets["store"], realm: realm)
            }
            if plan.hasBuiltInArchive { try makeDirectory(builtInArchive, account: environment.account) }
            for member in members {
                try makeDirectory(member.directory, account: environment.account)
                try makeDirectory(member.volume, account: environment.account)
                if plan.hasStoreLinks {
                    storeLinks[member.name] = try storeServers.map { try FaultProxy(to: $0.port) }
                }
                if let bytes = plan.diskBytes { try mountDisk(at: member.volume, bytes) }
                if plan.hasLoopDisks {
                    let disk = LoopDisk(at: member.volume)
                    loopDisks[member.name] = disk
                    Leftovers.register(directory, loopDisk: disk)
                    try disk.make(account: environment.account)
                }
                member.hasStateApart = plan.hasStateApart
                if plan.hasProfile { try copyProfile(to: member) }
                try writeConfiguration(member)
            }
        } catch {
            end()
            throw error
        }
    }

    static func startStore(
        _ plan: ClusterPlan, _ directory: String, _ account: String?, _ hosts: [Host], token: String?,
        realm: KerberosRealm? = nil
    ) throws -> [any StoreServer] {
        let place = ServerPlace(directory: directory, account: account)
        let servers: [any StoreServer]
        switch plan.store {
        case .embedded: return []
        case .zooKeeper:
            // By itself it grants twenty ticks at most.
            let limit = plan.ttl > 10 ? ["maxSessionTimeout=\(plan.ttl * 1000)"] : []
            var options = ZooKeeperServer.Options(
                tick: 500, syncLimit: 10, extra: limit, isDurable: plan.hasProductionStore)
            options.allowsReconfig = plan.allowsReconfig
            servers = try ZooKeeperEnsemble(plan.ensemble, options: options, hosts: hosts, at: place, realm: realm)
                .servers
        case .etcd:
            var options = EtcdServer.Options()
            options.isDurable = plan.hasProductionStore
            servers = try EtcdServer.cluster(plan.ensemble, options: options, hosts: hosts, at: place)
        case .consul:
            // With a token, which may do everything, no other client may do anything.
            let access: JSONObject =
                if let token {
                    [
                        "primary_datacenter": "dc1",
                        "acl": [
                            "enabled": true, "default_policy": "deny",
                            "tokens": ["master": .string(token), "agent": .string(token)],
                        ],
                    ]
                } else { [:] }
            let options = ConsulServer.Options(sessionMinimum: "300ms", extra: access)
            servers = try ConsulServer.cluster(plan.ensemble, options: options, hosts: hosts, at: place)
        }
        try startTogether(servers)
        return servers
    }

    /// Runs a test on a started cluster of three members, and cleans up whatever happens. If the test fails, the error
    /// contains the last lines of the members' logs.
    package static func with<Result: Sendable>(
        _ store: StoreKind, ttl: Int = ClusterPlan.usualTTL, ensemble: Int = 1,
        _ body: @escaping @Sendable (TestCluster) throws -> Result
    ) async throws -> Result {
        try await with(ClusterPlan(store, ttl: ttl, ensemble: ensemble), body)
    }

    /// The same with more to say of the cluster; `starts` is false where the test starts its members itself.
    package static func with<Result: Sendable>(
        _ plan: ClusterPlan, starts: Bool = true, _ body: @escaping @Sendable (TestCluster) throws -> Result
    ) async throws -> Result {
        try await onThread {
            let cluster = try TestCluster(plan)
            do {
                if starts { try cluster.startAll() }
                let result = try body(cluster)
                try cluster.stopAll()
                cluster.end()
                return result
            } catch {
                // A run's summary repeats only the first line.
                let (first, words) = (cluster.lastLines(), cluster.lastWords())
                cluster.end()
                throw SystemFailure("[\(plan.store)] \(error) \(first)\n\(words)")
            }
        }
    }

    // MARK: Files

    /// The file whose presence makes the archive hang.
    package var archiveHang: String { "\(directory)/hang" }
    private var builtInArchive: String { "\(directory)/wal-archive" }

    package func mountDisk(at path: String, _ bytes: UInt64) throws {
        try SmallDisk.mount(at: path, bytes: bytes, account: environment.account)
        disks.append(path)
        Leftovers.register(directory, disk: path)
    }

    private func writeConfiguration(_ member: Member) throws {
        let plan: ClusterPlan = try self.plan.hasProfile ? planWithProfile(for: member) : self.plan
        let followers = plan.usesFollowersOnly ? storeServers.filter { $0.mode == "follower" } : []
        let servers = followers.isEmpty ? storeServers : followers
        let addresses =
            storeLinks[member.name]?.map { "\(Host.loopback.address):\($0.port)" } ?? servers.map(\.address)
        let list = addresses.map { "'\($0)'" }.joined(separator: ", ")
        let section =
            switch plan.store {
            case .embedded: "embedded:\n  path: \(directory)/store.db"
            case .zooKeeper:
                "zookeeper:\n  hosts: [\(list)]"
                    + (secrets["store"].map { "\n  auth_data: {digest: 'demo:\($0)'}" } ?? "")
                    + (realm.map {
                        "\n  acl: creator\n  sasl: {keytab: \($0.directory)/agent.keytab, canonical_names: false}"
                    } ?? "")
            // Not past the proxies, or the followers, to the members that they would tell of.
            case .etcd: "etcd3:\n  hosts: [\(list)]\n  use_proxies: \(plan.hasStoreLinks || !followers.isEmpty)"
            // Patroni knows only the first form.
            case .consul:
                "consul:\n  "
                    + (addresses.count == 1 ? "host: '\(addresses[0])'" : "hosts: [\(rotated(addresses, for: member))]")
                    + (secrets["store"].map { "\n  token: '\($0)'" } ?? "")
            }
        // The test's thread is on none of the members' hosts.
        let allowlist = network == nil ? "" : "  allowlist: [10.77.0.0/24, 127.0.0.1]\n"
        let authentication =
            secrets["restapi"].map { "  authentication: {username: operator, password: '\($0)'}\n" } ?? allowlist
        var parameters = plan.parameters
        if plan.archives {
            // Answers as soon as the file is gone: a hanging archive that heals.
            parameters["archive_mode"] = "'on'"
            parameters["archive_command"] = "'while [ -e \(archiveHang) ]; do sleep 0.1; done'"
        }
        let more = parameters.sorted { $0.key < $1.key }.map { "    \($0.key): \($0.value)\n" }.joined()
        func lines(_ more: [String]) -> String {
            more.map { "\($0.replacing("@DIR@", with: member.directory))\n" }.joined()
        }
        let hba = """
              pg_hba:
                - host all all 127.0.0.1/32 scram-sha-256
                - host replication replicator 127.0.0.1/32 scram-sha-256
                - host all all 10.77.0.0/24 scram-sha-256
                - host replication replicator 10.77.0.0/24 scram-sha-256

            """
        let address = member.host.address
        let state = member.hasStateApart ? "state_dir: \(member.stateDirectory)\n" : ""
        let archive = plan.hasBuiltInArchive ? "wal_archive:\n  directory: \(builtInArchive)\n" : ""
        try writePrivate(
            """
            scope: demo
            name: \(member.name)
            restapi:
              listen: \(address):\(member.restPort)
              connect_address: \(address):\(member.restPort)
            \(authentication)\(section)
            \(state)\(archive)\(lines(plan.topLines))bootstrap:
              dcs:
                ttl: \(ttl)
                loop_wait: \(plan.loopWait)
                retry_timeout: \(plan.retryTimeout)
            \((plan.modeLines + plan.dynamicLines).joined(separator: "\n"))
              initdb:
                - encoding: UTF8
                - data-checksums
            \(lines(plan.initdbLines))\(plan.hasHBA ? hba : "")\(lines(plan.bootstrapLines))postgresql:
            \(lines(plan.postgresqlLines))  listen: \(address):\(member.postgresPort)
              connect_address: \(address):\(member.postgresPort)
              data_dir: \(member.dataDirectory)
              bin_dir: \(environment.postgres)
              pgpass: \(member.directory)/pgpass
              authentication:
                superuser: {username: postgres, password: '\(password)'}
                replication: {username: replicator, password: '\(secrets["replication"] ?? password)'}
                rewind: {username: rewinder, password: '\(secrets["rewind"] ?? password)'}
              parameters:
                unix_socket_directories: \(member.directory)
                shared_buffers: 16MB
                max_connections: 40
            \(more)
            """, to: member.configuration, account: environment.account)
    }

    /// Each member asks another server first.
    private func rotated(_ addresses: [String], for member: Member) -> String {
        let first = (member.number - 1) % addresses.count
        return (addresses[first...] + addresses[..<first]).map { "'\($0)'" }.joined(separator: ", ")
    }

    // MARK: Starting and stopping

    /// Starts all agents and waits until there is a leader and the others stream.
    package func startAll(within seconds: Double = 180) throws {
        for member in members { try start(member) }
        try waitUntilHealthy(within: seconds)
    }

    /// - Parameters:
    ///   - programs: the directory of another release.
    ///   - wrapper: a command that runs with the tests' rights and becomes the agent.
    package func start(
        _ member: Member, of programs: String? = nil, environment more: [String: String] = [:],
        through wrapper: [String] = []
    ) throws {
        let more = more.merging(kerberosVariables) { _, realm in realm }
        // Set for the agent alone, not for the program that changes the account before it.
        let variables = more.isEmpty ? [] : ["/usr/bin/env"] + more.map { "\($0.key)=\($0.value)" }
        member.agent = try LocalProcess(
            "agent of \(member.name)",
            variables + ["\(programs ?? environment.programs)/\(plan.agent)", "run", member.configuration],
            account: environment.account, directory: member.directory, log: member.log,
            umask: plan.umask, on: member.host, through: wrapper)
    }

    /// Starts a stock Patroni as the member's agent, with the same file.
    package func startPatroni(_ member: Member, _ program: String) throws {
        member.agent = try LocalProcess(
            "Patroni of \(member.name)", [program, member.configuration], account: environment.account,
            directory: member.directory, log: member.log, on: member.host)
    }

    /// Sends SIGTERM to the agents, the replicas first. Every process must exit by itself.
    package func stopAll() throws {
        let last = try? leader()
        for member in members where member !== last { try stop(member) }
        if let last { try stop(last) }
        for member in members {
            try waitUntil("the guard of \(member.name) is gone", within: 60) { member.guardPid == nil }
            try check(member.postmasterPid == nil, "PostgreSQL of \(member.name) outlived its agent")
        }
        let left = try waitUntil("no process is left behind", within: 20) {
            let left = processes()
            if left.isEmpty { return left }
            throw SystemFailure(left.map(describeProcess).joined(separator: "; "))
        }
        try check(left.isEmpty, "processes are left behind")
    }

    package func stop(_ member: Member) throws {
        guard let agent = member.agent, agent.isRunning else { return }
        agent.send(SIGTERM)
        try agent.waitForEnd(within: 60)
        try check(agent.exitStatus == 0, "the agent of \(member.name) ended with \(agent.exitStatus ?? -1)")
    }

    /// Ends all remaining processes and removes the directory.
    package func end() {
        stopProfileClients()
        for disk in loopDisks.values { disk.release() }
        for pid in processes() { kill(pid, SIGKILL) }
        for server in storeServers + otherServers { server.stop() }
        realm?.stop()
        for link in storeLinks.values.joined() { link.close() }
        for member in members { _ = try? member.agent?.waitForEnd(within: 5) }
        try? network?.leave()
        Leftovers.clean(directory, disks: disks, keeps: environment.keeps)
    }

    /// Processes that work in the cluster's directory: agents, guards, servers, scripts; not the store's or a client's.
    package func processes() -> [pid_t] {
        let store = (storeServers + otherServers).compactMap(\.pid) + [realm?.pid].compactMap { $0 }
        let all = localProcesses(in: directory)
        let clients: [pid_t] = profileClients.flatMap { [$0.pid] + descendants(of: $0.pid) }
        return all.filter { !store.contains($0) && !clients.contains($0) }
    }
}
