import CLeaseGuard

/// This host's wall clock. Schedules and logs depend on it, leases do not.
package enum HostClock {
    /// Whether the clock is synchronized, for example by NTP; nil if the kernel does not say.
    package static var isSynchronized: Bool? {
        switch mg_clock_is_synchronized() {
        case 0: false
        case 1: true
        default: nil
        }
    }
}
