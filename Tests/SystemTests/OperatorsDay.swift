import ClusterHarness
import ClusterModel
import TestServers

/// What operators do to a living cluster, one act after another, while clients write.
///
/// Each act is judged by what PostgreSQL and the REST API say afterwards. One that fails is kept for the report, and the
/// day goes on.
final class OperatorsDay {
    enum Tool: String {
        case patronictl, matriarch
    }

    /// A member's PostgreSQL: when it was started, and when its data was copied.
    private struct Server: Equatable {
        var start: Substring
        var copy: Substring
    }

    let cluster: TestCluster
    /// The leader in the morning, and the other members.
    let one: TestCluster.Member
    let two: TestCluster.Member
    let three: TestCluster.Member
    private let programs: [Tool: String]
    private let writers: Writers
    private let began = clockNow()
    /// As it was when the present act began.
    private var before: [String: Server] = [:]
    private var failures: [String] = []
    private var acts: [(name: String, seconds: Double)] = []

    init(_ cluster: TestCluster, patronictl: String) throws {
        self.cluster = cluster
        let leader = try cluster.leader()
        let others = cluster.members.filter { $0 !== leader }
        (one, two, three) = (leader, others[0], others[1])
        programs = [.patronictl: patronictl, .matriarch: "\(cluster.environment.programs)/matriarch"]
        writers = try Writers(cluster)
    }

    // MARK: Acts

    /// A command as it is typed, its words separated by blanks.
    ///
    /// - Parameters:
    ///   - promise: what its answer has to say.
    ///   - hasHappened: whether the cluster is as the answer says. It becomes true in time, and may be asked often.
    func act(
        _ name: String, _ tool: Tool, _ command: String, input: String? = nil, status: Int32 = 0,
        says promise: String, within seconds: Double = 20, _ hasHappened: () throws -> Bool
    ) {
        perform(name, "\(tool.rawValue) \(command)", status, promise, within: seconds, hasHappened) {
            try run(tool, command, input: input)
        }
    }

    /// A command of `matriarch` that is scheduled a few seconds ahead. On a busy machine that time can pass before the
    /// command arrives, and the operator then names a later one.
    ///
    /// - Parameter hasHappened: gets the time that was accepted.
    func schedule(_ name: String, _ command: String, says promise: String, _ hasHappened: (WallTime) throws -> Bool) {
        var time = wallNow()
        perform(name, "matriarch \(command) --scheduled", 0, promise, within: 60, { try hasHappened(time) }) {
            var lead = 4
            while true {
                time = wallNow() + .seconds(lead)
                let result = try run(.matriarch, "\(command) --scheduled \(time.iso8601(fractionDigits: 0)) --force")
                // The fraction of a second is left out.
                let wasTooLate = result.text.contains("in the past") && wallNow() + .seconds(1) >= time
                if !wasTooLate || lead == 32 { return result }
                lead *= 2
            }
        }
    }

    private func run(_ tool: Tool, _ command: String, input: String? = nil) throws -> (status: Int32, text: String) {
        let result = try CommandResult.run(
            [programs[tool] ?? ""] + command.split(separator: " ").map(String.init),
            account: cluster.environment.account, directory: cluster.directory, within: patience(60),
            environment: [
                "HOME": cluster.directory, "PATRONICTL_CONFIG_FILE": one.configuration, "PGUSER": "postgres",
                "PGPASSWORD": cluster.password,
            ], input: input)
        return (result.status, result.output)
    }

    /// A script's request to the agent on its own host.
    func post(
        _ name: String, _ path: String, _ body: JSONValue, at member: TestCluster.Member, says promise: String,
        within seconds: Double = 20, _ hasHappened: () throws -> Bool
    ) {
        let request = "POST \(path) \(body.serialized()) at \(member.name)"
        perform(name, request, 200, promise, within: seconds, hasHappened) {
            let answer = try LocalHTTP.call(
                "POST", host: member.host, port: member.restPort, path, body: body, within: patience(60))
            return (Int32(answer.status), answer.body)
        }
    }

    private func perform(
        _ name: String, _ command: String, _ status: Int32, _ promise: String, within seconds: Double,
        _ hasHappened: () throws -> Bool, _ run: () throws -> (status: Int32, text: String)
    ) {
        let start = clockNow()
        var answer = ""
        var troubles: [String] = []
        func attempt(_ step: () throws -> Void) {
            do { try step() } catch { troubles.append("\(error)") }
        }
        attempt { before = try servers() }
        attempt {
            let result = try run()
            answer = result.text
            try check(result.status == status, "its status is \(result.status) instead of \(status)")
            try check(answer.contains(promise), "it does not say '\(promise)'")
        }
        // After a wrong answer nothing may come, but what comes would disturb the next act.
        let limit = patience(troubles.isEmpty ? seconds : 5)
        attempt { try waitUntil("it has happened", within: limit, every: 0.1, hasHappened) }
        attempt { try settle() }
        acts.append((name, clockNow() - start))
        if troubles.isEmpty { return }
        failures.append("\(acts.count). \(name): \(troubles.joined(separator: "; "))\n$ \(command)\n\(answer)")
    }

