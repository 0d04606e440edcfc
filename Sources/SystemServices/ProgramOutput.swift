import ClusterModel
import Dispatch
import Glibc

/// Runs a program that prints a short report. This blocks; code that can wait uses `ChildProcesses` instead.
package enum ProgramOutput {
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    /// Many times the length of any such report.
    private static let limit = 1 << 16

    /// What a program prints. Throws if it fails, or does not end in time.
    package static func read(_ program: String, _ arguments: [String], withErrors: Bool, within time: Duration)
        throws(Failure) -> String
    {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw cannotRun(program, errno) }
        defer { close(ends[0]) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var pid: pid_t = 0
        let code = start(program, arguments, output: ends[1], withErrors: withErrors, &pid)
        close(ends[1])
        guard code == 0 else { throw cannotRun(program, code) }
        let until = SystemClock.now() + time
        let bytes = bytes(from: ends[0], until: until)
        let text = String(decoding: bytes.prefix(limit), as: UTF8.self)
        guard let status = status(of: pid, until: bytes.count < limit ? until : SystemClock.now()) else {
            throw Failure(description: "\(program) did not exit")
        }
        guard status == 0 else {
            let last = text.split(separator: "\n").last.map { ": \($0.prefix(300))" } ?? ""
            throw Failure(description: "\(program) failed\(last)")
        }
        return text
    }

    private static func bytes(from descriptor: Int32, until: Instant) -> [UInt8] {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 16_384)
        while bytes.count < limit {
            let left = (until - SystemClock.now()).milliseconds
            var end = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard left > 0, poll(&end, 1, Int32(clamping: left)) >= 0 || errno == EINTR else { break }
            if end.revents == 0 { continue }
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            if count <= 0 { break }
            bytes += buffer[0..<count]
        }
        return bytes
    }

    private static func cannotRun(_ program: String, _ code: Int32) -> Failure {
        Failure(description: "cannot run \(program): \(String(cString: strerror(code)))")
    }

    /// Returns 0 or an error number. The program gets none of the agent's environment, which may have passwords.
    private static func start(
        _ program: String, _ arguments: [String], output: Int32, withErrors: Bool, _ pid: inout pid_t
    ) -> Int32 {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0)
        for stream: Int32 in withErrors ? [1, 2] : [1] { posix_spawn_file_actions_adddup2(&actions, output, stream) }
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
        DispatchQueue(label: "matriarch.program").async { _ = waitpid(pid, nil, 0) }
        return nil
    }
}
