import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import PostgresControl

/// `matriarch upgrade rehearse`.
struct UpgradeRehearseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rehearse",
        abstract: "Try the upgrade on a copy of this member's data, while the cluster runs.",
        discussion: """
            Copies the data with pg_basebackup into DATA_DIR.rehearsal, upgrades the copy, reports the duration or \
            pg_upgrade's errors, and removes the copy. Run it on a replica's host to avoid extra load on the leader.

            Example: sudo -u postgres matriarch upgrade rehearse /etc/matriarch/pg2.yml --to /usr/lib/postgresql/17/bin
            """)

    @OptionGroup var options: PgUpgradeOptions

    func run() async throws {
        try await interruptible { try await rehearse() }
    }

    private func rehearse() async throws {
        let terminal = CommandEnvironment.current
        let host = try UpgradeHost(options.member.path())
        let (old, new) = try options.programs(host)
        guard Postmaster.running(dataDirectory: host.data.path) != nil else {
            throw CommandFailure("PostgreSQL is not running on \(host.data.path): a rehearsal copies a running server")
        }
        let work = host.data.path + ".rehearsal"
        let upgrade = MajorUpgrade(
            old: old, new: new, oldData: work + "/old", work: work, host: host, transfer: options.transfer,
            jobs: options.jobs, isRehearsal: true)
        if Files.exists(work) { await upgrade.remove() }
        try MajorUpgrade.requirePlaces(host, from: old.version, to: new.version)
        try await host.requireSpace(options.transfer, isRehearsal: true)
        let slots = try await Self.slotsOfPrimary(host)
        do {
            try Files.makeDirectory(work, mode: 0o700)
            let start = SystemClock.now()
            terminal.writeLine("copying \(host.data.path) to \(work)")
            try await Self.copy(host, upgrade)
            let copied = SystemClock.now()
            terminal.writeLine("upgrading the copy from PostgreSQL \(old.version) to \(new.version)")
            let facts = try await upgrade.describe()
            let extensions = try await upgrade.make(facts, slots: slots)
            var effects = UpgradeEffects(facts["effects"])
            effects.slots = slots
            // The subscriptions go on after this copy.
            for index in effects.subscriptions.indices { effects.subscriptions[index].position = nil }
            let obstacles = effects.obstacles(from: old.version)
            guard obstacles.isEmpty else { throw CommandFailure(obstacles.joined(separator: "\n")) }
            func seconds(_ time: Duration) -> String { "\(max(1, time.components.seconds)) s" }
            terminal.writeLine(
                "the upgrade works. It took \(seconds(SystemClock.now() - copied)), which is about the downtime to expect; "
                    + "the copy took \(seconds(copied - start)), and each replica will need about as long")
            if let extensions { terminal.writeLine("afterwards, extensions need this in psql:\n\(extensions)") }
            for warning in effects.warnings(from: old.version) { terminal.complain("warning: \(warning)") }
            effects.show(upgrade)
        } catch {
            await upgrade.remove()
            throw error
        }
        await upgrade.remove()
    }

    /// The logical slots, which a copy does not have.
    private static func slotsOfPrimary(_ host: UpgradeHost) async throws -> [UpgradeEffects.Slot] {
        do {
            let leader = try await ClusterAccess.with(try ConnectionOptions.parse(["-c", host.file])) {
                try await $0.report().leader
            }
            guard let leader else { throw CommandFailure("the cluster has no leader") }
            let answer = try await PostgresConnection.with(leader.connection(from: host.layout), within: .seconds(10)) {
                server throws(PostgresError) in try await server.simpleQuery(UpgradeEffects.query, within: .seconds(30))
            }
            return UpgradeEffects(try JSONValue.parse(answer.value ?? "")).slots
        } catch  where !Task.isCancelled {
            CommandEnvironment.current.complain(
                "warning: the logical slots are not checked, because the leader cannot be queried: \(error)\n  To check them, rehearse on the leader's host."
            )
            return []
        }
    }

    private static func copy(_ host: UpgradeHost, _ upgrade: MajorUpgrade) async throws {
        let passfile = upgrade.work + "/pgpass"
        try Passfile.write(passfile, Passfile.entries(host.layout))
        // Connect as a replica would, because pg_hba.conf allows that.
        let target = ConnectionTarget(
            endpoint: ServerEndpoint(host: host.layout.connectHost, port: host.layout.connectPort),
            login: host.layout.replication, applicationName: "matriarch upgrade rehearse")
        var arguments = [
            "--pgdata=\(upgrade.oldData)", "--dbname=\(target.connectionString(passfile: passfile))",
            "--checkpoint=fast",
            "--wal-method=stream", "--no-sync", "--no-password",
        ]
        let links = try host.data.outsideLinks()
        for link in links where link.relative != "pg_wal" {
            let place = "\(upgrade.work)/tablespaces/\(link.relative.split(separator: "/").last ?? "")"
            arguments.append(
                "--tablespace-mapping=\(link.target.replacing("=", with: "\\="))=\(place.replacing("=", with: "\\="))")
        }
        try await runProgram(
            upgrade.old.directory + "/pg_basebackup", arguments,
            environment: ["PGOPTIONS": SessionDefaults.programOptions(majorVersion: upgrade.old.version)])
        // Recovery would create a new tablespace at its real place.
        guard try host.data.outsideLinks() == links else {
            throw CommandFailure("a tablespace was created or dropped meanwhile: try again")
        }
        // A copy of a standby would wait for its upstream.
        for name in ["standby.signal", "recovery.signal"] { try Files.remove(upgrade.oldData + "/" + name) }
    }
}
