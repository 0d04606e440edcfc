import ClusterHarness
import HighAvailability

extension TestCluster {
    /// How long a lease lasts, in seconds.
    var lease: Double {
        guard plan.store == .consul else { return Double(ttl) }
        let shortest = RenewalPlan.shortestLease(outlasting: .seconds(plan.retryTimeout), ttl: .seconds(ttl))
        return max(Double(ttl) / 3, shortest / Duration.seconds(1))
    }
}