    /// An operator begins nothing new before one member leads and the others stream.
    private func settle() throws {
        try cluster.waitUntilHealthy(within: patience(45))
        for member in cluster.members where try !cluster.isWritable(member) {
            try cluster.waitUntilStreams(member, within: patience(45))
        }
    }

    /// A day on which much goes wrong has an end too: late in it, nothing is waited for as long.
    private func patience(_ seconds: Double) -> Double {
        failures.isEmpty || clockNow() - began < 150 ? seconds * 2 : min(seconds, 10)
    }

    // MARK: What has happened

    private func servers() throws -> [String: Server] {
        var found: [String: Server] = [:]
        for member in cluster.members {
            let facts = try cluster.query(
                member,
                "select concat_ws('|', pg_postmaster_start_time(), (pg_stat_file('PG_VERSION')).modification)"
            ).split(separator: "|")
            try check(facts.count == 2, "\(member.name) says \(facts)")
            found[member.name] = Server(start: facts[0], copy: facts[1])
        }
        return found
    }

    /// Whether the PostgreSQL of these members was started since the act began, and of no other.
    func isRestarted(_ members: TestCluster.Member...) throws -> Bool {
        let now = try servers()
        return cluster.members.allSatisfy { member in
            (now[member.name]?.start != before[member.name]?.start) == members.contains { $0 === member }
        }
    }

    /// Whether a member has new data since the act began.
    func isCopied(_ member: TestCluster.Member) throws -> Bool {
        try servers()[member.name]?.copy != before[member.name]?.copy
    }

    /// Whether a member leads, takes writes, and is the newest leader of the history.
    func isLeading(_ member: TestCluster.Member) throws -> Bool {
        let last = try ask(member, "/history").array?.last?.array?.last?.string
        return try cluster.leader() === member && cluster.isWritable(member) && last ?? member.name == member.name
    }

    /// Whether all members have this value of a PostgreSQL setting, and wait for no restart.
    func isInEffect(_ setting: String, _ value: String) throws -> Bool {
        try cluster.members.allSatisfy { try cluster.query($0, "show \(setting)") == value }
            && count("pending_restart") == 0
    }

    /// How many members `GET /cluster` shows with this key.
    func count(_ key: String) throws -> Int { try cluster.list().count { $0[key] != nil } }

    /// What a member answers to a GET request.
    func ask(_ member: TestCluster.Member, _ path: String) throws -> JSONValue {
        let answer = try LocalHTTP.call("GET", host: member.host, port: member.restPort, path, within: 30)
        guard let value = answer.json else { throw SystemFailure("GET \(path) of \(member.name): \(answer.status)") }
        return value
    }

    // MARK: The evening

    /// Judges the whole day. Throws all that went wrong.
    func end() throws {
        let longest = acts.sorted { $0.seconds > $1.seconds }.prefix(5).map { "\($0.name) \(Int($0.seconds)) s" }
        tell("\(acts.count) acts in \(Int(clockNow() - began)) s, the longest: \(longest.joined(separator: ", "))")
        func attempt(_ step: () throws -> Void) {
            do { try step() } catch { failures.append("In the evening: \(error)") }
        }
        attempt { _ = try writers.waitForWrite(after: clockNow(), within: 60) }
        attempt { try writers.stop() }
        let all = writers.acknowledgements
        attempt { try Writers.requireOneWriter(all) }
        attempt {
            let lost = try writers.lost(all, on: try cluster.leader())
            try check(lost == 0, "\(lost) of \(all.count) acknowledged writes are lost")
        }
        attempt {
            let table = try cluster.matriarch(["list"]).output
            // Every remark is outside of the table.
            let isClean = table.split(separator: "\n").allSatisfy { $0.hasPrefix("|") || $0.hasPrefix("+") }
            try check(
                isClean && !table.contains("Pending restart") && !table.contains("unfenced"),
                "matriarch list warns, although all is done:\n\(table)")
        }
        try check(failures.isEmpty, "\(failures.count) faults in a day:\n\n" + failures.joined(separator: "\n\n"))
    }
}
