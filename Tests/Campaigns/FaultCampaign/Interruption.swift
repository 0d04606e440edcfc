import ClusterHarness
import Glibc
import Synchronization

/// On Ctrl-C and similar signals: ends and removes everything that was started before this process exits.
enum Interruption {
    /// The thread that waits for the signals.
    private static let watcher = Atomic<pthread_t>(0)

    /// Takes SIGINT, SIGTERM and SIGHUP from now on.
    static func watch() {
        var signals = sigset_t()
        sigemptyset(&signals)
        for number in [SIGINT, SIGTERM, SIGHUP] { sigaddset(&signals, number) }
        pthread_sigmask(SIG_BLOCK, &signals, nil)
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { _ in
                var signals = sigset_t()
                sigemptyset(&signals)
                for signal in [SIGINT, SIGTERM, SIGHUP] { sigaddset(&signals, signal) }
                var signal: Int32 = 0
                while sigwait(&signals, &signal) != 0 {}
                tell("Interrupted: ending what was started")
                Leftovers.cleanAll()
                _exit(128 + signal)
            }, nil)
        guard code == 0 else { return }
        pthread_detach(thread)
        watcher.store(thread, ordering: .releasing)
        // The runtime's threads started earlier and do not block the signals, so they forward them. This also replaces
        // the disposition of a shell's background process, which ignores SIGINT.
        for number in [SIGINT, SIGTERM, SIGHUP] {
            signal(number) { pthread_kill(Interruption.watcher.load(ordering: .acquiring), $0) }
        }
    }
}
