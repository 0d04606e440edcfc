import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// Finds what runs on the data directory, whoever started it, and has the guard watch it.
final class ServerSearch: Sendable {
    let dataDirectory: String
    let state: StateDirectory
    let logger: Logger
    /// While a method has the data directory, a server there is the method's, and no search finds it.
    let isLent = Atomic(false)

    init(dataDirectory: String, state: StateDirectory, logger: Logger) {
        self.dataDirectory = dataDirectory
        self.state = state
        self.logger = logger
    }

    /// How long a guard may take to adopt a server.
    private static let patience: Duration = .seconds(2)

    /// The server that runs now, by the process table. Blocks briefly.
    func find() -> FoundServer? { postmaster().map(describe) }

    private func postmaster() -> RunningPostmaster? {
        // In this order: a method may get the directory, and start a server, in between.
        let process = Postmaster.running(dataDirectory: dataDirectory)
        return isLent.load(ordering: .acquiring) ? nil : process
    }

    /// PostgreSQL removes the file before a promoted standby accepts writes. Blocks briefly.
    var hasStandbySignal: Bool { Files.exists(dataDirectory + "/standby.signal") }

    private func describe(_ process: RunningPostmaster) -> FoundServer {
        let file = PostmasterFile.read(dataDirectory: dataDirectory)
        let isOpen = file?.status == .ready || file?.status == .standby || file?.status == .stopping
        return FoundServer(
            pid: process.processID, isStandby: hasStandbySignal, isStarting: !isOpen)
    }

    /// Whether the files that describe the server can be read in time.
    func diskAnswers(within limit: Duration) async -> Bool {
        await blocking(within: limit) { [self] in
            _ = PostmasterFile.read(dataDirectory: dataDirectory)
            return DataFacts.look(dataDirectory, state)
        } != nil
    }

    /// What is there without a guard.
    func look() async -> ServerFacts {
        await blocking { [self] in
            find().map(ServerFacts.found) ?? .down(DataFacts.look(dataDirectory, state), exit: nil)
        }
    }

    /// The same if no process of PostgreSQL is left; nil otherwise.
    func lookIfEnded() async -> ServerFacts? {
        await blocking { [self] in
            guard find() == nil, ServerProcesses.find(in: dataDirectory).isEmpty else { return nil }
            return .down(DataFacts.look(dataDirectory, state), exit: nil)
        }
    }

    /// Has the guard watch the server that runs although the guard did not start it; nil if there is none.
    ///
    /// Throws if the guard cannot watch it: no one would notice its end.
    func adopt(_ client: GuardClient) async throws(GuardError) -> FoundServer? {
        let until = SystemClock.now() + Self.patience
        while let process = await blocking({ [self] in postmaster() }) {
            let server = await blocking { [self] in describe(process) }
            do throws(GuardError) {
                try await client.adopt(
                    pid: process.processID, startTime: process.startTicks, dataDirectory: dataDirectory,
                    grace: server.isStarting ? .seconds(10) : .seconds(30))
                return server
            } catch {
                let status = try await client.status()
                if status.postmaster == process.processID { return status.isAdopted ? server : nil }
                // A server of ours has just been started, and loses against this one. Its end brings us back here.
                if status.postmaster != nil { return nil }
                // A process that is just ending, such as a killed guard's, no longer has a working directory.
                guard SystemClock.now() < until, client.isAlive, !Task.isCancelled else {
                    throw GuardError(
                        error.code, "cannot watch the running server (process \(process.processID)): \(error)")
                }
            }
            try? await Task.sleep(for: .milliseconds(20))
        }
        return nil
    }

    /// What the guard watches, after it has adopted a server that another program or an earlier guard started.
    func takeOver(_ client: GuardClient, _ status: GuardStatus) async throws(GuardError) -> ServerFacts {
        if let pid = status.postmaster { return .running(pid: pid, isAdopted: status.isAdopted) }
        // Only the postmaster has exited. The others may wait for a disk for ever, and the machine has a key to release.
        if status.isKilled { return .running(pid: 0, isAdopted: status.isAdopted) }
        var before: Set<Int32> = []
        var rounds = 0
        while !Task.isCancelled, !isLent.load(ordering: .acquiring) {
            if let server = try await adopt(client) { return .found(server) }
            // Even if the postmaster is dead, its child processes may still answer clients. One that is seen only once may be a
            // postmaster that has not written its file yet.
            let left = await blocking { [self] in Set(ServerProcesses.find(in: dataDirectory)) }
            let now = try await client.status()
            if let pid = now.postmaster { return .running(pid: pid, isAdopted: now.isAdopted) }
            if left.isEmpty, now.acceptsNoWrites { break }
            let orphans = left.intersection(before)
            if !orphans.isEmpty {
                if rounds % 20 == 0 {
                    logger.warning("terminating \(orphans.count) PostgreSQL processes whose postmaster has died")
                }
                for pid in orphans { kill(pid, rounds < 10 ? SIGQUIT : SIGKILL) }
                rounds += 1
            }
            before = left
            try? await Task.sleep(for: .milliseconds(20))
        }
        return await look()
    }
}
