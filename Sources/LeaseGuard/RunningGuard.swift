import CLeaseGuard
import SystemServices

/// The protections of a running guard that depend on the resource limits of the process that started it.
///
/// They are read from `/proc`, because the guard's socket is for its agent.
package struct RunningGuard {
    private let degraded: UInt32

    /// Nil if a text is not what Linux writes.
    ///
    /// - Parameters:
    ///   - status: the text of `/proc/PID/status`.
    ///   - stat: the text of `/proc/PID/stat`.
    ///   - oomAdjustment: the text of `/proc/PID/oom_score_adj`.
    package init?(status: String, stat: String, oomAdjustment: String) {
        func words(_ text: some StringProtocol) -> [String] {
            text.split(whereSeparator: \.isWhitespace).map { String($0) }
        }
        guard let locked = words(status).drop(while: { $0 != "VmLck:" }).dropFirst().first.flatMap({ Int($0) }),
            let nice = ProcessFacts(stat: stat)?.nice,
            let adjustment = words(oomAdjustment).first.flatMap({ Int($0) })
        else { return nil }
        degraded =
            (locked > 0 ? 0 : MG_DEGRADED_MEMORY) | (adjustment == -1000 ? 0 : MG_DEGRADED_OOM)
            | (nice == -20 ? 0 : MG_DEGRADED_PRIORITY)
    }

    /// What this guard lacks, given what another guard on the same host lacks.
    package func degradations(given other: [String]) -> [String] {
        let inherited = MG_DEGRADED_MEMORY | MG_DEGRADED_OOM | MG_DEGRADED_PRIORITY
        return GuardStatus.texts.filter { flag, text in
            flag & inherited != 0 ? flag & degraded != 0 : other.contains(text)
        }.map(\.1)
    }
}
