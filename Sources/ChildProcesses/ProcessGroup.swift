import Glibc
import SystemServices

/// A child's process group: the child and all its descendants that did not leave the group.
struct ProcessGroup: Sendable {
    /// The leader's process id.
    let id: pid_t

    func send(_ signal: Int32) {
        // It does not matter if the group has already ended.
        _ = kill(-id, signal)
    }

    /// Whether any process of the group is running; zombies do not count.
    var hasLiveMembers: Bool {
        if kill(-id, 0) != 0, errno == ESRCH { return false }
        guard let processes = SystemFiles.processIDs() else { return true }
        return processes.lazy.compactMap(ProcessFacts.read).contains { $0.group == id && !$0.isDead }
    }
}
