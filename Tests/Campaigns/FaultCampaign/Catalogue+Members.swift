import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// Members that get another name, port, address, password, data directory or time.
extension Catalogue {
    // MARK: Names and places

    /// Does something to a member's files while its agent is down, and afterwards the opposite.
    private static func moved(
        _ name: String, _ title: String, onPrimary: Bool, isPaused: Bool = false, isShort: Bool = false,
        _ change: @escaping @Sendable (TestCluster, TestCluster.Member, _ isBack: Bool) throws -> Void,
        then judge: @escaping @Sendable (TestCluster, TestCluster.Member, _ isBack: Bool) throws -> Void = { _, _, _ in
        }
    ) -> Fault {
        Fault(
            name: "\(name)-\(onPrimary ? "primary" : "replica")\(isPaused ? "-paused" : "")",
            title: title + (onPrimary ? " of the primary" : " of a replica")
                + (isPaused ? ", each time in a pause" : ""),
            group: .member, promise: .keepsAll, isShort: isShort
        ) { run in
            let member = onPrimary ? run.leader : try run.replica(0)
            run.begin(member)
            for isBack in [false, true] {
                if isPaused { try pause(run) }
                try run.cluster.stop(member)
                try change(run.cluster, member, isBack)
                try run.cluster.start(member)
                if isPaused {
                    try waitUntil("the agent answers", within: 20) {
                        try LocalHTTP.call("GET", host: member.host, port: member.restPort, "/liveness", within: 2)
                            .status == 200
                    }
                    try resume(run)
                }
                try run.cluster.waitUntilHealthy(within: 60)
                try judge(run.cluster, member, isBack)
                if isPaused { try check(try run.cluster.leader() === run.leader, "another member leads") }
            }
            run.end()
            try run.waitForService(after: clockNow(), within: 30)
        }
    }

    private static func renamed(onPrimary: Bool, isPaused: Bool = false) -> Fault {
        moved(
            "rename", "Another name in the file", onPrimary: onPrimary, isPaused: isPaused, isShort: isPaused,
            { cluster, member, isBack in
                let names = [member.name, "\(member.name)-renamed"]
                try cluster.edit(
                    member, [("\nname: \(names[isBack ? 1 : 0])\n", "\nname: \(names[isBack ? 0 : 1])\n")])
            },
            then: { cluster, member, isBack in
                let old = isBack ? "\(member.name)-renamed" : member.name
                try waitUntil("the list has \(old) no more", within: 30, every: 0.2) {
                    let names = try cluster.list().compactMap { $0["name"]?.string }
                    return names.count == cluster.members.count && !names.contains(old)
                }
            })
    }

    private static func dataMoved(onPrimary: Bool) -> Fault {
        moved("data-moved", "Another data directory", onPrimary: onPrimary) { cluster, member, isBack in
            try cluster.moveData(member, to: isBack ? "data" : "moved")
        }
    }

    // MARK: What others reach it by

    /// Until PostgreSQL is restarted, everything goes on as before, and the agent says what it waits for.
    private static func awaitRestart(_ run: FaultRun) throws {
        let until = clockNow() + run.lease + 2
        while clockNow() < until {
            let mark = try run.cluster.query(
                run.leader,
                "insert into writes (writer, number) values ('sent-' || gen_random_uuid(), 0) returning writer")
            try run.cluster.waitForRow(of: mark, on: run.replicas)
            pauseFor(0.5)
        }
        let status = try LocalHTTP.call(
            "GET", host: run.leader.host, port: run.leader.restPort, "/patroni", within: 3
        ).json
        try check(status?["pending_restart"]?.bool == true, "GET /patroni does not say that a restart is pending")
    }

    private static func restart(_ member: TestCluster.Member) throws {
        let answer = try LocalHTTP.call(
            "POST", host: member.host, port: member.restPort, "/restart", body: [:], within: 60)
        try check(answer.status == 200, "POST /restart: \(answer.status) \(answer.body)")
    }

    private static let reached: [Fault] = [
        Fault(
            name: "port-changed", title: "Another port for the primary, reloaded, later restarted, and back",
            group: .member, promise: .keepsAll, isShort: true
        ) { run in
            let old = run.leader.postgresPort
            run.begin(run.leader)
            for port in [try LocalPorts.take(), old] {
                try run.cluster.changePort(run.leader, to: port)
                try awaitRestart(run)
                try restart(run.leader)
                run.cluster.usePort(port, of: run.leader)
                run.writers.follow()
                try run.cluster.waitUntilHealthy()
            }
            run.end()
            try run.waitForService(after: clockNow(), within: 30)
        },
        Fault(
            name: "address-changed", title: "Another address for the primary, reloaded, later restarted, and back",
            group: .member, promise: .keepsAll
        ) { run in
            let (own, port) = (run.leader.host.address, run.leader.postgresPort)
            let further = try run.cluster.network?.addAddress(to: run.leader.host) ?? "127.0.0.2"
            let usual = [("listen: \(own):\(port)\n"), ("connect_address: \(own):\(port)\n")]
            let changed = ["listen: \(own),\(further):\(port)\n", "connect_address: \(further):\(port)\n"]
            run.begin(run.leader)
            for isBack in [false, true] {
                try run.cluster.edit(run.leader, Array(isBack ? zip(changed, usual) : zip(usual, changed)))
                run.leader.agent?.send(SIGHUP)
                try awaitRestart(run)
                try restart(run.leader)
                try run.cluster.waitUntilHealthy()
            }
            run.end()
            try run.waitForService(after: clockNow(), within: 30)
        },
        Fault(
            name: "password-changed", title: "Other passwords for all roles, in PostgreSQL first, then in the files",
            group: .member, promise: .keepsAll
        ) { run in
            let steady = try Steady(run)
            let old = run.cluster.password
            run.begin([])
            for password in ["another-\(old)", old] {
                try run.cluster.changePassword(to: password)
                run.writers.follow()
                // Whoever has a connection does not need the password.
                _ = try run.cluster.query(
                    run.leader, "select count(pg_terminate_backend(pid)) from pg_stat_replication")
                pauseFor(1)
                try run.cluster.waitUntilHealthy()
            }
            run.end()
            try steady.require(run)
        },
    ]

    // MARK: Clocks

    private static func clock(_ name: String, _ title: String, by seconds: Int) -> Fault {
        Fault(
            name: "clock-\(name)", title: title, group: .member, needs: [.clocks], setting: .longLease,
            promise: .keepsAll
        ) { run in
            let steady = try Steady(run)
            let clock = try WallClock(run.cluster)
            defer { clock.end() }
            let members = [run.leader, try run.replica(0)]
            for member in members { try run.cluster.replaceAgent(member, environment: clock.environment) }
            try run.cluster.waitUntilHealthy()
            run.begin(members.map(\.name))
            for ahead in [seconds, 0] {
                try clock.set(ahead: ahead)
                pauseFor(run.lease * 1.5)
            }
            run.end()
            for member in members { try run.cluster.replaceAgent(member) }
            try steady.require(run)
        }.without(.failsafeMode, because: "the agent must keep its lease when its clock jumps")
    }

    static let members: [Fault] =
        [
            renamed(onPrimary: true, isPaused: true), renamed(onPrimary: true), renamed(onPrimary: false),
            dataMoved(onPrimary: true), dataMoved(onPrimary: false),
        ] + reached + [
            clock("forward", "The wall clocks of two agents set forward by a day, and back", by: 86_400),
            clock("back", "The wall clocks of two agents set back by a day, and forward", by: -86_400),
        ]
}
