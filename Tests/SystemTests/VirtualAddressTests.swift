import ClusterHarness
import Glibc
import TestServers
import Testing

/// `examples/callbacks/virtual-address.py`, with sudo, as an operator installs it.
@Suite(.serialized, .enabled(if: geteuid() == 0, "only root can make network namespaces"))
struct VirtualAddressTests {
    private static let address = "10.77.0.100"

    /// The addresses of a host.
    static func addresses(_ host: Host) throws -> String {
        try host.inside {
            try CommandResult.run([programPath("ip"), "-brief", "address", "show", "dev", "eth0"], directory: "/tmp")
        }.output
    }

    /// Words that become the command after them, with sudo's rules for the script; other processes do not see them.
    private static func withSudo(_ directory: String, account: String, _ script: String, _ options: String) throws
        -> [String]
    {
        let rules = "\(directory)/sudoers.d"
        try makeDirectory(rules, mode: 0o755, account: nil)
        let allowed = ["take", "give-up"].map { "\(account) ALL=(root) NOPASSWD: \(script) \(options) \($0)\n" }
        try writeFile("\(rules)/rules", allowed.joined().replacing("::", with: "\\:\\:"))
        chmod("\(rules)/rules", 0o440)
        return [
            "/usr/bin/unshare", "--mount", "/bin/sh", "-c", "mount --bind \(rules) /etc/sudoers.d && exec \"$@\"", "sh",
        ]
    }

