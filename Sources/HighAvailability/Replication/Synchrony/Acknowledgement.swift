package import ClusterModel

/// What a commit on this primary waits for at least, before it is acknowledged.
///
/// Each process of PostgreSQL takes up a new value of `synchronous_standby_names` by itself. Until that is known to have
/// happened, a commit may wait for the old value, the new one, or a mixture, so the weaker of the two counts.
package struct Acknowledgement: Hashable, Sendable {
    /// So many of the standbys have each acknowledged commit.
    package private(set) var number: Int
    /// The names under which the standbys that count log in, as PostgreSQL compares them.
    package private(set) var names: Set<String>

    /// A commit may be acknowledged by the primary alone.
    package static let alone = Acknowledgement(.noStandby)

    package init(_ names: SynchronousNames) {
        self.number = names.number
        self.names = names.number > 0 ? Self.members(names) : []
    }

    /// The placeholder never answers.
    private static func members(_ names: SynchronousNames) -> Set<String> {
        names.folded.subtracting([SynchronousNames.placeholder])
    }

    /// Whether no commit can be acknowledged.
    package var isBlocked: Bool { number > names.count }

    /// While another value takes effect.
    package func changing(to next: SynchronousNames) -> Acknowledgement {
        var result = self
        result.number = min(number, next.number)
        result.names = result.number > 0 ? names.union(Self.members(next)) : []
        return result
    }

    /// The members behind the names, and how many of them have each acknowledged commit at least. While a member changes the
    /// name under which it logs in, it has two, and PostgreSQL may count both.
    private var members: (names: Set<String>, number: Int) {
        let members = Set(names.map(StandbyLogin.memberName))
        return (members, number - min(names.count - members.count, number / 2))
    }

    /// Whether each set of standbys that can acknowledge a commit has a member in each set of voters that can elect a
    /// leader. Then every later leader has every acknowledged commit.
    package func meets(_ election: SyncState) -> Bool {
        let voters = Set(election.standbys.map(SynchronousNames.fold))
        // Only the last leader can be elected, or nothing can be acknowledged.
        guard election.quorum < voters.count, !isBlocked else { return true }
        let members = self.members
        let common = members.names.intersection(voters).count
        let acknowledging = members.number - (members.names.count - common)
        let electing = max(0, election.quorum) + 1 - (voters.count - common)
        return max(0, acknowledging) + max(0, electing) > common
    }

    /// The election that fits best, by the members that log in under some of these names. Without a quorum, each voter may
    /// lead by itself.
    package func election(of logins: [String], leader: String, byQuorum: Bool) -> SyncState {
        let voters = Set(logins.filter { names.contains(SynchronousNames.fold($0)) }.map(StandbyLogin.memberName))
        let members = self.members
        let quorum = max(0, members.names.count - members.number)
        guard number > 0, quorum < voters.count, byQuorum || quorum == 0 else { return SyncState(leader: leader) }
        return SyncState(leader: leader, quorum: quorum, standbys: voters.sorted())
    }
}

extension SyncState {
    /// Whether each set that can elect a leader now contains one that could do so under an earlier state. What was
    /// acknowledged under that one is safe then, although not all voters have it.
    func inherits(_ before: SyncState) -> Bool {
        let old = Set(before.standbys.map(SynchronousNames.fold))
        let new = standbys.count { !old.contains(SynchronousNames.fold($0)) }
        return before.quorum < old.count && quorum - new >= before.quorum
    }
}
