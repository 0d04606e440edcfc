package import ClusterModel
import Glibc
package import TestServers

/// What operators do at the shell of a member's host, and to the files there.
extension TestCluster {
    // MARK: PostgreSQL's own programs

    /// Runs `pg_ctl` as PostgreSQL's account on the member's host.
    @discardableResult
    package func pgctl(_ member: Member, _ arguments: String..., within seconds: Double = 40) throws -> CommandResult {
        try member.host.inside {
            try CommandResult.run(
                ["\(environment.postgres)/pg_ctl", "-D", member.dataDirectory, "-l", "\(member.directory)/hand.log"]
                    + arguments, account: environment.account, directory: member.directory, within: seconds)
        }
    }

    // MARK: Settings

    /// The dynamic configuration.
    package func configuration() throws -> JSONObject {
        try waitUntil("a member tells the dynamic configuration", within: 60, every: 0.2) {
            for member in members {
                let answer = try? LocalHTTP.call(
                    "GET", host: member.host, port: member.restPort, "/config", within: 3)
                if answer?.status == 200, let object = answer?.json?.object { return object }
            }
            return nil
        }
    }

    /// Asks the leader to change it. Returns what it answers.
    package func patch(_ changes: JSONObject) throws -> LocalHTTP.Answer {
        let leader = try waitUntil("one member leads", within: 60) { try self.leader() }
        return try LocalHTTP.call(
            "PATCH", host: leader.host, port: leader.restPort, "/config", body: .object(changes), within: 60)
    }

    /// Changes it, and requires that it is taken.
    package func set(_ changes: JSONObject) throws {
        let answer = try patch(changes)
        try check(answer.status == 200, "PATCH /config: \(answer.status) \(answer.body)")
    }

    /// Puts a whole configuration into effect.
    package func replace(_ configuration: JSONObject) throws {
        let leader = try waitUntil("one member leads", within: 60) { try self.leader() }
        let answer = try LocalHTTP.call(
            "PUT", host: leader.host, port: leader.restPort, "/config", body: .object(configuration), within: 60)
        try check(answer.status == 200, "PUT /config: \(answer.status) \(answer.body)")
    }

    /// Replaces texts in a member's file. Each has to be there.
    package func edit(_ member: Member, _ changes: [(String, String)]) throws {
        guard var text = readText(member.configuration) else {
            throw SystemFailure("cannot read \(member.configuration)")
        }
        for (old, new) in changes {
            try check(text.contains(old), "\(member.configuration) does not contain: \(old)")
            text = text.replacing(old, with: new)
        }
        try writePrivate(text, to: member.configuration, account: environment.account)
    }

    /// Ends the agent alone and starts it again, as an upgrade in a hurry does. PostgreSQL goes on.
    package func replaceAgent(_ member: Member, environment more: [String: String] = [:]) throws {
        try killAgent(member)
        try start(member, environment: more)
        try waitUntil("the agent of \(member.name) answers", within: 60) {
            try LocalHTTP.call("GET", host: member.host, port: member.restPort, "/liveness", within: 2).status == 200
        }
    }

    // MARK: What a member is reached by

    /// Changes PostgreSQL's port in the member's file, and tells the agent. PostgreSQL takes it at its next restart.
    package func changePort(_ member: Member, to port: Int) throws {
        let host = member.host.address
        try edit(member, [("\(host):\(member.postgresPort)", "\(host):\(port)")])
        member.agent?.send(SIGHUP)
    }

    /// From now on the clients of the harness use this port.
    package func usePort(_ port: Int, of member: Member) { member.postgresPort = port }

    /// Changes the password of all roles, in PostgreSQL first and in the members' files afterwards.
    package func changePassword(to new: String) throws {
        let old = password
        let leader = try leader()
        for role in ["replicator", "rewinder", "postgres"] {
            let session = try Session(connectionString(leader))
            _ = try session.value("alter role \(role) password '\(new)'")
            if role == "postgres" { password = new }
        }
        for member in members {
            try edit(member, [("password: '\(old)'", "password: '\(new)'")])
            member.agent?.send(SIGHUP)
        }
    }

    /// Moves the data directory, and the agent's state with it, while neither runs.
    package func moveData(_ member: Member, to name: String) throws {
        let old = member.dataName
        try check(member.agentPid == nil && member.postmasterPid == nil, "\(member.name) still runs")
        for suffix in ["", ".matriarch"] {
            let from = "\(member.volume)/\(old)\(suffix)"
            guard rename(from, "\(member.volume)/\(name)\(suffix)") == 0 else {
                throw SystemFailure("cannot move \(from): \(String(cString: strerror(errno)))")
            }
        }
        try edit(member, [("data_dir: \(member.volume)/\(old)\n", "data_dir: \(member.volume)/\(name)\n")])
        member.dataName = name
        if plan.hasProfile { try copyProfile(to: member) }
    }
}

/// The wall clock of an agent, which can be set without touching the machine's. `faketime` stands between the program
/// and the C library, and leaves all other clocks alone.
package final class WallClock {
    private let file: String
    private let account: String?
    private let before: Set<String>

    /// Debian's place for it, on any architecture.
    package static let library: String? = names(in: "/usr/lib").map { "/usr/lib/\($0)/faketime/libfaketimeMT.so.1" }
        .first { access($0, R_OK) == 0 }

    package init(_ cluster: TestCluster) throws {
        file = "\(cluster.directory)/clock"
        account = cluster.environment.account
        before = Set(Self.names(in: "/dev/shm"))
        try set(ahead: 0)
    }

    /// For the agent that is to go by it.
    package var environment: [String: String] {
        [
            "LD_PRELOAD": Self.library ?? "", "FAKETIME_TIMESTAMP_FILE": file, "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_ONLY_CMDS": "matriarch",
            // Without names, the library makes some and puts them into the environment. Swift finds a program's arguments by
            // the place of that.
            "FAKETIME_SHARED": "/none /none",
        ]
    }

    /// Sets the clock this many seconds ahead of the machine's, or back.
    package func set(ahead seconds: Int) throws {
        // In one step: the agent may read it at any moment.
        try writePrivate(seconds < 0 ? "\(seconds)" : "+\(seconds)", to: file + ".new", account: account)
        guard Glibc.rename(file + ".new", file) == 0 else { throw SystemFailure("cannot write \(file)") }
    }

    /// Removes what the library has left in shared memory, after the programs that used it have ended.
    package func end() {
        for name in Self.names(in: "/dev/shm") where name.contains("faketime_") && !before.contains(name) {
            guard let pid = name.split(separator: "_").last.flatMap({ pid_t($0) }), !isAlive(pid) else { continue }
            unlink("/dev/shm/\(name)")
        }
    }

    private static func names(in path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var result: [String] = []
        while let entry = readdir(directory) {
            result.append(
                withUnsafeBytes(of: entry.pointee.d_name) { bytes in
                    String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
                })
        }
        return result
    }
}
