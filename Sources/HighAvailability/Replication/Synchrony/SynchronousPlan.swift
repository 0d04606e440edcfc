package import ClusterModel

/// What the leader does next, to keep `synchronous_standby_names` and the key `sync` in step.
///
/// The setting determines who acknowledges commits, and the key who may be promoted. After every step, each set that can
/// acknowledge has a member in each set that can elect. So `sync` names a standby only after commits wait for it, and
/// removes a standby before commits stop waiting for it.
package struct SynchronousPlan: Hashable, Sendable {
    /// A standby that streams from this primary.
    package struct Standby: Hashable, Sendable {
        package var name: String
        /// The name under which it logs in.
        package var login: String
        /// The tag `sync_priority`.
        package var priority: Int64 = 1
        package var isNoFailover = false
        package var position = LSN.zero
        /// Its zone, if that is known to be another than the leader's.
        package var otherZone: String?
        package var isElsewhere: Bool { otherZone != nil }

        package init(
            _ name: String, login: String? = nil, priority: Int64 = 1, isNoFailover: Bool = false,
            position: LSN = .zero,
            otherZone: String? = nil
        ) {
            self.name = name
            self.login = login ?? name
            self.priority = priority
            self.isNoFailover = isNoFailover
            self.position = position
            self.otherZone = otherZone
        }
    }

    package enum Step: Hashable, Sendable {
        case settled
        /// Write the key `sync`.
        case elect(SyncState)
        /// Write `synchronous_standby_names`.
        case name(SynchronousNames)
        /// Make sure that the value is in effect, and that the standbys have what was written before.
        case prove
    }

    package var me: String
    package var settings: SynchronousSettings
    /// The standbys for which commits may wait.
    package var standbys: [Standby]
    /// The value in PostgreSQL's configuration.
    package var written: SynchronousNames
    /// Whether it is there in our own form. Otherwise it is written again.
    package var isWritten = true
    package var acknowledgement: Acknowledgement
    package var isProven: Bool
    /// The standbys that have everything that was acknowledged before the value was proven.
    package var caughtUp: Set<String>
    /// The key `sync`.
    package var sync: SyncState
    /// What this primary has written.
    package var position = LSN.zero
    /// Whether a new primary still waits for its first standby.
    package var awaitsFirst = false
    /// Whether the standbys stay as they are for now.
    package var keepsStandbys = false
    /// The standbys for which logical replication clients would have to wait too long.
    package var delayingClients: Set<String> = []
    /// Whether the leader is in a zone.
    package var hasZone = false

    package init(
        me: String, settings: SynchronousSettings, standbys: [Standby], written: SynchronousNames,
        acknowledgement: Acknowledgement, isProven: Bool, caughtUp: Set<String>, sync: SyncState
    ) {
        self.me = me
        self.settings = settings
        self.standbys = standbys
        self.written = written
        self.acknowledgement = acknowledgement
        self.isProven = isProven
        self.caughtUp = caughtUp
        self.sync = sync
    }

    package var next: Step {
        let alone = SyncState(leader: me)
        if sync.leader != me {
            // As long as this primary acknowledges nothing, the others may lead as before.
            return acknowledgement.isBlocked && isWritten && written == wanted ? .settled : .elect(alone)
        }
        guard acknowledgement.meets(sync) else { return .elect(alone) }
        if !isProven, isWritten, canBeProven { return .prove }
        let wanted = self.wanted
        if written != wanted || !isWritten {
            let next = step(toward: wanted)
            let during = acknowledgement.changing(to: next)
            if during.meets(sync) { return .name(next) }
            // An election that fits before, during and after the change.
            let election = during.election(
                of: Array(Set(written.names + next.names)), leader: me, byQuorum: settings.mode == .quorum)
            return .elect(election != sync && election.inherits(sync) ? election : alone)
        }
        if !isProven { return .settled }
        let election = acknowledgement.election(
            of: written.names.filter { caughtUp.contains(SynchronousNames.fold($0)) }, leader: me,
            byQuorum: settings.mode == .quorum)
        return election.standbys.isEmpty || election == sync ? .settled : .elect(election)
    }

    private func step(toward wanted: SynchronousNames) -> SynchronousNames {
        guard settings.isZoneStrict, hasZone else { return written.step(toward: wanted) }
        let inThisZone = standbys.filter { !$0.isElsewhere }.map { SynchronousNames.fold($0.login) }
        return written.step(toward: wanted, neverOnly: Set(inThisZone))
    }

    /// Whether the standbys that the value names are there.
    private var canBeProven: Bool {
        let here = Set(standbys.map { SynchronousNames.fold($0.login) })
        return written.folded.intersection(here).count >= min(written.number, written.names.count)
    }

    /// The value that suits the standbys that are here.
    package var wanted: SynchronousNames {
        if keepsStandbys, written.number > 0 { return written }
        if awaitsFirst, written.number > 0, standbys.isEmpty || canBeProven { return written }
        var fit = ranked(promptStandbys)
        if hasZone { fit = ZoneRules.choose(fit, settings) }
        if fit.isEmpty, hasZone, settings.isZoneStrict || settings.isStrict && settings.zones.isExclusive {
            // Commits wait for the last standbys to return, unless those that are here would complete them.
            return written.number > 0 && !canBeProven ? written : settings.blocking
        }
        let isQuorum = settings.mode == .quorum
        // A voter that is ahead and may not lead would keep all others from leading.
        let voters = fit.filter { !$0.isNoFailover }
        let chosen = isQuorum && voters.count >= settings.count ? voters : Array(fit.prefix(max(0, settings.count)))
        let names = chosen.map(\.login)
        let number = min(max(0, settings.count), names.count)
        if number > 0 { return SynchronousNames(number, of: names, isQuorum: isQuorum) }
        guard settings.isStrict else { return .noStandby }
        // Commits wait for the last standbys to return.
        return written.number > 0 ? written : settings.blocking
    }

    /// The standbys that would not slow down commits or logical replication clients.
    private var promptStandbys: [Standby] {
        var fit = standbys
        // A single standby is compared with the primary.
        let furthest = standbys.count == 1 ? max(position, standbys[0].position) : standbys.map(\.position).max()
        // The last one in another zone has no substitute, however slow it is.
        let far = standbys.filter { $0.isElsewhere && (settings.zones.wantsOtherZone || settings.isZoneStrict) }.max {
            ($0.isNoFailover ? 0 : 1, $0.position) < ($1.isNoFailover ? 0 : 1, $1.position)
        }
        if let limit = settings.maximumLag, let furthest {
            fit.removeAll { furthest.bytes(aheadOf: $0.position) > limit && $0 != far }
        }
        // Clients wait for every voter, whereas commits wait only for the fastest ones.
        let prompt = fit.filter { !delayingClients.contains($0.name) || $0 == far }
        return prompt.count(where: { !$0.isNoFailover }) >= settings.count ? prompt : fit
    }

    /// The best first. A standby keeps its place unless another one has better tags.
    private func ranked(_ standbys: [Standby]) -> [Standby] {
        // A standby that now logs in under another name is the same one.
        let current = Set(written.folded.map(StandbyLogin.memberName))
        func rank(_ standby: Standby) -> (mayLead: Int, priority: Int64, isCurrent: Int, position: LSN) {
            let isCurrent = current.contains(SynchronousNames.fold(standby.name))
            return (standby.isNoFailover ? 0 : 1, standby.priority, isCurrent ? 1 : 0, standby.position)
        }
        return standbys.sorted { rank($0) == rank($1) ? $0.name < $1.name : rank($0) > rank($1) }
    }
}

