import CClusterHarness
import Glibc
package import LocalCluster

/// A network namespace of Linux. It lasts as long as this object.
private final class NetworkNamespace: HostNetwork {
    let descriptor: Int32

    init(_ descriptor: Int32) { self.descriptor = descriptor }

    deinit {
        close(descriptor)
    }

    func enter() throws {
        guard ch_enter_network_namespace(descriptor) == 0 else {
            throw SystemFailure("cannot enter a network namespace: \(String(cString: strerror(errno)))")
        }
    }

    func inside<Value>(_ body: () throws -> Value) throws -> Value {
        let before = ch_network_namespace()
        guard before >= 0 else { throw SystemFailure("cannot tell the thread's network") }
        defer { close(before) }
        try enter()
        let result = Result { try body() }
        guard ch_enter_network_namespace(before) == 0 else {
            throw SystemFailure("cannot go back from a network namespace: \(String(cString: strerror(errno)))")
        }
        return try result.get()
    }
}

extension Host {
    /// - Parameter namespace: the descriptor that keeps the namespace. It is closed with the host.
    package convenience init(name: String, address: String, namespace: Int32) {
        self.init(name: name, address: address, network: NetworkNamespace(namespace))
    }

    private var namespace: NetworkNamespace? { network as? NetworkNamespace }

    package var isSeparate: Bool { namespace != nil }

    /// The namespace as a path that programs of this process's user can open while this process lives.
    package var path: String? { namespace.map { "/proc/\(getpid())/fd/\($0.descriptor)" } }

    /// Moves the calling thread here for the rest of its life. Its new processes and connections belong to this host.
    package func enter() throws { try namespace?.enter() }
}
