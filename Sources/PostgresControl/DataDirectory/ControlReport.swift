import ClusterModel
import Dispatch
import Glibc
import PluginInterfaces
import Synchronization

/// What PostgreSQL's own `pg_controldata` says about a control file whose format this release does not know.
///
/// All of this blocks, like everything that reads the control file: see ``Blocking``.
enum ControlReport {
    private struct Answer {
        var path: String
        /// The file that it is about.
        var bytes: [UInt8]
        var content: ControlFile.Content
    }

    /// The configured program; nil: the one that fits the data.
    static let configured = Mutex<String?>(nil)
    /// A server that starts or stops is asked many times, and the file rarely changes.
    private static let last = Mutex<Answer?>(nil)
    /// Usually it takes some milliseconds.
    private static let patience: Duration = .seconds(10)
    /// Many times its usual output.
    private static let limit = 1 << 16

    /// - Parameter bytes: the file as it was just read.
    static func read(_ dataDirectory: String, _ bytes: [UInt8]) throws(PostgresError) -> ControlFile.Content {
        if let last = last.withLock({ $0 }), last.path == dataDirectory, last.bytes == bytes { return last.content }
        let path = dataDirectory + "/global/pg_control"
        let lines = try output(of: program(for: dataDirectory), ["-D", dataDirectory]).split(separator: "\n").map(
            String.init)
        // It says so and goes on. The server may just have written the file, or the program is of another version.
        if let warning = lines.first(where: { $0.contains("CRC") }) { throw PostgresError(.malformed, warning) }
        guard let content = ControlFile.parseReport(lines) else {
            let beginning = lines.prefix(3).joined(separator: "; ")
            throw PostgresError(.malformed, "the output of pg_controldata is incomplete: \(beginning)")
        }
        // It may be about a newer file than the one that was read.
        if try Files.read(path, limit: ControlFile.longest) == bytes {
            guard ControlFile.begins(bytes, with: content.data) else {
                throw PostgresError(.refused, "the guard cannot read it: install a newer release of Matriarch")
            }
            last.withLock { $0 = Answer(path: dataDirectory, bytes: bytes, content: content) }
        }
        return content
    }

    private static func program(for dataDirectory: String) throws(PostgresError) -> String {
        if let configured = configured.withLock({ $0 }) { return configured }
        let version = try Files.readText(dataDirectory + "/PG_VERSION").flatMap { Int($0.trimmed) } ?? 0
        let places = ["/usr/lib/postgresql/\(version)/bin", "/usr/pgsql-\(version)/bin"]
        return places.map { $0 + "/pg_controldata" }.first { access($0, X_OK) == 0 } ?? "pg_controldata"
    }

    // MARK: - Running it

    /// What a program prints on both streams. Throws if it fails, or does not end in time.
    static func output(
        of program: String, _ arguments: [String], within time: Duration = patience
    ) throws(PostgresError) -> String {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw failure(program, errno) }
        defer { close(ends[0]) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var pid: pid_t = 0
        let code = start(program, arguments, output: ends[1], &pid)
        close(ends[1])
        guard code == 0 else { throw failure(program, code) }
        let until = SystemClock.now() + time
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 16_384)
        while bytes.count < limit {
            let left = (until - SystemClock.now()).milliseconds
            var end = pollfd(fd: ends[0], events: Int16(POLLIN), revents: 0)
            guard left > 0, poll(&end, 1, Int32(clamping: left)) >= 0 || errno == EINTR else { break }
            if end.revents == 0 { continue }
            let count = Glibc.read(ends[0], &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            if count <= 0 { break }
            bytes += buffer[0..<count]
        }
        let text = String(decoding: bytes.prefix(limit), as: UTF8.self)
        guard let status = status(of: pid, until: bytes.count < limit ? until : SystemClock.now()) else {
            throw PostgresError(.program, "\(program) did not exit")
        }
        guard status == 0 else {
            let last = text.split(separator: "\n").last.map { ": \($0)" } ?? ""
            throw PostgresError(.program, "\(program) failed\(last)")
        }
        return text
    }

    private static func failure(_ program: String, _ code: Int32) -> PostgresError {
        PostgresError(.program, "cannot run \(program): \(String(cString: strerror(code)))")
    }

    /// Returns 0 or an error number. The program gets none of the agent's environment, which may have passwords.
    private static func start(
        _ program: String, _ arguments: [String], output: Int32, _ pid: inout pid_t
    ) -> Int32 {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        for stream in [1, 2] as [Int32] { posix_spawn_file_actions_adddup2(&actions, output, stream) }
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // Threads that may block do not take signals.
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
        let inherited = ["PATH", "LD_LIBRARY_PATH"].compactMap { (name: String) in
            getenv(name).map { "\(name)=\(String(cString: $0))" }
        }
        var words: [UnsafeMutablePointer<CChar>?] = ([program] + arguments).map { strdup($0) }
        words.append(nil)
        var variables: [UnsafeMutablePointer<CChar>?] = (inherited + ["LC_ALL=C"]).map { strdup($0) }
        variables.append(nil)
        defer { for word in words + variables { free(word) } }
        return posix_spawnp(&pid, program, &actions, &attributes, &words, &variables)
    }

    /// How a process has ended; nil if it had to be killed, because the time was over.
    private static func status(of pid: pid_t, until: Instant) -> Int32? {
        var status: Int32 = 0
        while true {
            let ended = waitpid(pid, &status, WNOHANG)
            if ended == pid { return status }
            if ended < 0, errno != EINTR { return -1 }
            if SystemClock.now() >= until { break }
            usleep(2_000)
        }
        kill(pid, SIGKILL)
        // It ends only when its disk answers.
        DispatchQueue(label: "matriarch.postgres.report").async { _ = waitpid(pid, nil, 0) }
        return nil
    }
}
