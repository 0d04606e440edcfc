import ClusterHarness
import TestServers

/// The files of `examples/clients`, for one cluster.
struct ClientExamples {
    private let cluster: TestCluster

    init(_ cluster: TestCluster) {
        self.cluster = cluster
    }

    /// Copies an example, with the addresses of the members instead of 10.0.0.1 to 3.
    func install(_ name: String, as other: String? = nil, _ change: (String) -> String = { $0 }) throws -> String {
        let root = "\(#filePath)".replacing("Tests/SystemTests/ClientExamples.swift", with: "")
        var text = change(try readFile("\(root)examples/clients/\(name)"))
        let ports = cluster.members.map { "\($0.postgresPort)" }.joined(separator: ",")
        text = text.replacing("port=5432\n", with: "port=\(ports)\n")
        for member in cluster.members {
            let (example, address) = ("10.0.0.\(member.number)", member.host.address)
            text = text.replacing(
                "\(example):5432 check port 8008",
                with: "\(address):\(member.postgresPort) check port \(member.restPort)"
            )
            .replacing("\(example):8008", with: "\(address):\(member.restPort)").replacing(example, with: address)
        }
        let copy = "\(cluster.directory)/\(other ?? name)"
        try writePrivate(text, to: copy, account: cluster.environment.account)
        return copy
    }

    /// HAProxy's. The account cannot become another one.
    func balancer() throws -> String {
        let script = try install("haproxy-reload.lua")
        return try install("haproxy.cfg") {
            $0.replacing("    user haproxy\n    group haproxy\n", with: "")
                .replacing("/etc/haproxy/haproxy-reload.lua", with: script)
        }
    }
}
