package import ArgumentParser
import Glibc
import LocalCluster

/// `matriarch demo`: a cluster of three on this machine, to look at and to break.
package struct DemoCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Run a cluster of three members on this machine, for trying Matriarch.",
        discussion: """
            Shows the members live. Press a key to kill or freeze the leader, or to switch over; the demo then reports \
            how long writes were refused. Ctrl-C stops everything and removes all files.

            PostgreSQL's server programs must be installed. For another store than `embedded` the demo starts a server \
            too, so that must be installed as well.

            Example: sudo -u postgres matriarch demo --store etcd
            """)

    @Option(help: "The coordination store: embedded (a file), zookeeper, etcd or consul.")
    var store = DemoStore.embedded

    @Flag(
        help: """
            Run a failover test and exit: kill the leader, check that no row is lost, and wait until it rejoins. Exit status 0 or 1.
            """)
    var check = false

    @Flag(help: "Keep the directory. The next start with it uses its data.")
    var keep = false

    @Option(name: .customLong("dir"), help: "The directory for all files (default: $TMPDIR/matriarch-quickstart).")
    var directory: String?

    @Option(help: "PostgreSQL on N+1 to N+3, the REST API on N+11 to N+13, the store from N+20.")
    var portBase = 7400

    @Option(help: "The directory with PostgreSQL's programs (default: the newest installed).")
    var binDir: String?

    package init() {}

    package func validate() throws {
        guard (1...65_500).contains(portBase) else {
            throw ValidationError("--port-base must be a number from 1 to 65500")
        }
    }

    package func run() async throws {
        guard geteuid() != 0 else {
            throw CommandFailure("PostgreSQL refuses to run as root: sudo -u postgres matriarch demo")
        }
        DemoSignals.keep()
        let parent = CommandEnvironment.current.variable("TMPDIR") ?? "/tmp"
        let directory = directory ?? "\(parent)/matriarch-quickstart"
        let store = store
        let base = portBase
        let reusesData = !check
        let programs = binDir
        let cluster = try await DemoCluster.failing {
            try await onThread {
                let place = try DemoPlace(
                    directory: directory, store: store, base: base, reusesData: reusesData)
                return try DemoCluster(place, programs: programs)
            }
        }
        let run = try DemoRun(cluster)
        let isGood = await run.perform(checks: check, keeps: keep)
        if !isGood { throw ExitCode(1) }
    }
}
