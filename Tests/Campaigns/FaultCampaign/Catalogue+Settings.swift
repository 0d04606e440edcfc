import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// Settings of the cluster and of the store's servers, changed while clients write.
extension Catalogue {
    // MARK: The dynamic configuration

    /// Puts every change into effect in turn, and at last the old configuration. After each, the agents of the primary
    /// and of a replica are started again. No client may notice any of it.
    private static func changed(_ name: String, _ steps: [JSONObject], isShort: Bool = false) -> Fault {
        Fault(
            name: "set-\(name)", title: "\(name) changed and changed back, agents started again after each change",
            group: .settings, setting: .longLease, promise: .keepsAll, isShort: isShort
        ) { run in
            let steady = try Steady(run)
            let before = try run.cluster.configuration()
            run.begin([])
            for step in 0...steps.count {
                if step < steps.count { try run.cluster.set(steps[step]) } else { try run.cluster.replace(before) }
                pauseFor(1.5)
                for member in [run.leader, try run.replica(0)] { try run.cluster.replaceAgent(member) }
                try run.cluster.waitUntilHealthy(within: 60)
            }
            pauseFor(run.lease)
            run.end()
            try steady.require(run)
        }
    }

    /// A setting that PostgreSQL takes at a restart. Standbys need a higher value first, and a lower one last.
    private static let connections = Fault(
        name: "set-max_connections", title: "max_connections raised and lowered, with the restarts that are asked for",
        group: .settings, promise: .keepsAll
    ) { run in
        let before = try run.cluster.configuration()
        run.begin([])
        for step in 0...1 {
            if step == 0 {
                try run.cluster.set(["postgresql": ["parameters": ["max_connections": 150]]])
            } else {
                try run.cluster.replace(before)
            }
            try waitUntil("every member says that it has to be restarted", within: 20, every: 0.2) {
                try run.cluster.list().allSatisfy { $0["pending_restart"]?.bool == true }
            }
            for member in step == 0 ? run.replicas + [run.leader] : [run.leader] + run.replicas {
                if step == 1, member.name != run.leader.name { try waitUntilMayLower(member, run) }
                let answer = try LocalHTTP.call(
                    "POST", host: member.host, port: member.restPort, "/restart", body: [:], within: 60)
                try check(answer.status == 200, "POST /restart on \(member.name): \(answer.status) \(answer.body)")
            }
            try run.cluster.waitUntilHealthy(within: 60)
            try waitUntil("no member has a restart pending", within: 20, every: 0.2) {
                try run.cluster.list().allSatisfy { $0["pending_restart"]?.bool != true }
            }
        }
        run.end()
        try run.waitForService(after: clockNow(), within: 30)
    }

    /// A standby starts with its old value until it has replayed the primary's lower one, as it does under Patroni.
    private static func waitUntilMayLower(_ standby: TestCluster.Member, _ run: FaultRun) throws {
        let position = try run.cluster.query(run.leader, "select pg_current_wal_flush_lsn()")
        try waitUntil("\(standby.name) has replayed the primary's restart", within: 60, every: 0.2) {
            if run.cluster.plan.hasProfile { try run.cluster.cancelReport(on: standby) }
            return try run.cluster.query(standby, "select pg_last_wal_replay_lsn() >= '\(position)'") == "t"
        }
    }

    private static let wrong = Fault(
        name: "set-wrong-values", title: "Values that no setting can have", group: .settings, promise: .keepsAll,
        isShort: false
    ) { run in
        let steady = try Steady(run)
        let before = try run.cluster.configuration()
        let changes: [JSONObject] = [
            ["ttl": "abc"], ["loop_wait": -1], ["synchronous_mode": "maybe"],
            ["postgresql": ["parameters": ["maintenance_work_mem": "20XB"]]],
        ]
        run.begin([])
        var accepted: [String] = []
        for change in changes where try run.cluster.patch(change).status == 200 {
            accepted.append(JSONValue.object(change).serialized())
            try run.cluster.replace(before)
        }
        run.end()
        try steady.require(run)
        try check(accepted.isEmpty, "accepted: \(accepted.joined(separator: ", "))")
    }

    private static let newTimes = "the agent must keep its lease under the new times"

