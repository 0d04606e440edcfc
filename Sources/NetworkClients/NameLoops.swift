import NIOCore
import NIOPosix
import Synchronization
import SystemServices

/// An event loop for each host name, so that a lookup that hangs delays only the connections to that host.
///
/// SwiftNIO makes the lookups of one loop one after another. A single name can hang while
/// the others resolve: a container platform forwards the name of a stopped container to servers that may not respond.
enum NameLoops {
    /// Further names share the loops, which last as long as the process.
    private static let mostLoops = 16
    private static let mostNames = 1000

    private struct State {
        var loops: [MultiThreadedEventLoopGroup] = []
        var places: [String: Int] = [:]
    }
    private static let state = Mutex(State())

    /// Nil for a numeric address.
    static func loop(for host: String) -> (any EventLoop)? {
        if HostLookup.isAddress(host) { return nil }
        return state.withLock { state in
            if state.places.count >= mostNames { state.places = [:] }
            let place = state.places[host] ?? state.places.count % mostLoops
            state.places[host] = place
            if place == state.loops.count { state.loops.append(MultiThreadedEventLoopGroup(numberOfThreads: 1)) }
            return state.loops[place].next()
        }
    }
}
