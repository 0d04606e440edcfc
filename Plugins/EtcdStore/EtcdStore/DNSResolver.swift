import CResolver
import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices

/// The address of a DNS server.
struct NameServer: Hashable, Sendable {
    /// A numeric IPv4 address.
    var address: String
    var port: UInt16 = 53
}

/// Looks up SRV records with the system's resolver.
struct DNSResolver: Sendable {
    /// The resolver has no time limit over TCP, so a lookup can keep its thread long after the deadline.
    private static let mostLookups = 16
    private static let runningLookups = Atomic(0)

    /// Nil means the servers in /etc/resolv.conf.
    var servers: [NameServer]?

    /// Whether DNS can be asked for this name.
    static func isValid(_ name: String) -> Bool {
        let text = (name.last == "." ? name.dropLast() : name[...]).utf8
        let labels = text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        return text.count <= 253 && text.allSatisfy { $0 > 32 && $0 < 127 && $0 != UInt8(ascii: "/") }
            && labels.allSatisfy { (1...63).contains($0.count) }
    }

    /// The records of a name, best first; empty if there are none. Throws if no server could answer.
    func services(_ name: String, until deadline: Instant) async throws(StoreError) -> [ServiceRecord] {
        let records = try await blocking(within: deadline - SystemClock.now()) { () throws(StoreError) in
            let running = Self.runningLookups.add(1, ordering: .relaxed).newValue
            defer { Self.runningLookups.subtract(1, ordering: .relaxed) }
            guard running <= Self.mostLookups else { throw Self.failure(name, "earlier lookups have not ended") }
            return try ask(name)
        }
        guard let records else { throw Self.failure(name, "no DNS server answered in time") }
        return records
    }

    private func ask(_ name: String) throws(StoreError) -> [ServiceRecord] {
        // The resolver's state points into itself, so it must not move.
        let state = res_state.allocate(capacity: 1)
        state.initialize(to: .init())
        defer { state.deallocate() }
        guard resolver_open(state) == 0 else { throw Self.failure(name, "the resolver cannot be initialized") }
        defer { resolver_close(state) }
        configure(&state.pointee)
        var answer = [UInt8](repeating: 0, count: Int(NS_MAXMSG))
        let length = resolver_query_services(state, name, &answer, NS_MAXMSG)
        guard length >= 0 else {
            if [HOST_NOT_FOUND, NO_DATA].contains(state.pointee.res_h_errno) { return [] }
            throw Self.failure(name, "the DNS servers did not answer, or reported a failure")
        }
        guard let records = ServiceRecord.parse(answer: Array(answer.prefix(Int(length)))) else {
            throw Self.failure(name, "a DNS server sent an invalid answer")
        }
        return records
    }

    private func configure(_ state: inout __res_state) {
        // With the default of five seconds, one server that is down would use up the time of a request to etcd.
        state.retrans = 1
        state.retry = 3
        state.options |= UInt(RES_USE_EDNS0)
        guard let servers = servers?.prefix(Int(MAXNS)) else { return }
        state.nscount = Int32(servers.count)
        let addresses = servers.map { server in
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = server.port.bigEndian
            inet_pton(AF_INET, server.address, &address.sin_addr)
            return address
        }
        withUnsafeMutableBytes(of: &state.nsaddr_list) { list in addresses.withUnsafeBytes(list.copyMemory) }
    }

    private static func failure(_ name: String, _ why: String) -> StoreError {
        StoreError(.unreachable, "cannot look up \(name): \(why); check the name servers in /etc/resolv.conf")
    }
}
