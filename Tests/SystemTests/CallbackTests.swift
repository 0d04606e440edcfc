import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Callbacks whose agent is killed.
@Suite(.serialized) struct CallbackTests {
    private func writeScript(_ path: String, _ body: String, account: String?) throws {
        try writePrivate("#!/bin/sh\n\(body)\n", to: path, account: account)
        try check(chmod(path, 0o700) == 0, "chmod \(path)")
    }

    /// The queue of an agent, in a process of its own.
    @Test(.timeLimit(.minutes(30)))
    func `2000 events are told in order while the agent and the scripts are killed at random`() async throws {
        try await onThread {
            let environment = try SystemEnvironment.read()
            let (directory, count) = (try makeTemporaryDirectory("callbacks"), 2000)
            defer {
                for pid in localProcesses(in: directory) { kill(pid, SIGKILL) }
                removeTree(directory)
            }
            try makeDirectory(directory, account: environment.account)
            // The lock belongs to the script and to all that it starts.
            try writeScript(
                "\(directory)/callback",
                """
                read -r event
                number=${event#*\\"timeline\\":}
                number=${number%%,*}
                exec 9>>lock
                flock -n 9 || echo overlap >> overlaps
                echo "$number $MATRIARCH_EVENT_ID $$" >> log
                case $number in *[37]) sleep 0.02 ;; esac
                """, account: environment.account)
            func log() -> [[Substring]] {
                (readText("\(directory)/log") ?? "").split(separator: "\n").map { $0.split(separator: " ") }
            }

            var (agents, scripts) = (0, 0)
            while true {
                let agent = try LocalProcess(
                    "queue",
                    ["\(environment.programs)/crash-test-agent", "callbacks", directory, "\(count)", "./callback"],
                    account: environment.account, directory: directory, log: "\(directory)/agent.log")
                let end = clockNow() + Double.random(in: 0.1...1.5)
                while agent.isRunning, clockNow() < end {
                    pauseFor(Double.random(in: 0.01...0.2))
                    // Only a script that has said that it runs, and only if it still does.
                    if Bool.random(), let last = log().last, last.count == 3, let pid = pid_t(last[2]),
                        linkTarget("/proc/\(pid)/cwd") == directory, kill(pid, SIGKILL) == 0
                    {
                        scripts += 1
                    }
                }
                if agent.exitStatus == 0 { break }
                agent.send(SIGKILL)
                try agent.waitForEnd(within: 60)
                agents += 1
                try check(agents < 1000, "no end: \(readText("\(directory)/agent.log")?.suffix(2000) ?? "")")
            }

            try check(readText("\(directory)/overlaps") == nil, "scripts overlapped")
            var ids: [Int: Substring] = [:]
            var last = 0
            for line in log() {
                guard line.count == 3, let number = Int(line[0]) else { throw SystemFailure("a line: \(line)") }
                try check(number == last || number == last + 1, "\(number) came after \(last)")
                try check(ids[number, default: line[1]] == line[1], "\(number) was repeated with another id")
                ids[number] = line[1]
                last = number
            }
            try check(last == count, "the last event was \(last)")
            try check(agents > 5 && scripts > 5, "only \(agents) agents and \(scripts) scripts were killed")
            print("killed \(agents) agents and \(scripts) scripts; \(log().count - count) repetitions")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a callback whose agent is killed is run again, after its old script has ended`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.postgresqlLines = [
            "  callbacks: {on_start: @DIR@/callback, on_stop: @DIR@/callback, newer_event_waits: 1}"
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let hang = "\(member.directory)/hang"
            try writeFile(hang, "")
            try writeScript(
                "\(member.directory)/callback",
                """
                echo "$1 $2 $MATRIARCH_EVENT_ID $$" >> log
                cat >> events
                [ ! -e hang ] || exec sleep 300
                """, account: cluster.environment.account)
            func calls() -> [[String]] {
                (readText("\(member.directory)/log") ?? "").split(separator: "\n").map {
                    $0.split(separator: " ").map(String.init)
                }
            }
            // A callback that hangs delays nothing.
            try cluster.startAll()
            let first = try waitUntil("the callback runs", within: 60) { calls().first }
            try check(first.prefix(2) == ["on_start", "primary"], "\(first)")
            let answer = try LocalHTTP.call("GET", port: member.restPort, "/callbacks")
            try check(answer.body.contains("\"id\":\"\(first[2])\""), answer.body)

            try cluster.killAgent(member)
            try check(pid_t(first[3]).map(isAlive) == true, "the script ended with the agent")
            try cluster.start(member)
            let again = try waitUntil("the callback runs again", within: 60) { calls().dropFirst().first }
            try check(again.prefix(3) == first.prefix(3), "\(again) instead of \(first)")
            try check(pid_t(first[3]).map(isAlive) == false, "the old script still runs")
            // The new agent found PostgreSQL running, which is another event. It ends the script that hangs.
            let next = try waitUntil("the next callback runs", within: 60) { calls().dropFirst(2).first }
            try check(next.prefix(2) == ["on_start", "primary"] && next[2] != first[2], "\(next)")
            unlink(hang)
            let listing = try cluster.matriarch(["callbacks"])
            try check(listing.status == 0 && listing.output.contains("ended"), listing.output)
            try cluster.stop(member)
            try check(calls().last?.first == "on_stop", "\(calls())")
            let events = (readText("\(member.directory)/events") ?? "").split(separator: "\n")
            let last = try JSONValue.parse(Array((events.last ?? "").utf8))
            try check(last["old_role"] == "primary" && last["lsn"]?.string != nil, "\(last.serialized())")
        }
    }
}
