import ClusterModel
import ClusterReports
import Glibc
import HighAvailability
import LocalCluster
import PluginInterfaces

extension DemoRun {
    /// How long a frozen member stays so: longer than its lease.
    private static let freeze = Duration.seconds(12)
    /// After how long a member whose processes were killed is started again.
    private static let absence = Duration.seconds(10)

    /// Shows the members and does what the keys say, until the user has seen enough.
    func show() async throws {
        terminal.beginKeys()
        explain()
        _ = writer.takeOutages()
        var gone: [String: Instant] = [:]
        var frozen: (member: DemoCluster.Member, processes: [pid_t], until: Instant)?
        var nextTable = SystemClock.now()
        while !DemoSignals.haveCome {
            let now = SystemClock.now()
            for member in cluster.members where member.agentPid == nil {
                guard let since = gone[member.name] else {
                    gone[member.name] = now
                    terminal.tell("\(member.name): the agent has exited; it is started again in 10 s.")
                    continue
                }
                guard now - since >= Self.absence else { continue }
                gone[member.name] = nil
                try cluster.start(member)
                terminal.tell("\(member.name): started again.")
            }
            if let thawed = frozen, now >= thawed.until {
                for pid in thawed.processes { kill(pid, SIGCONT) }
                frozen = nil
                terminal.tell(
                    "\(thawed.member.name) is running again. It is no longer the leader, and must step down immediately."
                )
            }
            for outage in writer.takeOutages() {
                let leader = outage.before == outage.after ? "is still the leader" : "is the leader now"
                terminal.tell(
                    "Writes were refused for \(outage.length.tenths) s. \(outage.after) \(leader).")
            }
            switch terminal.key() {
            case "q": return
            case "k":
                guard let leader = leader() else { break }
                let count = cluster.kill(leader)
                terminal.tell(
                    "Killed \(leader.name): \(count) processes (agent, guard, PostgreSQL). When its lease expires (5 s), "
                        + "another member takes over.")
            case "p":
                guard let leader = leader(), let postmaster = leader.postmasterPid else { break }
                kill(postmaster, SIGKILL)
                terminal.tell("Killed PostgreSQL of \(leader.name). Its agent starts it again at once.")
            case "f":
                guard frozen == nil, let leader = leader() else { break }
                let processes = leader.processes
                for pid in processes { kill(pid, SIGSTOP) }
                frozen = (leader, processes, now + Self.freeze)
                terminal.tell("Froze \(leader.name) for 12 s: \(processes.count) processes, as if its host hung.")
            case "s":
                guard let leader = leader() else { break }
                terminal.tell("Switching over from \(leader.name).")
                try await switchOver(from: leader.name)
            default: break
            }
            if now >= nextTable {
                terminal.show(await table())
                nextTable = SystemClock.now() + .seconds(1)
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    private func leader() -> DemoCluster.Member? {
        let leader = member(writer.leader)
        if leader == nil { terminal.tell("No member accepts writes at the moment. Wait for the new leader.") }
        return leader
    }

    private func switchOver(from leader: String) async throws {
        do {
            let report = try await access.report()
            let answer = try await access.first(
                "POST", of: report.askedFirst(leader, nil), path: "/switchover", body: ["leader": .string(leader)],
                within: .seconds(30))
            terminal.tell(answer.message)
        } catch let failure as CommandFailure {
            terminal.tell("The switchover failed: \(failure)")
        }
    }

    private func explain() {
        let directory = cluster.place.directory
        let ports = cluster.members.map { "\($0.postgresPort)" }.joined(separator: ",")
        let hosts = cluster.members.map { _ in "127.0.0.1" }.joined(separator: ",")
        let leader = member(writer.leader) ?? cluster.members[0]
        let command = "\(directory)/bin/matriarch"
        let tries =
            terminal.hasKeys
            ? """
              Keys:         k  kill all processes of the leader, as if its host were lost
                            p  kill its PostgreSQL only
                            f  freeze the leader for 12 s
                            s  switch over
                            q  stop everything (as Ctrl-C)
            """
            : """
              Switch over:  \(command) switchover -c \(leader.path).yml
              Failover:     kill -9 $(cat \(leader.path).pid) $(head -n 1 \(leader.dataDirectory).matriarch/guard.lock) \
            $(head -n 1 \(leader.dataDirectory)/postmaster.pid)
                            This kills the agent, guard and PostgreSQL of \(leader.name). After its lease has expired (5 s), \
            another member
                            becomes leader. After 10 s \(leader.name) is started again, and becomes a replica.
              Stop:         Ctrl-C
            """
        terminal.say(
            """

              Connect:      export PGPASSFILE=\(cluster.passfile)
                            \(cluster.programs)/psql "host=\(hosts) port=\(ports) user=postgres dbname=postgres \
            target_session_attrs=read-write"
              Status:       \(command) list -c \(leader.path).yml
                            \(command) explain -c \(leader.path).yml
              Logs:         \(directory)/pg1.log, pg2.log, pg3.log
            \(tries)

            """)
    }
}

extension Duration {
    /// Seconds with one digit after the point, or with two if it is less than a second.
    var tenths: String {
        let hundredths = nanosecondsClamped / 10_000_000
        if hundredths >= 100 { return "\(hundredths / 100).\(hundredths % 100 / 10)" }
        return "0.\(hundredths < 10 ? "0" : "")\(hundredths)"
    }
}

extension String {
    /// Without the line feed at its end.
    var trimmedLines: String { last == "\n" ? String(dropLast()) : self }
}
