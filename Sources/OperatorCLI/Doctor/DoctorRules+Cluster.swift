import AgentConfiguration
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// The findings that `doctor` repeats. It judges zones and stalls of the past itself, and is not about operations in progress.
    private static let areas: [ClusterFinding.Code: DoctorFinding.Area] = [
        .missing: .store, .stalled: .stalls, .healthCheck: .stalls, .archive: .archive, .outdated: .programs,
        .rollingRestart: .programs, .partner: .partner, .diskFull: .files, .storage: .files,
        .configuration: .configuration, .unreachable: .replicas, .notRunning: .replicas, .notStreaming: .replicas,
        .notFollowing: .replicas, .mismatch: .replicas, .trial: .failover,
        .pastSilences: .lease, .defaultMode: .failover,
    ]

    /// A standby has a primary, so its cluster exists. A standby cluster is the exception: one of its standbys registers it.
    static func unregistered(_ host: HostFacts, _ store: StoreFacts) -> [DoctorFinding] {
        guard host.isStandby, let view = store.view, view.initialize == .absent, view.leader == nil,
            (host.wasInStandbyCluster ?? store.dynamic?.isStandbyCluster) != true
        else { return [] }
        let state = host.streamsFrom.map { "this server is a standby that streams from \($0)" }
        let oldAPI =
            store.section == "etcd3"
            ? ". If it uses the section etcd, see \"From etcd's v2 API\" in docs/tasks/etcd.md" : ""
        return [
            DoctorFinding(
                .cluster, state == nil ? .warning : .error,
                "\(state ?? "this member has the data of a standby"), but its cluster is not registered in \(store.section)",
                remedy:
                    "start the primary's agent first. If Patroni or Matriarch is running there, use the same store, namespace "
                    + "and scope\(oldAPI)")
        ]
    }

    /// What `list` reports too. A member that is down is only a warning, because `doctor` may run before its agent starts.
    static func cluster(_ report: ClusterReport) -> [DoctorFinding] {
        backupJobs(report) + differences(report)
            + report.findings().compactMap { finding in
                // A cluster that does not exist yet needs no leader.
                if finding.code == .noLeader, report.systemIdentifier == nil { return nil }
                guard let area = areas[finding.code] ?? (finding.severity == .critical ? .cluster : nil) else {
                    return nil
                }
                let isError =
                    switch finding.code {
                    case .diskFull: true
                    case .stalled: finding.severity == .critical
                    case .archive: finding.member.flatMap(report.member)?.status?.isArchiveBroken == true
                    default: false
                    }
                let grade: StoreFinding.Grade = isError ? .error : finding.severity == .ok ? .fine : .warning
                return DoctorFinding(area, grade, finding.text.replacing("\n  ", with: ". "), remedy: finding.remedy)
            }
    }
}
