/// A reason for which a check lets something pass that it would otherwise report. The raw value describes it.
///
/// Every use is counted, and `matriarch-simulate` prints the counts, so that an excuse cannot grow unnoticed.
package enum Excuse: String, CaseIterable, Sendable {
    case residualRisk = "a residual risk was tried on the host"

    // MARK: Lasting faults

    case strictWithoutStandby = "commits wait in a strict mode, because no suitable standby is left"
    case onlyHolderOfCommitsIsGone = "a failover needs an order, because only unavailable members may have all commits"
    case behindPublishedPosition = "a failover needs an order, because the members are behind the published position"
    case notInFailsafeList = "a failover needs an order, because the failsafe list lacks the remaining members"
    case noMajority = "a failover needs an order, because too few members answer for failsafe_majority"
}

extension SimulatedCluster {
    /// Counts one use of an excuse.
    func excuse(_ excuse: Excuse) { excuses[excuse, default: 0] += 1 }

    /// Returns whether the excuse applies, and counts it if so. Call it only when the check would otherwise fail.
    func isExcused(_ excuse: Excuse, if applies: Bool) -> Bool {
        if applies { self.excuse(excuse) }
        return applies
    }
}
