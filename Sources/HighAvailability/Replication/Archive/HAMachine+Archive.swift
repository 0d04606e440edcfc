package import ClusterModel

/// Carries out ``ArchiveRules``, and reports what they cannot repair.
extension HAMachine {
    /// Each survey may begin one step. The next survey follows its end.
    mutating func walSurveyed(_ survey: WALSurvey) {
        let before = world.archiveLedger
        var ledger = before
        ledger.note(survey, world)
        world.archiveLedger = ledger
        reportPassedFiles(since: before)
        var skips = world.skips
        skips.note(survey, world)
        world.skips = skips
        // Other members' keys tell what they have archived or keep.
        if !world.inheritedWAL.isEmpty || !world.lostWAL.isEmpty || skips.awaitsMembers
            || ledger.attempts.files.values.contains(where: { $0.isDoubtful || $0.isSuspect && !survey.isPrimary })
        {
            world.store.reads.want()
        }
        reviewArchive()
        guard ledger.work == nil, world.isServerUp, world.job == nil, world.view != nil, !world.stopping.isAsked,
            world.sample?.isInRecovery != survey.isPrimary, let step = ArchiveRules.next(world)
        else { return }
        let inherited = firstInherited(in: step, survey)
        if let inherited, !ledger.hasInherited {
            record(
                "archive.inherited", .action, "archiving WAL that the former primary has not archived",
                [Fact("from", inherited)])
        }
        let id = newID()
        world.archiveLedger.begin(id, step, inherits: inherited != nil)
        emit(.archive(id, step))
    }

    /// The timelines whose history files the next survey may leave out, if their status is `done`.
    package var finishedHistories: RangeSet<UInt32> {
        world.archiveLedger.finishedHistories(in: world.sample?.archiveMode)
    }

    private func firstInherited(in step: ArchiveWork, _ survey: WALSurvey) -> String? {
        switch step {
        case .offer(let names, _), .mark(let names, .ready):
            names.first { !world.inheritedWAL.isDisjoint(survey.ranges(of: [$0])) }
        default: nil
        }
    }

    mutating func archiveWorkEnded(_ id: EffectID, _ outcome: ArchiveWork.Outcome) {
        let before = world.archiveLedger
        guard let work = before.work, work.id == id else { return }
        var late: [String] = []
        switch (work.step, outcome) {
        case (.archive(let name), .done): late = [name]
        case (.offer(let names, _), .tried(let archived, _)):
            late = names.filter { archived.contains($0) && before.survey?.kept.contains($0) == true }
        case (.readBack(let name), _): world.skips.noteReadBack(name, outcome, at: world.now)
        default: break
        }
        for name in late { record("archive.late", .action, "archived \(name), which PostgreSQL's archiver had left") }
        world.archiveLedger.end(id, outcome, at: world.now)
        reportPassedFiles(since: before)
    }

    private mutating func reportPassedFiles(since before: ArchiveLedger) {
        for name in world.archiveLedger.passedFiles.subtracting(before.passedFiles).sorted() {
            record(
                "archive.passed", .warning,
                "passing over \(name): archive_command fails for it although other files succeed, and restore_command "
                    + "returns the same bytes. This member keeps a copy, and tries it again during the next hour")
        }
    }

    mutating func strayTimelineSought(_ timeline: Timeline, isFound: Bool) {
        let before = world.strayTimeline
        // Of several stray timelines, only the first is sought and reported.
        world.archive.note(stray: isFound ? timeline : nil)
        if world.strayTimeline != before, world.isRunningStandby, world.job == nil {
            world.server.noteNewSettings(jobRuns: false)
        }
    }
}

extension World {
    /// The timeline whose history file PostgreSQL would take from the archive, although the cluster has not reached it; nil where
    /// the cluster has no history of its own.
    package var foreignTimeline: Timeline? {
        guard !isStandbyCluster, let view, view.status?.optime != nil else { return nil }
        if let strayTimeline { return strayTimeline }
        guard let current = isRunningPrimary ? sample?.timeline : leaderTimeline,
            view.promotions.records[current.next]?.isMade != true, view.promotions.restore?.isOpen != true
        else { return view.highestTimeline.next }
        return current.next
    }

    /// A timeline in the archive that the cluster never had. Standbys do not follow it, and a promotion skips its number.
    package var strayTimeline: Timeline? {
        guard let stray = archive.stray, !isStandbyCluster, view?.promotions.records[stray]?.isMade != true else {
            return nil
        }
        return [leaderTimeline, sample?.timeline].contains { $0.map { $0 >= stray } == true } ? nil : stray
    }

    /// What this member's key says. The running leader's proofs are in the key `status`.
    var describedArchive: ArchiveProgress? {
        guard var own = archiveLedger.own, view?.status?.archive != nil else { return nil }
        if own.isActive {
            own.archived = RangeSet()
            own.histories = RangeSet()
        }
        return own.isActive || !own.kept.isEmpty || !own.archived.isEmpty || !own.histories.isEmpty ? own : nil
    }

    /// What the leader writes into the key `status`.
    var publishedArchive: ArchiveProgress? {
        guard sample?.archiveMode == .on, !isStandbyCluster else { return nil }
        return archiveLedger.leadsSince == nil ? view?.status?.archive : archiveLedger.progress
    }

    /// Whether the next leader could not confirm this former primary's last segments without its word.
    var owesArchiveProof: Bool {
        guard let own = archiveLedger.own, archiveLedger.survey?.canReadBack == false, isLedByOther,
            let published = view?.status?.archive
        else { return false }
        return own.isActive || !own.archived.isSubset(of: published.archived)
            || !own.histories.isSubset(of: published.histories)
    }
}
