import ClusterHarness
import Glibc
import TestServers
import Testing

/// A watchdog device for each member: a pipe, and a reader that keeps what it was fed.
private struct Watchdog {
    let device: String
    let record: String

    init(_ cluster: TestCluster, _ member: TestCluster.Member) {
        device = "\(member.directory)/watchdog"
        record = "\(member.directory)/fed"
    }

    /// The reader stays when the guard closes the device.
    func plugIn(_ cluster: TestCluster) throws -> LocalProcess {
        try LocalProcess(
            "watchdog", ["/bin/sh", "-c", "mkfifo \(device); exec cat <>\(device) >>\(record)"],
            account: cluster.environment.account, directory: cluster.directory, log: "\(cluster.directory)/watchdog.log"
        )
    }

    var fed: String { readText(record) ?? "" }
}

@Suite(.serialized) struct WatchdogTests {
    @Test("A required watchdog is fed, and a leader that loses its own makes way", .timeLimit(.minutes(30)))
    func required() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        try await TestCluster.with(plan, starts: false) { cluster in
            let (first, second) = (cluster.members[0], cluster.members[1])
            let dogs = cluster.members.map { Watchdog(cluster, $0) }
            for (member, dog) in zip(cluster.members, dogs) {
                let text =
                    (readText(member.configuration) ?? "")
                    + "\nwatchdog: {mode: required, device: \(dog.device), driver: testing}\n"
                try writePrivate(text, to: member.configuration, account: cluster.environment.account)
            }
            try cluster.start(first)
            try waitUntil("\(first.name) says why there is no cluster", within: 60) {
                (readText(first.log) ?? "").contains(
                    "not bootstrapping a new cluster: watchdog.mode is required, but the device cannot be used")
            }
            let reader = try dogs[0].plugIn(cluster)
            try waitUntil("\(first.name) leads", within: 60) { try cluster.leader() === first }
            try waitUntil("the watchdog is fed", within: 60) {
                dogs[0].fed.hasPrefix("Ctimeout=5\n") && dogs[0].fed.count { $0 == "1" } > 4
            }

            try cluster.start(second)
            try cluster.waitUntilStreams(second)
            try waitUntil("the list says that \(second.name) should not lead", within: 60) {
                try cluster.matriarch(["list"]).output.contains("pg2 should not be the leader: its watchdog")
            }
            let other = try dogs[1].plugIn(cluster)
            try waitUntil("\(second.name) could lead", within: 60) {
                try !cluster.matriarch(["list"]).output.contains("pg2 should not be the leader")
            }
            unlink(dogs[0].device)
            reader.send(SIGTERM)
            try waitUntil("\(second.name) leads", within: 60) { try cluster.leader() === second }
            try waitUntil("its watchdog is fed", within: 60) { dogs[1].fed.count { $0 == "1" } > 1 }

            // A pause turns it off, and so does a stop.
            let paused = try cluster.matriarch(["pause"])
            try check(paused.status == 0, "pause: \(paused.output)")
            try waitUntil("the watchdog is off", within: 60) { dogs[1].fed.hasSuffix("V") }
            let resumed = try cluster.matriarch(["resume"])
            try check(resumed.status == 0, "resume: \(resumed.output)")
            try waitUntil("the watchdog is on again", within: 60) { dogs[1].fed.hasSuffix("1") }
            try cluster.stop(first)
            try cluster.stop(second)
            try waitUntil("the watchdog is off", within: 60) { dogs[1].fed.hasSuffix("V") }
            other.send(SIGTERM)
        }
    }
}
