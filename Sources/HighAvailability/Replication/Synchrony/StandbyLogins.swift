import ClusterModel

/// Which standby connects to this primary under which `application_name`, and which of these names commits can wait for.
struct StandbyLogins {
    /// By name, as PostgreSQL compares it.
    let senders: [String: [PostgresSample.Sender]]
    /// The names that commits wait for now.
    let named: Set<String>

    init(_ senders: [PostgresSample.Sender], named: Set<String>) {
        self.senders = Dictionary(grouping: senders) { SynchronousNames.fold($0.applicationName) }
        self.named = named
    }

    /// The name by which commits can wait for a member; nil: not yet.
    ///
    /// A Patroni member, and a Matriarch member whose leader does not use distinct login names, connect under the member's name. Another server
    /// may have that too.
    ///
    /// - Parameter mayLogInAnew: whether members change their connections. They do not in a pause.
    func name(of member: Member, mayLogInAnew: Bool) -> String? {
        let certain = StandbyLogin.member(member.name)
        let folded = SynchronousNames.fold(certain)
        if senders[folded] != nil || named.contains(folded) { return certain }
        let isAboutToChange = member.knowsLogins && certain != member.name && mayLogInAnew
        return isAboutToChange && !named.contains(SynchronousNames.fold(member.name)) ? nil : member.name
    }
}

extension World {
    /// Whether standbys log in under names that no other server has. That begins when a member's name was seen at another
    /// server, and does not end, whoever leads.
    var marksLogins: Bool {
        synchrony.namesakes.wasFound || view?.members.contains { $0.name != me && $0.knowsLogins } == true
    }

    /// The name under which this member streams from another one; nil: its own.
    func login(knownAtUpstream: Bool) -> String? {
        // Without the mode, the administrator may have named members for which commits wait.
        guard knownAtUpstream, isSynchronous || view?.sync.isEmpty == false else { return nil }
        return StandbyLogin.member(me)
    }

    /// The name under which a member logs in to this one, as far as that is known while PostgreSQL does not run.
    func knownLogin(of member: String) -> String {
        let certain = StandbyLogin.member(member)
        let named = synchrony.written?.folded ?? []
        if named.contains(SynchronousNames.fold(certain)) { return certain }
        if named.contains(SynchronousNames.fold(member)) { return member }
        return view?.member(member)?.knowsLogins == true ? certain : member
    }

    /// Whether the server that streams under a member's own name is another one: the member says that it does not stream,
    /// and its slot is idle.
    func isForeign(
        _ found: [PostgresSample.Sender], _ member: Member, _ peer: PeerStatus?, _ sample: PostgresSample
    ) -> Bool {
        guard let sender = found.first, sender.state == "streaming",
            SynchronousNames.fold(sender.applicationName) == SynchronousNames.fold(member.name),
            !(peer?.isStreaming ?? (member.replicationState == .streaming))
        else { return false }
        let slot = ReplicationSlot.name(forMember: member.name)
        return sample.slots.contains { $0.name == slot && !$0.isActive }
    }
}
