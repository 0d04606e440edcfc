import AgentConfiguration
import Glibc
import HighAvailability
import LocalCluster
import Synchronization

/// Three members and their store on this machine. Its functions block for a moment; those that wait long say so.
final class DemoCluster: Sendable {
    final class Member: LocalMember, Sendable {
        let name: String
        let postgresPort: Int
        let restPort: Int
        /// Its file `pg1.yml`, log `pg1.log` and directory `pg1`, without the ending.
        let path: String
        private let started = Mutex<LocalProcess?>(nil)

        fileprivate init(_ place: DemoPlace, number: Int) {
            name = DemoPlace.members[number - 1]
            postgresPort = place.postgresPort(number)
            restPort = place.restPort(number)
            path = "\(place.directory)/\(name)"
        }

        var dataDirectory: String { "\(path)/data" }
        var agent: LocalProcess? { started.withLock { $0 } }

        /// Agent, guard and all of PostgreSQL, as far as they run.
        var processes: [pid_t] {
            // A number in a file may be another process's by now.
            let own = Set(localProcesses(in: path))
            let main = [agentPid, guardPid, postmasterPid].compactMap { $0 }.filter(own.contains)
            return main + (postmasterPid.flatMap { own.contains($0) ? descendants(of: $0) : nil } ?? [])
        }

        fileprivate func start(_ place: DemoPlace) throws {
            let process = try LocalProcess(
                "the agent of \(name)", ["\(place.directory)/bin/matriarch", "run", "\(path).yml"],
                account: nil, directory: path, log: "\(path).log")
            started.withLock { $0 = process }
            try writeFile("\(path).pid", "\(process.pid)\n")
        }
    }

    let place: DemoPlace
    let members: [Member]
    /// The directory with PostgreSQL's programs.
    let programs: String
    private let storeServer: (any StoreServer)?

    /// Writes all files; nothing runs yet. Blocks.
    init(_ place: DemoPlace, programs: String?) throws {
        self.place = place
        self.programs = try programs ?? Self.newestPrograms()
        guard access("\(self.programs)/postgres", X_OK) == 0 else {
            throw CommandFailure("\(self.programs) has no program `postgres`; specify another directory with --bin-dir")
        }
        members = (1...DemoPlace.members.count).map { Member(place, number: $0) }
        let storeDirectory = "\(place.directory)/store"
        try makeDirectory(storeDirectory, account: nil)
        storeServer = try place.store.server(
            at: ServerPlace(directory: storeDirectory, account: nil), port: place.storePort)
        try place.linkProgram()
        if access("\(members[0].path).yml", F_OK) != 0 { try writeFiles() }
    }

    private static func newestPrograms() throws -> String {
        let newest = InstalledPostgres.all().last.map { $0.directory + "/postgres" } ?? programPath("postgres")
        guard access(newest, X_OK) == 0 else {
            throw CommandFailure(
                "PostgreSQL's server programs are not installed (Debian: apt-get install postgresql-15); if they are, "
                    + "specify their directory with --bin-dir")
        }
        return String(newest.dropLast("/postgres".count))
    }

    private func writeFiles() throws {
        func secret() -> String {
            (0..<2).map { _ in String(UInt64.random(in: UInt64.max / 16 ... .max), radix: 16) }.joined()
        }
        // Who can change the cluster's configuration can run commands as PostgreSQL's account.
        let password = secret()
        let superuser = secret()
        let replicator = secret()
        let rewinder = secret()
        let directory = place.directory
        try makeDirectory("\(directory)/archive", account: nil)
        try writePrivate("127.0.0.1:*:*:postgres:\(superuser)\n", to: passfile, account: nil)
        // The first file is written last: it says that all are there.
        for member in members.reversed() {
            try makeDirectory(member.path, account: nil)
            try writePrivate(
                """
                scope: demo
                name: \(member.name)

                restapi:
                  listen: 127.0.0.1:\(member.restPort)
                  connect_address: 127.0.0.1:\(member.restPort)
                  authentication: {username: demo, password: \(password)}

                \(place.store.section(directory: "\(directory)/store", port: place.storePort))

                wal_archive:
                  directory: \(directory)/archive

                bootstrap:
                  dcs:
                    ttl: 5
                    loop_wait: 1
                    retry_timeout: 2
                    synchronous_mode: quorum
                    postgresql:
                      use_pg_rewind: true
                      parameters:
                        max_connections: 50
                  initdb:
                    - encoding: UTF8
                    - data-checksums
                  pg_hba:
                    - host all all 127.0.0.1/32 scram-sha-256
                    - host replication replicator 127.0.0.1/32 scram-sha-256

                postgresql:
                  listen: 127.0.0.1:\(member.postgresPort)
                  connect_address: 127.0.0.1:\(member.postgresPort)
                  data_dir: \(member.dataDirectory)
                  bin_dir: \(programs)
                  pgpass: \(member.path)/pgpass
                  authentication:
                    superuser:
                      username: postgres
                      password: \(superuser)
                    replication:
                      username: replicator
                      password: \(replicator)
                    rewind:
                      username: rewinder
                      password: \(rewinder)
                  parameters:
                    unix_socket_directories: \(member.path)
                    shared_buffers: 32MB

                """, to: "\(member.path).yml", account: nil)
        }
    }

    /// The superuser's password for the clients.
    var passfile: String { "\(place.directory)/pgpass" }

    // MARK: Starting and stopping

    /// Starts the store's server and waits until it serves, up to a minute.
    func startStore() throws {
        if let storeServer { try startTogether([storeServer], within: 60) }
    }

    func start(_ member: Member) throws { try member.start(place) }

    /// Kills all of a member at once, as if its host were gone; returns how many processes that were.
    func kill(_ member: Member) -> Int {
        let pids = member.processes
        for pid in pids { Glibc.kill(pid, SIGKILL) }
        return pids.count
    }

    /// Stops the members in order, then the store, and waits for that up to a minute and a half. Returns what went wrong.
    func stop(leader: String?) -> [String] {
        var complaints: [String] = []
        let last = members.filter { $0.name == leader }
        for group in [members.filter { $0.name != leader }, last] {
            for member in group {
                for pid in member.processes { Glibc.kill(pid, SIGCONT) }
                if let agent = member.agent, agent.isRunning {
                    agent.send(SIGTERM)
                } else if let postmaster = member.postmasterPid {
                    // Its agent was killed. The guard ends after PostgreSQL.
                    Glibc.kill(postmaster, SIGINT)
                }
            }
            for member in group {
                do {
                    try waitUntil("\(member.name) stops", within: 40) { member.processes.isEmpty }
                } catch {
                    complaints.append("\(error); it was killed; see \(member.path).log")
                    _ = kill(member)
                }
            }
        }
        storeServer?.stop()
        if place.endProcesses() > 0, complaints.isEmpty { complaints.append("some processes had to be killed") }
        return complaints
    }

    /// Turns errors of the shared functions into those of a command.
    static func failing<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let failure as SystemFailure { throw CommandFailure("\(failure)") }
    }
}
