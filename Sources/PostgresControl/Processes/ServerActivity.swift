package import ClusterModel
import SystemServices

extension ServerActivity {
    /// Reads /proc. Blocks.
    package static func read(postmaster: Int32) -> ServerActivity {
        var activity = ServerActivity(postmaster: ProcessFacts.read(postmaster)?.ticks ?? 0, recovery: 0)
        for pid in ProcessFacts.children(of: postmaster) {
            guard let title = try? Files.readText("/proc/\(pid)/cmdline"), let facts = ProcessFacts.read(pid) else {
                continue
            }
            var sleeps: UInt64 { ProcessFacts.sleeps(of: pid) }
            if facts.state == "D", isSession(title) { activity.waitingSessions[pid] = sleeps }
            let isStartup = RecoveryProgress.isStartup(title)
            guard isStartup || ProcessTitle(title).isProcess("checkpointer") else { continue }
            activity.recovery &+= facts.ticks &+ ProcessFacts.sum(["rchar", "wchar"], in: "/proc/\(pid)/io")
            // It waits for one file after another while it syncs the data directory.
            if isStartup { activity.recovery &+= sleeps }
        }
        return activity
    }

    static func isSession(_ title: String) -> Bool { ProcessTitle(title).isSession }
}
