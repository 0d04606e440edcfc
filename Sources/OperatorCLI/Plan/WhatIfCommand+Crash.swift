import AgentConfiguration
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import Simulation

extension WhatIfCommand {
    /// The simulator has no data, so the recovery is estimated from this host's copy.
    func printCrash(_ live: LivePicture, _ cluster: ClusterReport) async throws {
        let environment = CommandEnvironment.current
        let picture = live.picture
        guard let leader = picture.leader else { throw CommandFailure("the cluster has no leader") }
        if picture.isPaused {
            throw CommandFailure(
                "the cluster is paused, so no agent would restart or replace a postmaster that has crashed")
        }
        guard let path = try self.cluster.connection.resolve(cluster: self.cluster.name).selection.file,
            case let facts = try await environment.examine(path, ClusterAccess.patience),
            cluster.scope == nil || facts.settings?.scope == cluster.scope, let recovery = facts.host?.crashRecovery
        else {
            throw CommandFailure(
                "--crash needs a running member on this host: specify its configuration file with -c FILE")
        }
        let forecast = picture.forecast(losing: [leader], andStore: false, stalling: [])
        let limit = picture.settings.primaryStartTimeout
        let last = cluster.crashFailover.flatMap { last in
            let key = last.member == leader ? nil : cluster.member(last.member)?.key
            return last.counts(at: SystemClock.wallTime(), key: key) ? last : nil
        }
        let outage = recovery.outage(startTimeout: forecast.takesWrites && last == nil ? limit : nil)
        let failsOver = outage.end == .failover
        let leaders = failsOver ? forecast.leaders : [leader]
        let mayLose = failsOver && (forecast.mayLoseCommits || facts.host?.weakerCommits.isEmpty == false)
        let seconds = Int64(outage.duration.seconds.rounded(.up))
        var report = PlanReport(risks: failsOver ? live.risks : [], remarks: live.remarks + ["A " + recovery.text])
        report.sentences = [
            failsOver
                ? "\(leaders.joined(last: "or")) would become the leader, because primary_start_timeout is \(limit.secondsText)."
                : "\(leader) would remain the leader\(last.map { ", because \($0.member) has just given way after a crash" } ?? "").",
            "Commits would continue after about \(seconds) s.",
            mayLose ? "The last acknowledged commits could be lost." : "No acknowledged commit would be lost.",
        ]
        report.document = [
            "leader": .string(leader), "next_leaders": .array(leaders.map(JSONValue.string)),
            "seconds_without_writes": .integer(seconds), "may_lose_commits": .bool(mayLose),
            "files": .integer(Int64(recovery.files)), "wal_bytes": .integer(Int64(clamping: recovery.walBytes)),
        ]
        try report.print(format, isGood: true)
    }
}
