import ChildProcesses
import Glibc
import PluginInterfaces
import PostgresControl
import SystemServices

/// The processes of bootstrap and replica methods, by a mark in their environment: a script may leave its process group, and
/// it outlives an agent that is killed.
struct MethodProcesses: Sendable {
    static let variable = "MATRIARCH_RESTORES_FOR"

    /// The value of the variable: this member's state directory.
    let mark: String

    /// Ends those that an earlier attempt has left, because they would write into the next one's data. Blocks.
    ///
    /// - Returns: one that cannot be ended; nil if all have ended.
    func endNow() -> Int32? {
        // With SIGTERM, a postmaster would wait for its sessions, and its processes may have lost the mark.
        for process in MarkedProcesses.find(Self.variable, [mark])
        where Postmaster.running(dataDirectory: "/proc/\(process)/cwd")?.processID == process {
            kill(process, SIGQUIT)
        }
        return MarkedProcesses.end(Self.variable, [mark], grace: .seconds(5)).left.first
    }

    /// The same. Throws if one cannot be ended.
    func end() async throws(PostgresError) {
        guard let left = await blocking({ endNow() }) else { return }
        throw PostgresError(.refused, "process \(left) of an earlier bootstrap or replica method cannot be terminated")
    }

    /// A process that still has a file in the directory open, although its method has ended.
    func writer(in directory: String) async -> Int32? {
        await blocking {
            // Between two files it has none open.
            for _ in 0..<50 {
                let left = MarkedProcesses.find(Self.variable, [mark])
                if left.isEmpty { return nil }
                if let writer = left.first(where: { Self.hasOpenFile($0, in: directory + "/") }) { return writer }
                usleep(20_000)
            }
            return nil
        }
    }

    private static func hasOpenFile(_ pid: Int32, in place: String) -> Bool {
        ((try? Files.list("/proc/\(pid)/fd")) ?? []).contains { name in
            Files.linkTarget("/proc/\(pid)/fd/\(name)")?.hasPrefix(place) == true
        }
    }
}