    @Test("The virtual address follows the primary through a failover", .timeLimit(.minutes(30)))
    func failover() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.hasNetwork = true
        let options = "--interface eth0 --address \(Self.address)"
        plan.postgresqlLines = ["  callbacks:"]
        for action in ["on_start", "on_stop", "on_restart", "on_role_change"] {
            plan.postgresqlLines += [
                "    \(action): >-", "      @DIR@/../virtual-address.py \(options) --state @DIR@",
                "      --confirm http://@HOST@/leader",
            ]
        }
        try await TestCluster.with(plan, starts: false) { cluster in
            let script = try CallbackScript.install("virtual-address.py", in: cluster.directory)
            let sudo = try Self.withSudo(
                cluster.directory, account: cluster.environment.account ?? "root", script, options)
            for member in cluster.members {
                let text = try readFile(member.configuration)
                    .replacing("@HOST@", with: "\(member.host.address):\(member.restPort)")
                    .replacing(
                        "listen: \(member.host.address):\(member.postgresPort)",
                        with: "listen: 0.0.0.0:\(member.postgresPort)")
                try writePrivate(text, to: member.configuration, account: cluster.environment.account)
                try cluster.start(member, through: sudo)
            }
            try cluster.waitUntilHealthy(within: 90)
            /// Asks as a client that knows only the virtual address.
            func reaches(_ member: TestCluster.Member) throws -> Bool {
                let parameters = cluster.connectionString(member)
                    .replacing("host=\(member.host.address) ", with: "host=\(Self.address) ")
                return try Session(parameters, within: 2).value("select not pg_is_in_recovery()") == "t"
            }
            let old = try cluster.leader()
            try waitUntil("the address leads to \(old.name)", within: 60) { try reaches(old) }

            // No agent is needed to keep the address, for longer than its lifetime of 5 s.
            try check(try cluster.matriarch(["pause", "--wait"]).status == 0, "no pause")
            try cluster.killAgent(old)
            let end = clockNow() + 8
            while clockNow() < end {
                try check(try Self.addresses(old.host).contains(Self.address), "a running primary has lost the address")
                pauseFor(0.2)
            }
            try cluster.start(old, through: sudo)
            try cluster.waitUntilHealthy(within: 90)
            try check(try cluster.matriarch(["resume", "--wait"]).status == 0, "the pause does not end")

            // No callback runs, and the address's place is in every cache.
            try cluster.killAll(old)
            try waitUntil("the address expires", within: 60) { try !Self.addresses(old.host).contains(Self.address) }
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            try waitUntil("the address leads to \(new.name)", within: 60) { try reaches(new) }

            try cluster.start(old, through: sudo)
            try cluster.waitUntilHealthy(within: 90)
            try waitUntil("\(old.name) gives the address up", within: 60) {
                try !Self.addresses(old.host).contains(Self.address)
            }
            try check(try reaches(new), "the address does not lead to \(new.name)")
            try cluster.auditIfRewound()
        }
    }

    @Test("Taking and giving up are announced, can be repeated, and obey the fencing number", .timeLimit(.minutes(30)))
    func announcements() async throws {
        try await onThread {
            let directory = try makeTemporaryDirectory("address")
            chmod(directory, 0o755)
            defer { removeTree(directory) }
            let environment = try SystemEnvironment.read()
            let account = environment.account ?? "root"
            let network = try Network()
            let hosts = [try network.addHost("a"), try network.addHost("b")]
            let script = try CallbackScript.install("virtual-address.py", in: directory)
            let both = [Self.address, "fd77::100"]
            let options = "--interface eth0 --address \(both[0]) --address \(both[1])"
            let sudo = try Self.withSudo(directory, account: account, script, options)
            try makeDirectory("\(directory)/state", account: account)

            func run(_ words: String) throws -> String {
                let result = try CommandResult.run(
                    [programPath("ip")] + words.split(separator: " ").map(String.init), directory: "/tmp")
                try check(result.status == 0, "ip \(words): \(result.output)")
                return result.output
            }
            func command(_ event: String, path: String = "/usr/bin:/bin") -> [String] {
                let user = ["/usr/bin/setpriv", "--reuid=\(account)", "--regid=\(account)", "--init-groups"]
                let words = "\(options) \(event) demo".split(separator: " ").map(String.init)
                return sudo + user + ["/usr/bin/env", "PATH=\(path)", script, "--state=\(directory)/state"] + words
            }
            func call(_ host: Host, _ event: String, fence: String) throws -> CommandResult {
                try host.inside {
                    try CommandResult.run(
                        command(event), directory: directory, environment: ["MATRIARCH_FENCE": fence])
                }
            }
            /// Requires that the call succeeded, that only this host has both addresses, and that the clients' network
            /// looks for them there.
            func require(_ result: CommandResult, at holder: Host?) throws {
                try check(result.status == 0, result.output)
                for host in hosts {
                    let held = try Self.addresses(host)
                    try check(both.allSatisfy { held.contains($0) == (host === holder) }, "\(host.name) has \(held)")
                }
                guard let holder else { return }
                let hardware = try holder.inside { try run("-brief link show dev eth0") }.split(separator: " ")[2]
                for address in both {
                    let known = try run("neigh show \(address)")
                    try check(known.contains(hardware), "\(address) is at \(hardware), but known as \(known)")
                }
            }

            // The clients know an old place, and ask nobody.
            _ = try run("address add fd77::1/64 dev bridge nodad")
            for address in both {
                _ = try run("neigh replace \(address) lladdr 02:00:00:00:00:01 dev bridge nud stale")
            }

            let (first, second) = (hosts[0], hosts[1])
            try require(call(first, "on_role_change primary", fence: "1.7"), at: first)
            try require(call(first, "on_start primary", fence: "1.7"), at: first)
            let stale = try call(first, "on_stop primary", fence: "1.6")
            try check(stale.status == 1 && stale.output.contains("stale"), "a stale event: \(stale.output)")
            try require(call(first, "on_reload replica", fence: ""), at: first)
            try require(call(first, "on_role_change replica", fence: ""), at: nil)
            try require(call(first, "on_stop replica", fence: ""), at: nil)
            try require(call(second, "on_role_change primary", fence: "1.8"), at: second)

            // sudo takes long, and the agent ends the script meanwhile. It cannot end sudo.
            let programs = "\(directory)/programs"
            try makeDirectory(programs, mode: 0o755, account: nil)
            let wait = "echo waits; while [ ! -e \(directory)/go ]; do sleep 0.01; done"
            for (name, body) in [("sudo", "\(wait); exec /usr/bin/sudo \"$@\""), ("ip", "exit 1")] {
                try writeFile("\(programs)/\(name)", "#!/bin/sh\n\(body)\n")
                chmod("\(programs)/\(name)", 0o755)
            }
            let path = "\(programs):/usr/bin:/bin"
            let log = "\(directory)/slow.log"
            let slow = try LocalProcess(
                "slow callback", command("on_role_change primary", path: path), account: nil, directory: directory,
                log: log, on: first)
            try waitUntil("sudo is called", within: 60) { readText(log) == "waits\n" }
            slow.send(SIGKILL)
            try slow.waitForEnd(within: 60)
            try writeFile("\(directory)/go", "")
            try waitUntil("sudo has ended", within: 60) { readText(log)?.contains("does not take it") == true }

            // By hand, with a foreign `ip` in the path.
            let words = "\(options) give-up".split(separator: " ").map(String.init)
            try require(
                second.inside {
                    try CommandResult.run(["/usr/bin/env", "PATH=\(path)", script] + words, directory: directory)
                }, at: nil)
        }
    }
}
