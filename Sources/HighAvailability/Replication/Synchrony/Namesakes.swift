import ClusterModel

/// Other servers that connect to this primary under the name of a member.
///
/// Commits stop waiting for a member as soon as its name is in doubt. The members change their `application_name` only when
/// the doubt is confirmed, because a network outage can leave a member's own old connection behind on the primary.
struct Namesakes: Hashable, Sendable {
    /// A name that has two connections, or one that does not seem to be the member's.
    struct Doubt: Hashable, Sendable {
        var since: Instant
        /// The end of WAL at that time.
        var position: LSN
        /// What each connection had received when it was first seen, by process ID. One that receives more is alive.
        var received: [Int32: LSN] = [:]
        /// When the member was last asked for its position.
        var askedAt = Instant.distantPast
        /// When it turned out that there is another server.
        var confirmedAt: Instant?
        /// Whether the operator has been warned of it.
        var isLogged = false
    }

    /// Whether this leader has seen another server with the name of a member.
    var wasFound = false
    /// By the member's name.
    var doubts: [String: Doubt] = [:]

    /// How long a conflict lasts before the operator is warned. Members that support it have changed their name by then.
    static let warningDelay: Duration = .seconds(10)
    /// How long a member has to report the WAL that a connection under its name has confirmed.
    static let reportTimeout: Duration = .seconds(30)
}

extension World {
    fileprivate enum NameConflict {
        case namesake
        /// The member has reconnected, and these are its old connections.
        case stale([PostgresSample.Sender])
        /// Only one connection is alive, and the member has not reported yet that it receives WAL.
        case unreported
        case undecided
    }

    /// The connections under a member's plain name, if not all of them can be its current one.
    fileprivate func doubtfulSenders(of member: Member, _ logins: StandbyLogins, _ sample: PostgresSample)
        -> [PostgresSample.Sender]
    {
        guard member.name != me, logins.name(of: member, mayLogInAnew: !isPaused) == member.name else { return [] }
        let found = logins.senders[SynchronousNames.fold(member.name)] ?? []
        let sending = found.filter { ["streaming", "catchup"].contains($0.state) }
        let peer = member.isMatriarch ? peers[member.name] : nil
        return sending.count > 1 || isForeign(found, member, peer, sample) ? sending : []
    }

    fileprivate func conflict(
        among senders: [PostgresSample.Sender], _ member: Member, _ doubt: Namesakes.Doubt, _ sample: PostgresSample
    ) -> NameConflict {
        let idle = senders.filter { $0.receivedLSN ?? .zero == doubt.received[$0.pid] }
        let alive = senders.count - idle.count
        // A sample can show a connection that is just ending beside its released slot.
        if senders.count == 1 { return alive == 1 ? .namesake : .undecided }
        // A member cannot reconnect through its slot while its old connection holds that.
        let slot = ReplicationSlot.name(forMember: member.name)
        let usesSlot = sample.slots.contains { $0.name == slot && $0.isActive }
        if usesSlot || alive > 1 || Set(senders.map(\.clientAddress)).count > 1 { return .namesake }
        if alive == 0 || now - doubt.since < Synchrony.patience { return .undecided }
        // A client that replays nothing, such as pg_receivewal, is no member, and reports its position only now and then.
        if idle.allSatisfy({ $0.replayLSN != nil }), position(of: member, on: sample.timeline) ?? .zero > doubt.position
        {
            return .stale(idle)
        }
        return now - doubt.since >= Namesakes.reportTimeout ? .namesake : .unreported
    }
}

extension HAMachine {
    /// Finds out why the name of a member is in doubt, and resolves the conflict.
    mutating func keepNamesakes(_ leading: LeaderRecord.Leading) {
        let sample = leading.sample
        let logins = StandbyLogins(sample.senders, named: world.synchrony.written?.folded ?? [])
        var doubts: [String: Namesakes.Doubt] = [:]
        for member in leading.view.members {
            let senders = world.doubtfulSenders(of: member, logins, sample)
            if senders.isEmpty { continue }
            var doubt =
                world.synchrony.namesakes.doubts[member.name] ?? .init(since: world.now, position: sample.position)
            let received = senders.map { ($0.pid, doubt.received[$0.pid] ?? $0.receivedLSN ?? .zero) }
            doubt.received = Dictionary(received, uniquingKeysWith: max)
            switch world.conflict(among: senders, member, doubt, sample) {
            case .namesake: foundNamesake(of: member.name, &doubt)
            case .stale(let old): terminateStale(old, of: member.name)
            case .unreported where world.now - doubt.askedAt >= Synchrony.patience:
                doubt.askedAt = world.now
                askPeers([member.name])
            case .unreported, .undecided: break
            }
            doubts[member.name] = doubt
        }
        if doubts != world.synchrony.namesakes.doubts { world.synchrony.namesakes.doubts = doubts }
    }

    private mutating func foundNamesake(of name: String, _ doubt: inout Namesakes.Doubt) {
        if !world.marksLogins {
            world.synchrony.namesakes.wasFound = true
            record(
                "sync.namesake", .action,
                "another server has the name of a member: members now connect with a distinct application_name, such as "
                    + StandbyLogin.member(name))
        }
        // Only an operator can resolve this: an agent that does not support the distinct name keeps using the member's.
        let confirmedAt = doubt.confirmedAt ?? world.now
        doubt.confirmedAt = confirmedAt
        guard !doubt.isLogged, world.now - confirmedAt >= Namesakes.warningDelay else { return }
        doubt.isLogged = true
        record(
            "sync.sharedName", .warning,
            "another server connects to this primary as \(name), so commits cannot wait for the member \(name): give that "
                + "server another name, or update the agent of \(name)", [Fact("member", name)])
    }

    /// Otherwise the member could not be a synchronous standby until `wal_sender_timeout` ends its old connections.
    private mutating func terminateStale(_ senders: [PostgresSample.Sender], of name: String) {
        let backends = senders.map(\.backend).filter { !world.blockers.terminated.contains($0.pid) }
        if backends.isEmpty || world.isPaused { return }
        record(
            "sync.staleConnection", .action, "\(name) has reconnected: terminating its old replication connection",
            [Fact("member", name), Fact("pids", .array(backends.map { .integer(Int64($0.pid)) }))])
        signal(terminate: backends)
    }
}
