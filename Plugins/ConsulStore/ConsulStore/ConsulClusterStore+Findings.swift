import ClusterModel
import PluginInterfaces

extension ConsulClusterStore {
    /// The oldest release that is tested.
    private static let oldest = (1, 8)

    func findings(within limit: Duration) async -> [StoreFinding] {
        let deadline = SystemClock.now() + limit
        var found: [StoreFinding] = []
        let call = ConsulCall.get("/v1/agent/self", for: "read its version")
        switch await client.call(call, within: limit) {
        case .failure(let failure): return [StoreFinding(.error, failure.error.message)]
        case .success(let answer) where answer.status == 403:
            found.append(
                StoreFinding(
                    .fine, "\(client.endpoint) does not report its version because the token lacks agent:read"))
        case .success(let answer):
            let facts = try? JSONValue.parse(answer.body)
            found.append(Self.judge(release: facts?["Config"]?["Version"]?.string, at: client.endpoint))
            if facts?["Config"]?["Server"]?.bool == true {
                found += Self.judge(
                    server: client.endpoint, knowsOthers: client.knowsOthers,
                    electionTimeout: facts?["DebugConfig"]?["ConsulRaftElectionTimeout"]?.string)
            }
        }
        let peers = ConsulCall.get("/v1/status/peers", for: "list the servers")
        if case .success(let answer) = await client.call(peers, within: deadline - SystemClock.now()),
            answer.status == 200, let servers = (try? JSONValue.parse(answer.body))?.array, servers.count < 3
        {
            found.append(
                StoreFinding(
                    .warning,
                    servers.count == 1
                        ? "there is one Consul server: if it fails, no member can be the leader"
                        : "there are \(servers.count) Consul servers: if one fails, no member can be the leader",
                    remedy: "run three servers, or five"))
        }
        let key = place.path("config")
        let write = await submit(
            TransactionPlan(impossibleWriteOf: key), "write to \(key)", within: deadline - SystemClock.now())
        if case .notSent(let error) = write, error.isRefusal { found.append(StoreFinding(.error, error.message)) }
        return await found + [accessFinding(until: deadline)]
    }

    /// What a member should know that talks to a server, not to a Consul agent beside it.
    static func judge(
        server: ConsulEndpoint, knowsOthers: Bool, electionTimeout: String?
    ) -> [StoreFinding] {
        var found: [StoreFinding] = []
        if !knowsOthers {
            found.append(
                StoreFinding(
                    .warning,
                    "\(server) is a Consul server, and the only one that this member knows: if it fails, "
                        + "this member cannot be the leader", remedy: "list the other servers in consul.hosts"))
        }
        // Measured: 13 to 18 s with 5 s, which is the default, and 2 to 4 s with 1 s.
        if let timeout = electionTimeout.flatMap(GoDuration.parse), timeout > .seconds(2) {
            found.append(
                StoreFinding(
                    .warning,
                    "if the leader of Consul's servers fails, they need more than \((timeout * 2).milliseconds / 1000) "
                        + "seconds to elect a new one, and an election that takes longer than retry_timeout can stop the primary",
                    remedy: "set performance.raft_multiplier to 1 on Consul's servers"))
        }
        return found
    }

    static func judge(release: String?, at endpoint: ConsulEndpoint) -> StoreFinding {
        let parts = (release ?? "").split(separator: ".").map { Int($0.prefix { $0.isNumber }) }
        guard let release, parts.count >= 2, let major = parts[0], let minor = parts[1] else {
            return StoreFinding(
                .warning, "\(endpoint) does not report its version", remedy: "check that it is Consul")
        }
        if (major, minor) < oldest {
            return StoreFinding(
                .warning, "\(endpoint) is Consul \(release)",
                remedy: "upgrade to \(oldest.0).\(oldest.1) or later; older releases are not tested")
        }
        return StoreFinding(.fine, "Consul \(release) at \(endpoint)")
    }
}