extension SynchronousNames {
    /// The next intermediate value. A step changes the count or the names, never both, because a mixture of both would
    /// let commits through too early.
    func step(toward wanted: SynchronousNames) -> SynchronousNames {
        guard number > 0, wanted.number > 0, number != wanted.number, folded != wanted.folded else { return wanted }
        var next = wanted
        // With a quorum, the names have to be there before more of them are waited for. Without one, all names are waited
        // for, so a number that is too high for a moment makes commits wait, and one that is too low would lose them.
        let changesNumberFirst = wanted.isQuorum ? wanted.number < number : wanted.number > number
        if changesNumberFirst {
            next.names = names
        } else {
            next.number = number
        }
        return next
    }

    /// The same if the standbys in `near` must never complete a commit by themselves, as they cannot with either value.
    ///
    /// The number is raised first and lowered last. In between, the standbys that leave are removed before others from
    /// `near` are added. Commits wait while the number is higher than the count of names.
    func step(toward wanted: SynchronousNames, neverOnly near: Set<String>) -> SynchronousNames {
        guard number > 0, wanted.number > 0, folded != wanted.folded else { return wanted }
        let present = folded
        let harmless = wanted.names.filter { present.contains(Self.fold($0)) || !near.contains(Self.fold($0)) }
        if number < wanted.number { return SynchronousNames(wanted.number, of: names, isQuorum: wanted.isQuorum) }
        let next = SynchronousNames(number, of: harmless, isQuorum: wanted.isQuorum)
        return next.folded != present && !harmless.isEmpty
            ? next : SynchronousNames(number, of: wanted.names, isQuorum: wanted.isQuorum)
    }

    /// The value that acknowledges nothing which an election could lose. `login`: under which name a member logs in.
    init(satisfying sync: SyncState, login: (String) -> String) {
        let number = sync.standbys.count - min(max(0, sync.quorum), sync.standbys.count)
        self =
            number > 0
            ? SynchronousNames(number, of: sync.standbys.map(login), isQuorum: sync.quorum > 0) : .noStandby
    }
}
