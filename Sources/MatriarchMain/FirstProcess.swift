import Glibc
import Synchronization

/// What the agent's program does as process 1 of a container.
///
/// Process 1 inherits every orphan, such as the guard and what callback scripts leave behind, and must wait for each.
/// The agent only waits for what it starts. So process 1 starts the agent as its child, passes signals on to it, and
/// ends when it ends.
enum FirstProcess {
    /// How long the guard has to stop PostgreSQL if it still runs when the agent has ended, as it does in a pause.
    private static let patience = 60

    /// The agent; 0 before it is started.
    private static let agent = Atomic<pid_t>(0)
    /// A signal that arrived before that.
    private static let early = Atomic<Int32>(0)

    static var isThis: Bool { getpid() == 1 }

    /// Tells the agent that this is its parent. Process 1 may just as well be systemd.
    private static let variable = "_MATRIARCH_FIRST_PROCESS"
    static var isParent: Bool { getppid() == 1 && getenv(variable) != nil }

    /// Runs this program again, with the same arguments. Returns its exit status. Blocks: nothing else runs here.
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
        setenv(variable, "1", 1)
        var pid: pid_t = 0
        let code = posix_spawn(&pid, "/proc/self/exe", nil, nil, &arguments, environ)
        guard code == 0 else {
            report("cannot start the agent: \(String(cString: strerror(code))); is /proc mounted?")
            return 1
        }
        agent.store(pid, ordering: .sequentiallyConsistent)
        let missed = early.load(ordering: .sequentiallyConsistent)
        if missed != 0 { kill(pid, missed) }
        var status: Int32 = 0
        while true {
            let ended = waitpid(-1, &status, 0)
            if ended == pid { break }
            if ended < 0, errno != EINTR { return 1 }
        }
        endOthers()
        // As a shell reports it.
        return status & 0x7f == 0 ? (status >> 8) & 0xff : 128 + status & 0x7f
    }

    /// When process 1 ends, the kernel kills all others at once. Stop them first.
    private static func endOthers() {
        kill(-1, SIGTERM)
        for _ in 0..<patience * 20 {
            var ended: pid_t
            repeat { ended = waitpid(-1, nil, WNOHANG) } while ended > 0
            if ended < 0 { return }
            usleep(50_000)
        }
    }
}
