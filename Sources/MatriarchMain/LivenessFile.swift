import Dispatch
import Glibc
import Logging
import Synchronization

/// `liveness_file`: reports to a container's health check that the agent is working, as the keep-alive does to systemd's
/// watchdog. The file's modification time is the time at which that report expires.
final class LivenessFile: Sendable {
    private let path: String
    private let logger: Logger
    /// The caller is the state machine's thread, which must not wait for a file system.
    private let queue = DispatchQueue(label: "liveness-file")
    private let isWriting = Atomic(false)
    private let isFailing = Atomic(false)

    init(path: String, logger: Logger) {
        self.path = path
        self.logger = logger
    }

    func extend(by limit: Duration) {
        guard !isWriting.exchange(true, ordering: .sequentiallyConsistent) else { return }
        // Rounded up, as the limit can be as short as a second.
        let end = timespec(tv_sec: time(nil) + Int(limit.components.seconds) + 2, tv_nsec: 0)
        queue.async { [self] in
            let failure = stamp(end)
            if !isFailing.exchange(failure != nil, ordering: .sequentiallyConsistent), let failure {
                logger.warning(
                    "liveness_file: cannot write \(path): \(failure). Health checks that read it will fail: choose a writable directory"
                )
            }
            isWriting.store(false, ordering: .sequentiallyConsistent)
        }
    }

    /// Returns the error, if there is one.
    private func stamp(_ time: timespec) -> String? {
        // Others can usually write to the directory too.
        let file = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0o644)
        defer { if file >= 0 { close(file) } }
        return file >= 0 && futimens(file, [time, time]) == 0 ? nil : String(cString: strerror(errno))
    }
}
