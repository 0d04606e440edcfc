import ClusterModel

/// An in-place restore after its commit point: one member installs the recovered data, and the others leave the old history.
///
/// These rules follow from the record in the store alone, so an agent that restarts goes on where it was.
enum RestoreRules {
    /// The member with the recovered data installs it. The usual rules then start it, with the lease or after an election.
    static func install(_ world: World) -> Verdict? {
        guard let restore = world.restoreInForce, restore.state == .committed, restore.member == world.me,
            world.restore.installed != restore.timeline
        else { return nil }
        if world.isServerUp {
            guard world.missedRestore != nil else { return nil }
            return JobRules.backoff(world, restore.facts)
                ?? Verdict(
                    "restore.stop", .warning, "in-place restore: stopping PostgreSQL, which runs on the former data",
                    restore.facts, .startJob(.stop(.fast)))
        }
        guard world.dataDirectory != nil else { return nil }
        return JobRules.backoff(world, restore.facts)
            ?? Verdict(
                "restore.install", .action,
                "in-place restore: installing the recovered data, and keeping the former data",
                restore.facts, .startJob(.installRestore(restore.id, restore.timeline)))
    }

    /// A member with the old history stops, and stays down until a primary runs on the restored one.
    ///
    /// That includes a standby that has not replayed up to the target: PostgreSQL would go on into the abandoned WAL. Only the
    /// control file of the stopped server shows whether the data can be kept, because samples report a new timeline late.
    ///
    /// After a revocation, the same keeps the other standbys from following the revoked timeline.
    static func leaveOldHistory(_ world: World) -> Verdict? {
        guard let restore = world.missedRestore ?? world.revokedRestore, world.lease.isNone, !world.isPaused else {
            return nil
        }
        let facts = restore.facts + [Fact("timeline", world.dataTimeline)]
        let stop =
            JobRules.backoff(world, facts)
            ?? Verdict(
                "restore.leave", .action,
                "this member's data is from before the in-place restore: stopping PostgreSQL to follow the cluster's history",
                facts, .startJob(.stop(.fast)))
        if world.isOrderedToLead && world.isServerUp
            || (world.isOrderedToLead || restore.state == .revoked) && !world.isLedByOther
        {
            // It is about to lead on the former history, so it must not be on its way to the restored one.
            return world.isServerUp && world.restore.startedFor == restore.timeline ? stop : nil
        }
        guard world.isServerUp else {
            if world.restoredPrimary != nil { return nil }
            return Verdict(
                "restore.waitPrimary", world.view?.leader == nil ? .warning : .action,
                "this member's data is from before the in-place restore: waiting for a primary with the cluster's history",
                facts)
        }
        guard let sample = world.sample else { return nil }
        let isBeyond = world.end(of: sample.timeline).map { sample.replayLSN ?? sample.position > $0 } ?? false
        return isBeyond || world.restore.startedFor != world.timelineAfterRestore ? stop : nil
    }

    /// Why a standby without room for both must not remove its former data for the new copy yet; nil if it may.
    ///
    /// The standbys take turns by name. So if the restoring host is lost, one of them still has the former history or a
    /// complete copy.
    static func whyFormerDataStays(_ world: World, _ restore: RestoreRecord) -> String? {
        guard let view = world.view else { return nil }
        let others = view.members.filter { $0.name != world.me && $0.name != view.leader?.name }
        if let first = others.first(where: { $0.name < world.me && !$0.follows(restored: restore.timeline) }) {
            return
                "the old data is kept until \(first.name) has its new copy, because only one standby at a time does without data"
        }
        guard let missing = view.missingMembers.first,
            !others.contains(where: { $0.follows(restored: restore.timeline) })
        else { return nil }
        return "the old data is kept until \(missing.name) is back, or is removed with `matriarch remove-member`"
    }
}
