import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// Starts and signals PostgreSQL through the guard.
struct GuardedPostmaster: PostmasterControl {
    let link: GuardLink
    let mode: GuardMode
    let term: Fence?
    let dataDirectory: String
    let environment: [String: String]

    func start(_ command: ServerCommand) async throws(PostgresError) -> Int32 {
        var environment = self.environment
        for (name, value) in command.environment { environment[name] = value }
        // As with Patroni, the server can have another value than its agent.
        if let arenas = environment.removeValue(forKey: "PG_MALLOC_ARENA_MAX") {
            environment["MALLOC_ARENA_MAX"] = arenas
        }
        let request = PostmasterStart(
            executable: Self.absolute(command.executable, environment["PATH"]), arguments: command.arguments,
            environment: environment, workingDirectory: command.workingDirectory, logFile: command.logFile,
            dataDirectory: dataDirectory, mode: mode, term: term)
        await link.replaceOutdatedGuard()
        // Processes of a killed server may still be ending; the guard refuses a start until then.
        let until = SystemClock.now() + .seconds(5)
        while true {
            guard let client = link.client else { throw PostgresError(.program, "the guard is not connected") }
            do throws(GuardError) {
                return try await client.start(request)
            } catch {
                if error.code == .refused, client.latestStatus.isAdopted, let other = client.latestStatus.postmaster {
                    throw PostgresError(.refused, "another program has started PostgreSQL (process \(other))")
                }
                if error.code != .refused || SystemClock.now() >= until {
                    throw PostgresError(.program, "the guard refused to start PostgreSQL: \(error.message)")
                }
            }
            do {
                try await Task.sleep(for: .milliseconds(5))
            } catch {
                throw PostgresError(.cancelled, "cancelled before PostgreSQL was started")
            }
        }
    }

    func signal(_ number: Int32, to process: RunningPostmaster) async throws(PostgresError) {
        let known: PostmasterSignal? =
            switch number {
            case SIGHUP: .reload
            case SIGINT: .fastShutdown
            case SIGTERM: .smartShutdown
            case SIGQUIT: .immediateShutdown
            default: nil
            }
        if let client = link.client, let known {
            do throws(GuardError) {
                try await client.signal(known)
                return
            } catch {
                // The guard may have just ended. The process is verified, so the signal cannot hit another one.
            }
        }
        guard process.isRunning else { throw PostgresError(.refused, "PostgreSQL is not running") }
        kill(process.processID, number)
    }

    static func absolute(_ program: String, _ path: String?) -> String {
        if program.hasPrefix("/") { return program }
        if program.contains("/") {
            var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
            guard getcwd(&buffer, buffer.count) != nil else { return program }
            let directory = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            return directory + "/" + program
        }
        for directory in (path ?? "/usr/local/bin:/usr/bin:/bin").split(separator: ":") {
            let candidate = directory + "/" + program
            if access(String(candidate), X_OK) == 0 { return String(candidate) }
        }
        return program
    }
}

/// What is in the data directory.
enum DataFacts {
    static func look(_ path: String, _ state: StateDirectory) -> DataDirectoryFacts {
        // An unfinished copy is not usable data.
        if state.hasUnfinishedCopy(in: DataDirectory(path)) { return .empty }
        do throws(PostgresError) {
            switch try DataDirectory(path).state() {
            case .absent, .empty: return .empty
            default: break
            }
            guard let control = try ControlFile.readAsData(dataDirectory: path) else {
                return .unusable("\(path) is not a PostgreSQL data directory: it contains files, but no control file")
            }
            return .initialized(control)
        } catch {
            return .unusable(error.description)
        }
    }
}
