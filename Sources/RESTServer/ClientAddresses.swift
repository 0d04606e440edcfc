import NIOPosix
import SystemServices

/// Resolves host names on two threads.
///
/// Requests from outside cause lookups. With a thread for each, a DNS server that does not answer would let them use up
/// the process's threads.
enum ClientAddresses {
    private static let pool: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: 2)
        pool.start()
        return pool
    }()

    /// The addresses of a host, in the system's order; empty if it is unknown or the timeout expires.
    static func addresses(of host: String, within: Duration) async -> [String] {
        if IPNetwork(host) != nil { return [host] }
        return await withDeadline(within) {
            (try? await pool.runIfActive { try HostLookup.addresses(of: host) }) ?? []
        } ?? []
    }
}
