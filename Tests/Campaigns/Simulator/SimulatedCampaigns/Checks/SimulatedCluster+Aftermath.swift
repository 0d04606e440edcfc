import ClusterModel
import HighAvailability
package import Simulation

extension SimulatedCluster {
    /// The time for the longest backoff of a remedy.
    static let remediesEndWithin: Duration = .seconds(600)

    /// The last checks of a run, after every fault has been repaired: the cluster is back to normal, and within its bounds.
    package func judgeAftermath() {
        hasCheckpoints = true
        if let first = lastingFindings({ Leftovers(self).found }).first { complain("not back to normal: \(first)") }
        guard violations.isEmpty else { return }
        // So much WAL that a slot which has stopped exceeds its bound. The model of the archiver would take minutes for it.
        if walArchive == nil {
            writeRemotely(5 * ModelCheckpoints.maxWALSize)
            clientsWrite(5 * ModelCheckpoints.maxWALSize)
        }
        let bounds = Bounds(self)
        complain(unbounded: lastingFindings { bounds.excessWAL } + bounds.longCollections)
    }

    /// Runs until there are no findings. Returns those that are left when the time is up.
    private func lastingFindings(_ find: () -> [String]) -> [String] {
        let end = now + Self.remediesEndWithin + ttl * 4
        while violations.isEmpty {
            let findings = find()
            if findings.isEmpty || now >= end { return findings }
            takeBackPause()
            run(for: all[0].settings.loopWait / 2)
        }
        return []
    }
}