    static let settings: [Fault] = [
        changed("ttl", [["ttl": 20], ["ttl": 7]]).without(.failsafeMode, because: newTimes),
        changed("loop_wait", [["loop_wait": 2]]).without(.failsafeMode, because: newTimes),
        changed("retry_timeout", [["ttl": 14, "retry_timeout": 3]]).without(.failsafeMode, because: newTimes),
        changed(
            "synchronous_mode",
            [["synchronous_mode": true], ["synchronous_mode": "quorum"], ["synchronous_mode": false]]),
        changed(
            "synchronous_node_count",
            [["synchronous_mode": true, "synchronous_node_count": 2], ["synchronous_node_count": 1]]),
        changed("failsafe_mode", [["failsafe_mode": true], ["failsafe_mode": false]]),
        changed(
            "maximum_lag_on_failover", [["maximum_lag_on_failover": 0], ["maximum_lag_on_failover": 1_073_741_824]]),
        changed("primary_start_timeout", [["primary_start_timeout": 0], ["primary_start_timeout": 600]]),
        connections, wrong,
    ]

    // MARK: The store's servers

    /// Restarts the servers one after another with each of these settings, and at last with the old ones.
    private static func store(
        _ name: String, _ title: String, stores: Set<StoreKind>? = nil, setting: Fault.Setting = .longLease,
        isShort: Bool = false,
        _ changes: [@Sendable (inout StoreSettings) -> Void]
    ) -> Fault {
        let fault = Fault(
            name: "store-\(name)", title: title, group: .settings, needs: [.storeServers], stores: stores,
            setting: setting, promise: .keepsAll, isShort: isShort
        ) { run in
            let steady = try Steady(run)
            run.begin([])
            for change in changes {
                var settings = StoreSettings()
                change(&settings)
                try run.cluster.restartStore(with: settings)
                pauseFor(run.lease * 1.5)
            }
            if changes.count > 1 || name != "restarted" {
                try run.cluster.restartStore(with: StoreSettings())
                pauseFor(run.lease * 1.5)
            }
            run.end()
            try steady.require(run)
        }
        if name == "restarted" { return fault }
        return fault.without(.failsafeMode, because: "the agent must keep its lease under the servers' new settings")
    }

    /// A host is lost with the primary and the store's leader on it, after something has changed how long sessions live.
    /// Its agent can do nothing any more.
    private static func lost(
        _ name: String, _ title: String, stores: Set<StoreKind>?,
        _ change: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(name: name, title: title, group: .settings, needs: [.storeServers], stores: stores) { run in
            let before = try run.cluster.configuration()
            try change(run)
            let server = try run.server("leader")
            let agent = try run.cluster.pid(run.leader, .agent)
            run.begin(run.leader)
            kill(agent, SIGSTOP)
            defer { kill(agent, SIGCONT) }
            server.kill()
            try run.waitForService(after: clockNow(), otherThan: run.leader, within: 60)
            // As long as the old primary could believe that it leads.
            run.last(3)
            kill(agent, SIGCONT)
            try run.cluster.restartStore(with: StoreSettings())
            run.end()
            try run.cluster.replace(before)
            try run.waitForService(after: clockNow(), within: 60)
        }
    }

    static let storeSettings: [Fault] = [
        store(
            "restarted", "The store's servers restarted quickly one after another", [{ _ in }]),
        store(
            "slower", "Ticks and elections of the store's servers made slower and quicker again", setting: .slowStore,
            [
                {
                    $0.tick = 1000
                    $0.heartbeat = 200
                    $0.election = 2000
                    $0.raftMultiplier = 5
                }
            ]),
        store(
            "tick", "tickTime lowered, so that sessions are shorter than ttl", stores: [.zooKeeper], [{ $0.tick = 300 }]
        ),
        store(
            "session-limits", "minSessionTimeout above ttl, then maxSessionTimeout below it", stores: [.zooKeeper],
            [
                {
                    $0.shortestSession = 14000
                    $0.longestSession = 40000
                }, { $0.longestSession = 6000 },
            ]),
        store(
            "shortest-lease", "etcd's election timeout raised, so that leases are longer than ttl", stores: [.etcd],
            [
                {
                    $0.heartbeat = 1000
                    $0.election = 8000
                }
            ]),
        lost("ttl-raised-host-lost", "ttl raised, the agent started again, then its host lost", stores: nil) { run in
            try run.cluster.set(["ttl": 9])
            pauseFor(2)
            try run.cluster.replaceAgent(run.leader)
            pauseFor(run.lease)
            try run.cluster.waitUntilHealthy()
        },
        lost("session-shortened-host-lost", "maxSessionTimeout lowered, then a host lost", stores: [.zooKeeper]) {
            run in
            var settings = StoreSettings()
            settings.longestSession = 2000
            try run.cluster.restartStore(with: settings)
            try run.cluster.waitUntilHealthy()
        },
    ]
}
