package import ClusterModel

/// The operations that take several steps, and which of them exclude which.
///
/// Each has its own rules and its own commit point. They share only this table.
package enum ClusterOperation: CaseIterable, Hashable, Sendable {
    case switchover, restore, rollingRestart, migration, demotion, agentUpgrade, majorUpgrade, defaultMode

    package enum Stage: Comparable, Sendable {
        /// Scheduled; for a restore, reserved while the data is recovered.
        case planned
        case running
    }

    /// The other operations that exclude this one, each from which stage on.
    ///
    /// A restore or a switchover may be urgent, so a rolling restart stops for them. The promotion of a site is never excluded.
    /// The upgrades exclude nothing, because that of an agent takes a moment, and a major one runs without agents.
    package var excludedBy: [ClusterOperation: Stage] {
        switch self {
        case .switchover: [:]
        case .restore: [.switchover: .planned, .migration: .running, .demotion: .running]
        case .rollingRestart: [.restore: .planned, .migration: .running, .demotion: .running]
        case .migration: [.switchover: .planned, .restore: .running, .rollingRestart: .planned, .demotion: .running]
        case .demotion: [.switchover: .running, .restore: .running, .rollingRestart: .running, .migration: .running]
        case .agentUpgrade:
            [
                .switchover: .running, .restore: .running, .rollingRestart: .running, .migration: .running,
                .demotion: .running,
            ]
        case .majorUpgrade: [.restore: .running, .migration: .running]
        case .defaultMode:
            [
                .switchover: .running, .restore: .planned, .rollingRestart: .planned, .migration: .running,
                .demotion: .running,
            ]
        }
    }

    /// Why this operation cannot begin or go on beside those; nil if it can.
    package func obstacle(among others: [ClusterOperation: Stage], ignoring ignored: ClusterOperation? = nil) -> String?
    {
        for other in Self.allCases where other != ignored {
            if let stage = others[other], let least = excludedBy[other], stage >= least { return other.text(stage) }
        }
        return nil
    }

    private func text(_ stage: Stage) -> String {
        switch (self, stage) {
        case (.switchover, .planned): "a switchover is scheduled (`matriarch flush switchover` cancels it)"
        case (.switchover, _): "a switchover is in progress"
        case (.restore, .planned): "an in-place restore is being prepared (`matriarch restore cancel` ends it)"
        case (.restore, _): "an in-place restore is in progress"
        case (.rollingRestart, .planned): "a rolling restart is scheduled (`matriarch flush restart` cancels it)"
        case (.rollingRestart, _): "a rolling restart is in progress"
        case (.migration, _): "the cluster is moving to another store"
        case (.demotion, _): "a demotion of this site is in progress"
        case (.agentUpgrade, _), (.majorUpgrade, _): "an upgrade is in progress"
        case (.defaultMode, _): "synchronous_mode is being set"
        }
    }

    fileprivate static func stages(
        switchover: Stage?, _ restore: RestoreRecord?, _ restart: RollingRestartRecord?, isMigrating: Bool
    ) -> [ClusterOperation: Stage] {
        var stages: [ClusterOperation: Stage] = [:]
        stages[.switchover] = switchover
        stages[.restore] = restore.flatMap {
            [.reserved: .planned, .requested: .running, .committed: .running][$0.state]
        }
        stages[.rollingRestart] = restart.flatMap { [.waiting: .planned, .running: .running][$0.state] }
        if isMigrating { stages[.migration] = .running }
        return stages
    }
}

extension ClusterView {
    package var operations: [ClusterOperation: ClusterOperation.Stage] {
        let isRequested = self.failover.map { $0.scheduledAt == nil && ($0.leader ?? $0.candidate) != nil }
        return ClusterOperation.stages(
            switchover: isRequested.map { $0 ? .running : .planned }, self.promotions.restore, self.rollingRestart,
            isMigrating: self.migration?.isUnderWay == true)
    }
}

extension ClusterReport {
    /// As far as `GET /cluster` shows them. The member that receives a request knows more.
    package var operations: [ClusterOperation: ClusterOperation.Stage] {
        ClusterOperation.stages(
            switchover: scheduledSwitchover.map { _ in .planned }, restore, rollingRestart,
            isMigrating: migration != nil)
    }
}

extension World {
    /// Those in the store, and those that only this member knows of.
    var operations: [ClusterOperation: ClusterOperation.Stage] {
        var stages = view?.operations ?? [:]
        if handover != nil || candidateReport != nil { stages[.switchover] = .running }
        if migration != nil || isChangingStores { stages[.migration] = .running }
        if sites.change?.remote != nil || job?.job == .demote { stages[.demotion] = .running }
        return stages
    }
}
