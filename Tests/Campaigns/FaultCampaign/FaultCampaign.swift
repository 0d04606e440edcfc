import ArgumentParser
import ClusterHarness
import ClusterModel
import Glibc
import TestServers

/// `fault-campaign`: real faults on real clusters, and a report of what the clients saw. `Tests/run.sh faults` prepares
/// what it needs and starts it.
@main
struct FaultCampaign: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fault-campaign",
        abstract: "Does real faults to real clusters of three and reports what their clients saw.",
        discussion: "Started by `Tests/run.sh faults`, which prepares programs, account and directories.")

    @Flag(help: "Every fault of the catalogue, instead of the short list.")
    var full = false

    @Option(name: .customLong("fault"), help: "This fault; may be repeated, and end in * for all that begin so.")
    var names: [String] = []

    @Option(help: "Every fault of this part of the catalogue.")
    var part: Fault.Part?

    @Option(help: "Not this fault; may be repeated, and end in *.")
    var except: [String] = []

    @Flag(help: "Print the catalogue and end.")
    var list = false

    @Option(help: "How often each fault is done.")
    var rounds = 1

    @Option(help: "zooKeeper, etcd, consul or embedded; may be repeated. Default: zooKeeper, with --full each.")
    var store: [String] = []

    @Option(help: "The lease's length in seconds.")
    var ttl = 4

    @Option(help: "The clusters' settings: the Ansible playbook's (unless given), Patroni's defaults, or ours.")
    var cluster: ClusterChoice.Kind?

    @Option(help: "synchronous_mode of all clusters: true or quorum. Then no fault may lose an acknowledged write.")
    var synchronous: String?

    @Flag(help: "ZooKeeper requires a Kerberos ticket.")
    var kerberos = false

    @Option(
        help: """
            plain, or production for the settings, the archiver and the clients of Tests/Support/Profile. Default: \
            production with the playbook's cluster, otherwise plain.
            """)
    var profile: String?

    @Option(help: "The report's directory.")
    var report = "fault-report"

    @Flag(help: "Do without network namespaces even where the machine allows them.")
    var loopback = false

    @Flag(help: "End each cluster with the audit alone, without the checks bounded, back to normal and back in time.")
    var noFinalChecks = false

    @OptionGroup(title: "With a subscriber")
    var subscriber: SubscriberOptions

    var choice: ClusterChoice {
        let kind = cluster ?? .playbook
        return ClusterChoice(
            kind: kind, synchronousMode: synchronous,
            hasProfile: profile.map { $0 == "production" } ?? (kind == .playbook))
    }

    func validate() throws {
        if part != nil, full || !names.isEmpty {
            throw ValidationError("--part cannot be combined with --full or --fault")
        }
        if let changes = subscriber.changes {
            if changes < 1 { throw ValidationError("--subscriber must be at least 1") }
            if store.count > 1 || store == ["embedded"] || loopback {
                throw ValidationError("--subscriber requires network namespaces and one store that has servers")
            }
        }
        if let profile, !["plain", "production"].contains(profile) {
            throw ValidationError("--profile must be plain or production")
        }
        if profile == "production", subscriber.changes != nil {
            throw ValidationError("--subscriber cannot be combined with --profile production")
        }
        if let cluster, cluster != .patroni, subscriber.changes != nil {
            throw ValidationError("--subscriber cannot be combined with --cluster \(cluster.rawValue)")
        }
        if let synchronous, !["true", "quorum"].contains(synchronous) {
            throw ValidationError("--synchronous must be true or quorum")
        }
    }

    func run() async throws {
        let chosen = try part.map(Catalogue.faults(of:)) ?? (names.isEmpty ? nil : Catalogue.named(names))
        let omitted = try Catalogue.named(except).map(\.name)
        let faults = (chosen ?? (full ? Catalogue.all : Catalogue.short)).filter { !omitted.contains($0.name) }
        if list {
            for fault in chosen ?? Catalogue.all where !omitted.contains(fault.name) {
                print("\(fault.isShort ? "*" : " ") \(fault.name): \(fault.title)")
                if choice.kind == .playbook, let omission = fault.omission { print("      \(omission.text)") }
            }
            print("* in the short list")
            return
        }
        let stores = try self.stores()
        Interruption.watch()
        let directory = report.hasPrefix("/") ? report : currentDirectory() + "/" + report
        if let changes = subscriber.changes {
            let passed = try await onThread {
                try SubscriberCampaign(
                    subscriber, store: stores[0], ttl: self.ttl, synchronousMode: synchronous, directory: directory
                ).run(changes: changes)
            }
            if !passed { throw ExitCode(1) }
            return
        }
        let (fileSystem, version) = try await onThread { (try Self.fileSystem(), try Self.version()) }
        if choice.kind == .playbook, ["tmpfs", "ramfs"].contains(fileSystem) {
            throw ValidationError(
                "the playbook's cluster needs a real disk, but \(SystemEnvironment.workPlace) is on \(fileSystem); "
                    + "set TMPDIR to a directory on a disk, such as /var/tmp")
        }
        var missing: [Fault.Need: String] = [:]
        if loopback {
            missing[.networks] = "--loopback was given"
        } else if let obstacle = await Network.obstacle() {
            missing[.networks] = obstacle
        }
        if let obstacle = SmallDisk.obstacle() { missing[.disks] = obstacle }
        if faults.contains(where: { $0.needs.contains(.loopDisks) }) {
            missing[.loopDisks] = try await onThread { () -> String? in LoopDisk.obstacle() }
        }
        if WallClock.library == nil { missing[.clocks] = "apt-get install faketime" }
        for (need, why) in missing { tell("Not available here, its faults are left out: \(need.rawValue) (\(why))") }

        let hasNetwork = missing[.networks] == nil
        let environment = describe(stores, networks: hasNetwork) + [("file system", fileSystem), ("agent", version)]
        let (ttl, rounds, reasons) = (ttl, rounds, missing)
        let (failed, line) = try await onThread {
            let report = try Report(directory: directory, environment: environment)
            for store in stores {
                let campaign = Campaign(
                    store: store, ttl: ttl, hasNetwork: hasNetwork, choice: choice, hasKerberos: kerberos,
                    hasFinalChecks: !noFinalChecks, report: report)
                try campaign.run(faults, rounds: rounds, missing: reasons)
            }
            for summary in report.gaps { tell(summary.line) }
            tell(report.synchronousLine)
            return (report.failed, report.closingLine)
        }
        tell(line)
        tell("Report: \(directory)/report.html")
        if failed > 0 { throw ExitCode(1) }
    }

    private func stores() throws -> [StoreKind] {
        if store.isEmpty { return full && subscriber.changes == nil ? StoreKind.allCases.reversed() : [.zooKeeper] }
        return try store.map { name in
            guard let kind = StoreKind(rawValue: name) else {
                throw ValidationError(
                    "no such store: \(name); one of \(StoreKind.allCases.map(\.rawValue).joined(separator: ", "))")
            }
            return kind
        }
    }

    private func describe(_ stores: [StoreKind], networks: Bool) -> [(String, String)] {
        [
            ("stores", stores.map(\.rawValue).joined(separator: ", ")), ("lease", "\(ttl) s"),
            ("cluster", choice.kind.rawValue), ("profile", choice.hasProfile ? "production" : "plain"),
            (
                "network",
                networks
                    ? "a namespace for each member and server, clients in another"
                    : "loopback, cuts from the store only"
            ), ("processors", "\(sysconf(Int32(_SC_NPROCESSORS_ONLN)))"),
            ("begun", wallNow().iso8601(fractionDigits: 0)),
        ]
    }

    /// The type of the file system on which the clusters are made.
    private static func fileSystem() throws -> String {
        try lastLine(of: ["df", "--output=fstype", SystemEnvironment.workPlace])
    }

    private static func version() throws -> String {
        try lastLine(of: ["\(try SystemEnvironment.read().programs)/matriarch", "--version"])
    }

    private static func lastLine(of command: [String]) throws -> String {
        let result = try CommandResult.run(command, directory: SystemEnvironment.workPlace)
        try check(result.status == 0, "\(command.joined(separator: " ")): \(result.output)")
        return String(result.output.split(separator: "\n").last ?? "")
    }

    private func currentDirectory() -> String { linkTarget("/proc/self/cwd") ?? "." }
}

extension Fault.Part: ExpressibleByArgument {}
extension ClusterChoice.Kind: ExpressibleByArgument {}
