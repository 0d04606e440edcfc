import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// `examples/callbacks` with a real pgbouncer, a real HAProxy and a web server.
@Suite(.serialized) struct CallbackScriptTests {
    @Test("A client of pgbouncer sees no error in a switchover, and a pause has an end", .timeLimit(.minutes(30)))
    func pgbouncer() async throws {
        let port = try LocalPorts.take()
        let command = "@DIR@/../pgbouncer.py --pgbouncer 'host=127.0.0.1 port=\(port) user=postgres' --database app"
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  pre_switchover: >-", "    \(command) pause", "  callbacks:", "    on_role_change: >-",
            "      \(command) --config @DIR@/../{member}.ini --confirm http://127.0.0.1:@REST@/primary",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let directory = cluster.directory
            let account = cluster.environment.account
            let script = try CallbackScript.install("pgbouncer.py", in: directory)
            try writePrivate("\"postgres\" \"\"\n", to: "\(directory)/users", account: account)
            for member in cluster.members {
                let text = try readFile(member.configuration).replacing("@REST@", with: "\(member.restPort)")
                try writePrivate(text, to: member.configuration, account: account)
                try writePrivate(
                    """
                    [databases]
                    app = host=127.0.0.1 port=\(member.postgresPort) user=postgres password=\(cluster.password) dbname=postgres
                    [pgbouncer]
                    listen_addr = 127.0.0.1
                    listen_port = \(port)
                    unix_socket_dir =
                    auth_type = trust
                    auth_file = \(directory)/users
                    admin_users = postgres
                    pool_mode = transaction

                    """, to: "\(directory)/\(member.name).ini", account: account)
            }
            try cluster.startAll()
            let old = try cluster.leader()
            let server = try LocalProcess(
                "pgbouncer", [programPath("pgbouncer"), "\(directory)/\(old.name).ini"], account: account,
                directory: directory, log: "\(directory)/pgbouncer.log")
            defer {
                server.send(SIGKILL)
                try? server.waitForEnd(within: 5)
            }
            let parameters = "host=127.0.0.1 port=\(port) user=postgres dbname=app"
            let client = try waitUntil("pgbouncer answers", within: 60) { try Session(parameters) }
            _ = try client.value("create table writes (number int)")

            var written = 0
            var longest = 0.0
            /// Any error ends the test.
            func write() throws {
                let began = clockNow()
                written += 1
                _ = try client.value("insert into writes values (\(written))", within: 30)
                longest = max(longest, clockNow() - began)
                pauseFor(0.002)
            }
            let switchover = try cluster.startMatriarch(["switchover", "--force"])
            while switchover.isRunning { try write() }
            try check(switchover.exitStatus == 0, "switchover: \(readText("\(directory)/command.log") ?? "")")
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            for _ in 0..<100 { try write() }
            tell("a client of pgbouncer waited \(milliseconds(longest)) ms in a switchover, \(written) writes")
            try check(try cluster.query(new, "select count(*) from writes") == "\(written)", "writes are lost")

            // The first RESUME of each call fails.
            let programs = "\(directory)/programs"
            try makeDirectory(programs, mode: 0o755, account: nil)
            try writeFile(
                "\(programs)/psql",
                """
                #!/bin/sh
                case "$*" in *RESUME*) mkdir "\(programs)/failed" 2>/dev/null && exit 2 ;; esac
                exec /usr/bin/psql "$@"
                """)
            chmod("\(programs)/psql", 0o755)
            let options = ["--pgbouncer", "host=127.0.0.1 port=\(port) user=postgres", "--database", "app"]
            func call(_ words: String...) throws -> CommandResult {
                rmdir("\(programs)/failed")
                return try CommandResult.run(
                    ["/usr/bin/env", "PATH=\(programs):/usr/bin:/bin", script] + options + words, directory: directory)
            }
            let resumed = try call("resume")
            try check(resumed.status == 0, "resume: \(resumed.output)")

            // Nobody becomes primary: clients go on after the limit.
            let pausedAt = clockNow()
            let paused = try call("--limit", "2", "pause")
            try check(paused.status == 0, "pause: \(paused.output)")
            try write()
            try check(clockNow() - pausedAt >= 2, "pgbouncer was not paused")

            // An open transaction keeps the pause from coming about, and nobody waits after that.
            let other = try Session(parameters)
            _ = try other.value("begin; select 1")
            let refused = try CommandResult.run(
                [script] + options + ["--wait", "1", "--limit", "600", "pause"], directory: directory)
            try check(refused.status == 1 && refused.output.contains("is a transaction open"), refused.output)
            try write()
        }
    }

    @Test("HAProxy sends clients to the new primary at once", .timeLimit(.minutes(30))) func haproxy() async throws {
        try await onThread {
            let directory = try makeTemporaryDirectory("haproxy")
            defer { removeTree(directory) }
            let ports = try LocalPorts.take(4)
            // HAProxy itself plays the members, which answer with their names. No health check comes in time.
            let members = (1...2).map { number in
                """
                frontend member\(number)
                    bind 127.0.0.1:\(ports[number])
                    http-request return status 200 content-type text/plain string pg\(number)

                """
            }
            try writeFile(
                "\(directory)/haproxy.cfg",
                """
                global
                    stats socket \(directory)/socket level admin
                    stats socket ipv4@127.0.0.1:\(ports[3]) level admin
                defaults
                    mode http
                    timeout connect 2s
                    timeout client 10s
                    timeout server 10s
                \(members.joined())
                listen postgres
                    bind 127.0.0.1:\(ports[0])
                    default-server check inter 1h
                    server pg1 127.0.0.1:\(ports[1])
                    server pg2 127.0.0.1:\(ports[2])

                """)
            let server = try LocalProcess(
                "haproxy", [programPath("haproxy"), "-db", "-f", "\(directory)/haproxy.cfg"], account: nil,
                directory: directory, log: "\(directory)/log")
            defer {
                server.send(SIGKILL)
                try? server.waitForEnd(within: 5)
            }
            /// Who answers, of many requests.
            func answers() throws -> Set<String> {
                Set(try (0..<6).map { _ in try LocalHTTP.call("GET", port: ports[0], "/").body })
            }
            try waitUntil("HAProxy uses both servers", within: 60) { try answers() == ["pg1", "pg2"] }
            let script = try CallbackScript.install("haproxy.py", in: directory)
            for (place, member) in [("\(directory)/socket", "pg2"), ("127.0.0.1:\(ports[3])", "pg1")] {
                let options = ["--socket", place, "--backend", "postgres"]
                let told = try CallbackScript.call(script, options, member: member, directory: directory)
                try check(told.status == 0, told.output)
                let found = try answers()
                try check(found == [member], "\(member) leads, and these answer: \(found)")
                // Patroni tells nothing on standard input.
                let stopped = try CommandResult.run(
                    [script] + options + ["--member", member, "on_stop", "primary", "demo"], directory: directory)
                try check(try stopped.status == 0 && answers().isDisjoint(with: ["pg1", "pg2"]), stopped.output)
            }
            let wrong = try CallbackScript.call(
                script, ["--socket", "\(directory)/socket", "--backend", "postgres"], member: "pg3",
                directory: directory)
            try check(wrong.status == 1 && wrong.output.contains("no server pg3 in backend postgres"), wrong.output)
        }
    }

    /// Writes each request into its output. The path says how it answers.
    private static let webServer = """
        import http.server, sys
        failures = [503, 503]
        class Hook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"])).decode()
                print(self.path, self.headers["Authorization"], body, flush=True)
                if self.path == "/silent":
                    return sys.stdin.read() or __import__("time").sleep(600)
                code = {"/moved": 302, "/refused": 403}.get(self.path, 204)
                self.send_response(failures.pop() if self.path == "/busy" and failures else code)
                self.send_header("Location", "/elsewhere")
                self.end_headers()
            do_GET = do_POST
            def log_message(self, *_): pass
        http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Hook).serve_forever()
        """

    @Test("The webhook delivers an event with its token, tries again, and gives up in time", .timeLimit(.minutes(30)))
    func webhook() async throws {
        try await onThread {
            let directory = try makeTemporaryDirectory("webhook")
            defer { removeTree(directory) }
            let port = try LocalPorts.take()
            let log = "\(directory)/log"
            let server = try LocalProcess(
                "web server", [programPath("python3"), "-c", Self.webServer, "\(port)"], account: nil,
                directory: directory, log: log)
            defer {
                server.send(SIGKILL)
                try? server.waitForEnd(within: 5)
            }
            try waitUntil("the web server listens", within: 60) { !LocalPorts.isFree(port) }
            try writeFile("\(directory)/token", "s3cret\n")
            let script = try CallbackScript.install("webhook.py", in: directory)
            func post(_ path: String, _ options: String...) throws -> CommandResult {
                let url = "http://127.0.0.1:\(port)\(path)"
                return try CallbackScript.call(
                    script, ["--url", url, "--token-file", "\(directory)/token"] + options, directory: directory)
            }
            func requests(_ path: String) -> [Substring] {
                (readText(log) ?? "").split(separator: "\n").filter { $0.hasPrefix("\(path) ") }
            }
            let delivered = try post("/busy")
            try check(delivered.status == 0 && requests("/busy").count == 3, "a busy server: \(delivered.output)")
            let words = (requests("/busy").last ?? "").split(separator: " ", maxSplits: 3)
            try check(words.count == 4 && words[1...2] == ["Bearer", "s3cret"], "the token: \(words)")
            let event = try JSONValue.parse(String(words[3]))
            try check(event["id"]?.string == "7" && event["fence"]?.string == "1.77", "the event: \(words[3])")

            for (path, answer) in [("/refused", "status 403"), ("/moved", "status 302")] {
                let result = try post(path)
                try check(result.status == 1 && result.output.contains(answer), "\(path): \(result.output)")
                try check(requests(path).count == 1 && requests("/elsewhere").isEmpty, "it was sent again")
            }
            let silent = try post("/silent", "--deadline", "1")
            try check(
                silent.status == 1 && silent.output.contains("no answer within 1 s"),
                "a silent server: \(silent.output)")

            // From Patroni there are only the arguments.
            let plain = try CommandResult.run(
                [script, "--url", "http://127.0.0.1:\(port)/plain", "on_stop", "replica", "demo"], directory: directory)
            try check(plain.status == 0 && requests("/plain")[0].contains(#""action": "on_stop""#), plain.output)
        }
    }
}
