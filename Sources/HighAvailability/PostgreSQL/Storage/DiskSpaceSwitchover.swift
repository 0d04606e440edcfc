import ClusterModel

/// A leader gives way to a member with a better host: if its disk is short of space, or for another ``Obstacle``.
enum DiskSpaceSwitchover {
    /// How long a leader waits before it looks for a better member again.
    static let nextMove: Duration = .seconds(20)
    /// How long a disk is short of space before the leadership moves. A checkpoint may free some by then.
    static let shortageLimit: Duration = .seconds(10)
    /// Not again so soon after a leader has left for that reason: what fills the disk may have moved along.
    static let moveInterval: Duration = .seconds(1800)

    /// A primary on a bad host switches over, if another member can take over and has no such trouble.
    static func move(_ world: World, _ term: Term) -> Verdict? {
        guard let obstacle = world.obstacles.first, world.view?.failover == nil else { return nil }
        var due = world.upkeep.nextMoveAt
        if !obstacle.isStrict {
            due = max(due, world.disks.shortSince + shortageLimit, heldUntil(world).map(world.instant(of:)) ?? due)
        }
        return StepDown(.poorHost, at: due).decide("leader.move", obstacle.text, [Fact("fence", term.fence)], world)
    }

    /// Why a leader that is short of space does not switch over.
    static func stay(_ world: World, _ term: Term) -> Verdict? {
        guard let space = world.disks.short, world.health.status.stall == nil else { return nil }
        let facts = [Fact("fence", term.fence), Fact("free_bytes", number: space.bytes)]
        if world.disks.lastinglyShort == nil {
            guard space.temporaryBytes > 0 else { return nil }
            return Verdict(
                "leader.stay", .warning,
                "temporary files have nearly filled the disk of \(space.path), which is no reason for a switchover; cancel the query that writes them, or set temp_file_limit",
                facts + [Fact("temporary_bytes", number: space.temporaryBytes)])
        }
        let why: String
        let until = heldUntil(world)
        if case .stay = StepDown(.poorHost).answer(world) {
            why = "a member with enough space can take over"
        } else if let until {
            why =
                "\(until.iso8601(fractionDigits: 0)) or until the disk is full, because the former leader's disk has filled too"
        } else {
            return nil
        }
        return Verdict(
            "leader.stay", .warning,
            "the disk of \(space.path) is nearly full, but this member stays the leader until \(why); free some space, or move the leader with `matriarch switchover`",
            facts)
    }

    /// Until when this member leads despite a shortage, because its predecessor had one; nil if it does not, or if writes fail.
    private static func heldUntil(_ world: World) -> WallTime? {
        guard !world.disks.failsWrites, let until = world.disks.leaderWasShortAt.map({ $0 + moveInterval }) else {
            return nil
        }
        return world.wall < until ? until : nil
    }

    /// PostgreSQL cannot work without disk space, so it makes no sense to wait for it.
    static func diskFull(_ world: World, _ term: Term) -> Verdict? {
        guard world.settings.minimumFreeSpace > 0, let space = world.disks.full, world.sample == nil,
            // The start removes temporary files, which may be enough.
            world.server.crashedSince != nil || world.jobs.failedState == .startFailed, world.jobs.failures > 0
        else { return nil }
        return StepDown(.diskFull).decide(
            "primary.diskFull", "PostgreSQL does not start, and the disk of \(space.path) is full",
            [Fact("fence", term.fence), Fact("free_bytes", number: space.bytes)], world)
    }
}

extension HAMachine {
    /// Remembers that another leader is short of space, so that its successor knows the cause of the change.
    mutating func noteLeadersDisk() {
        guard let leader = world.view?.leader, leader.name != world.me else { return }
        let reasons = world.peers[leader.name]?.keptFromLeadingBy ?? world.view?.member(leader.name)?.keptFromLeadingBy
        if reasons?.contains(Obstacle.disk(FreeSpace(path: "", bytes: 0)).reason) == true {
            world.disks.leaderWasShortAt = world.wall
        } else if let at = world.disks.leaderWasShortAt, world.wall - at > .seconds(60) {
            // Not at once, because the leader's shutdown removes its temporary files.
            world.disks.leaderWasShortAt = nil
        }
    }
}
