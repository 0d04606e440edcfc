package import LocalCluster

extension EtcdServer {
    /// Starts the members of a new cluster, one on each host or all in one place.
    package static func cluster(
        _ count: Int, options: Options = Options(), hosts: [Host] = [], at place: ServerPlace = ServerPlace()
    ) throws -> [EtcdServer] {
        let hosts = hosts.isEmpty ? Array(repeating: place.host, count: count) : hosts
        let places = try zip(1..., hosts).map { try Place(number: $0, host: $1) }
        return try zip(places, hosts).map { member, host in
            var own = place
            own.host = host
            return try EtcdServer(
                member, cluster: places, token: "t\(places[0].clientPort)", options: options, at: own)
        }
    }
}

extension ConsulServer {
    /// Starts the servers of a new cluster, one on each host or all in one place.
    package static func cluster(
        _ count: Int, options: Options = Options(), hosts: [Host] = [], at place: ServerPlace = ServerPlace()
    ) throws -> [ConsulServer] {
        let hosts = hosts.isEmpty ? Array(repeating: place.host, count: count) : hosts
        let ports = try hosts.map { try Ports(host: $0) }
        return try zip(zip(1..., ports), hosts).map { member, host in
            var own = place
            own.host = host
            return try ConsulServer(
                number: member.0, ports: member.1, cluster: count > 1 ? ports : [], options: options, at: own)
        }
    }
}

extension ConsulServer.Ports {
    package static func free(_ count: Int) throws -> [Self] { try (0..<count).map { _ in try Self() } }
}
