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
        .pastSilences: .lease,
    ]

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
