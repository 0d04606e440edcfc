import ClusterModel
import Glibc
import Synchronization
import SystemServices

/// What the agent's program does as process 1 of a container.
///
/// Process 1 inherits every orphan, such as the guard and what callback scripts leave behind, and must wait for each.
/// The agent only waits for what it starts. So process 1 starts the agent as its child, passes signals on to it, and
/// ends when it ends. It kills an agent that hangs, because Docker restarts only a container that has ended.
enum FirstProcess {
    /// How long the guard has to stop PostgreSQL if it still runs when the agent has ended, as it does in a pause.
    private static let patience = 60

    /// The agent; 0 before it is started, and after it has ended.
    private static let agent = Atomic<pid_t>(0)
    /// A signal that arrived before that.
    private static let early = Atomic<Int32>(0)

    static var isThis: Bool { getpid() == 1 }

    /// Tells the agent that this is its parent, and the path of the pipe for its keep-alives. Process 1 may just as well be
    /// systemd.
    private static let variable = "_MATRIARCH_FIRST_PROCESS"
    static var isParent: Bool { getppid() == 1 && getenv(variable) != nil }

    /// Runs this program again, with the same arguments. Returns its exit status. Blocks.
    static func run() -> Int32 {
        // Their first use takes a lock, which the handler must not do.
        agent.store(0, ordering: .sequentiallyConsistent)
        early.store(0, ordering: .sequentiallyConsistent)
        // The kernel drops signals to process 1 that have no handler.
        for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2] {
            signal(number) { number in
                let pid = FirstProcess.agent.load(ordering: .sequentiallyConsistent)
                if pid == 0 {
                    FirstProcess.early.store(number, ordering: .sequentiallyConsistent)
                } else {
                    kill(pid, number)
                }
            }
        }
        var arguments = CommandLine.arguments.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        // The agent opens the pipe by its path, so that it is inherited by no other program, and found after an upgrade.
        var ends: [Int32] = [-1, -1]
        if pipe(&ends) == 0 { for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) } }
        setenv(variable, "/proc/1/fd/\(ends[1])", 1)
        var pid: pid_t = 0
        let code = posix_spawn(&pid, "/proc/self/exe", nil, nil, &arguments, environ)
        guard code == 0 else {
            report("cannot start the agent: \(String(cString: strerror(code))); is /proc mounted?")
            return 1
        }
        agent.store(pid, ordering: .sequentiallyConsistent)
        let missed = early.load(ordering: .sequentiallyConsistent)
        if missed != 0 { kill(pid, missed) }
        startBlocking { [pipe = ends[0]] in killAgent(after: waitForHang(on: pipe)) }
        var status: Int32 = 0
        while true {
            let ended = waitpid(-1, &status, 0)
            if ended == pid { break }
            if ended < 0, errno != EINTR { return 1 }
        }
        agent.store(0, ordering: .sequentiallyConsistent)
        endOthers()
        // As a shell reports it.
        return status & 0x7f == 0 ? (status >> 8) & 0xff : 128 + status & 0x7f
    }

    /// When process 1 ends, the kernel kills all others at once. Stop them first.
    private static func endOthers() {
        for round in 0..<patience * 20 {
            // The guard ignores the signal until it has noticed the agent's end.
            if round == 0 || round == 20 { kill(-1, SIGTERM) }
            var ended: pid_t
            repeat { ended = waitpid(-1, nil, WNOHANG) } while ended > 0
            if ended < 0 { return }
            usleep(50_000)
        }
    }

    // MARK: A hung agent

    /// The agent's end of the pipe; negative if it has none.
    private static let keepAlives: Int32 =
        getenv(variable).map { isParent ? open($0, O_WRONLY | O_NONBLOCK | O_CLOEXEC) : -1 } ?? -1

    /// Tells process 1 to kill this agent unless it calls again within `limit`. Nil lifts the limit. Never waits.
    static func expectLife(within limit: Duration?) {
        guard keepAlives >= 0 else { return }
        var milliseconds = Int32(clamping: limit?.milliseconds ?? 0)
        _ = write(keepAlives, &milliseconds, MemoryLayout<Int32>.size)
    }

    /// Returns the last limit once the agent has been silent for a second longer. There is none before the first keep-alive.
    ///
    /// It counts four waits instead of reading a clock, so that a container that was frozen loses only one of them.
    static func waitForHang(on pipe: Int32) -> Duration {
        var limit: Int32 = 0
        var missed = 0
        while missed < 4 {
            var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
            let ready = poll(&request, 1, limit > 0 ? limit / 4 + 250 : -1)
            if ready == 0 { missed += 1 }
            if ready > 0, read(pipe, &limit, MemoryLayout<Int32>.size) > 0 { missed = 0 }
        }
        return .milliseconds(limit)
    }

    /// A leader's limit is a quarter of its lease, which leaves the guard time for a clean shutdown.
    private static func killAgent(after limit: Duration) {
        let pid = agent.load(ordering: .sequentiallyConsistent)
        guard pid != 0 else { return }
        // First, because the output may be blocked.
        kill(pid, SIGKILL)
        report("the agent has hung for more than \(limit.components.seconds) s and was killed; the container stops")
    }
}
