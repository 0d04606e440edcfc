import ClusterHarness
import ClusterModel
import Glibc
import LocalCluster
import TestServers
import Testing

/// Methods that run PostgreSQL on the directory that they were given.
@Suite(.serialized) struct MethodServerTests {
    /// Writes a script that fills `$data`, starts a server on the member's port, and goes on when the file `go` exists.
    private func write(_ member: TestCluster.Member, _ cluster: TestCluster, filling: String, ending: String) throws {
        let script = """
            #!/bin/sh -e
            PATH=\(cluster.environment.postgres):$PATH
            cd \(member.directory)
            for word; do
                case $word in
                --datadir=*) data=${word#*=} ;;
                --connstring=*) from=${word#*=} ;;
                esac
            done
            \(filling)
            pg_ctl -D "$data" -l own.log -o '-p \(member.postgresPort) -k \(member.directory)' start
            head -n 1 "$data/postmaster.pid" >started.new && mv started.new started
            until test -e go; do sleep 0.1; done
            pg_ctl -D "$data" status
            \(ending)
            """
        let path = "\(member.directory)/method.sh"
        try writePrivate(script, to: path, account: cluster.environment.account)
        try check(chmod(path, 0o700) == 0, "chmod")
    }

    private func status(_ member: TestCluster.Member, _ path: String) -> Int? {
        try? LocalHTTP.call("GET", port: member.restPort, path, within: 60).status
    }

    /// Waits for the script's server, and checks for a while that it is left alone and gets no clients.
    @discardableResult
    private func watchServer(of member: TestCluster.Member) throws -> Int32 {
        let path = "\(member.directory)/started"
        try waitUntil("the script starts its server", within: 120) { readText(path) != nil }
        let server = try #require(readText(path).flatMap { Int32($0.filter(\.isNumber)) })
        for _ in 0..<12 {
            for path in ["/primary", "/replica", "/health", "/read-only"] {
                try check(status(member, path) == 503, "\(path) sends clients to the script's server")
            }
            usleep(250_000)
        }
        try check(kill(server, 0) == 0, "the script's server was stopped")
        unlink(path)
        return server
    }

    @Test(.timeLimit(.minutes(30)), arguments: ["stops", "leaves", "is interrupted"])
    func `the server of a bootstrap script`(course: String) async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.bootstrapLines = ["  method: own", "  own: {command: @DIR@/method.sh}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            try write(
                member, cluster, filling: #"initdb -N -A trust -U postgres -D "$data""#,
                ending: course == "leaves" ? "" : #"pg_ctl -D "$data" stop"#)
            try cluster.start(member)
            var server = try watchServer(of: member)
            if course == "is interrupted" {
                member.agent?.send(SIGKILL)
                try member.agent?.waitForEnd(within: 30)
                try cluster.start(member)
                server = try watchServer(of: member)
            }
            try writePrivate("", to: "\(member.directory)/go", account: cluster.environment.account)
            try cluster.waitUntilHealthy(within: 120)
            let running = readText("\(member.dataDirectory)/postmaster.pid")?.prefix(while: \.isNumber)
            try check(running != "\(server)", "the script's server has become the primary")
            try check(
                readText(member.log)?.contains("another program") == false, "the agent took the server for its own")
        }
    }

    @Test(.timeLimit(.minutes(30))) func `the server of a replica script`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  create_replica_methods: [own]", "  own: {command: @DIR@/method.sh, keep_data: true}",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[1]
            try write(member, cluster, filling: #"pg_basebackup -N -R -c fast -D "$data" -d "$from""#, ending: "")
            try cluster.start(cluster.members[0])
            try waitUntil("the first member leads", within: 120) { status(cluster.members[0], "/primary") == 200 }
            try cluster.start(member)
            try watchServer(of: member)
            try writePrivate("", to: "\(member.directory)/go", account: cluster.environment.account)
            try cluster.waitUntilHealthy(within: 120)
            try check(
                readText(member.log)?.contains("another program") == false, "the agent took the server for its own")
        }
    }
}
