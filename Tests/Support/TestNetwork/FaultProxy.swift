import Dispatch
import Glibc
import LocalCluster
import Synchronization

/// A TCP proxy on the loopback interface that simulates failing networks and servers.
///
/// It has its own thread and blocks no other. A store uses it if its client connects to `address` instead of the
/// server's address:
///
/// ```swift
/// let proxy = try FaultProxy(to: server.port)
/// let store = openStore("127.0.0.1:\(proxy.port)")
/// await proxy.set(.stalled)       // in force when the call returns
/// await proxy.set(.none)
/// proxy.close()
/// ```
public final class FaultProxy: Sendable {
    /// Which way bytes go.
    public enum Direction: Hashable, Sendable {
        case requests, answers
    }

    /// What happens to the connections, old and new, until another fault is set.
    public enum Fault: Hashable, Sendable {
        /// Everything passes.
        case none
        /// Connections are closed in order (FIN). New ones are closed at once.
        case cut
        /// Connections are reset (RST). New ones are reset at once.
        case reset
        /// Connections stay open, and new ones are accepted, but nothing passes in either direction, not even a close.
        /// Data that was sent in the meantime arrives when the fault ends, so to its server the client looks as if it
        /// was stopped.
        case stalled
        /// Half-open: requests arrive, answers are lost. Connections that lost something are reset when the fault ends.
        case answersLost
        /// Half-open the other way: requests are lost. Connections that lost something are reset when the fault ends.
        case requestsLost
        /// Like a network that drops all packets in these directions: data waits, and arrives when the fault ends. New
        /// connections wait too.
        case held(Set<Direction>)
        /// Each piece takes this long, each way; order is kept.
        case slow(Duration)
        /// Each piece of the answers takes this long.
        case answersSlow(Duration)
        /// The server's answers arrive in pieces of this many bytes.
        case crumbs(Int)
        /// Requests arrive; a connection is closed when the server answers.
        case answersCut
        /// Requests arrive; a connection gets this text instead of the server's answer, and is closed.
        case answered(String)
        /// The server's answers are replaced by as many bytes of noise. Connections that got some are reset when the
        /// fault ends.
        case garbage
    }

    /// Where it listens, on 127.0.0.1.
    public let port: Int
    private let shared: Shared

    /// The state that the proxy's thread and its users share.
    final class Shared: Sendable {
        struct State {
            var fault = Fault.none
            var isClosed = false
            /// Called once the fault is in force.
            var waiters: [@Sendable () -> Void] = []
            var connections = 0
            var accepted = 0
            var ignoresNext = false
        }

        let state = Mutex(State())
        /// Readable while the thread has something to take notice of.
        let wake: Int32
        private let bell: Int32

        init?() {
            var ends: [Int32] = [-1, -1]
            guard socketpair(AF_UNIX, FaultProxy.streamKind, 0, &ends) == 0 else { return nil }
            wake = ends[0]
            bell = ends[1]
        }

        deinit {
            Glibc.close(wake)
            Glibc.close(bell)
        }

        func signal() {
            var one: UInt8 = 1
            _ = write(bell, &one, 1)
        }
    }

    /// Listens on a free port and passes everything to a server.
    /// - Parameters:
    ///   - port: the server's.
    ///   - host: the server's numeric IPv4 address.
    ///   - closeDelay: how much later than its client's requests the server learns that the client has closed its side.
    ///     An HTTP server drops a request if it learns that too early.
    public init(to port: Int, host: String = "127.0.0.1", closeDelay: Duration = .zero) throws {
        guard let target = Self.address(host, port) else {
            throw SystemFailure("'\(host)' with port \(port) is no address to pass to")
        }
        let listener = socket(AF_INET, Self.streamKind, 0)
        guard listener >= 0, var own = Self.address("127.0.0.1", 0) else { throw SystemFailure("no socket") }
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isListening = withUnsafeMutablePointer(to: &own) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                bind(listener, generic, length) == 0 && listen(listener, 64) == 0
                    && getsockname(listener, generic, &length) == 0
            }
        }
        guard isListening, let shared = Shared() else {
            Glibc.close(listener)
            throw SystemFailure("cannot listen on a loopback port")
        }
        self.port = Int(UInt16(bigEndian: own.sin_port))
        self.shared = shared
        let loop = ProxyLoop(listener: listener, target: target, shared: shared, closeDelay: closeDelay)
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { context in
                guard let context else { return nil }
                Unmanaged<ProxyLoop>.fromOpaque(context).takeRetainedValue().run()
                return nil
            }, Unmanaged.passRetained(loop).toOpaque())
        guard code == 0 else { throw SystemFailure("no thread for the proxy: \(code)") }
        pthread_detach(thread)
    }

    deinit {
        close()
    }

    /// The form that most clients take: `127.0.0.1:4711`.
    public var address: String { "127.0.0.1:\(port)" }

    /// How many connections there are now.
    public var connections: Int { shared.state.withLock { $0.connections } }

    /// How many connections were accepted so far.
    public var accepted: Int { shared.state.withLock { $0.accepted } }

    /// The next connection is accepted and stays open, but nothing ever passes.
    package func ignoreNextConnection() { shared.state.withLock { $0.ignoresNext = true } }

    /// Sets the fault; in force when this returns.
    public func set(_ fault: Fault) async {
        await withCheckedContinuation { continuation in
            set(fault) { continuation.resume() }
        }
    }

    /// The same from a thread that may block.
    package func setAndWait(_ fault: Fault) {
        let isInForce = DispatchSemaphore(value: 0)
        set(fault) { isInForce.signal() }
        _ = isInForce.wait(timeout: .now() + 5)
    }

    private func set(_ fault: Fault, _ whenInForce: @escaping @Sendable () -> Void) {
        let isClosed = shared.state.withLock { state in
            if !state.isClosed {
                state.fault = fault
                state.waiters.append(whenInForce)
            }
            return state.isClosed
        }
        if isClosed { whenInForce() } else { shared.signal() }
    }

    /// Ends all connections and the proxy itself.
    public func close() {
        shared.state.withLock { $0.isClosed = true }
        shared.signal()
    }

    static let streamKind =
        Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)

    private static func address(_ host: String, _ port: Int) -> sockaddr_in? {
        guard let port = UInt16(exactly: port) else { return nil }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        return inet_pton(AF_INET, host, &address.sin_addr) == 1 ? address : nil
    }
}
