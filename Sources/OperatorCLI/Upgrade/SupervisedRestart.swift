import ClusterModel
import ClusterReports
import Glibc
import HighAvailability

/// Replaces an agent of release 0.2.0 or older, which cannot replace itself.
///
/// SIGTERM would stop PostgreSQL, so the agent is killed. Its service manager starts the installed program, which resumes the
/// session with the store. The guard enforces the last deadline in between.
struct SupervisedRestart {
    /// The least `ttl` that leaves a leader's new agent several seconds with every store. Agents renew after a quarter of it.
    static let leastTTL: Int64 = 10

    let agent: RunningAgent
    /// Returns the JSON document at a path of the agent's REST API.
    let document: (_ path: String) async -> JSONValue?

    /// Throws unless systemd restarts the agent at once, and leaves PostgreSQL running.
    func requireSystemd() async throws {
        let remedy =
            "If another supervisor restarts a killed agent at once and leaves its other processes running, add --supervised. "
            + "Otherwise run `matriarch pause --wait`, restart the agent, and run `matriarch resume`"
        let unit = RunningAgent.unit(of: agent.pid)
        var properties: [String: String] = [:]
        if let unit {
            let names = "--property=MainPID,Restart,RestartUSec,KillMode"
            for line in try await runProgram("systemctl", ["show", names, "--", unit], limit: .seconds(10)) {
                let parts = line.split(separator: "=", maxSplits: 1).map(String.init)
                if parts.count == 2 { properties[parts[0]] = parts[1] }
            }
        }
        guard let unit, properties["MainPID"] == String(agent.pid) else {
            throw CommandFailure("the running agent cannot replace itself, and is not a systemd service. \(remedy)")
        }
        if let setting = Self.missingSetting(in: properties) {
            throw CommandFailure(
                "the running agent cannot replace itself, so systemd must restart it: set \(setting) in \(unit), run "
                    + "`systemctl daemon-reload`, and repeat this command")
        }
    }

    /// The setting that a unit with these properties lacks.
    static func missingSetting(in properties: [String: String]) -> String? {
        if properties["KillMode"] != "process" { return "KillMode=process" }
        if !["on-failure", "on-abnormal", "on-abort", "always"].contains(properties["Restart"]) {
            return "Restart=on-failure"
        }
        let delay = properties["RestartUSec"] ?? ""
        let isShort =
            ["0", "1s"].contains(delay) || !delay.contains(" ") && (delay.hasSuffix("ms") || delay.hasSuffix("us"))
        return isShort ? nil : "RestartSec=100ms"
    }

    /// Continues as the agent's user. That user controls the program and the environment that are checked next.
    func dropPrivileges() throws {
        guard geteuid() == 0 else { return }
        var owner = stat()
        guard stat("/proc/\(agent.pid)", &owner) == 0, owner.st_uid != 0, let account = getpwuid(owner.st_uid),
            initgroups(account.pointee.pw_name, owner.st_gid) == 0, setgid(owner.st_gid) == 0, setuid(owner.st_uid) == 0
        else {
            throw CommandFailure("cannot change to the agent's user: run this command as that user (sudo -u postgres)")
        }
    }

    /// Why the agent should not be killed now; nil if it may be. Such an agent does not decide this itself, so its REST API
    /// is consulted.
    func obstacle() async -> String? {
        guard let configuration = await document("/config") else { return "the store does not respond" }
        if let migration = MigrationReport(await document("/store/migration")),
            migration.running != nil || migration.mark ?? .here != .here
        {
            return "the cluster is moving to another store"
        }
        if await document("/callbacks")?["running"]?.array?.isEmpty == false { return "a callback is running" }
        guard let status = await document("/patroni?details=true")?.object else { return "the agent does not respond" }
        return Self.obstacle(
            status: MemberReport(status), configuration: configuration, now: CommandEnvironment.current.now())
    }

    static func obstacle(status: MemberReport, configuration: JSONValue, now: WallTime) -> String? {
        if let job = status.job { return "a job is running: \(job)" }
        if status.isSwitching { return "a switchover is in progress" }
        if status.hasScheduledRestart {
            return
                "a restart is scheduled, which the new agent would not perform; cancel it with `matriarch flush MEMBER restart`"
        }
        if status.details?.isBackupRunning == true { return "a base backup is running" }
        if status.state != .running { return "PostgreSQL is not running, or does not respond" }
        if status.isFailsafeActive { return "the cluster is running in failsafe mode" }
        if status.isPaused { return nil }
        if !status.knowsLeader { return "the cluster has no leader" }
        if status.role == .replica { return nil }
        let ttl = configuration["ttl"]?.integer ?? SettingsTable.duration("ttl").components.seconds
        if ttl < leastTTL { return "the lease is too short for a restart of the agent; raise ttl to \(leastTTL)" }
        let isRenewed = status.storeLastSeen?.seconds ?? 0 >= now.seconds - ttl / 4
        return isRenewed ? nil : "the lease has not been renewed recently"
    }
}
